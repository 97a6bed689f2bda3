//! Directories that are not migrated. The store's own tests interrupt migrations of these fixtures,
//! and alter their records.

use super::unpack;
use roadstead::{NodeId, config::ClusterId};
use roadstead_store::{
    Expected, OpenError, Store,
    check::check,
    format::{FORMAT, FormatError},
    repair::repair,
};
use roadstead_tools::{Tool, require};
use std::{fs, path::PathBuf, process::Command};
use tempfile::TempDir;

/// Node 2 of release 0.1.
struct Old {
    home: TempDir,
    data: PathBuf,
}

impl Old {
    fn new() -> Self {
        let home = TempDir::new().unwrap();
        unpack("0.1.0", home.path(), &["./n2"]);
        Self { data: home.path().join("n2/data"), home }
    }

    fn open(&self) -> Result<Store, OpenError> {
        let expected = Expected { cluster: ClusterId::of_name("released").0, node: NodeId(2) };
        Store::open(&self.data, expected)
    }

    /// Changes the journal of the log database, without the zeros at its end.
    fn damage_journal(&self, damage: impl FnOnce(&mut Vec<u8>)) {
        let file = self.data.join("log/0.jnl");
        let mut bytes = fs::read(&file).unwrap();
        let pages = bytes.chunks(4096).take_while(|page| **page != [0; 4096]).count();
        bytes.truncate(pages * 4096);
        bytes.truncate(bytes.iter().rposition(|byte| *byte != 0).unwrap() + 1);
        damage(&mut bytes);
        fs::write(&file, bytes).unwrap();
    }
}

#[test]
#[ignore = "needs mount namespaces"]
fn a_migration_without_room_does_not_begin() {
    require(Tool::SmallDisks);
    let old = Old::new();
    let script = "mkdir small && mount -t tmpfs -o size=8m small small && cp -r n2/. small && cd \
                  small && sed -i 's/ADDRESS_\\(.\\)/127.0.0.1:\\1/' node.toml && ! \"$0\" node \
                  --exit-with-stdin --config node.toml && \"$0\" check data";
    let mut command = Command::new("unshare");
    command.args((!crate::mounts::is_root()).then_some("--map-root-user"));
    command.args(["--mount", "sh", "-c", script, env!("CARGO_BIN_EXE_roadstead")]);
    let ended = command.current_dir(old.home.path()).output().unwrap();
    let said = String::from_utf8_lossy(&[&ended.stderr[..], &ended.stdout].concat()).into_owned();
    assert!(ended.status.success(), "{said}");
    for part in ["migrate", "startup needs 17", "format 1", "sound"] {
        assert!(said.contains(part), "{part}: {said}");
    }
}

/// The witness may be some rounds behind, so only the batches that follow show the loss.
#[test]
fn damage_before_intact_batches_is_no_torn_tail() {
    let old = Old::new();
    old.damage_journal(|bytes| {
        let ends = bytes.windows(4).enumerate().filter(|(_, it)| *it == b"FJL\x03");
        let (end, _) = ends.rev().nth(2).unwrap();
        bytes[end - 10] ^= 1;
    });
    let damage = check(&old.data).unwrap().journal.damage.unwrap();
    assert!(damage.intact_behind, "{damage:?}");
    assert!(repair(&old.data, true).is_err());
}

#[test]
fn a_folder_of_a_later_release_is_not_called_damaged() {
    let old = Old::new();
    let later = format!("format = {}\nwhatever = \"it adds\"\n", FORMAT + 1);
    fs::write(old.data.join("identity"), later).unwrap();
    let refused = old.open().unwrap_err();
    assert!(matches!(refused, OpenError::Format(FormatError::OtherFormat { .. })), "{refused}");
    assert_eq!(check(&old.data).unwrap_err().to_string(), refused.to_string());
    assert_eq!(repair(&old.data, true).unwrap_err().to_string(), refused.to_string());
}

//! Every service on every protocol, with processes and through the command line. A service is a
//! row; all rows go through all columns.

use crate::{
    cluster::{Cluster, Node, until},
    contract, ledger,
    support::{TOKEN, says, set_service},
};
use roadstead::{config::Protocol, keys::SecretKey, service};
use roadstead_backup::file::{Reader, Record};
use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    process::{Command, Output},
    sync::mpsc,
    thread,
};

/// What the users of a service do. Commands are those of `roadstead`; `#` stands for a number, and
/// `@` for what `prepare` has printed.
struct Row {
    service: &'static str,
    genesis: fn() -> String,
    /// What a new group needs first.
    prepare: &'static str,
    /// Counts to the next number.
    change: &'static str,
    /// Prints the count as one of its words: no change is lost, and none has happened twice.
    read: &'static str,
    /// How the log shows a change.
    entry: &'static str,
    /// What must be refused, and a part of the reason.
    wrong: (&'static str, &'static str),
}

const ROWS: &[Row] = &[
    Row {
        service: "kv",
        genesis: String::new,
        prepare: "kv put other key",
        change: "kv put counter value-#",
        read: "kv history counter --top 1",
        entry: "put counter, 9 bytes",
        wrong: ("kv cas other 7 value", "the current version is 1"),
    },
    Row {
        service: "contract",
        genesis: contract::genesis,
        prepare: "contract deploy Token.json Gold 1000 --from account.key",
        change: "contract send @ transfer(address,uint256) @ 1 --from account.key",
        read: "contract call @ balanceOf(address)(uint256) @",
        entry: "send to 0x",
        wrong: (
            "contract send @ transfer(address,uint256) @ 1000 --from account.key",
            "balance too low",
        ),
    },
    Row {
        service: "utxo",
        genesis: ledger::genesis,
        prepare: "utxo transfer alice.key=50 --from bob.key",
        change: "utxo transfer bob.key=1 --from alice.key",
        read: "utxo wallet bob.key",
        entry: "in 2 outputs",
        wrong: ("ledger create coins --from alice.key", "cannot create an asset in a utxo group"),
    },
    Row {
        service: "ledger",
        genesis: String::new,
        prepare: "ledger create ship --amount 1000 --from alice.key",
        change: "ledger transfer bob.key=1 --asset @ --from alice.key --metadata sale-#",
        read: "ledger wallet bob.key",
        entry: "in 2 outputs",
        wrong: ("ledger create ship --amount 1000 --from alice.key", "duplicate transaction"),
    },
];

type Column = (&'static str, fn(&mut Life));

/// Each goes on where the one before has ended.
const COLUMNS: &[Column] = &[
    ("start", Life::start),
    ("smoke", Life::smoke),
    ("kill", Life::kill_the_leader_under_use),
    ("snapshot", Life::send_a_snapshot),
    ("restart", Life::restart_all),
    ("log", Life::read_the_log),
    ("digests", Life::compare_digests),
    ("refusal", Life::ask_what_is_wrong),
    ("backup", Life::restore_after_a_disaster),
];

/// Entries after which members compact their logs, and those that they keep.
const SMALL: &str = "[limits]\nsnapshot_entries = 100\nsnapshot_keep_entries = 5";
const GROUP: i32 = 1;

#[test]
fn every_service_has_a_row() {
    assert!(service::names().eq(ROWS.iter().map(|row| row.service)));
}

/// Makes a test of each row, per protocol.
macro_rules! life_cycles {
    ($($(#[$on_raft:meta])* $test:ident: $service:literal,)*) => {
        #[test]
        fn every_service_has_a_test() {
            assert!(service::names().eq([$($service),*]));
        }

        mod on_raft {
            $(#[test]
            $(#[$on_raft])*
            fn $test() {
                super::life_cycle($service, super::Protocol::Raft, super::Cluster::new);
            })*
        }

        mod on_pbft {
            $(#[test]
            #[ignore = "step pbft-tests"]
            fn $test() {
                super::life_cycle($service, super::Protocol::Pbft, super::Cluster::pbft);
            })*
        }
    };
}

life_cycles! {
    life_cycle_of_kv: "kv",
    #[ignore = "step slow-tests"]
    life_cycle_of_contract: "contract",
    #[ignore = "step slow-tests"]
    life_cycle_of_utxo: "utxo",
    #[ignore = "step slow-tests"]
    life_cycle_of_ledger: "ledger",
}

fn life_cycle(service: &str, protocol: Protocol, cluster: fn(&[i32], &str) -> Cluster) {
    let row = ROWS.iter().find(|row| row.service == service).unwrap();
    let mut life = Life::new(row, protocol, cluster(&[GROUP], SMALL));
    for (name, column) in COLUMNS {
        println!("{name}");
        column(&mut life);
    }
}

struct Life {
    cluster: Cluster,
    protocol: Protocol,
    user: User,
}

impl Life {
    fn new(row: &'static Row, protocol: Protocol, cluster: Cluster) -> Self {
        set_service(&cluster, row.service, &(row.genesis)());
        let (folder, endpoints) = (cluster.nodes[0].folder.clone(), cluster.endpoints().join(","));
        ledger::key(ledger::ALICE).save(&folder.join("alice.key")).unwrap();
        ledger::key(ledger::BOB).save(&folder.join("bob.key")).unwrap();
        fs::write(folder.join("Token.json"), TOKEN).unwrap();
        fs::write(folder.join("account.key"), "46".repeat(32)).unwrap();
        fs::set_permissions(folder.join("account.key"), PermissionsExt::from_mode(0o600)).unwrap();
        let user = User { row, folder, endpoints, prepared: String::new(), count: 0 };
        Self { cluster: cluster.start_steady(), protocol, user }
    }

    fn start(&mut self) {
        for status in
            self.cluster.nodes.iter().map(|node| until("the status", || node.group(GROUP)))
        {
            assert_eq!(status["service"], self.user.row.service);
            assert_eq!(status["consensus_protocol"], self.protocol.name());
        }
    }

    fn smoke(&mut self) {
        self.user.prepared = self.user.does(self.user.row.prepare).trim().to_owned();
        self.user.changes("");
        self.user.reads("");
        if self.protocol == Protocol::Pbft {
            // These nodes do not list themselves.
            let node = &self.cluster.nodes[0];
            let key = SecretKey::load(&node.folder.join("node.key")).unwrap().public();
            let own = format!("[[peer]]\nid = 1\naddr = \"{}\"\nkey = \"{key}\"", node.endpoint);
            let members = fs::read_to_string(node.config()).unwrap() + &own;
            fs::write(node.folder.join("members.toml"), members).unwrap();
            let verify = format!("--group {GROUP} --verify members.toml");
            self.user.changes(&verify);
            self.user.reads(&verify);
        }
    }

    fn kill_the_leader_under_use(&mut self) {
        let before = self.monitored();
        let (leader, (changed, changes)) = (self.cluster.leader(GROUP), mpsc::channel());
        let user = &mut self.user;
        thread::scope(|scope| {
            scope.spawn(move || {
                for _ in 0..10 {
                    user.changes("");
                    changed.send(()).unwrap();
                }
            });
            changes.iter().nth(2);
            self.cluster.node(leader).kill();
        });
        self.user.reads("");
        let after = self.monitored();
        assert!(after[0] != f64::from(leader) && after[1] > before[1] && after[2] > before[2]);
        self.cluster.node(leader).start();
        self.cluster.wait_until_level();
    }

    /// Leader, term or view, and commit index, by the leader's metrics.
    fn monitored(&self) -> [f64; 3] {
        let endpoint = self.cluster.endpoint(self.cluster.leader(GROUP));
        let metrics = crate::admin::text(endpoint, "/metrics").unwrap();
        ["leader_node", "epoch", "commit_index"].map(|name| {
            let line =
                metrics.lines().find(|it| it.starts_with(&format!("roadstead_group_{name}")));
            line.and_then(|line| line.rsplit(' ').next()?.parse().ok()).unwrap()
        })
    }

    fn send_a_snapshot(&mut self) {
        let away = self.cluster.follower(GROUP);
        let last = until("the status", || self.cluster.node(away).group(GROUP))["last"].as_u64();
        self.cluster.node(away).kill();
        let has_compacted = |node: &Node| {
            node.id == away
                || node.group(GROUP).and_then(|it| it["first"].as_u64())
                    > last.map(|last| last + 20)
        };
        while self.user.count < 110 || !self.cluster.nodes.iter().all(has_compacted) {
            assert!(self.user.count < 900, "the logs are not compacted");
            self.user.changes("");
        }
        self.cluster.node(away).start();
        self.compare_digests();
    }

    fn restart_all(&mut self) {
        self.cluster.kill_all();
        self.cluster.start_all();
        self.user.reads("");
    }

    /// A compaction may come between the two commands.
    fn read_the_log(&mut self) {
        assert!((0..5).any(|_| {
            self.user.changes("");
            self.user.does("log show").contains(self.user.row.entry)
        }));
    }

    fn compare_digests(&mut self) {
        let [before, after] = [(); 2].map(|()| {
            self.user.changes("");
            self.cluster.wait_until_level();
            let equal =
                || Some(self.user.runs("group digest 1 --json")).filter(|it| it.status.success());
            let digests: serde_json::Value =
                serde_json::from_slice(&until("equal digests", equal).stdout).unwrap();
            assert_eq!(digests.as_object().unwrap().len(), self.cluster.nodes.len());
            digests["1"]["sha256"].clone()
        });
        assert_ne!(before, after);
    }

    /// Saves under load, destroys all folders, and restores: as it was, and as a Raft group 9.
    fn restore_after_a_disaster(&mut self) {
        let (mut saver, user) = (User { count: 0, ..self.user.clone() }, &mut self.user);
        let listing = thread::scope(|scope| {
            let saving = scope.spawn(|| saver.does("backup save all.backup --json"));
            while !saving.is_finished() {
                user.changes("");
            }
            serde_json::from_str::<serde_json::Value>(&saving.join().unwrap()).unwrap()
        });
        self.cluster.kill_all();
        self.cluster.nodes.iter().for_each(|node| fs::remove_dir_all(node.data()).unwrap());
        self.cluster.start_all();
        saver.does("backup restore all.backup --keep-revisions");
        saver.does("backup restore all.backup --to 9 --consensus-protocol raft");
        let digests = |user: &User| {
            [GROUP, 9].map(|group| {
                let equal = || {
                    Some(user.runs(&format!("group digest {group} --json")))
                        .filter(|it| it.status.success())
                };
                serde_json::from_slice::<serde_json::Value>(&until("equal digests", equal).stdout)
                    .unwrap()["1"]["sha256"]
                    .clone()
            })
        };
        let (restored, has_clock) = (digests(&saver), saver.row.service == "contract");
        if has_clock {
            // The leader writes the time into the state, so its eight bytes may differ.
            saver.does("backup save again.backup --group 9");
            let [then, now] =
                ["all.backup", "again.backup"].map(|it| items(&saver.folder.join(it)));
            assert_eq!(then.len(), now.len());
            assert!(then.iter().zip(&now).filter(|(then, now)| then != now).count() <= 8);
        } else {
            assert_eq!(restored, [(); 2].map(|()| listing["groups"][0]["sha256"].clone()));
        }
        for group in [GROUP, 9] {
            saver.count = self.user.count;
            saver.changes(&format!("--group {group}"));
        }
        // Both have taken the very same signed transaction.
        let [same, other] = digests(&saver);
        assert!(same == other || has_clock);
    }

    fn ask_what_is_wrong(&mut self) {
        let other = if self.user.row.service == "kv" { "ledger list" } else { "kv put a b" };
        for (command, why) in [self.user.row.wrong, (other, "runs another service")] {
            let refused = self.user.runs(command);
            assert_eq!(refused.status.code(), Some(1), "{refused:?}");
            says(String::from_utf8_lossy(&refused.stderr), why);
        }
        self.user.reads("");
    }
}

/// All keys and values in a backup.
fn items(file: &Path) -> Vec<u8> {
    let (mut reader, mut all) = (Reader::new(fs::File::open(file).unwrap()).unwrap(), Vec::new());
    while let Some(record) = reader.record().unwrap() {
        if let Record::Items(items) = record {
            all.extend(items);
        }
    }
    all
}

/// Somebody at a terminal.
#[derive(Clone)]
struct User {
    row: &'static Row,
    folder: PathBuf,
    endpoints: String,
    prepared: String,
    count: u32,
}

impl User {
    fn changes(&mut self, options: &str) {
        self.count += 1;
        self.does(&format!("{} {options}", self.row.change));
    }

    #[track_caller]
    fn reads(&self, options: &str) {
        let found = self.does(&format!("{} {options}", self.row.read));
        assert!(
            found.split_whitespace().any(|it| it == self.count.to_string()),
            "no {} in {found}",
            self.count
        );
    }

    fn runs(&self, command: &str) -> Output {
        let command = command.replace('#', &self.count.to_string()).replace('@', &self.prepared);
        Command::new(env!("CARGO_BIN_EXE_roadstead"))
            .args(command.split_whitespace())
            .args(["--endpoints", &self.endpoints, "--timeout", "30"])
            .current_dir(&self.folder)
            .output()
            .unwrap()
    }

    /// What a command says that must succeed.
    #[track_caller]
    fn does(&self, command: &str) -> String {
        let done = self.runs(command);
        assert!(done.status.success(), "{command} at {}: {done:?}", self.count);
        String::from_utf8(done.stdout).unwrap()
    }
}

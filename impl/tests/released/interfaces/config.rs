//! `config.txt`: every key, with its least and greatest number or each of its words. A line is what
//! a minimal file gets on top, written as the inside of an inline table. A release's folder also
//! has its sample files.

use super::lists::{self, Lines};
use crate::cluster::roadstead;
use roadstead::{config::NodeConfig, keys::SecretKey};
use std::{fs, path::Path};
use tempfile::TempDir;
use toml::{Table, Value};

/// Its `data` names a file, so that no node starts with it.
const MINIMAL: &str = r#"node = 1, cluster = "c", data = "rsa.pub", listen.addr = "127.0.0.1:1""#;

/// Written `[[NAME]]` in a file.
const REPEATED: [&str; 3] = ["peer", "group", "route"];

/// What each table cannot do without.
const REQUIRED: [&str; 6] = [
    r#"peer.id = 2, peer.addr = "host:1""#,
    r#"group.id = 1, group.members = [1], group.consensus_protocol = "raft""#,
    r#"route.prefix = "/", route.group = 1"#,
    r#"tls.cert = "cert.pem", tls.key = "key.pem", tls.ca = "ca.pem""#,
    r#"jwt.algorithm = "RS256", jwt.public_key = "rsa.pub""#,
    r#"backup.folder = "backups""#,
];

/// Values that the program's errors do not list. A new key of that kind gets a line.
const SETTINGS: &str = include_str!("settings.txt");

#[test]
fn keys_and_their_values_stay() {
    let folder = files();
    let file = folder.path().join("node.toml");
    if let Some(release) = lists::to_write() {
        return lists::write(&release, "config.txt", &Probe(&file).all());
    }
    lists::check_each("config.txt", |line| {
        NodeConfig::parse(&file, &document(line)).inspect_err(|why| eprintln!("{why}")).is_ok()
    });
}

#[test]
fn sample_files_stay_valid() {
    const SAMPLES: [&str; 3] = ["node.toml", "single.toml", "three-nodes/n1.toml"];
    let copy = |release: &Path, sample: &str| release.join(sample.replace('/', "-"));
    if let Some(release) = lists::to_write() {
        let docs = Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/examples");
        for sample in SAMPLES.into_iter().filter(|sample| !copy(&release, sample).exists()) {
            fs::copy(docs.join(sample), copy(&release, sample)).unwrap();
        }
    }
    for release in lists::releases() {
        for sample in SAMPLES {
            NodeConfig::load(&copy(&release, sample)).unwrap_or_else(|error| panic!("{error}"));
        }
    }
}

/// A folder with the files that the lines name.
fn files() -> TempDir {
    let folder = TempDir::new().unwrap();
    let write = |name: &str, text: &str| fs::write(folder.path().join(name), text).unwrap();
    SecretKey::create(&folder.path().join("node.key")).unwrap();
    write("genesis.toml", "[balances]\n");
    write("token", "tttttttttttttttt\n");
    write("rsa.pub", include_str!("rsa.pub"));
    for (name, algorithm) in [
        ("p256", &rcgen::PKCS_ECDSA_P256_SHA256),
        ("p384", &rcgen::PKCS_ECDSA_P384_SHA384),
        ("ed25519", &rcgen::PKCS_ED25519),
    ] {
        let pair = rcgen::KeyPair::generate_for(algorithm).unwrap();
        write(&format!("{name}.pub"), &pair.public_key_pem());
        write(&format!("{name}.key"), &pair.serialize_pem());
    }
    folder
}

fn table(line: &str) -> Table {
    let all: Table = format!("line = {{ {line} }}").parse().unwrap();
    all["line"].as_table().unwrap().clone()
}

/// The file that a line stands for.
fn document(line: &str) -> String {
    let mut document = table(MINIMAL);
    for (name, value) in table(line) {
        let is_repeated = REPEATED.contains(&&*name) && value.is_table();
        document.insert(name, if is_repeated { Value::Array(vec![value]) } else { value });
    }
    document.to_string()
}

/// Finds out from the program's errors what it accepts, by way of this file.
struct Probe<'a>(&'a Path);

impl Probe<'_> {
    fn all(&self) -> Lines {
        let mut lines = Lines::from_iter(SETTINGS.lines().map(str::to_owned));
        lines.retain(|line| self.refusal(line).is_none());
        let (tables, mut keys): (Vec<_>, Vec<_>) =
            self.keys("").into_iter().partition(|key| self.allowed(key).ends_with(']'));
        keys.extend(tables.iter().flat_map(|table| self.keys(&format!("{table}."))));
        let mut extremes = [Vec::new(), Vec::new()];
        for key in &keys {
            let allowed = self.allowed(key);
            let words = allowed.split('"').skip(1).step_by(2).map(|word| format!("{word:?}"));
            let range =
                allowed.strip_prefix("a whole number, ").and_then(|it| it.split_once(" to "));
            let range = range.into_iter().flat_map(<[&str; 2]>::from);
            for (side, number) in extremes.iter_mut().zip(range) {
                side.push(format!("{key} = {number}"));
            }
            let settings = words.map(|word| completed(&format!("{key} = {word}")));
            lines.extend(settings.filter(|line| self.refusal(line).is_none()));
        }
        for side in &extremes {
            lines.extend(side.iter().filter_map(|setting| self.extreme(setting, side)));
        }
        for key in keys {
            let is_named = |line: &String| format!(" {line}").contains(&format!(" {key} = "));
            assert!(lines.iter().any(is_named), "add a value for {key} to settings.txt");
        }
        lines
    }

    /// The line for an extreme number: with as few other extremes of its side as it takes.
    fn extreme(&self, setting: &str, side: &[String]) -> Option<String> {
        let line = |others: &[&str]| completed(&[&[setting], others].concat().join(", "));
        if self.refusal(&line(&[])).is_none() {
            return Some(line(&[]));
        }
        let mut others = Vec::from_iter(side.iter().map(String::as_str));
        others.retain(|other| *other != setting && table_of(other) == table_of(setting));
        for place in (0..others.len()).rev() {
            let other = others.remove(place);
            if self.refusal(&line(&others)).is_some() {
                others.insert(place, other);
            }
        }
        Some(line(&others)).filter(|line| self.refusal(line).is_none())
    }

    /// The keys that begin with `prefix`, which is empty or a table's name and a dot.
    fn keys(&self, prefix: &str) -> Vec<String> {
        let refusal = self.refusal(&format!("{prefix}no_such_key = 1")).unwrap();
        let (_, keys) = refusal.split_once("allowed here: ").unwrap();
        keys.split(", ").map(|key| format!("{prefix}{key}")).collect()
    }

    /// What the program asks for in place of a value of the wrong type.
    fn allowed(&self, key: &str) -> String {
        let refusal = self.refusal(&completed(&format!("{key} = true"))).unwrap_or_default();
        refusal.split_once("; write ").unwrap_or_default().1.to_owned()
    }

    /// What the program says of the file, if it finds fault with that.
    fn refusal(&self, line: &str) -> Option<String> {
        fs::write(self.0, document(line)).unwrap();
        let output = roadstead(&["node", "--config", self.0.to_str().unwrap()]);
        let log = String::from_utf8_lossy(&output.stderr);
        log.split_once("node.toml:").map(|(_, why)| why.trim().to_owned())
    }
}

/// Empty for a key at the top of the file.
fn table_of(setting: &str) -> &str {
    setting.split(' ').next().and_then(|key| key.split_once('.')).unwrap_or_default().0
}

/// The settings, and what else their table requires.
fn completed(settings: &str) -> String {
    let key = |setting: &str| setting.split(' ').next().unwrap().to_owned();
    let required = REQUIRED.iter().flat_map(|it| it.split(", ")).filter(|required| {
        table_of(required) == table_of(settings)
            && settings.split(", ").all(|setting| key(setting) != key(required))
    });
    Vec::from_iter([settings].into_iter().chain(required)).join(", ")
}

//! What nodes sign with in pbft groups.

use roadstead_base::keys::SecretKey;
use roadstead_config::{NodeConfig, Protocol};

/// The file of node 1, whose group has all `keys` as members.
fn file(keys: &[Option<String>]) -> String {
    let mut text = "node = 1\ncluster = \"test\"\ndata = \"data\"\nkey = \"n1.key\"\n\n[listen]\n\
                    addr = \"127.0.0.1:1\"\n"
        .to_owned();
    for (key, id) in keys.iter().zip(2..) {
        text += &format!("\n[[peer]]\nid = {id}\naddr = \"b:{id}\"\n");
        text += &key.as_ref().map(|key| format!("key = \"{key}\"\n")).unwrap_or_default();
    }
    text + "\n[[group]]\nid = 5\nmembers = [1, 2, 3, 4]\n"
}

/// Goal: a pbft group starts only where every member can sign, and nobody for another. Method:
/// files with one fault each.
#[test]
fn every_member_has_a_key_of_its_own() {
    let folder = tempfile::tempdir().unwrap();
    let [own, two, three, four] = [1, 2, 3, 4].map(|node| {
        let path = folder.path().join(format!("n{node}.key"));
        SecretKey::create(&path).unwrap().public().to_string()
    });
    let parse = |keys: [Option<&String>; 3]| {
        let keys = keys.map(|key| key.cloned());
        NodeConfig::parse(&folder.path().join("n1.toml"), &file(&keys))
    };
    let good = parse([Some(&two), Some(&three), Some(&four)]).unwrap();
    assert_eq!(good.groups[0].protocol, Protocol::Pbft);
    let short = own[..own.len() - 2].to_owned();
    for (keys, expected) in [
        ([Some(&two), None, Some(&four)], "member 3 has no key configured (run"),
        ([Some(&two), Some(&two), Some(&four)], "nodes 2 and 3 have the same key"),
        ([Some(&own), Some(&three), Some(&four)], "nodes 1 and 2 have the same key"),
        ([Some(&short), Some(&three), Some(&four)], "key: "),
    ] {
        let error = parse(keys).map(|_| ()).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
    std::fs::remove_file(folder.path().join("n1.key")).unwrap();
    let error = parse([Some(&two), Some(&three), Some(&four)]).map(|_| ()).unwrap_err();
    assert!(error.to_string().contains("roadstead keys new"), "{error}");
}

//! Snapshots that Roadstead writes and a real etcd restores.

use super::{Member, ROOT, does, etcdctl, ours, seen, snapshot};
use roadstead_harness::cluster::roadstead;
use roadstead_tools::{Tool, etcd, require, restore_for_etcd};
use std::path::Path;

fn succeeds(line: &str) {
    let ended = roadstead(&Vec::from_iter(line.split(' ')));
    assert!(ended.status.success(), "{line}: {ended:?}");
}

#[test]
#[ignore = "needs etcd"]
fn a_lone_survivor_with_users_moves_back_to_etcd() {
    require(Tool::Etcd);
    let (_dir, [old, a, b, new]) = Member::several(["old", "a", "b", "new"]);
    let (file, wanted) = snapshot(&old);
    let cluster = format!("--initial-cluster a=http://{},b=http://{}", a.peer, b.peer);
    let [_survivor, lost] = [&a, &b].map(|it| {
        succeeds(&format!("etcd import {file} --data-dir {} {cluster}", it.data.display()));
        it.start(ours(), &[&a, &b], "")
    });
    assert_eq!(seen(&a.client), wanted);
    let save = format!("snapshot save {file}");
    let refused = etcdctl(&a.client, &format!("--user ada:pw {save}")).unwrap_err();
    assert!(refused.contains("permission denied"), "{refused}");

    drop(lost);
    does(&a.client, &format!("{ROOT} {save}"));
    assert!(etcdctl(&a.client, &save).unwrap_err().contains("user name is empty"));
    assert!(etcdctl(&a.client, &format!("--user root:wrong {save}")).is_err());

    restore_for_etcd(Path::new(&file), &new.data, "new", &format!("http://{}", new.peer));
    let _etcd = new.start(etcd(), &[&new], "");
    assert_eq!(seen(&new.client), wanted);
}

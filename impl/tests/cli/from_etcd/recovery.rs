//! etcd's procedures for disaster recovery.

use super::*;

#[test]
#[ignore = "needs etcd"]
fn a_quorum_starts_on_directories_that_etcd_has_restored() {
    require(Tool::Etcd);
    let (_dir, [old, a, b, c]) = Member::several(["old", "a", "b", "c"]);
    let (file, wanted) = snapshot(&old);
    let restore = |Member { name, data, peer, .. }: &Member, all: &[&Member]| {
        let line = format!(
            "snapshot restore {file} --name {name} --data-dir {} --initial-cluster {} \
             --initial-advertise-peer-urls http://{peer}",
            data.display(),
            initial_cluster(all)
        );
        // Before 3.5, the command was part of etcdctl.
        let run = |program| Command::new(program).args(line.split(' ')).output();
        assert!(run("etcdutl").or_else(|_| run("etcdctl")).unwrap().status.success());
    };
    [&a, &c].into_iter().for_each(|it| restore(it, &[&a, &b, &c]));
    for _start in 0..2 {
        // The directory decides who the members are.
        let _running =
            [&a, &c].map(|it| it.start(ours(), &[it], "--initial-cluster-state existing"));
        assert_eq!(seen(&c.client), wanted);
        assert_eq!(does(&a.client, &format!("{ROOT} member list")).lines().count(), 3);
    }

    let all = [&a, &c, &b];
    let running = all.map(|it| it.start(ours(), &all, "--initial-cluster-state existing"));
    until("the empty member to recover", || admin::text(&b.client, "/readyz").ok());
    drop(running);
    fs::remove_dir_all(&b.data).unwrap();

    restore(&b, &[&b]);
    let etcd = b.start(roadstead_tools::etcd(), &[&b], "");
    does(&b.client, &format!("{ROOT} put only in-its-log"));
    drop(etcd);
    let refused = ours().args(b.flags(&[&b], "")).output().unwrap();
    assert!(
        String::from_utf8_lossy(&refused.stderr).contains("an etcd data directory"),
        "{refused:?}"
    );
    assert_eq!(fs::read_dir(&b.data).unwrap().count(), 1);
}

#[test]
#[ignore = "needs etcd"]
fn a_survivor_is_forced_into_a_new_cluster_that_can_grow() {
    require(Tool::Etcd);
    let (_dir, [a, b]) = Member::several(["a", "b"]);
    let both = [&a, &b].map(|it| it.start(ours(), &[&a, &b], ""));
    does(&a.client, "put key value");
    drop(both);

    let former = a.start(ours(), &[&a, &b], "");
    for _start in 0..2 {
        let _forced = b.start(ours(), &[&a, &b], "--force-new-cluster");
        does(&b.client, "put key2 value2");
        assert_eq!(does(&b.client, "member list").lines().count(), 1);
        // Only the first start, which loses a member, skips revisions.
        assert!(does(&b.client, "get key -w json").contains("\"revision\":100000000"));
    }
    drop(former);
    fs::remove_dir_all(&a.data).unwrap();
    let _b = b.start(ours(), &[&a, &b], "");
    does(&b.client, &format!("member add a --peer-urls http://{}", a.peer));
    let _a = a.start(ours(), &[&a, &b], "--initial-cluster-state existing");
    assert_eq!(does(&a.client, "get key --prefix --print-value-only"), "value\nvalue2\n");
}

#[test]
#[ignore = "needs etcd"]
fn a_snapshot_goes_to_the_default_group_in_an_offline_restore() {
    require(Tool::Etcd);
    let dir = TempDir::new().unwrap();
    let (file, wanted) = snapshot(&Member::new(dir.path(), "a"));
    let mut cluster = Cluster::new(&[2], "[etcd]\ndefault_group = 2").steady();
    for node in [1, 2] {
        let config = cluster.node(node).config();
        cluster.does(&format!("backup restore {file} --config {}", config.display()));
        cluster.node(node).start();
    }
    assert_eq!(seen(cluster.endpoint(2)), wanted);
}

//! The memory limit of a cgroup, read from fake `/proc` and `/sys` files.

use roadstead_config::cgroup::MemoryLimit;
use std::{fs, num::NonZero};

const V1: &str = "/ /cg rw shared:9 - cgroup cgroup rw,cpu,memory";
const V2: &str = "/ /cg rw - cgroup2 cgroup2 rw,nsdelegate";

fn limit(cgroups: &str, mounts: &[&str], files: &[(&str, &str)]) -> Option<MemoryLimit> {
    let root = tempfile::tempdir().unwrap();
    let write = |path: &str, bytes: &[u8]| {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, [bytes, b"\n"].concat()).unwrap();
    };
    let mut mountinfo = b"1 0 8:1 / /\xff rw - ext4 /dev/sda rw".to_vec();
    mountinfo.extend(mounts.iter().flat_map(|it| format!("\n2 1 0:9 {it}").into_bytes()));
    write("proc/self/mountinfo", &mountinfo);
    write("proc/self/cgroup", cgroups.as_bytes());
    files.iter().for_each(|(path, text)| write(path, text.as_bytes()));
    MemoryLimit::read(root.path())
}

fn bytes(cgroups: &str, mounts: &[&str], files: &[(&str, &str)]) -> Option<u64> {
    limit(cgroups, mounts, files).map(MemoryLimit::bytes)
}

#[test]
fn the_lowest_limit_of_a_cgroup_and_its_ancestors_counts() {
    for (file, expected) in [
        ("cg/a/b:c/memory.high", 5),
        ("cg/a/memory.max", 5),
        ("cg/memory.max", 5),
        ("cg/a/sibling/memory.max", 9),
        ("memory.max", 9),
    ] {
        let files = [("cg/a/b:c/memory.max", "9"), ("cg/a/memory.high", "max"), (file, "5")];
        assert_eq!(bytes("0::/a/b:c", &[V2], &files), Some(expected), "{file}");
    }
}

#[test]
fn version_1_is_found_beside_version_2_and_knows_hidden_ancestors() {
    let cgroups = "5:pids:/b\n4:cpu,memory:/a\n0::/";
    let mounts = ["/ /unified rw - cgroup2 cgroup2 rw", V1];
    let own = ("cg/a/memory.limit_in_bytes", "9");
    let stat = ("cg/a/memory.stat", "cache 1\nhierarchical_memory_limit 7");
    assert_eq!(bytes(cgroups, &mounts, &[own]), Some(9));
    assert_eq!(bytes(cgroups, &mounts, &[own, stat]), Some(7));
}

#[test]
fn a_container_finds_its_cgroup_with_and_without_a_namespace() {
    let files = [("cg/memory.max", "9"), ("outside/memory.max", "1")];
    assert_eq!(bytes("0::/", &[V2], &files), Some(9));
    assert_eq!(bytes("0::/../outside", &[V2], &files), None);
    let subtree = r"/pod\040a\134x2db /cg rw - cgroup2 cgroup2 rw";
    assert_eq!(bytes(r"0::/pod a\x2db", &[subtree], &files), Some(9));
    assert_eq!(bytes(r"0::/pod a\x2dbc", &[subtree], &files), None);
}

#[test]
fn an_absent_malformed_or_unreachable_limit_is_none() {
    assert_eq!(MemoryLimit::read(tempfile::tempdir().unwrap().path()), None);
    assert_eq!(bytes("garbage", &[V2, "- cgroup2"], &[("cg/memory.max", "9")]), None);
    let unlimited = ("cg/memory.limit_in_bytes", "9223372036854771712");
    assert_eq!(bytes("4:memory:/", &[V1], &[unlimited]), None);
    let of =
        |max| bytes("0::/", &[V2], &[("cg/memory.max", max), ("proc/meminfo", "MemTotal:  2 kB")]);
    assert_eq!(["max", "", "-1", "2049", "2048"].map(of), [None, None, None, None, Some(2048)]);
}

#[test]
fn the_budget_shrinks_under_any_limit_and_grows_only_under_a_dedicated_one() {
    let budgets = |files: &[&str], nodes| {
        ["0", "600", "2400", "12000"].map(|max| {
            let files = Vec::from_iter(files.iter().map(|file| (*file, max)));
            limit("0::/a", &[V2], &files).unwrap().budget(700, NonZero::new(nodes))
        })
    };
    let (own, parent) = ("cg/a/memory.max", "cg/memory.max");
    assert_eq!(budgets(&[own, parent], 1), [0, 300, 700, 3000]);
    assert_eq!(budgets(&[own], 3), [0, 100, 400, 1000]);
    assert_eq!(budgets(&[parent], 1), [0, 300, 700, 700]);
    assert_eq!(budgets(&[own], 0), [0, 300, 700, 700], "embedded");
}

//! The crates depend on each other as ARCHITECTURE.md draws it, and the one that steps groups
//! reaches no runtime, network or service.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
};

use toml::{Table, Value};

use crate::tree::{read, root, section};

/// Each package, and those that it depends on directly.
type Graph = BTreeMap<String, BTreeSet<String>>;

#[test]
fn the_shard_reaches_no_runtime_network_or_service() {
    // The lock file has the development dependencies of our own packages too, but not of others.
    let mut graph = locked();
    graph.extend(declared());
    // Only the feature `rt` brings it, and the loop below checks who asks for that.
    assert!(graph.get_mut("roadstead-env").unwrap().remove("tokio"));
    let reached = reachable(&graph, "roadstead-shard");
    assert!(reached.contains("lsm-tree"), "dependencies of dependencies are followed");
    for name in reached.iter().filter_map(|it| it.strip_prefix("roadstead-")).chain(["shard"]) {
        let asks = || read(format!("impl/crates/{name}/Cargo.toml")).contains(r#"["rt"]"#);
        assert!(name == "spec" || !asks(), "{name} asks for the feature `rt`");
    }
    let ours = ["roadstead-kv", "roadstead-services", "roadstead-net"];
    for name in ["tokio", "hyper", "axum", "tonic"].into_iter().chain(ours) {
        assert!(graph.contains_key(name), "there is no package {name}");
        assert!(!reached.contains(name), "roadstead-shard reaches {name}");
    }
}

/// Clippy cannot tell the two forms of the macro apart.
#[test]
fn no_select_in_a_node_draws_from_tokios_own_generator() {
    let crates =
        ["backup", "client", "cluster", "etcd", "http", "net", "node", "server", "service-api"];
    let (mut paths, mut selects) =
        (Vec::from(crates.map(|it| root().join(format!("impl/crates/{it}/src")))), 0);
    while let Some(path) = paths.pop() {
        if path.file_stem().is_some_and(|it| it == "tests") {
            continue;
        }
        if path.is_dir() {
            paths.extend(fs::read_dir(path).unwrap().map(|it| it.unwrap().path()));
        } else if path.extension().is_some_and(|it| it == "rs") {
            for body in read(&path).split("mod tests {").next().unwrap().split("select! {").skip(1)
            {
                assert!(body.trim_start().starts_with("biased;"), "{}", path.display());
                selects += 1;
            }
        }
    }
    assert!(selects > 10);
}

#[test]
fn the_checker_reaches_nothing_of_ours_but_the_spec() {
    let graph = locked();
    let mut reached = reachable(&graph, "roadstead-checker");
    reached.retain(|name| name.starts_with("roadstead") || *name == "stateright");
    assert_eq!(reached, ["roadstead-spec"].into());
}

/// Goal: the drawing is the transitive reduction of the graph: it has every dependency that no
/// other one implies.
#[test]
fn the_architecture_draws_the_graph_of_crates() {
    let mut graph = declared();
    let crates = BTreeSet::from_iter(graph.keys().cloned());
    graph.values_mut().for_each(|below| below.retain(|name| crates.contains(name)));
    let mut expected = String::new();
    for (upper, below) in &graph {
        assert!(!reachable(&graph, upper).contains(&**upper), "{upper} is part of a cycle");
        let implied = BTreeSet::from_iter(below.iter().flat_map(|name| reachable(&graph, name)));
        for lower in below.iter().filter(|name| !implied.contains(name.as_str())) {
            expected += &format!("    {upper} --> {lower}\n").replace("roadstead-", "");
        }
    }
    let page = read("ARCHITECTURE.md");
    let (_, drawing) = section(&page, "Crates").split_once("```mermaid\n").expect("the drawing");
    let lines = drawing.lines().take_while(|line| *line != "```");
    let mut drawn = Vec::from_iter(lines.filter(|line| line.contains("-->")));
    drawn.sort_unstable();
    assert!(drawn.into_iter().eq(expected.lines()), "ARCHITECTURE.md should draw\n{expected}");
}

/// The normal dependencies of the crates in `impl/crates`, optional ones and those of any target
/// included.
fn declared() -> Graph {
    let folders = fs::read_dir(root().join("impl/crates")).unwrap();
    let folders = folders.map(|it| it.unwrap().path()).filter(|it| it.is_dir());
    let manifests = folders.map(|folder| read(folder.join("Cargo.toml")));
    let crates = manifests.map(|text| {
        let manifest = Value::Table(text.parse().unwrap());
        let targets = manifest.get("target").and_then(Value::as_table).into_iter().flatten();
        let scopes = targets.map(|(_, target)| target).chain([&manifest]);
        let tables = scopes.filter_map(|scope| scope.get("dependencies")?.as_table());
        let name = manifest["package"]["name"].as_str().unwrap().to_owned();
        (name, tables.flat_map(Table::keys).cloned().collect())
    });
    crates.collect()
}

/// What the lock file says, with all versions of a package taken as one.
fn locked() -> Graph {
    let lock: Table = read("Cargo.lock").parse().unwrap();
    let name = |value: &Value| value.as_str().unwrap().split(' ').next().unwrap().to_owned();
    let mut graph = Graph::new();
    for package in lock["package"].as_array().unwrap() {
        let below = package.get("dependencies").and_then(Value::as_array).into_iter().flatten();
        graph.entry(name(&package["name"])).or_default().extend(below.map(name));
    }
    graph
}

/// Everything that a package depends on, directly or not.
fn reachable<'a>(graph: &'a Graph, from: &str) -> BTreeSet<&'a str> {
    let (mut reached, mut open) = (BTreeSet::new(), Vec::from_iter(&graph[from]));
    while let Some(name) = open.pop() {
        if reached.insert(name.as_str()) {
            open.extend(&graph[name]);
        }
    }
    reached
}

//! What a program can check in the documents: links, names of tests, commands and programs.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
};

use crate::{
    commands,
    tree::{read, root, rows},
};

/// Every document, relative to the root.
fn documents() -> Vec<PathBuf> {
    let (mut found, mut folders) = (Vec::new(), vec![PathBuf::new(), PathBuf::from("docs")]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(root().join(&folder)).unwrap() {
            let entry = entry.unwrap();
            let path = folder.join(entry.file_name());
            if path.extension().is_some_and(|extension| extension == "md") {
                found.push(path);
            } else if folder.starts_with("docs")
                && entry.path().is_dir()
                && !path.ends_with("node_modules")
            {
                folders.push(path);
            }
        }
    }
    assert!(found.len() > 10, "the documents are there");
    found
}

/// The parts of a document between code fences, and those within.
fn split_fences(text: &str) -> (String, Vec<(String, String)>) {
    let (mut prose, mut blocks, mut open) = (String::new(), Vec::new(), None::<(String, String)>);
    for line in text.lines() {
        match (line.strip_prefix("```"), open.take()) {
            (Some(_), Some(block)) => blocks.push(block),
            (Some(language), None) => open = Some((language.to_owned(), String::new())),
            (None, Some((language, body))) => open = Some((language, body + line + "\n")),
            (None, None) => prose.extend([line, "\n"]),
        }
    }
    assert!(open.is_none(), "a code fence is not closed");
    (prose, blocks)
}

/// A heading as a link names it.
fn anchor(heading: &str) -> String {
    let kept = heading
        .trim_start_matches('#')
        .trim()
        .chars()
        .filter(|it| it.is_alphanumeric() || " -_".contains(*it));
    kept.collect::<String>().to_lowercase().replace(' ', "-")
}

fn links(prose: &str) -> impl Iterator<Item = &str> {
    prose.split("](").skip(1).filter_map(|rest| rest.split(')').next())
}

fn check_link(document: &Path, target: &str, wrong: &mut Vec<String>) {
    if target.contains("://") {
        return;
    }
    let (path, fragment) =
        target.split_once('#').map_or((target, None), |(path, fragment)| (path, Some(fragment)));
    let file =
        if path.is_empty() { document.to_owned() } else { document.parent().unwrap().join(path) };
    if !root().join(&file).exists() {
        wrong.push(format!("{}: no file {target}", document.display()));
    } else if let Some(fragment) = fragment {
        let (prose, _) = split_fences(&read(&file));
        if !prose.lines().any(|line| line.starts_with('#') && anchor(line) == fragment) {
            wrong.push(format!("{}: no heading {target}", document.display()));
        }
    }
}

/// Inline code of the form `path` or `path::test`, with a path from the root of the tree.
fn paths(prose: &str) -> impl Iterator<Item = (&str, Option<&str>)> {
    let spans = prose.split('`').skip(1).step_by(2);
    let in_tree = |span: &&str| {
        let begins = [
            "spec/",
            "model/",
            "tla/",
            "impl/",
            "conformance/",
            "benches/",
            "docs/",
            "examples/sqlite",
            ".ci/",
        ]
        .iter()
        .any(|folder| span.starts_with(folder));
        begins && !span.contains([' ', '*', '{', '\n'])
    };
    spans
        .filter(in_tree)
        .map(|span| span.split_once("::").map_or((span, None), |(path, test)| (path, Some(test))))
}

/// Whether a file has this test: as a function with the attribute, or by name in the list of a
/// macro that makes tests.
fn has_test(source: &str, name: &str) -> bool {
    let lines: Vec<&str> = source.lines().map(str::trim).collect();
    let is_test = |at: usize| {
        lines[at.saturating_sub(4)..at]
            .iter()
            .any(|line| line.starts_with("#[test]") || line.starts_with("#[tokio::test"))
    };
    let function = format!("fn {name}(");
    let defined = (0..lines.len()).any(|at| lines[at].contains(&function) && is_test(at));
    let listed =
        |line: &&str| line.strip_prefix(name).is_some_and(|rest| rest.starts_with([',', ':']));
    defined
        || ["table! {", "mutants! {", "scenarios!(", "on_both_protocols! {", "on! {"]
            .iter()
            .any(|list| source.contains(list))
            && lines.iter().any(listed)
}

/// Goal: nothing that a document points at is missing. Method: all links, and all inline code that
/// looks like a path of the tree.
#[test]
fn links_and_paths_lead_somewhere() {
    let mut wrong = Vec::new();
    for document in documents() {
        let (prose, _) = split_fences(&read(&document));
        for link in links(&prose) {
            check_link(&document, link, &mut wrong);
        }
        for (path, test) in paths(&prose) {
            let exists = root().join(path).exists();
            if !exists || test.is_some_and(|test| !has_test(&read(path), test)) {
                wrong.push(format!(
                    "{}: no {path}{}",
                    document.display(),
                    test.map_or(String::new(), |test| format!("::{test}"))
                ));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Goal: what a reader copies from the guide is what was compiled and tested here.
#[test]
fn the_programs_of_the_guide_are_the_examples() {
    let (_, blocks) = split_fences(&(read("docs/use/embed.md") + &read("docs/use/database.md")));
    let examples = [
        "impl/examples/embed",
        "impl/examples/counter",
        "examples/sqlite/src/lib",
        "examples/sqlite/tests/sqlite",
    ];
    let examples = examples.map(|name| read(format!("{name}.rs")));
    let copied: Vec<&(String, String)> =
        blocks.iter().filter(|(language, _)| language == "rust,ignore").collect();
    assert!(!copied.is_empty(), "the guide shows the example");
    for (_, block) in copied {
        let first = block.lines().next().unwrap_or_default();
        assert!(
            examples.iter().any(|example| example.contains(block.as_str())),
            "the block that begins with `{first}` is in no example"
        );
    }
}

/// Goal: each guarantee names a test, and only invariants that exist.
#[test]
fn each_guarantee_names_a_test_and_real_invariants() {
    let (guarantees, invariants) = (read("docs/guarantees.md"), read("docs/verify/invariants.md"));
    let known = BTreeSet::from_iter(rows(&invariants).map(|row| row[0]));
    let mut named = BTreeSet::new();
    for row in rows(&guarantees) {
        assert!(paths(row[2]).any(|(_, test)| test.is_some()), "no test shows: {}", row[0]);
        named.extend(row[1].split(", ").filter(|id| *id != "–"));
    }
    assert!(named.len() > 20, "the guarantees name invariants: {named:?}");
    assert!(named.is_subset(&known), "no invariants: {:?}", &named - &known);
}

/// Goal: every page is found from the documentation's index, or from that of its own folder.
#[test]
fn every_index_is_complete() {
    let documents = documents();
    let indexes = documents.iter().filter(|it| it.starts_with("docs") && it.ends_with("README.md"));
    let mut linked = BTreeSet::from([PathBuf::from("docs/README.md")]);
    for index in indexes {
        let (prose, _) = split_fences(&read(index));
        linked.extend(links(&prose).map(|link| index.with_file_name(link)));
    }
    let missing = documents.iter().filter(|it| it.starts_with("docs") && !linked.contains(*it));
    let missing = Vec::from_iter(missing);
    assert!(missing.is_empty(), "no index names {missing:?}");
}

/// Words of each call of `roadstead` in a shell block, as far as no shell is needed to read them.
fn calls(block: &str) -> impl Iterator<Item = Vec<&str>> {
    let commands =
        block.lines().flat_map(|line| line.split(" #").next().unwrap_or_default().split(" | "));
    commands.filter_map(|command| {
        let words: Vec<&str> = command
            .split_whitespace()
            .skip_while(|word| word.contains('='))
            .take_while(|word| !["<", ">", "&"].contains(word))
            .collect();
        let words = words
            .strip_prefix(&["cargo", "run", "--release", "--"])
            .or_else(|| words.strip_prefix(&["roadstead"]));
        words.map(<[&str]>::to_vec)
    })
}

/// Goal: every command in a document is one that the program knows, with options that it knows.
/// Method: each is looked up in the program's help.
#[test]
fn every_command_in_a_document_exists() {
    let (mut wrong, mut count) = (Vec::new(), 0);
    for path in documents() {
        let (_, blocks) = split_fences(&read(&path));
        let shell = blocks.iter().filter(|(language, _)| language == "sh");
        for words in shell.flat_map(|(_, block)| calls(block)) {
            if !commands::accepts(&words) {
                wrong.push(format!("{}: roadstead {}", path.display(), words.join(" ")));
            }
            count += 1;
        }
    }
    assert!(wrong.is_empty(), "unknown commands or options:\n{}", wrong.join("\n"));
    assert!(count > 10, "the documents' {count} commands are found");
}

/// Goal: the Chinese README says what the English one does. Method: the same headings, lists and
/// links, and the same commands up to their comments; CI types those of the English one.
#[test]
fn both_readmes_say_the_same() {
    let sides = ["README.md", "README.zh-CN.md"].map(|name| {
        let (prose, blocks) = split_fences(&read(name));
        let links: BTreeSet<String> = links(&prose)
            .filter(|link| link.starts_with("docs/") && !link.contains("zh-CN"))
            .map(str::to_owned)
            .collect();
        let code: Vec<String> = blocks
            .iter()
            .flat_map(|(_, body)| body.lines())
            .map(|line| line.split('#').next().unwrap().trim_end().to_owned())
            .collect();
        (
            links,
            code,
            prose.matches("\n#").count(),
            prose.matches("\n- ").count(),
            prose.matches("\n| ").count(),
        )
    });
    assert!(sides[0].0.len() > 5 && sides[0].1.len() > 20, "something is compared");
    assert_eq!(sides[0], sides[1]);
}

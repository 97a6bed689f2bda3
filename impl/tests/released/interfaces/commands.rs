//! `commands.txt`: commands, flags, aliases, arguments, possible values, defaults and environment
//! variables, as the help names them. An old name is kept as a `visible_alias`.

use super::{
    lists::{self, Lines},
    session::Session,
};
use crate::cluster::{Cluster, roadstead};

/// What no help lists: a hidden flag, and words of flags that parse their own values.
const UNLISTED: [(&str, &[&str]); 5] = [
    ("node", &["--exit-with-stdin"]),
    ("dev --protocol", &["raft", "pbft"]),
    ("dev --service", &["kv", "contract", "utxo", "ledger"]),
    ("bench --service", &["kv", "contract", "utxo", "ledger"]),
    ("bench --target", &["native", "etcd", "native://host:1", "etcd://host:1"]),
];

/// The flags of `roadstead etcd`, which its help does not list either.
const ETCD_FLAGS: &str = include_str!("etcd-flags.txt");

#[test]
fn commands_and_flags_stay() {
    let mut lines = Lines::new();
    for (command, help) in helps() {
        let command = format!("roadstead {command}");
        add_command(&mut lines, command.trim_end(), &help);
    }
    for (command, words) in UNLISTED {
        for words in words.iter().map(|word| format!("{command} {word}")) {
            if help_of(&words).is_some() {
                lines.insert(format!("roadstead {words}"));
            }
        }
    }
    if log_is_filtered_by("ROADSTEAD_LOG") {
        lines.insert("roadstead node env ROADSTEAD_LOG".to_owned());
    }
    let flags = ETCD_FLAGS.lines().filter(|flag| etcd_accepts(flag));
    lines.extend(flags.map(|flag| format!("roadstead etcd {flag}")));
    if variables_set_keys() {
        lines.insert("roadstead config check env ROADSTEAD_CONFIG_*".to_owned());
    }
    lists::check("commands.txt", &lines);
}

/// Every command, without the program's name, and its help.
pub(super) fn helps() -> Vec<(String, String)> {
    let (mut open, mut helps) = (vec![String::new()], Vec::new());
    while let Some(command) = open.pop() {
        let help = help_of(&command).unwrap_or_else(|| panic!("`{command}` has no help"));
        for (_, entry) in entries(&help).iter().filter(|(section, _)| *section == "Commands:") {
            let names = entry.split(' ').take(1).chain(aliases(entry));
            let names = names.filter(|name| *name != "help");
            open.extend(names.map(|name| format!("{command} {name}").trim_start().to_owned()));
        }
        helps.push((command, help));
    }
    helps
}

fn help_of(command: &str) -> Option<String> {
    let output = roadstead(&Vec::from_iter(command.split_whitespace().chain(["-h"])));
    output.status.success().then(|| String::from_utf8(output.stdout).unwrap())
}

/// Each entry of a help on one line, with the heading of its section. Two spaces follow its head.
fn entries(help: &str) -> Vec<(&str, String)> {
    let (mut section, mut entries) = ("", Vec::<(&str, String)>::new());
    for line in help.lines() {
        match (line.len() - line.trim_start().len(), entries.last_mut()) {
            (0, _) => section = line,
            (2..=6, _) => entries.push((section, format!("{} ", line.trim()))),
            (_, Some((of, entry))) if *of == section => {
                let gap = if entry.contains("  ") { "" } else { " " };
                *entry = format!("{entry}{gap}{} ", line.trim());
            }
            _ => {}
        }
    }
    entries
}

fn add_command(lines: &mut Lines, command: &str, help: &str) {
    lines.insert(command.to_owned());
    let mut place = 0;
    for (section, entry) in entries(help) {
        let head = entry.split("  ").next().unwrap().trim();
        let words = Vec::from_iter(head.split([' ', ',']));
        let mut names = Vec::new();
        if section == "Arguments:" {
            place += 1;
            let name = format!("{command} argument {place}");
            lines.insert(name.clone());
            lines.extend(head.starts_with('[').then(|| format!("{name} optional")));
            lines.extend(head.ends_with("...").then(|| format!("{name} repeated")));
            names.push(name);
        } else if head.starts_with('-') {
            let values = " VALUE".repeat(head.matches('<').count());
            let flags = words.iter().copied().filter(|word| word.starts_with('-'));
            names.extend(flags.chain(aliases(&entry)).map(|flag| format!("{command} {flag}")));
            lines.extend(names.iter().map(|name| format!("{name}{values}")));
        }
        for name in names {
            lines.extend(noted(&entry, "possible values").map(|value| format!("{name} {value}")));
            lines.extend(default(&entry).map(|value| format!("{name} default {value}")));
            let variables = noted(&entry, "env").filter_map(|it| it.split('=').next()).take(1);
            lines.extend(variables.map(|variable| format!("{name} env {variable}")));
        }
    }
}

/// The values in `[default: …]`. A description may be reworded, so only its numbers, its addresses
/// and the word after "else" count.
fn default(entry: &str) -> Option<String> {
    let text = entry.split_once("[default")?.1.split_once(": ")?.1.split(']').next()?;
    if !text.contains([' ', '`']) || text.starts_with('"') {
        return Some(text.to_owned());
    }
    let words = text.split(' ').map(|word| word.trim_end_matches([',', ';']));
    let values = words.clone().zip([""].into_iter().chain(words)).filter(|&(word, previous)| {
        word.contains(|it: char| it.is_ascii_digit()) || word == "localhost" || previous == "else"
    });
    Some(Vec::from_iter(values.map(|(word, _)| word)).join(" ")).filter(|it| !it.is_empty())
}

/// The malformed URL keeps a node from starting. It is reported only if all flags were accepted.
fn etcd_accepts(flag: &str) -> bool {
    let session = Session::new(&[]);
    session.file("1", "listen-peer-urls: not-a-url"); // for `--config-file`
    let mut command = session.command(&format!("etcd {flag}=1 --listen-peer-urls=not-a-url"));
    String::from_utf8_lossy(&command.output().unwrap().stderr).contains("not-a-url")
}

fn variables_set_keys() -> bool {
    let session = Session::new(&[]);
    session.file("node.toml", "cluster = 'c'\ndata = 'data'");
    let mut command = session.command("config check node.toml");
    command.env("ROADSTEAD_CONFIG_NODE", "1").env("ROADSTEAD_CONFIG_LISTEN_ADDR", "127.0.0.1:1");
    command.output().unwrap().status.success()
}

fn aliases(entry: &str) -> impl Iterator<Item = &str> {
    noted(entry, "alias").chain(noted(entry, "aliases"))
}

/// The items of `[LABEL: a, b]`.
fn noted<'a>(entry: &'a str, label: &str) -> impl Iterator<Item = &'a str> + use<'a> {
    let rest = entry.split_once(&format!("[{label}: ")).map(|(_, rest)| rest);
    rest.and_then(|rest| rest.split(']').next()).into_iter().flat_map(|items| items.split(", "))
}

/// A node that refuses its configuration says so in its log, unless the variable turns that off.
fn log_is_filtered_by(variable: &'static str) -> bool {
    let mut cluster = Cluster::new(&[], "malformed");
    cluster.node(2).set(variable, "off");
    !cluster.node(1).refused().1.is_empty() && cluster.node(2).refused().1.is_empty()
}

//! The reference of the command line agrees with the program's help.

use std::{collections::BTreeSet, env, fs, process, sync::LazyLock};

use crate::tree::{assert_same, code, read, root, rows, section};

const PAGE: &str = "docs/reference/command-line.md";
const TABLE: &str = "docs/reference/commands.md";

/// Every command, each before its subcommands; the first is the program itself.
static COMMANDS: LazyLock<Vec<Command>> = LazyLock::new(|| Command::with_subcommands(Vec::new()));

struct Command {
    words: Vec<String>,
    help: String,
}

impl Command {
    fn with_subcommands(words: Vec<String>) -> Vec<Self> {
        let mut program = process::Command::new(env!("CARGO_BIN_EXE_roadstead"));
        let output = program.args(&words).arg("-h").env_clear().output().unwrap();
        assert!(output.status.success(), "{words:?} has no help");
        let command = Self { words, help: String::from_utf8(output.stdout).unwrap() };
        let below = Vec::from_iter(command.subcommands().flat_map(|name| {
            Self::with_subcommands([&command.words[..], &[name.to_owned()]].concat())
        }));
        [command].into_iter().chain(below).collect()
    }

    fn subcommands(&self) -> impl Iterator<Item = &str> {
        let lines = self.help.lines().skip_while(|line| *line != "Commands:").skip(1);
        let names = lines.map_while(|line| line.strip_prefix("  ")?.split(' ').next());
        names.filter(|name| !["", "help"].contains(name))
    }

    /// Each long option, with the environment variable that sets it.
    fn options(&self) -> Vec<(&str, Option<&str>)> {
        let mut options = Vec::new();
        for line in self.help.lines() {
            // Six columns hold the short form, if there is one. Descriptions begin further right.
            let long =
                line.get(6..).filter(|rest| line.starts_with("  ") && rest.starts_with("--"));
            options.extend(long.and_then(|it| it.split(' ').next()).map(|name| (name, None)));
            let mut words = line.split([' ', '=', ']']);
            if let Some(variable) = words.find(|word| word.starts_with("ROADSTEAD_"))
                && let Some((_, of_option)) = options.last_mut()
                && line.starts_with("      ")
            {
                *of_option = Some(variable);
            }
        }
        options
    }

    /// Its row in the table of commands; none for one that only holds subcommands.
    fn row(&self, common: &BTreeSet<&str>) -> Option<String> {
        let (about, rest) = self.help.split_once("\n\nUsage: roadstead ").unwrap();
        let usage = rest.lines().next().unwrap().replace(" [OPTIONS]", "").replace('|', "\\|");
        let about = Vec::from_iter(about.split_whitespace()).join(" ");
        let is_own = |name: &&str| !common.contains(name) && !usage.contains(&format!("{name} "));
        let names = self.options().into_iter().map(|(name, _)| name).filter(is_own);
        let options = String::from_iter(names.map(|name| format!("`{name}` ")));
        (!usage.ends_with("<COMMAND>")).then(|| format!("| `{usage}` | {about} | {options}|\n"))
    }
}

/// Whether the program has this command, and the command these long options.
pub(crate) fn accepts(words: &[&str]) -> bool {
    let begins = |it: &&Command| words.get(..it.words.len()).is_some_and(|head| it.words == head);
    let command = COMMANDS.iter().rfind(begins).unwrap();
    let (rest, options) = (&words[command.words.len()..], command.options());
    let is_unknown_subcommand = command.subcommands().next().is_some()
        && rest.first().is_some_and(|word| !word.starts_with('-'));
    let mut named = rest.iter().filter(|word| word.starts_with("--"));
    !is_unknown_subcommand && named.all(|word| options.iter().any(|(name, _)| name == word))
}

#[test]
fn unknown_commands_and_options_are_noticed() {
    for (call, is_known) in [
        ("node replace 3 4 --addr host:1", true),
        ("--version", true),
        ("node replace 3 4 --config node.toml", false),
        ("kv fetch key", false),
        ("launch", false),
    ] {
        assert_eq!(accepts(&Vec::from_iter(call.split(' '))), is_known, "{call}");
    }
}

#[test]
fn the_table_of_commands_is_the_programs_help() {
    let page = read(PAGE);
    let common = rows(section(&page, "Common options")).flat_map(|row| code(row[0])).collect();
    let page = read(TABLE);
    let (written, _) = page.split_once(" -->\n").expect("the comment before the generated table");
    let table = String::from_iter(COMMANDS.iter().filter_map(|command| command.row(&common)));
    let expected =
        format!("{written} -->\n\n| command | purpose | further options |\n|---|---|---|\n{table}");
    if env::var_os("ROADSTEAD_REWRITE").is_some() {
        return fs::write(root().join(TABLE), expected).unwrap();
    }
    assert!(page == expected, "run with ROADSTEAD_REWRITE=1; {TABLE} should end with\n{table}");
}

#[test]
fn common_options_exist_and_every_variable_is_listed() {
    let page = read(PAGE);
    let listed = rows(section(&page, "Common options"));
    let listed = Vec::from_iter(listed.map(|row| (code(row[0]).next(), code(row[1]).next())));
    let is_common = |name| listed.iter().any(|(option, _)| *option == Some(name));
    let options = COMMANDS.iter().flat_map(Command::options);
    let options = options.filter(|(name, variable)| variable.is_some() || is_common(*name));
    // No option stands for the filter of the log.
    let logging = read("impl/crates/cli/src/logging.rs");
    let filter = logging.split('"').find(|text| text.starts_with("ROADSTEAD_"));
    let real = options.map(|(name, variable)| (Some(name), variable)).chain([(None, filter)]);
    assert_same(listed.iter().copied(), real);
}

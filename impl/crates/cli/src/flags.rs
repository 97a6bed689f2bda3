//! Rules for flags that hold across all commands.
//!
//! Connection flags are not global in clap's sense: commands that contact no node would accept and
//! list them, and `node --key` has a meaning of its own. They are moved behind the last subcommand
//! instead, which then parses them as usual.

use crate::endpoints::Writer;
use clap::{Arg, Args, Command};
use std::ffi::OsString;

/// Makes `--protocol` and `--consensus-protocol` aliases of each other in all subcommands.
pub(crate) fn with_aliases(command: Command) -> Command {
    command.mut_subcommands(with_aliases).mut_args(|arg| match arg.get_long() {
        Some("protocol") => arg.visible_alias("consensus-protocol"),
        Some("consensus-protocol") => arg.visible_alias("protocol"),
        _ => arg,
    })
}

/// The connection and login flags. Each takes one value.
fn connection_flags() -> Vec<String> {
    let command = Writer::augment_args(Command::new("connection"));
    command.get_arguments().filter_map(Arg::get_long).map(|long| format!("--{long}")).collect()
}

/// Moves the connection flags that precede a subcommand behind the last subcommand.
pub(crate) fn reorder(mut command: &Command, arguments: Vec<OsString>) -> Vec<OsString> {
    let (flags, mut rest) = (connection_flags(), arguments.into_iter().peekable());
    let (mut ordered, mut moved) = (Vec::from_iter(rest.next()), Vec::new());
    while command.has_subcommands() {
        let Some(word) = rest.peek().map(|it| it.to_string_lossy().into_owned()) else { break };
        let (name, words) = word.split_once('=').map_or((word.as_str(), 2), |(name, _)| (name, 1));
        if let Some(subcommand) = command.find_subcommand(&word) {
            command = subcommand;
            ordered.extend(rest.next());
        } else if flags.iter().any(|flag| flag == name) {
            moved.extend(rest.by_ref().take(words));
        } else if word == "--json" {
            ordered.splice(1..1, rest.next());
        } else {
            break;
        }
    }
    // Otherwise nothing runs, and the flags would only hide the help or the real error.
    if !command.is_subcommand_required_set() {
        ordered.extend(moved);
    }
    ordered.extend(rest);
    ordered
}

#[cfg(test)]
mod tests {
    use super::{Command, OsString, connection_flags, reorder};

    /// Commands that take no `--endpoints`. A last space includes the subcommands.
    const LOCAL: &str = "dev,node,etcd,etcd import,cluster init,config ,contract keys,utxo keys,\
        ledger keys,backup list,backup show,backup verify,trace ,check,repair,certs ,keys ,\
        bench plot,completions,man";

    fn runnable<'a>(command: &'a Command, path: &str) -> Vec<(String, &'a Command)> {
        let own =
            (!command.is_subcommand_required_set()).then(|| (path.trim().to_owned(), command));
        let below = |it: &'a Command| runnable(it, &format!("{path} {}", it.get_name()));
        command.get_subcommands().flat_map(below).chain(own).collect()
    }

    fn words(line: &str) -> Vec<OsString> {
        format!("roadstead {line}").split_whitespace().map(OsString::from).collect()
    }

    #[test]
    fn every_command_that_contacts_a_node_takes_connection_flags_at_every_level() {
        let root = crate::command();
        root.clone().debug_assert();
        for (path, command) in runnable(&root, "") {
            if LOCAL.split(',').any(|it| path == it || (it.ends_with(' ') && path.starts_with(it)))
            {
                continue;
            }
            for flag in connection_flags() {
                let is_known = command.get_arguments().any(|it| it.get_long() == Some(&flag[2..]));
                assert!(is_known, "`{path}` lacks {flag}: flatten `Writer` into its arguments");
                for at in path.match_indices(' ').map(|it| it.0).chain([0, path.len()]) {
                    let (before, after) = path.split_at(at);
                    let given = words(&format!("{before} {flag} kv {after} x"));
                    assert_eq!(reorder(&root, given), words(&format!("{path} {flag} kv x")));
                }
            }
        }
    }

    #[test]
    fn other_arguments_keep_their_meaning() {
        let root = crate::command();
        for (given, expected) in [
            ("node --key list --join a:1", "node --key list --join a:1"),
            ("--user=a kv put -- --user b", "kv put --user=a -- --user b"),
            ("node --user a --json list", "--json node list --user a"),
            ("--user a kv --help", "kv --help"),
        ] {
            assert_eq!(reorder(&root, words(given)), words(expected));
        }
    }

    #[test]
    fn the_protocol_flag_has_both_names() {
        let mut root = crate::command();
        for command in [
            "dev",
            "cluster init --nodes a",
            "tenant create acme",
            "group add 1 --replicas 1",
            "backup restore file",
        ] {
            for flag in ["--protocol", "--consensus-protocol"] {
                root.try_get_matches_from_mut(words(&format!("{command} {flag} raft"))).unwrap();
            }
        }
    }
}

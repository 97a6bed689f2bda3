//! The advice that error messages give an operator whose data folder is lost, damaged or full.
//! `impl/tests/process/copies.rs` tests that it works.

/// For a folder of which nobody can say what it has forgotten.
pub(super) const REPLACE: &str = "move the data directory away, keep it, and start the node with `--replaces ID` \
     (library: `LauncherBuilder::replaces`), \
     where ID is \
     the `store` value in the old directory's `identity` file. The node then recovers its groups \
     from their other members; PBFT groups also need `roadstead node rekey NODE` (see \"Lost and \
     damaged disks\" in docs/operate/disks.md)";

/// For one group of a folder.
pub const RESET: &str = "stop the node, run `roadstead repair DATA --group N --yes`, and start the node to rebuild \
     this replica from the other members (see \"Lost and damaged disks\" in \
     docs/operate/disks.md)";

/// For a database whose disk is full.
pub(crate) const FULL: &str = "no space left on the disk; free some space before restarting the \
    node (nothing acknowledged is lost)";

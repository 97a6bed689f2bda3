//! The advice that error messages give an operator whose data folder is lost or damaged.
//! `impl/tests/process/copies.rs` tests that it works.

/// For a folder of which nobody can say what it has forgotten.
pub(super) const REPLACE: &str = "move the folder away, keep it, and start the node with \
                                  `--replaces ID`, ID being the `store` that the folder's file \
                                  `identity` names: its groups come back from their other members, \
                                  PBFT groups after `roadstead node rekey NODE` \
                                  (docs/operate/disks.md, Lost and damaged disks)";

/// For one group of a folder.
pub const RESET: &str = "stop the node and run `roadstead repair DATA --group N`: the group \
                                comes back from its other members (docs/operate/disks.md, Lost and \
                                damaged disks)";

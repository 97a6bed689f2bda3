//! The configurations under which the two are compared: bounds of the model, and `tla/Agree.*.cfg`,
//! which says the same to TLC.

use super::{
    checker::modules,
    vector::{Member, Vector},
};
use roadstead_model::raft::{
    Budget,
    small::{self, Small},
};
use std::fs;

/// Bounds of both.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Configuration {
    /// Its name is that of `tla/Agree.NAME.cfg`, too.
    pub(crate) small: Small,
    /// Actions of the module that no transition makes under these bounds.
    pub(crate) absent: &'static [&'static str],
    /// What only the module reaches.
    pub(crate) unreached: &'static [Unreached],
}

/// Vectors that the module reaches and the model does not.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Unreached {
    /// The action of the module that makes them.
    pub(crate) action: &'static str,
    /// Why the model does not.
    pub(crate) why: &'static str,
    pub(crate) count: usize,
    pub(crate) is: fn(&Vector) -> bool,
}

/// Elections and their opening entries, in two terms.
pub(crate) const ELECTIONS: Configuration =
    Configuration { small: small::ELECTIONS, absent: &["Propose", "Restart"], unreached: &[] };

/// One leader and two requests.
pub(crate) const REPLICATION: Configuration =
    Configuration { small: small::REPLICATION, absent: &["Restart"], unreached: &[] };

/// A crash, after which a member knows what its state machine has stored.
pub(crate) const CRASH: Configuration = Configuration {
    small: small::CRASH,
    absent: &["Propose", "RefuseAppend"],
    unreached: &[Unreached {
        action: "LearnTermOf",
        why: "a term that a crash took is told to nobody but who asks for a pre-vote that is \
            refused; the module has it told to anybody",
        count: 1,
        is: |vector| {
            vector.0.iter().all(|member| {
                member.term == 1 && member.role == "Follower" && member.vote.is_none()
            })
        },
    }],
};

/// Three members, whose pre-votes are asked and answered at once, on disks that take no time.
pub(crate) const THREE: Configuration = Configuration {
    small: small::THREE,
    absent: &["Propose", "Restart", "RefuseAppend", "LearnTermOf"],
    unreached: &[
        Unreached {
            action: "AskPreVote",
            why: "in this model who asks is answered at once: nobody is left asking while others \
                could still grant",
            count: 12,
            is: |vector| vector.0.iter().any(is_asking),
        },
        Unreached {
            action: "Campaign",
            why: "for the same reason nobody campaigns on grants that were given before the \
                  granter campaigned itself",
            count: 1,
            is: |vector| vector.0.iter().all(|member| member.role == "Candidate"),
        },
    ],
};

/// Three members in two terms: the entries of two leaders conflict. Only steps are checked; TLC
/// would take a quarter of an hour.
pub(crate) const CONFLICTS: Configuration =
    Configuration { small: small::CONFLICTS, absent: &["Restart"], unreached: &[] };

fn is_asking(member: &Member) -> bool {
    member.role == "PreCandidate"
}

impl Configuration {
    /// Panics unless TLC's bounds are these.
    pub(crate) fn is_told_to_tlc(&self) {
        let path = modules().join(format!("Agree.{}.cfg", self.small.name));
        let text =
            fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()));
        let constant = |name: &str| {
            let line = text
                .lines()
                .find_map(|line| line.trim().strip_prefix(name)?.trim().strip_prefix("= "));
            line.unwrap_or_else(|| panic!("{} names no {name}", path.display()))
        };
        for bounds in self.small.bounds {
            let Budget { proposals, crashes, .. } = bounds.budget;
            assert_eq!(
                constant("Node").split(',').count(),
                usize::from(bounds.voters),
                "{}",
                self.small.name
            );
            let expected = [
                ("PreVote", "TRUE".to_owned()),
                ("MaxBatch", bounds.limits.slice_entries_max.to_string()),
                ("MaxTerm", self.small.term_max.to_string()),
                ("MaxRequests", proposals.to_string()),
                ("MaxCrashes", crashes.to_string()),
                // A step down is checked, and not followed any further.
                ("MaxStepDowns", "0".to_owned()),
                ("MaxCompactions", "0".to_owned()),
                ("MaxReads", "0".to_owned()),
            ];
            for (name, value) in expected {
                assert_eq!(constant(name), value, "{name} of {}", path.display());
            }
        }
    }
}

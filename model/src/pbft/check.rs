//! What must hold. It is checked against what was signed and what is on disks, not against what
//! members think; and with the rules of the paper, whatever the build has.

use super::{
    Content, Group, Member, PbftModel, Said, describe,
    signed::{Lock, is_higher, lock_of, small},
    sometimes, turn,
};
use crate::{Invariant, Seen, violation::holds};
use roadstead_spec::{
    Term,
    invariants::Broken,
    pbft::{Paper, Rules, Stage},
};

/// All of them.
pub(super) const INVARIANTS: &[Invariant] = &[
    Invariant {
        id: "I-B1",
        statement: "logs that quorums prepared in the same view are prefixes of one log",
        source: "Castro & Liskov 1999 §4.2, \"total order within a view\"",
    },
    Invariant {
        id: "I-B2",
        statement: "every committed entry is locked on the disks of a quorum, minus the Byzantine \
                    members",
        source: "Castro & Liskov 1999 §4.5.1",
    },
    Invariant {
        id: "I-B3",
        statement: "a member that signs in a later view has every entry that was committed \
                    earlier",
        source: "Castro & Liskov 1999 §4.5.1",
    },
    Invariant {
        id: "I-B4",
        statement: "all entries that are committed, or that members consider committed, form a \
                    single log",
        source: "Castro & Liskov 1999 §3, safety",
    },
    Invariant {
        id: "I-B9",
        statement: "a view is entered at the highest lock of a quorum that changed to it",
        source: "Castro & Liskov 1999 §4.4",
    },
    Invariant {
        id: "I-B10",
        statement: "a member signs nothing in a view that it has left, and its stored view never \
                    decreases",
        source: "Castro & Liskov 1999 §4.4, \"stops accepting messages\"",
    },
    Invariant {
        id: "I-B11",
        statement: "a VIEW-CHANGE reports a lock that is no lower than any that its member signed \
                    COMMIT for in an earlier view, even across restarts",
        source: "Castro & Liskov 1999 §4.4, the set P",
    },
    Invariant {
        id: "I-B12",
        statement: "when faults stop, all correct members commit a new batch",
        source: "Castro & Liskov 1999 §4.5.2",
    },
    Invariant {
        id: "I-B13",
        statement: "what is written is exactly what changed, and a member can start with it",
        source: "Castro & Liskov 1999 §4.2, \"in its log\"",
    },
    Invariant {
        id: "I-B18",
        statement: "no correct member leaves the view of a correct primary before some correct \
                    member has timed out in it",
        source: "Castro & Liskov 1999 §4.5.2",
    },
    Invariant {
        id: "I-B19",
        statement: "a member appends no batch of an earlier view after a committed entry that it \
                    has fetched or restored",
        source: "ours",
    },
];

/// The invariants of all that was signed.
pub(super) fn stands(model: &PbftModel, group: &Group, seen: &mut Seen) -> Result<(), Broken> {
    let certified = group.decided(model, Stage::Prepare);
    for (at, (view, one)) in certified.iter().enumerate() {
        for (_, other) in certified[at + 1..].iter().filter(|(of, _)| of == view) {
            holds("I-B1", one.is_one_log_with(*other), || {
                format!("quorums prepared {one} and {other} in view {view}")
            })?;
        }
    }
    let committed = group.decided(model, Stage::Commit);
    seen.note_if(sometimes::COMMITTED, !committed.is_empty());
    seen.note_if(
        sometimes::COMMITTED_TWICE,
        committed.iter().any(|(view, _)| *view != committed[0].0),
    );
    for (at, lock) in committed.iter().enumerate() {
        for (view, other) in &committed[at + 1..] {
            holds("I-B4", lock.1.is_one_log_with(*other), || {
                format!("{} is committed in view {}, {other} in view {view}", lock.1, lock.0)
            })?;
        }
        is_safe(model, group, *lock)?;
    }
    for member in &group.members {
        let own = Content::of(member.state.log.committed());
        holds("I-B4", own.is_empty() || committed.iter().any(|(_, log)| log.extends(own)), || {
            format!("R{} commits {own} without a quorum of COMMITs", member.state.id)
        })?;
    }
    if model.bounds.timeouts.is_some() {
        view_changes_are_justified(model, group, seen)?;
    }
    Ok(())
}

fn view_changes_are_justified(
    model: &PbftModel,
    group: &Group,
    seen: &mut Seen,
) -> Result<(), Broken> {
    let newest = group.members.iter().map(|it| small(it.state.hard.view)).max().unwrap_or(0);
    for view in 1..newest {
        let primary = Paper::primary(&model.params, Term(view.into()));
        if group.members.iter().any(|it| it.state.id == primary) {
            seen.note(sometimes::TIMED_OUT);
            holds("I-B18", group.signers(Said::Complaint(view)) > 0, || {
                format!("view {view} of R{primary} ends, but no correct replica has timed out")
            })?;
        }
    }
    Ok(())
}

/// A member has appended a batch. The store refuses a log whose views decrease.
pub(super) fn appends(member: &Member) -> Result<(), Broken> {
    let (log, committed) = (member.log(), Content::of(member.state.log.committed()));
    holds("I-B19", log.last_view() >= committed.last_view(), || {
        format!("R{} has committed {committed}, and extends it to {log}", member.state.id)
    })
}

/// The invariants of something that is committed.
fn is_safe(model: &PbftModel, group: &Group, lock: Lock) -> Result<(), Broken> {
    let (view, log) = lock;
    let locked = group.members.iter().filter(|member| !is_higher(lock, turn::lock(member))).count();
    let needed = model.needed(Paper::quorum(model.bounds.members.into()));
    holds("I-B2", locked >= needed, || {
        format!("{log} is committed in view {view}, but prepared on {locked} correct disks")
    })?;
    for member in &group.members {
        for said in &member.said {
            if let Said::Vote(later, _, voted) = said {
                holds("I-B3", *later <= view || voted.extends(log), || {
                    format!(
                        "{log} is committed in view {view}; R{} votes for {voted} in view \
                         {later}",
                        member.state.id
                    )
                })?;
            }
        }
    }
    Ok(())
}

/// A member takes part in a view from now on.
pub(super) fn enters(member: &Member, legal: &[Content], seen: &mut Seen) -> Result<(), Broken> {
    let (begins, lock) = (member.log(), lock_of(member.state.hard.lock));
    seen.note_if(sometimes::CARRIED, !begins.is_empty());
    seen.note_if(sometimes::DROPPED, !begins.extends(lock.1));
    // Or behind that, with what the view has committed since.
    let committed = Content::of(member.state.log.committed());
    let is_late = begins == committed && legal.iter().any(|legal| begins.extends(*legal));
    holds("I-B9", legal.contains(&begins) || is_late, || {
        format!(
            "R{} enters view {} with log={begins}, which no quorum of VIEW-CHANGEs supports",
            member.state.id, member.state.hard.view
        )
    })
}

/// A member signs something that leaves.
pub(super) fn signs(member: &Member, said: Said) -> Result<(), Broken> {
    let id = member.state.id;
    match said {
        Said::Complaint(_) => Ok(()),
        Said::Vote(view, ..) => {
            let is_left = |said: &Said| matches!(said, Said::Change(later, ..) if *later > view);
            holds("I-B10", !member.said.iter().any(is_left), || {
                format!("R{id} has left view {view}, but sends {}", describe::message(said))
            })
        }
        Said::Change(view, of, log) => {
            let is_told = |said: &Said| match said {
                Said::Vote(voted, Stage::Commit, end) => {
                    *voted >= view || !is_higher((*voted, *end), (of, log))
                }
                _ => true,
            };
            holds("I-B11", member.said.iter().all(is_told), || {
                format!("R{id} reports P={log} of view {of}, but has sent a later COMMIT")
            })
        }
        Said::Proposal(view, _) | Said::Beginning(view, ..) => {
            holds("I-B10", small(member.state.hard.view) >= view, || {
                format!("R{id} acts as primary of view {view} in view {}", member.state.hard.view)
            })
        }
    }
}

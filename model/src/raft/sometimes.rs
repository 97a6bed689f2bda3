//! What a search must come across for its invariants to mean something.

use crate::{Seen, Sometimes};
use roadstead_spec::{
    invariants::Transition,
    raft::{Effect, Event, Flow, Message, Role},
};

macro_rules! sometimes {
    ($($(#[doc = $doc:literal])* $name:ident: $fact:literal, [$($invariant:literal),*];)*) => {
        /// Something worth to be seen.
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Reached {
            $(#[doc = $fact] $name,)*
        }

        /// All of them.
        pub const SOMETIMES: &[Sometimes] =
            &[$(Sometimes { name: $fact, twin_of: &[$($invariant),*] },)*];
    };
}

sometimes! {
    Elected: "a leader is elected", ["I-R9b"];
    ElectedTwice: "leaders are elected in two terms", ["I-R16", "I-R1", "I-R8"];
    TwoLead: "two members lead at the same time, in different terms", ["I-R1"];
    Voted: "a vote is granted", ["I-R9", "I-R10"];
    VoteTaken: "a vote is refused because it was given to another", ["I-R9", "I-R10"];
    VoteBehind: "a vote is refused because the candidate's log is behind", ["I-R4b", "I-R4"];
    PreVoteHeard: "a pre-vote is refused because a leader is heard", ["I-R21"];
    PreVoteAsked: "a pre-vote is granted", ["I-R20", "I-R4b"];
    SteppedDown: "a leader steps down with uncommitted entries", ["I-R2", "I-R7"];
    QuorumUnheard: "a leader steps down because it hears no quorum", ["I-R24", "I-V1"];
    DiskStalled: "a leader steps down because its disk stalls", ["I-V2"];
    Committed: "an entry is committed", ["I-R12", "I-R6", "I-R13"];
    CommittedAgain: "entries are committed by leaders of two terms", ["I-R4", "I-R5"];
    OlderCommitted: "an older leader's entry is committed by a later leader", ["I-R13", "I-R4"];
    FollowerCommits: "a follower learns what is committed", ["I-R14", "I-R5"];
    FollowerHeldBack: "a follower commits less than its leader, because its log is not known to \
                       match", ["I-R14"];
    Truncated: "an entry is truncated", ["I-R15", "I-R3", "I-R7"];
    Refused: "an append is refused because its previous entry is missing", ["I-R22", "I-R3"];
    DuplicateAck: "a redundant acknowledgement arrives", ["I-R11", "I-R11b"];
    StaleMessage: "a message of an older term arrives", ["I-R8", "I-R18"];
    OwnCopyLast: "the leader's own write completes the quorum", ["I-R13", "I-R6"];
    GateHeld: "a message waits for the disk", ["I-R19"];
    WriteLost: "a crash loses a write", ["I-R19b", "I-N4", "I-R6"];
    VoteLost: "a crash loses a term or a vote", ["I-R9", "I-R10"];
    Recovered: "a member restarts with entries", ["I-N4"];
    Applied: "an entry is applied", ["I-R17", "I-R17b"];
    LateApply: "an apply completes after a later snapshot was installed", ["I-N2", "I-L4"];
    WriteAnswered: "a client's write is acknowledged", ["I-L5"];
    WriteReplaced: "a client waits for an entry that another one replaced", ["I-L5", "I-L4"];
    ReadAnswered: "a read is served", ["I-L2"];
    ReadAnsweredLater: "a read is served after the leader changed", ["I-L1", "I-L2"];
    ReadForwarded: "a read is served through another member", ["I-L2"];
    ReadRefused: "a leader that steps down refuses a read", ["I-L2"];
    ReadWaits: "a read waits behind another round", ["I-L2b"];
    SnapshotSent: "a snapshot is sent", ["I-N1"];
    SnapshotInstalled: "a snapshot is installed", ["I-N2", "I-N1"];
    SnapshotOld: "a redundant snapshot arrives", ["I-N2"];
    SuffixKept: "entries after an installed snapshot are kept", ["I-N2", "I-N3"];
    LogCut: "a log is compacted", ["I-N3"];
    DataLost: "a disk is replaced by an older copy", ["I-R1", "I-R4"];
    DataLostBack: "a member whose disk was replaced takes part again", ["I-R1", "I-R4"];
    StrangerHeard: "a message from an unknown server arrives", ["I-R9b"];
    HeirTold: "a transfer target is sent TimeoutNow", ["I-R25"];
    HeirCampaigns: "a transfer target campaigns on TimeoutNow", ["I-R25"];
    HeirTooLate: "a member ignores a stale TimeoutNow", ["I-R25"];
    HeirWaits: "a write is refused during a leadership transfer", ["I-R26"];
    HeirGivenUp: "a transfer target does not take over, and the leader resumes", ["I-R26", "I-V2"];
    Changed: "a joint configuration is left", ["I-C1", "I-C2", "I-C3", "I-V4"];
    ElectedJoint: "a leader is elected under a joint configuration", ["I-C5"];
    Retired: "a leader steps down because it was removed", ["I-C6"];
    ConfigUndone: "a configuration is truncated", ["I-C4"];
    ConfigInstalled: "a snapshot carries a configuration", ["I-C4"];
    Deleted: "a member's data is deleted", ["I-R1", "I-R4"];
    Live: "faults stop, and the group recovers", ["I-V9", "I-V1", "I-V2", "I-V3"];
    LiveWithout: "one member stays faulty, and the others recover", ["I-V1", "I-V2", "I-V3"];
    Rejoined: "a member that lost data recovers while another is down", ["I-V5"];
}

impl Reached {
    /// Notes it.
    pub fn note(self, seen: &mut Seen) {
        seen.note(self as usize);
    }

    /// Notes it if it is there.
    pub fn note_if(self, seen: &mut Seen, fact: bool) {
        seen.note_if(self as usize, fact);
    }
}

fn of_members(step: &Transition<'_>, seen: &mut Seen) {
    let Transition { params, before, event, after, .. } = step;
    let (was_at, is_at) = (before.log.configured_at(), after.log.configured_at());
    let was_joint = params.config(&before.log).is_joint();
    let (led, leads) = (before.as_leader().is_some(), after.as_leader().is_some());
    Reached::Changed.note_if(seen, was_joint && leads && is_at > was_at);
    Reached::ElectedJoint.note_if(seen, was_joint && leads && !led);
    Reached::Retired.note_if(seen, matches!(event, Event::Advance) && led && !leads);
    Reached::ConfigUndone.note_if(seen, is_at < was_at);
    let is_snapshot = matches!(event, Event::SnapshotReceived { .. });
    Reached::ConfigInstalled.note_if(seen, is_snapshot && is_at > was_at);
}

/// What one step of a core shows.
pub fn of_step(step: &Transition<'_>, seen: &mut Seen) {
    of_members(step, seen);
    let Transition { before, event, after, effects, .. } = step;
    for effect in *effects {
        match effect {
            Effect::Persist { truncate_from: Some(_), .. } => Reached::Truncated.note(seen),
            Effect::InstallSnapshot { keep_suffix, .. } => {
                Reached::SnapshotInstalled.note(seen);
                Reached::SuffixKept.note_if(seen, *keep_suffix);
            }
            Effect::SendSnapshot { .. } => Reached::SnapshotSent.note(seen),
            Effect::Compact { .. } => Reached::LogCut.note(seen),
            Effect::Send { message: Message::TimeoutNow { .. }, .. } => {
                Reached::HeirTold.note(seen)
            }
            Effect::Send { message, .. } => of_answer(step, message, seen),
            _ => {}
        }
    }
    Reached::DataLostBack.note_if(
        seen,
        matches!(before.role, Role::Recovering(_)) && !matches!(after.role, Role::Recovering(_)),
    );
    if let Role::Leader(old) = &before.role {
        match &after.role {
            Role::Leader(new) => {
                Reached::ReadWaits
                    .note_if(seen, new.reads.back().is_some_and(|read| read.round > new.round));
                Reached::HeirGivenUp.note_if(seen, old.heir.is_some() && new.heir.is_none());
                let writes = matches!(event, Event::Propose { .. });
                Reached::HeirWaits.note_if(seen, old.heir.is_some() && writes);
            }
            _ => {
                Reached::SteppedDown.note_if(seen, before.log.last() > before.commit);
                Reached::ReadRefused.note_if(seen, !old.reads.is_empty());
                Reached::QuorumUnheard.note_if(seen, matches!(event, Event::ElectionTimeout));
                Reached::DiskStalled.note_if(seen, matches!(event, Event::DiskStalled));
            }
        }
    }
    match event {
        Event::Persisted { .. } => Reached::OwnCopyLast.note_if(seen, after.commit > before.commit),
        Event::SnapshotReceived { at, .. } => {
            Reached::SnapshotOld.note_if(seen, at.index <= before.commit)
        }
        Event::Receive {
            from,
            message: Message::AppendEntriesResponse { term, result: Ok(index), .. },
        } => {
            let known = before.as_leader().and_then(|leader| leader.peers.get(*from));
            let tells_nothing = known.is_some_and(|peer| {
                *index <= peer.matched && !matches!(peer.flow, Flow::Probe { .. })
            });
            Reached::DuplicateAck.note_if(seen, tells_nothing && *term == before.hard.term);
            Reached::StaleMessage.note_if(seen, *term < before.hard.term);
        }
        Event::Receive { message: Message::AppendEntries { term, slice, commit, .. }, .. } => {
            Reached::StaleMessage.note_if(seen, *term < before.hard.term);
            Reached::FollowerCommits.note_if(seen, after.commit > before.commit);
            Reached::FollowerHeldBack.note_if(seen, after.commit < *commit && slice.last < *commit);
        }
        Event::Receive { message: Message::TimeoutNow { .. }, .. } => {
            let campaigns = matches!(after.role, Role::Candidate { .. });
            Reached::HeirCampaigns.note_if(seen, campaigns);
            Reached::HeirTooLate.note_if(seen, !campaigns);
        }
        Event::Receive { message: Message::ReadIndexResponse { index: Some(_), .. }, .. } => {
            Reached::ReadForwarded.note(seen)
        }
        _ => {}
    }
}

fn of_answer(step: &Transition<'_>, message: &Message, seen: &mut Seen) {
    let before = step.before;
    match message {
        Message::RequestVoteResponse { granted, .. } => {
            Reached::Voted.note_if(seen, *granted);
            if let (false, Event::Receive { from, message: Message::RequestVote { term, last } }) =
                (granted, step.event)
            {
                let taken =
                    *term == before.hard.term && before.hard.vote.is_some_and(|vote| vote != *from);
                Reached::VoteTaken.note_if(seen, taken);
                Reached::VoteBehind.note_if(
                    seen,
                    !taken && *term >= before.hard.term && *last < before.log.last_id(),
                );
                Reached::StaleMessage.note_if(seen, *term < before.hard.term);
            }
        }
        Message::PreVoteResponse { granted, .. } => {
            Reached::PreVoteAsked.note_if(seen, *granted);
            Reached::PreVoteHeard.note_if(
                seen,
                !granted
                    && matches!(before.role, Role::Follower { heard: true, .. } | Role::Leader(_)),
            );
        }
        Message::AppendEntriesResponse { result: Err(_), term, .. } => {
            Reached::Refused.note_if(seen, *term == before.hard.term)
        }
        _ => {}
    }
}

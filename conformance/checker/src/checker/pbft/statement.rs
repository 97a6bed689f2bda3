//! DUTY-7: the signatures that a record creates, and those that it relies on.

use crate::print::pbft as print;
use roadstead_spec::{
    NodeId,
    pbft::{Event, Message, epoch::Seat},
    trace::{EpochFact, PbftFact},
    wire::body::Ballot,
};
use std::fmt;

/// The first trace format that records ballots.
pub(crate) const BALLOTS_FORMAT: u32 = 7;

/// Something that a node signs.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Statement {
    Message(Message),
    /// With the name of its epoch, and the signer's key.
    Ballot([u8; 32], Seat, Ballot),
}

impl Statement {
    /// What the node signs with this fact.
    pub(crate) fn signed_in(fact: &PbftFact) -> Option<Self> {
        match fact {
            PbftFact::Signed(message) => Some(Self::Message(message.clone())),
            PbftFact::Epoch { name, fact } => {
                let EpochFact::Signed(by, ballot) = &**fact else { return None };
                Some(Self::Ballot(*name, *by, ballot.clone()))
            }
            _ => None,
        }
    }

    /// Who must have signed what before this fact.
    pub(crate) fn accepted_in(fact: &PbftFact) -> Vec<(NodeId, Self)> {
        match fact {
            PbftFact::Stepped { event: Event::Receive { from, message }, .. } => {
                let mut all = vec![(*from, Self::Message(message.clone()))];
                if let Message::NewView { view, changes } = message {
                    let change = |lock| Self::Message(Message::ViewChange { view: *view, lock });
                    all.extend(changes.iter().map(|it| (it.by, change(it.lock))));
                }
                all
            }
            PbftFact::Epoch { name, fact } => {
                let of = |by: &Seat, it: &Ballot| (by.node, Self::Ballot(*name, *by, it.clone()));
                match &**fact {
                    EpochFact::Received { ballots, .. } => {
                        ballots.iter().map(|(by, ballot)| of(by, ballot)).collect()
                    }
                    EpochFact::Ordered { ballot, signers, .. }
                    | EpochFact::Certified { ballot, signers } => {
                        signers.iter().map(|by| of(by, ballot)).collect()
                    }
                    _ => Vec::new(),
                }
            }
            _ => Vec::new(),
        }
    }
}

impl fmt::Display for Statement {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&match self {
            Self::Message(message) => print::message(message),
            Self::Ballot(.., ballot) => print::ballot(ballot),
        })
    }
}

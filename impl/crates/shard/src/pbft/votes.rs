//! Who signed what, for as long as others may have to be convinced.

use super::seal::{Seal, Statement};
use roadstead_spec::{
    Index,
    pbft::{Certificate, Change, Message, Position, View},
    wire::body::{Signature, Signed, Vote},
};

/// PREPAREs of one member that are kept, the newest ones: more than the core counts.
const PREPARES_MAX: usize = 64;

/// COMMITs of one member that are kept, the newest ones.
const COMMITS_MAX: usize = 16;

/// Signatures of others.
#[derive(Debug, Default)]
pub(super) struct Votes {
    /// Of the current view: who signed PREPARE for what.
    prepares: Vec<(Certificate, Vote)>,
    /// COMMITs of any view: those that prove what is committed, and newer ones.
    commits: Vec<Signed>,
    /// The newest VIEW-CHANGE of each member.
    changes: Vec<Signed>,
    /// The NEW-VIEW with which the current view began, if it is known.
    pub(super) beginning: Option<Signed>,
}

impl Votes {
    /// Remembers a signature that was checked.
    pub(super) fn keep(&mut self, quorum: usize, signed: &Signed) {
        let Signed { by, message, signature, .. } = signed;
        match message {
            Message::Prepare { view, at } => {
                let vote = Vote { by: *by, signature: *signature };
                self.prepares.push((Certificate { view: *view, at: *at }, vote));
                let of_member = |(_, vote): &(_, Vote)| vote.by == *by;
                if self.prepares.iter().filter(|known| of_member(known)).count() > PREPARES_MAX
                    && let Some(oldest) = self.prepares.iter().position(of_member)
                {
                    self.prepares.remove(oldest);
                }
            }
            Message::Commit { .. } => self.keep_commit(quorum, signed),
            Message::ViewChange { .. } => {
                self.changes.retain(|known| known.by != *by);
                self.changes.push(signed.clone());
            }
            _ => {}
        }
    }

    fn keep_commit(&mut self, quorum: usize, signed: &Signed) {
        self.commits.push(signed.clone());
        let by_member = |known: &Signed| known.by == signed.by;
        if self.commits.iter().filter(|known| by_member(known)).count() > COMMITS_MAX
            && let Some(oldest) = self.commits.iter().position(by_member)
        {
            self.commits.remove(oldest);
        }
        let equal = self.commits.iter().filter(|known| known.message == signed.message);
        if equal.count() >= quorum {
            let proved = index_of(signed);
            self.commits
                .retain(|known| known.message == signed.message || index_of(known) > proved);
        }
    }

    /// The COMMITs of a quorum for the same end of the log, the furthest one: it is committed,
    /// whatever view this member is in.
    pub(super) fn committed(&self, quorum: usize) -> Option<(Position, Vec<&Signed>)> {
        let equal = |one: &Signed| {
            let equal: Vec<&Signed> =
                self.commits.iter().filter(|other| other.message == one.message).collect();
            (equal.len() >= quorum).then_some(equal)
        };
        let proofs = self.commits.iter().filter_map(|one| match one.message {
            Message::Commit { at, .. } => Some((at, equal(one)?)),
            _ => None,
        });
        proofs.max_by_key(|(at, _)| at.index)
    }

    /// Whether this member's COMMIT is known.
    pub(super) fn has_commit(&self, signed: &Signed) -> bool {
        self.commits.iter().any(|known| (known.by, &known.message) == (signed.by, &signed.message))
    }

    /// Who signed PREPARE for this.
    pub(super) fn of(&self, certificate: Certificate) -> Vec<Vote> {
        let votes = self.prepares.iter().filter(|(of, _)| *of == certificate);
        votes.map(|(_, vote)| *vote).collect()
    }

    /// The VIEW-CHANGE that a NEW-VIEW shows.
    pub(super) fn change(&self, view: View, change: &Change) -> Option<&Signed> {
        let message = Message::ViewChange { view, lock: change.lock };
        self.changes.iter().find(|signed| signed.by == change.by && signed.message == message)
    }

    /// PREPAREs through this certificate are of no more use.
    pub(super) fn locked(&mut self, lock: Certificate) {
        self.prepares.retain(|(certificate, _)| *certificate > lock);
    }

    /// Another view is the current one.
    pub(super) fn turn_to(&mut self, view: View) {
        self.prepares.retain(|(certificate, _)| certificate.view >= view);
        self.changes.retain(|signed| signed.message.view() >= view);
        self.beginning.take_if(|beginning| beginning.message.view() < view);
    }
}

fn index_of(signed: &Signed) -> Index {
    match signed.message {
        Message::Commit { at, .. } => at.index,
        _ => Index(0),
    }
}

/// Whether what a message says was signed by whom it names: the core relies on it. A certificate
/// counts with the signatures of `quorum` members; what else lies beside them is of no interest.
pub(super) fn is_proved(seal: &Seal, quorum: usize, signed: &Signed) -> bool {
    let Signed { by, message, signature, lock: votes, changes: signatures } = signed;
    let is_locked = |lock: Certificate| {
        let prepare = Message::Prepare { view: lock.view, at: lock.at };
        lock == Certificate::default() || seal.count(&Statement::of(&prepare), votes) >= quorum
    };
    if !seal.has_signed(*by, &Statement::of(message), signature) {
        return false;
    }
    match message {
        Message::ViewChange { lock, .. } => is_locked(*lock),
        Message::NewView { view, changes } => {
            let is_signed = |(change, signature): (&Change, &Signature)| {
                seal.has_signed(change.by, &Statement::change(view.0, change.lock), signature)
            };
            changes.len() == signatures.len()
                && changes.iter().zip(signatures).all(is_signed)
                // The view begins at the highest lock; the others change nothing.
                && changes.iter().map(|change| change.lock).max().is_some_and(is_locked)
        }
        _ => true,
    }
}

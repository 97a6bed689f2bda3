//! The signatures of PREPAREs, COMMITs and VIEW-CHANGEs. The core counts votes without them; they
//! are kept here to build the certificates that convince other members.

use roadstead_spec::{
    pbft::{Certificate, Change, Message, Position, View},
    wire::body::{Signed, Vote},
};

/// PREPAREs of one member that are kept, the newest ones: more than the core counts.
const PREPARES_MAX: usize = 64;
/// COMMITs of one member that are kept, the newest ones.
const COMMITS_MAX: usize = 16;

#[derive(Debug, Default)]
pub(super) struct Votes {
    /// Of the current view: who signed PREPARE for what.
    prepares: Vec<(Certificate, Vote)>,
    /// COMMITs of any view: those that prove what is committed, and newer ones.
    commits: Vec<Signed>,
    /// The newest VIEW-CHANGE of each member.
    changes: Vec<Signed>,
    /// The NEW-VIEW with which the current view began, if it is known.
    pub(super) new_view: Option<Signed>,
}

impl Votes {
    /// Keeps the signature of a verified message.
    pub(super) fn insert(&mut self, quorum: usize, signed: &Signed) {
        let Signed { by, ref message, signature, .. } = *signed;
        match *message {
            Message::Prepare { view, at } => {
                self.prepares.push((Certificate { view, at }, Vote { by, signature }));
                enforce_quota(&mut self.prepares, PREPARES_MAX, |(_, vote)| vote.by == by);
            }
            Message::Commit { at, .. } if !self.has_commit(signed) => {
                self.commits.push(signed.clone());
                enforce_quota(&mut self.commits, COMMITS_MAX, |known| known.by == by);
                if self.commits.iter().filter(|known| known.message == *message).count() >= quorum {
                    self.commits.retain(|known| match known.message {
                        Message::Commit { at: later, .. } if later.index > at.index => true,
                        _ => known.message == *message,
                    });
                }
            }
            Message::ViewChange { .. } => {
                self.changes.retain(|known| known.by != by);
                self.changes.push(signed.clone());
            }
            _ => {}
        }
    }

    /// The COMMITs of a quorum for the same end of the log, the furthest one: it is committed,
    /// whatever view this member is in.
    pub(super) fn committed(
        &self,
        quorum: usize,
    ) -> Option<(Position, impl Iterator<Item = &Signed>)> {
        self.certified(quorum).map(|it| (it.at, self.commits_for(it)))
    }

    /// The same, to be stored.
    pub(super) fn proof(&self, quorum: usize) -> Option<(Certificate, Vec<Vote>)> {
        let vote = |it: &Signed| Vote { by: it.by, signature: it.signature };
        self.certified(quorum).map(|it| (it, self.commits_for(it).map(vote).collect()))
    }

    fn certified(&self, quorum: usize) -> Option<Certificate> {
        let all = self.commits.iter().filter_map(|it| match it.message {
            Message::Commit { view, at } => Some(Certificate { view, at }),
            _ => None,
        });
        all.filter(|it| self.commits_for(*it).count() >= quorum).max_by_key(|it| it.at.index)
    }

    fn commits_for(&self, Certificate { view, at }: Certificate) -> impl Iterator<Item = &Signed> {
        self.commits.iter().filter(move |it| it.message == Message::Commit { view, at })
    }

    /// Takes a stored proof.
    pub(super) fn recover(&mut self, (Certificate { view, at }, votes): (Certificate, Vec<Vote>)) {
        self.commits.extend(votes.into_iter().map(|Vote { by, signature }| {
            let message = Message::Commit { view, at };
            Signed { by, message, signature, lock: Vec::new(), changes: Vec::new() }
        }));
    }

    /// Whether this COMMIT is known.
    pub(super) fn has_commit(&self, signed: &Signed) -> bool {
        self.commits.iter().any(|known| (known.by, &known.message) == (signed.by, &signed.message))
    }

    /// Who signed PREPARE for this.
    pub(super) fn prepares(&self, certificate: Certificate) -> Vec<Vote> {
        let votes = self.prepares.iter().filter(|(of, _)| *of == certificate);
        votes.map(|(_, vote)| *vote).collect()
    }

    /// The VIEW-CHANGE that a NEW-VIEW lists.
    pub(super) fn view_change(&self, view: View, change: &Change) -> Option<&Signed> {
        let message = Message::ViewChange { view, lock: change.lock };
        self.changes.iter().find(|signed| signed.by == change.by && signed.message == message)
    }

    /// PREPAREs through this certificate are of no more use.
    pub(super) fn on_lock(&mut self, lock: Certificate) {
        self.prepares.retain(|(certificate, _)| *certificate > lock);
    }

    pub(super) fn on_view_change(&mut self, view: View) {
        self.prepares.retain(|(certificate, _)| certificate.view >= view);
        self.changes.retain(|signed| signed.message.view() >= view);
        self.new_view.take_if(|signed| signed.message.view() < view);
    }
}

/// Drops the oldest vote of a member that has more than `max`.
pub(super) fn enforce_quota<T>(votes: &mut Vec<T>, max: usize, is_own: impl Fn(&T) -> bool) {
    if votes.iter().filter(|vote| is_own(vote)).count() > max
        && let Some(oldest) = votes.iter().position(is_own)
    {
        votes.remove(oldest);
    }
}

//! What members signed and sent, in few bytes: it is kept permanently.

use super::{Content, Group, PbftModel};
use roadstead_spec::{
    NodeId, Term,
    pbft::{Certificate, Change, Message, Paper, Rules, Stage},
};

/// A certificate in few bytes; ordered as certificates are.
pub(super) type Lock = (u8, Content);

/// Something that was signed and sent.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Said {
    /// PRE-PREPARE of a view, for the log with the new batch.
    Proposal(u8, Content),
    /// PREPARE or COMMIT of a view.
    Vote(u8, Stage, Content),
    /// VIEW-CHANGE for a view, with the lock that it reports.
    Change(u8, u8, Content),
    /// NEW-VIEW, with the highest lock of its VIEW-CHANGEs.
    Beginning(u8, u8, Content),
    /// A complaint about a view.
    Complaint(u8),
}

impl Said {
    /// A message in few bytes.
    pub(super) fn of(message: &Message, begins: fn(&[Change]) -> Certificate) -> Self {
        match message {
            Message::PrePrepare { view, end, .. } => {
                Self::Proposal(small(*view), Content::of(*end))
            }
            Message::Prepare { view, at } => {
                Self::Vote(small(*view), Stage::Prepare, Content::of(*at))
            }
            Message::Commit { view, at } => {
                Self::Vote(small(*view), Stage::Commit, Content::of(*at))
            }
            Message::Complaint { view } => Self::Complaint(small(*view)),
            Message::ViewChange { view, lock } => {
                let (of, log) = lock_of(*lock);
                Self::Change(small(*view), of, log)
            }
            Message::NewView { view, changes } => {
                let (of, log) = lock_of(begins(changes));
                Self::Beginning(small(*view), of, log)
            }
        }
    }
}

pub(super) fn small(view: Term) -> u8 {
    u8::try_from(view.0).expect("bounds have few views")
}

pub(super) fn lock_of(certificate: Certificate) -> Lock {
    (small(certificate.view), Content::of(certificate.at))
}

pub(super) fn certificate((view, log): Lock) -> Certificate {
    Certificate { view: Term(view.into()), at: log.position() }
}

/// Whether a lock is higher: by view, then by length.
pub(super) fn is_higher(one: Lock, other: Lock) -> bool {
    (one.0, one.1.len()) > (other.0, other.1.len())
}

impl Group {
    /// How many members that do not lie signed this.
    pub(super) fn signers(&self, said: Said) -> usize {
        self.members.iter().filter(|member| member.said.binary_search(&said).is_ok()).count()
    }

    /// Every log that got a vote of this stage, with the view, in order.
    pub(super) fn voted(&self, stage: Stage) -> Vec<Lock> {
        let votes = self.members.iter().flat_map(|member| &member.said);
        let mut ends: Vec<Lock> = votes
            .filter_map(|said| match said {
                Said::Vote(view, of, log) if *of == stage => Some((*view, *log)),
                _ => None,
            })
            .collect();
        ends.sort_unstable();
        ends.dedup();
        ends
    }

    /// What a quorum signed in this stage, if those that lie help.
    pub(super) fn decided(&self, model: &PbftModel, stage: Stage) -> Vec<Lock> {
        let needed = model.needed(Paper::quorum(model.bounds.members.into()));
        let mut ends = self.voted(stage);
        ends.retain(|(view, log)| self.signers(Said::Vote(*view, stage, *log)) >= needed);
        ends
    }

    /// Choices of VIEW-CHANGEs for a view, one for each beginning that `size` of them can show.
    /// Those that lie tell any certificate that there is; or any at all, where nobody checks.
    pub(super) fn choices(&self, model: &PbftModel, view: u8, size: usize) -> Vec<Vec<Change>> {
        let told: Vec<(usize, Lock)> = (self.members.iter().enumerate())
            .filter_map(|(at, member)| {
                member.said.iter().find_map(|said| match said {
                    Said::Change(of, lock, log) if *of == view => Some((at, (*lock, *log))),
                    _ => None,
                })
            })
            .collect();
        let needed = model.needed(size);
        let mut choices: Vec<Vec<Change>> = Vec::new();
        if told.len() < needed {
            return choices;
        }
        let shown = self.shown(model, view);
        for set in (0_u32..1 << told.len()).filter(|set| set.count_ones() as usize == needed) {
            let chosen = told.iter().enumerate().filter(|(at, _)| set >> at & 1 == 1);
            let honest: Vec<Change> = chosen
                .map(|(_, (at, lock))| Change {
                    by: self.members[*at].state.id,
                    lock: certificate(*lock),
                })
                .collect();
            for lock in &shown {
                let liars = model.bounds.liars.iter().take(size - needed);
                let lies =
                    liars.map(|id| Change { by: NodeId((*id).into()), lock: certificate(*lock) });
                let changes: Vec<Change> = honest.iter().copied().chain(lies).collect();
                let begins = (model.build.begins)(&changes);
                if choices.iter().all(|known| (model.build.begins)(known) != begins) {
                    choices.push(changes);
                }
            }
        }
        choices
    }

    /// What a VIEW-CHANGE of a member that lies can tell.
    fn shown(&self, model: &PbftModel, view: u8) -> Vec<Lock> {
        let mut shown = if model.build.proves {
            self.decided(model, Stage::Prepare)
        } else {
            self.voted(Stage::Prepare)
        };
        shown.retain(|(of, _)| *of < view || model.bounds.mixed);
        shown.insert(0, Lock::default());
        shown
    }
}

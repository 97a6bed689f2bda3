//! What a node's storage worker writes.

use crate::sim::{bug::Bug, cluster::Cluster};
use roadstead_spec::NodeId;
use roadstead_store::{Completion, Submission};

impl Cluster {
    pub(super) fn before_round(&mut self, id: NodeId, round: &mut Vec<Submission>) {
        let omitted = self.spoiler.round(Bug::is_due(self.events()), round);
        self.aim_at_round(id, round);
        self.node(id).past.begins_round();
        self.write_past_copies(id);
        let groups = Vec::from_iter(round.iter().map(|it| (self.group_at(id, it.local), it)));
        let written = self.oracle.write(id, groups.into_iter());
        let observed = &mut self.running(id).observed;
        let votes = round.iter().filter(|it| it.carries_hard_state());
        observed.votes.extend(votes.map(|it| (it.completion(), None)));
        (observed.round, observed.waiting) = (Some((written, omitted)), 0);
    }

    pub(super) fn after_round(&mut self, id: NodeId, completions: &mut Vec<Completion>) {
        let syncs = self.peek(id).disk.witness_syncs();
        let observed = &mut self.running(id).observed;
        observed.votes.iter_mut().for_each(|(_, before)| *before = before.or(Some(syncs)));
        let Some((written, omitted)) = observed.round.take() else { return };
        self.oracle.sync(written);
        self.node(id).past.ends_round();
        if !completions.is_empty() {
            self.outdate_copies(id);
        }
        completions.splice(..0, omitted);
    }

    /// A term or vote must not count before the witness file has been synced after its round.
    pub(super) fn check_witnessed(&mut self, id: NodeId, completions: &[Completion]) {
        let syncs = self.peek(id).disk.witness_syncs();
        let reported =
            self.running(id).observed.votes.extract_if(.., |it| completions.contains(&it.0));
        if reported.filter(|(_, before)| before.is_none_or(|it| it == syncs)).count() > 0 {
            self.evidence
                .owes(id, "a term or a vote is reported before the witness file records it");
        }
    }
}

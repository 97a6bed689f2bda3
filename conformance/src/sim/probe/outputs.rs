//! What a turn of a node's shard asks for.

use crate::sim::{
    bug::Bug,
    cluster::{Cluster, Event},
    tally::Situation,
};
use roadstead_node::probe::View;
use roadstead_shard::{Lifecycle, Outputs, Response};
use roadstead_spec::NodeId;

impl Cluster {
    pub(super) fn after_turn(&mut self, id: NodeId, node: View<'_>, outputs: &mut Outputs) {
        let life = self.running(id).number;
        self.running(id).observed.waiting += outputs.submissions.len();
        if let Err(what) = self.owed.after_turn(id, node, outputs) {
            self.evidence.owes(id, &what);
        }
        self.aim_at_outputs(id, node, outputs);
        let names_index =
            |it| matches!(it, &Response::Committed { .. } | Response::Answered { .. });
        if outputs.local.iter().any(|it| names_index(&it.1)) || !outputs.peers.is_empty() {
            self.node(id).past.spoke.insert(life);
        }
        for ((to, _), frames) in &mut outputs.peers {
            match &mut self.liar {
                Some(liar) if liar.node == id => *frames = liar.twist(*to, frames),
                Some(liar) if liar.node == *to => liar.overhear(frames),
                _ => {}
            }
        }
        self.note_frames(life, outputs);
        self.count_chunks(id, &outputs.jobs);
        self.spoil_tenants(node, &mut outputs.jobs);
        if let Some(input) = self.spoiler.outputs((id, life), Bug::is_due(self.events()), outputs) {
            self.running(id).observed.injected.push(input);
            self.wake(id);
        }
        outputs.lifecycle.iter().for_each(|it| self.lifecycle(id, it));
    }

    fn lifecycle(&mut self, id: NodeId, lifecycle: &Lifecycle) {
        match lifecycle {
            Lifecycle::Opened(group) => {
                self.losses.set_aside += u64::from(self.running(id).yielding.remove(group));
                self.note_controller(Situation::Placement, id, *group);
            }
            Lifecycle::Removed(group) => self.note_controller(Situation::Move, id, *group),
            // Whoever lies may fall for it.
            Lifecycle::Failed(group, _)
                if self.peek(id).damaged.is_some()
                    || self.plan.lies(id)
                    || self.workloads.doomed.contains(&(id, *group))
                    || self.has_defect(id, *group)
                    || self.may_stop(id, *group) => {}
            Lifecycle::Failed(group, reason) => {
                // After the turn's records, which may show the cause.
                let why = format!("group {group} has stopped on node {id}: {reason}");
                self.at(0, Event::Violated(id, why));
            }
            Lifecycle::Lost(_, leader) => self.tell_of_loss(id, *leader),
            Lifecycle::Diverged(_, group) => self.yields(id, *group),
            _ => {}
        }
    }
}

//! Dispatches the outputs of the shard's turn to the disk, the port and the node's threads.

use super::{
    event_loop::{EventLoop, Internal},
    workers::Ended,
};
use bytes::Bytes;
use roadstead_applier::Job;
use roadstead_base::frame::ConnId;
use roadstead_shard::{ClientAnswers, LegacyFrames, Lifecycle, Outputs};
use roadstead_spec::{Incarnation, wire::Lane};
use roadstead_store::{Change, Local, Submission, Write};
use std::sync::Arc;

/// Registry changes are numbered apart from the tickets of groups' outboxes.
pub(super) const REGISTRY_TICKETS: u64 = 1 << 63;

impl EventLoop {
    /// The disk first: nothing is applied before it is durable here, and on a disk that members
    /// share the first to ask is the first to be served. Before all of it the record of it: a
    /// process that is killed has done nothing that its trace does not tell.
    pub(super) fn carry_out(&mut self, mut outputs: Outputs) {
        if !self.write_trace(&outputs.trace) {
            return;
        }
        if !outputs.submissions.is_empty() {
            self.make_durable(&mut outputs.submissions);
        }
        for ((peer, lane), mut frames) in outputs.peers {
            if lane == Lane::Control {
                self.parts.port.prepend_watermark(peer, &mut frames);
            }
            // A frame that is not sent is a frame that the network lost.
            let _ = self.parts.port.send_peer(peer, lane, Bytes::from(frames));
        }
        for (conn, answers) in outputs.clients {
            self.answer_client(conn, answers);
        }
        self.carry_out_legacy(outputs.legacy_requests, outputs.legacy_answers);
        for (conn, reason) in outputs.closes {
            self.parts.port.close(conn, reason);
        }
        self.send_jobs(outputs.jobs);
        if let Err(Ended(reason)) = self.parts.log_reads.take(outputs.log_reads) {
            self.fatal.get_or_insert(reason);
        }
        let checked = self.parts.signatures.take(outputs.checks);
        if !checked.is_empty() {
            self.at_once.push(Internal::Checked(checked));
        }
        for (token, response) in outputs.local {
            if let Some((reply, charge)) = self.local.remove(&token) {
                let _ = reply.send(charge.admit(response));
            }
        }
        outputs.calls.into_iter().for_each(|call| self.parts.router.serve(call));
        for (group, index) in outputs.applied {
            if let Some(followed) = self.followed.get(&group)
                && followed.send(index).is_err()
            {
                self.followed.remove(&group); // nobody is left
            }
        }
        for lifecycle in outputs.lifecycle {
            self.lifecycle(lifecycle);
        }
        outputs.dump.into_iter().for_each(|dump| self.keep(dump));
    }

    /// Unread answers of all native clients share a quota. Beyond it the slowest client is closed.
    fn answer_client(&self, conn: ConnId, answers: ClientAnswers) {
        let mut permit = self.client_answers.account().permit();
        let fits = permit.add(answers.frames.len()).is_ok();
        let frames = Arc::new(permit).attach(answers.frames);
        let _ = self.parts.port.send_client(conn, frames, answers.count);
        if !fits {
            self.parts.port.close_slowest_client();
        }
    }

    /// A trace with a gap would be worse than none, so a trace that cannot be written ends the
    /// node; false then.
    pub(super) fn write_trace(&mut self, records: &[u8]) -> bool {
        if records.is_empty() {
            return true;
        }
        let written = self.parts.trace.as_mut().map_or(Ok(()), |trace| trace.append(records));
        if let Err(error) = &written {
            self.fatal.get_or_insert(format!("the trace cannot be written: {error}"));
        }
        written.is_ok()
    }

    /// Frames that do not fit end their connection: the port sees to that.
    fn carry_out_legacy(&self, requests: Vec<LegacyFrames>, answers: Vec<LegacyFrames>) {
        for LegacyFrames { peer, conn, frames } in requests {
            let _ = self.parts.port.ask_legacy(peer, conn, Bytes::from(frames));
        }
        for LegacyFrames { peer, conn, frames } in answers {
            let _ = self.parts.port.answer_legacy(peer, conn, Bytes::from(frames));
        }
    }

    fn send_jobs(&mut self, jobs: Vec<Job>) {
        if self.jobs.is_empty() {
            self.jobs = jobs;
        } else {
            self.jobs.extend(jobs);
        }
        // What stays is sent again with the next turn, which the applier's next answer brings; it
        // is bounded by `apply_queue_bytes`.
        match self.parts.applying.take(&mut self.jobs) {
            Ok(done) if done.is_empty() => {}
            Ok(done) => self.at_once.push(Internal::Done(done)),
            Err(Ended(reason)) => drop(self.fatal.get_or_insert(reason)),
        }
    }

    fn lifecycle(&mut self, lifecycle: Lifecycle) {
        match lifecycle {
            Lifecycle::Opened(group) => self.opened(group, None),
            Lifecycle::Failed(group, reason) => {
                self.followed.remove(&group);
                self.opened(group, Some(reason));
            }
            Lifecycle::SnapshotTaken(group, through) => self.snapshot_over(group, &Ok(through)),
            Lifecycle::Invited(id, incarnation, invite) => self.invited(id, incarnation, invite),
            Lifecycle::Joins(joining) => self.join_epoch(*joining),
            Lifecycle::Signers(group, members) => self.signers_changed(group, members),
            Lifecycle::Removed(group) => drop(self.followed.remove(&group)),
            Lifecycle::Left(group, hard) => self.left(group, hard),
            Lifecycle::Diverged(key, group) => self.waiting.set_aside.push((key, group)),
            Lifecycle::Lost(group, leader) => self.lost(group, leader),
            Lifecycle::Stores(stores) => self.learn_stores(&stores),
            Lifecycle::Addresses(addresses) => drop(self.learn_addresses(addresses)),
            Lifecycle::Destroyed(key) => {
                tracing::info!(local = %key.local, "the data of a removed group is deleted")
            }
        }
    }

    /// Gives changes of the registry to the storage thread.
    pub(super) fn submit_changes(&mut self, changes: Vec<Change>) {
        for change in changes {
            self.submit_change(change);
        }
    }

    /// Gives one change to the storage thread; the number comes back when it is durable.
    pub(super) fn submit_change(&mut self, change: Change) -> u64 {
        self.submit(change.local(), Incarnation::default(), Write::Registry(change))
    }

    /// The same for any write that no outbox waits for.
    pub(super) fn submit(&mut self, local: Local, incarnation: Incarnation, write: Write) -> u64 {
        self.next_number += 1;
        let ticket = REGISTRY_TICKETS | self.next_number;
        let mut submissions = vec![Submission { local, incarnation, ticket, write }];
        self.make_durable(&mut submissions);
        ticket
    }

    pub(super) fn make_durable(&mut self, submissions: &mut Vec<Submission>) {
        match self.parts.durability.submit(submissions) {
            Ok(completions) if completions.is_empty() => {}
            Ok(completions) => self.at_once.push(Internal::Durable(Ok(completions))),
            Err(Ended(reason)) => drop(self.fatal.get_or_insert(reason)),
        }
    }
}

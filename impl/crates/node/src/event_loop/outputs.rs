//! Dispatches the outputs of the shard's turn to the disk, the port and the node's threads.

use super::EventLoop;
use crate::waiting::Diverged;
use bytes::Bytes;
use roadstead_applier::Job;
use roadstead_base::frame::ConnId;
use roadstead_shard::{ClientAnswers, LegacyFrames, Lifecycle, Outputs};
use roadstead_spec::wire::{BUFFER_BYTES_MIN, Lane};
use std::sync::Arc;

impl EventLoop {
    /// The disk first: nothing is applied before it is durable here, and on a disk that members
    /// share the first to ask is the first to be served. Before all of it the record of it: a
    /// process that is killed has done nothing that its trace does not tell.
    pub(crate) fn carry_out(&mut self, mut outputs: Outputs) {
        if !self.write_trace(&outputs.trace) {
            return;
        }
        if !outputs.submissions.is_empty() {
            self.workers.make_durable(&mut outputs.submissions);
        }
        for ((peer, lane), frames) in outputs.peers {
            // A frame that is not sent is a frame that the network lost.
            let _ = if lane == Lane::Control {
                self.port.send_control(peer, frames)
            } else {
                self.port.send_peer(peer, lane, Bytes::from(frames))
            };
        }
        self.port.send_held();
        for (conn, answers) in outputs.clients {
            self.answer_client(conn, answers);
        }
        self.carry_out_legacy(outputs.legacy_requests, outputs.legacy_answers);
        for (conn, reason) in outputs.closes {
            self.port.close(conn, reason);
        }
        self.send_jobs(outputs.jobs);
        self.workers.read_logs(outputs.log_reads);
        if !outputs.checks.is_empty() {
            self.workers.check_signatures(outputs.checks);
        }
        for (token, response) in outputs.local {
            let reason = outputs.reasons.get(&token).copied();
            self.callers.respond(token, reason.map_or_else(|| response.into(), Into::into));
        }
        self.callers.flush();
        outputs.calls.into_iter().for_each(|call| self.router.serve(call));
        for (group, index) in outputs.applied {
            self.callers.report_applied(group, index);
        }
        for lifecycle in outputs.lifecycle {
            self.lifecycle(lifecycle);
        }
        outputs.dump.into_iter().for_each(|dump| self.keep(dump));
    }

    /// Unread answers of all native clients share a quota. Beyond it the slowest client is closed.
    fn answer_client(&self, conn: ConnId, answers: ClientAnswers) {
        let mut permit = self.client_answers.account().permit();
        let fits = permit.add(answers.frames.len().max(BUFFER_BYTES_MIN)).is_ok();
        let frames = Arc::new(permit).attach(answers.frames);
        let _ = self.port.send_client(conn, frames, answers.count);
        if !fits {
            self.port.close_slowest_client();
        }
    }

    /// A trace with a gap would be worse than none, so a trace that cannot be written ends the
    /// node; false then.
    pub(crate) fn write_trace(&mut self, records: &[u8]) -> bool {
        if records.is_empty() {
            return true;
        }
        let written = self.trace.as_mut().map_or(Ok(()), |trace| trace.append(records));
        if let Err(error) = &written {
            self.workers.fatal.get_or_insert(format!("failed to write the trace file: {error}"));
        }
        written.is_ok()
    }

    /// Frames that do not fit end their connection: the port sees to that.
    fn carry_out_legacy(&self, requests: Vec<LegacyFrames>, answers: Vec<LegacyFrames>) {
        for LegacyFrames { peer, conn, frames } in requests {
            let _ = self.port.ask_legacy(peer, conn, Bytes::from(frames));
        }
        for LegacyFrames { peer, conn, frames } in answers {
            let _ = self.port.answer_legacy(peer, conn, Bytes::from(frames));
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
        self.workers.apply(&mut self.jobs);
    }

    fn lifecycle(&mut self, lifecycle: Lifecycle) {
        match lifecycle {
            Lifecycle::Opened(group) => self.waiting.opened(group, None),
            Lifecycle::Failed(group, reason) => {
                self.callers.unfollow(group);
                self.waiting.opened(group, Some(reason));
            }
            Lifecycle::SnapshotTaken(group, through) => {
                self.waiting.snapshot_over(group, &Ok(through))
            }
            Lifecycle::Invited(id, incarnation, invite) => {
                self.group_handler().invited(id, incarnation, invite)
            }
            Lifecycle::Joins(joining) => self.group_handler().join_epoch(*joining),
            Lifecycle::Signers(group, members) => {
                self.fence_handler().signers_changed(group, members)
            }
            Lifecycle::Removed(group) => self.callers.unfollow(group),
            Lifecycle::Left(group, hard) => self.group_handler().left(group, hard),
            Lifecycle::Diverged(key, group) => {
                self.waiting.set_aside.insert(group, Diverged::new(key));
            }
            Lifecycle::Lost(group, leader) => self.fence_handler().lost(group, leader),
            Lifecycle::Stores(stores) => self.peer_handler().learn_stores(&stores),
            Lifecycle::Addresses(addresses) => drop(self.peer_handler().learn_addresses(addresses)),
            Lifecycle::Destroyed(key) => self.purge_handler().destroyed(key.local),
        }
    }
}

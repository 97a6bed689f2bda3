//! Answers NuRaft's requests one at a time, as [`roadstead_spec::nuraft`] decides.

use super::{Object, copy::Copier};
use crate::{
    command::Command,
    handle::Handle,
    nuraft_link::{Job, LinkCommand, NuRaftError, Report},
};
use roadstead_base::{
    frame::{ConnId, Frame},
    nuraft::{Action, Following},
};
use roadstead_env::rt::time::{Instant, sleep, timeout};
use roadstead_spec::{
    EntryId, Index, NodeId, Term,
    nuraft::{Append, Heard, Position, Refusal, Verdict},
    wire::{
        Header, LegacyRequest,
        body::SnapshotResult,
        legacy::{
            SnapshotSync,
            translate::{Answer, Standing, ToLearner},
        },
    },
};
use std::{error::Error, time::Duration};
use tokio::sync::{mpsc, watch};

/// The leader sends at once again what is not acknowledged. It gets this long to commit it.
const COMMIT_PAUSE: Duration = Duration::from_millis(5);
/// Between two attempts to learn where the group is. A group that cannot follow gets an entry for
/// each, so the time doubles.
const RETRY_MIN: Duration = Duration::from_millis(10);
const RETRY_MAX: Duration = Duration::from_secs(2);
const TAKEN_OVER: &str = "the old NuRaft cluster has run since the takeover, and any entries that it has committed \
     since then are not in the group; stop the NuRaft servers permanently";
const REMOVED: &str =
    "NuRaft has removed this node from its cluster, so the group receives no further entries";
const OUT_OF_RANGE: &str = "the NuRaft leader has neither the log entries that the group needs nor a snapshot; call \
     `create_snapshot` on that leader";

pub(super) struct Learner {
    node: NodeId,
    handle: Handle,
    copier: Copier,
    heard: Heard,
    /// The connection that was closed last. Requests that were on their way get no answer.
    closed: Option<ConnId>,
    is_removed: bool,
    /// The object at which a snapshot has failed. The problem stays until an attempt gets past it.
    failed_object: Option<u64>,
    report: watch::Sender<Report>,
}

/// `None` closes the connection, and is no problem.
type Answered = Result<Option<Answer>, Box<dyn Error>>;

impl Learner {
    pub(super) fn new(
        node: NodeId,
        handle: Handle,
        copier: Copier,
    ) -> (Self, watch::Receiver<Report>) {
        let group = copier.group.id().get();
        let problem = Some(format!("waiting for group {group} to respond"));
        let (report, reports) = watch::channel(Report { group, problem, ..Report::default() });
        let (heard, closed, is_removed, failed_object) = Default::default();
        (Self { node, handle, copier, heard, closed, is_removed, failed_object, report }, reports)
    }

    pub(super) async fn run(mut self, mut jobs: mpsc::Receiver<Job>) {
        let mut retry = RETRY_MIN;
        loop {
            match timeout(retry, jobs.recv()).await {
                Ok(None) => return,
                Ok(Some(Job::Request { peer, conn, frame, permit: _permit })) => {
                    self.request(peer, conn, &frame).await;
                }
                Ok(Some(Job::TakeOver { last, running, reply })) => {
                    let _ = reply.send(self.take_over(last, running).await);
                }
                Err(_) if self.copier.known.is_some() => retry = RETRY_MAX,
                Err(_) => {
                    let problem = self.copier.following().await.err();
                    self.set_problem(problem);
                    retry = (retry * 2).min(RETRY_MAX);
                }
            }
        }
    }

    fn publish(&self, change: impl FnOnce(&mut Report)) {
        self.report.send_modify(|report| {
            report.following = self.copier.known.unwrap_or(report.following);
            report.commit = self.heard.commit;
            change(report);
        });
    }

    fn set_problem(&self, problem: Option<String>) {
        let problem = problem.or_else(|| self.is_removed.then(|| REMOVED.to_owned()));
        if let Some(text) = problem.as_ref().filter(|_| self.report.borrow().problem != problem) {
            tracing::warn!(node = %self.node, "not replicating from the NuRaft cluster: {text}");
        }
        self.publish(|report| report.problem = problem);
    }

    async fn request(&mut self, peer: NodeId, conn: ConnId, frame: &Frame) {
        let Header::LegacyRequest(header) = &frame.header else { return };
        if self.closed == Some(conn) {
            return;
        }
        let answer = self.answer(peer, header, frame).await.unwrap_or_else(|problem| {
            self.set_problem(Some(problem.to_string()));
            None
        });
        // In the request's term, since a higher one would depose the leader.
        let (term, mut bytes) = (Term(header.term), Vec::new());
        let is_answered = answer.is_some_and(|it| it.encode(self.node, term, &mut bytes).is_ok());
        self.closed = if is_answered { self.closed } else { Some(conn) };
        let answer = LinkCommand::Answer(peer, conn, is_answered.then(|| bytes.into()));
        let _ = self.handle.node().commands.send(Command::NuRaft(answer)).await;
    }

    async fn answer(&mut self, peer: NodeId, header: &LegacyRequest, frame: &Frame) -> Answered {
        let Following { position, has_taken_over, .. } = self.copier.following().await?;
        if has_taken_over {
            return Err(TAKEN_OVER.into());
        }
        let (term, commit) = (Term(header.term), Index(header.commit_index));
        let prev =
            EntryId { term: Term(header.last_log_term), index: Index(header.last_log_index) };
        let said = Append { term, prev, terms: &[], commit };
        let answer = match ToLearner::read(header, &frame.body)? {
            ToLearner::Join => {
                self.copier.step(position.join(commit)?, Action::Apply(Vec::new())).await?;
                (self.heard, self.is_removed) = Default::default();
                Answer::accepted(header, commit.next())
            }
            ToLearner::Leave => {
                self.is_removed = true;
                Answer::accepted(header, position.applied.index.next())
            }
            ToLearner::Append { terms, commands, voter_at } => {
                position.admit(voter_at)?;
                let append = Append { terms: &terms, ..said };
                let Some(committed) = self.hear(peer, &append) else { return Ok(None) };
                let (copy, through) = match position.append(&append, committed)? {
                    Verdict::Decline(next) => return Ok(Some(Answer::declined(header.src, next))),
                    Verdict::Accept { copy, through } => (copy, through),
                };
                if !copy.is_empty() {
                    let commands = commands.iter().map(|it| it.map(|it| frame.body.slice_ref(it)));
                    let entries = terms.iter().copied().zip(commands).take(copy.end);
                    self.copier.entries(position, entries.skip(copy.start)).await?;
                } else if copy.end < terms.len() {
                    sleep(COMMIT_PAUSE).await;
                }
                Answer::accepted(header, through.next())
            }
            ToLearner::Object { sync, voter_at } => {
                position.admit(voter_at)?;
                if self.hear(peer, &said) < Some(prev.index) {
                    return Ok(None);
                }
                return self.object(header.src, position, (term, prev), &sync).await;
            }
            ToLearner::OutOfLogRange => return Err(OUT_OF_RANGE.into()),
            ToLearner::Vote => {
                return Err(position.admit(None).err().unwrap_or(Refusal::Voter).into());
            }
            ToLearner::Other => return Ok(None),
        };
        self.set_problem(None);
        Ok(answer)
    }

    fn hear(&mut self, leader: NodeId, append: &Append<'_>) -> Option<Index> {
        let committed = self.heard.committed(append);
        self.publish(|report| report.leader = Some((leader, Instant::now())));
        committed
    }

    async fn object(
        &mut self,
        asker: i32,
        position: Position,
        of @ (_, at): (Term, EntryId),
        sync: &SnapshotSync<'_>,
    ) -> Answered {
        let (id, standing) = (sync.object_id, Standing { last: at.index, ..Standing::default() });
        let answer = |next, result| Ok(Some(Answer::chunk(asker, id, next, result, standing)));
        if !position.wants_snapshot(at) {
            return answer(0, SnapshotResult::NotNeeded);
        }
        let object = Object { index: at.index.0, id, data: sync.data, is_last: sync.done == 1 };
        let copied = self.copier.object(position, of, &object).await;
        let next = copied.inspect_err(|_| self.failed_object = Some(id))?;
        if next.is_none() || self.failed_object.is_none_or(|it| it == id) {
            self.failed_object = None;
            self.set_problem(None);
        }
        match next {
            Some(next) => answer(next, SnapshotResult::Continue),
            None => answer(0, SnapshotResult::Complete),
        }
    }

    async fn take_over(&mut self, last: Index, running: Option<NodeId>) -> Result<(), NuRaftError> {
        if let Some(server) = running {
            return Err(NuRaftError::Refused(format!(
                "NuRaft server {server} is still running and may accept writes; stop all NuRaft \
                 servers first. If that server's machine is powered off, restart this node"
            )));
        }
        // Another node may have followed, or taken over.
        self.copier.known = None;
        let following = self.copier.following().await.map_err(NuRaftError::Unavailable)?;
        let level = following.position.may_take_over(&self.heard, last);
        if level.is_err() && following.has_taken_over {
            let at = following.position.applied.index;
            let why =
                format!("the group has already taken over from NuRaft, at NuRaft log index {at}");
            return Err(NuRaftError::Refused(why));
        }
        level.map_err(|why| NuRaftError::Refused(why.to_string()))?;
        if !following.has_taken_over {
            let step = self.copier.step(following.position, Action::TakeOver).await;
            step.map_err(NuRaftError::Unavailable)?;
            tracing::info!(group = %self.copier.group.id(), %last, "took over from NuRaft");
        }
        // So that this member serves the caller's next read.
        let _ = self.copier.group.barrier().await;
        self.is_removed = false;
        self.set_problem(None);
        Ok(())
    }
}

#[cfg(test)]
mod tests;

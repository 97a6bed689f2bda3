//! The retry loop of one request: which node to ask, whether to retry, when to give up.
//!
//! A write without a number is sent again only when the attempt before certainly did nothing: the
//! node said so, or not one byte of it left. Everything else is sent again in any case.

use super::{
    GroupClient, Shared,
    link::{InFlight, Link, NotBegun, Purpose, Reply},
    nodes::{Endpoint, Nodes},
    outcome::{Answer, Outcome, Rejected, Unknown},
    target::Target,
};
use bytes::Bytes;
use roadstead_env::rt::{
    Wait,
    time::{Instant, sleep_until, timeout_at},
};
use roadstead_net::port::Backoff;
use roadstead_spec::{
    GroupId, Index, Term,
    wire::{
        ExtendedHeader, Lane, LegacyResponse, WireError,
        body::{ClientRequest, ClientResponse, Operation, Rejection},
        legacy::{
            ResultCode,
            translate::{Asked, Heard, WriteOutcome},
        },
    },
};
use std::{sync::Arc, time::Duration};

/// First wait before another attempt.
const RETRY_MIN: Duration = Duration::from_millis(2);
/// Longest such wait: a new leader is found at most this late.
const RETRY_MAX: Duration = Duration::from_millis(200);
/// A refused write is not sent again in the last tenth of its time, up to so much. An attempt that
/// the deadline cuts short would turn a certain refusal into an unknown outcome.
const LAST_ATTEMPT_MAX: Duration = Duration::from_millis(200);
/// Added to the wait after a busy node has refused a request: to receive it again is work, too.
const BUSY_PER_KIB: Duration = Duration::from_millis(1);

/// Longer than an election takes, and half of a request's default time.
const SILENCE_MAX: Duration = Duration::from_millis(2_500);

/// What is asked.
#[derive(Clone, Copy, Debug)]
struct Request<'a> {
    group: GroupId,
    operation: Operation<'a>,
    deadline: Instant,
    is_login: bool,
}

/// How a request ended, whatever it was.
#[derive(Debug)]
pub(super) enum End {
    Committed {
        index: Index,
        term: Term,
        answer: Bytes,
    },
    Answered(Answer),
    Rejected(Rejected),
    Unknown(Unknown),
    /// Nothing has happened, since the group takes no numbered commands.
    Unnumbered,
}

/// What follows from one attempt.
#[derive(Debug, PartialEq, Eq)]
enum Verdict {
    /// Try the same node again, later.
    Again(String),
    /// Try another node: at once if it is `named` the leader, else later.
    Elsewhere { why: String, named: bool },
    /// This node does not have the group.
    NotHere,
    /// The group has stopped on this node.
    Stopped(String),
    /// This node, or its peers, speak version 0, which has no room for the request.
    Legacy(String),
    /// A numbered write may have happened: try another node.
    InDoubt(Unknown),
}

impl From<End> for Outcome {
    fn from(end: End) -> Self {
        match end {
            End::Committed { index, term, answer } => Self::Committed { index, term, answer },
            End::Rejected(reason) => Self::Rejected { reason },
            End::Unknown(why) => Self::Unknown { why },
            End::Unnumbered => Self::Unknown {
                why: Unknown::Node(
                    "the group does not support exactly-once writes (for example, it is group 0, \
                     or a member uses NuRaft's header)"
                        .to_owned(),
                ),
            },
            End::Answered(_) => Self::Unknown {
                why: Unknown::Malformed("received a query response to a write".to_owned()),
            },
        }
    }
}

/// A request that is worked on.
pub(super) struct Attempts<'a> {
    shared: &'a Arc<Shared>,
    nodes: &'a Nodes,
    target: &'a Target,
    request: Request<'a>,
    backoff: Backoff,
    /// Redirections in a row: the first is followed at once, then nodes that name each other are
    /// given time.
    redirected: u32,
    /// Nodes in a row that do not have the group, or cannot be asked for it.
    not_here: usize,
    /// Why the last of those that cannot be asked could not.
    legacy: Option<String>,
    /// Why the last attempt failed. That says more than an attempt which the deadline cut short.
    last_failure: Option<String>,
    /// Why an earlier attempt may have had an effect.
    pub(super) doubt: Option<Unknown>,
}

impl<'a> Attempts<'a> {
    pub(super) fn new(
        client: &'a GroupClient,
        operation: Operation<'a>,
        deadline: Instant,
    ) -> Self {
        Self {
            shared: &client.shared,
            nodes: &client.shared.nodes,
            target: &client.of_group.target,
            request: Request { group: client.group, operation, deadline, is_login: client.logs_in },
            doubt: None,
            backoff: Backoff::new(RETRY_MIN, RETRY_MAX),
            redirected: 0,
            not_here: 0,
            legacy: None,
            last_failure: None,
        }
    }

    /// Attempts until the end or the deadline.
    pub(super) async fn run(&mut self) -> End {
        match (self.repeat().await, &self.doubt) {
            (End::Rejected(_) | End::Unnumbered, Some(doubt)) => End::Unknown(doubt.clone()),
            (end, _) => end,
        }
    }

    async fn repeat(&mut self) -> End {
        let deadline = self.request.deadline;
        let spared = LAST_ATTEMPT_MAX.min(deadline.saturating_duration_since(Instant::now()) / 10);
        loop {
            let outcome = self.attempt().await;
            let bytes = self.request.operation.bytes();
            let refused = if matches!(outcome, Err(Verdict::Again(_))) { bytes.len() } else { 0 };
            let (wait, why) = match outcome {
                Ok(end) => return end,
                Err(Verdict::Legacy(why)) => {
                    self.legacy = Some(why);
                    match self.not_here() {
                        Some(end) => return end,
                        None => continue,
                    }
                }
                Err(Verdict::NotHere) => match self.not_here() {
                    Some(end) => return end,
                    None => continue,
                },
                Err(Verdict::Elsewhere { named: true, why }) => {
                    self.redirected += 1;
                    (self.redirected > 1, why)
                }
                Err(Verdict::InDoubt(why)) => (true, self.doubt.insert(why).to_string()),
                Err(
                    Verdict::Again(why) | Verdict::Stopped(why) | Verdict::Elsewhere { why, .. },
                ) => {
                    self.redirected = 0;
                    (true, why)
                }
            };
            (self.not_here, self.legacy) = (0, None);
            if wait {
                let longer = BUSY_PER_KIB * (refused >> 10) as u32;
                let until = Instant::now() + self.nodes.wait(&mut self.backoff) + longer;
                sleep_until(until.min(deadline)).await;
                if self.is_write() && self.doubt.is_none() && Instant::now() + spared >= deadline {
                    sleep_until(deadline).await;
                }
            }
            if Instant::now() >= deadline {
                return self.timed_out(why);
            }
            self.last_failure = Some(why);
        }
    }

    /// One node more that cannot serve the request; the end once that is true of all.
    fn not_here(&mut self) -> Option<End> {
        self.not_here += 1;
        let group = self.request.group;
        (self.not_here >= self.nodes.len()).then(|| {
            End::Rejected(match self.legacy.take() {
                Some(why) => Rejected::PeerIsLegacy { group, why },
                None => Rejected::NoSuchGroup { group },
            })
        })
    }

    /// One attempt at the node that the group's target points at.
    async fn attempt(&self) -> Result<End, Verdict> {
        let Some((at, endpoint)) = self.nodes.at(self.target) else {
            return Ok(End::Rejected(Rejected::NoEndpoints));
        };
        let wait = Wait::begin(|| self.nodes.rotate(self.target, at));
        let result = self.attempt_at(at, &endpoint).await;
        wait.end();
        result
    }

    async fn attempt_at(&self, at: usize, endpoint: &Endpoint) -> Result<End, Verdict> {
        let link = match endpoint.open_link() {
            Some(link) => Ok(Ok(link)),
            // Boxed, or the future of every request would have the size of a TLS handshake.
            None => timeout_at(self.request.deadline, Box::pin(self.nodes.link(endpoint))).await,
        };
        let link = match link {
            Ok(Ok(link)) => link,
            Ok(Err(failure)) => return Err(self.leave(at, failure.to_string())),
            Err(_) => {
                // Or requests with little time would all end at the one node that does not answer.
                self.nodes.rotate(self.target, at);
                let why = self.last_failure.as_deref().unwrap_or("connecting to a node");
                return Ok(self.timed_out(why.to_owned()));
            }
        };
        let began = Instant::now();
        let mut inflight = match self.begin(&link) {
            Ok(inflight) => inflight,
            Err(NotBegun::Gone(why)) => return Err(self.leave(at, why)),
            Err(NotBegun::Legacy(why)) => {
                self.nodes.rotate(self.target, at);
                return Err(Verdict::Legacy(why));
            }
            Err(NotBegun::Unnumbered) => return Ok(End::Unnumbered),
            Err(NotBegun::Wire(error)) => return Ok(self.unreadable(&error)),
        };
        let mut reply = timeout_at(self.silent_until(began), inflight.reply()).await;
        if reply.is_err() && Instant::now() < self.request.deadline {
            link.close_if_silent(began);
            reply = timeout_at(self.request.deadline, inflight.reply()).await;
        }
        match reply {
            Ok(Reply::Answer(header, body)) => {
                let verdict = self.check(at, &header, &body);
                // Not for a member without a leader: it may be right to refuse one that has diverged.
                let is_absent = matches!(verdict, Err(Verdict::NotHere | Verdict::Stopped(_)));
                if is_absent || (verdict.is_ok() && self.nodes.is_discovery_requested()) {
                    let _ = timeout_at(self.request.deadline, Box::pin(self.nodes.discover(&link)))
                        .await;
                }
                if is_absent {
                    self.nodes.rotate(self.target, at);
                }
                verdict
            }
            Ok(Reply::Legacy(header, body)) => self.check_legacy(at, &header, &body),
            Ok(Reply::Lost { sent: false, why }) => Err(self.leave(at, why)),
            Ok(Reply::Lost { sent: true, why }) => {
                self.interrupted(at, Unknown::ConnectionLost(why))
            }
            Err(_) => Ok(self.unanswered(at, inflight, began)),
        }
    }

    /// How long a node may say nothing at all. A small numbered write keeps time for another node.
    fn silent_until(&self, began: Instant) -> Instant {
        let Request { operation, deadline, .. } = self.request;
        let is_small = Lane::of_bytes(operation.bytes().len()) == Lane::Control;
        match operation {
            Operation::Numbered(_) | Operation::Floor if is_small && self.nodes.len() > 1 => {
                deadline.min(began + SILENCE_MAX)
            }
            _ => deadline,
        }
    }

    fn begin(&self, link: &Arc<Link>) -> Result<InFlight, NotBegun> {
        let left = self.request.deadline.saturating_duration_since(Instant::now());
        let timeout_ms = u32::try_from(left.as_millis()).unwrap_or(u32::MAX).max(1);
        link.begin(
            self.request.group,
            &ClientRequest { timeout_ms, operation: self.request.operation },
            if self.request.is_login { Purpose::Login } else { Purpose::Request },
        )
    }

    /// What an answer means.
    fn check(&self, at: usize, header: &ExtendedHeader, body: &Bytes) -> Result<End, Verdict> {
        match ClientResponse::decode(header, body) {
            Ok(ClientResponse::Committed { index, term, bytes }) if self.is_write() => {
                if let Some(leader) = ClientResponse::forwarded_to(header) {
                    self.shared.prefer(self.target, leader);
                }
                Ok(End::Committed { index, term, answer: body.slice_ref(bytes) })
            }
            Ok(ClientResponse::QueryResult { applied, bytes }) if !self.is_write() => {
                Ok(End::Answered(Answer { applied, bytes: body.slice_ref(bytes) }))
            }
            Ok(ClientResponse::Rejected(rejection)) => self.on_rejection(at, rejection),
            Ok(ClientResponse::Unknown { why }) => {
                self.interrupted(at, Unknown::Node(why.to_owned()))
            }
            Ok(ClientResponse::Committed { .. } | ClientResponse::QueryResult { .. }) => self
                .interrupted(
                    at,
                    Unknown::Malformed("the response type does not match the request".to_owned()),
                ),
            Err(error) => self.interrupted(at, Unknown::Malformed(error.to_string())),
        }
    }

    /// What an answer of version 0 means: only writes are asked there.
    fn check_legacy(
        &self,
        at: usize,
        header: &LegacyResponse,
        body: &Bytes,
    ) -> Result<End, Verdict> {
        let group = self.request.group;
        let outcome = match (Asked::Write { request: 0 }).read(header, body) {
            Ok(Heard::Write { outcome, .. }) => outcome,
            Ok(_) => {
                return self.interrupted(
                    at,
                    Unknown::Malformed("the response type does not match the request".to_owned()),
                );
            }
            Err(error) => return self.interrupted(at, Unknown::Malformed(error.to_string())),
        };
        match outcome {
            WriteOutcome::Committed { index, term, bytes } => {
                Ok(End::Committed { index, term, answer: body.slice_ref(bytes) })
            }
            WriteOutcome::NotLeader(Some(leader)) => {
                let why = format!("node {leader} is the leader");
                let named = self.nodes.follow(self.target, at, leader, "");
                if named {
                    Err(Verdict::Elsewhere { why, named })
                } else {
                    Err(self.leave(at, why))
                }
            }
            WriteOutcome::NotLeader(None) => Err(self.leave(at, "no leader is known".to_owned())),
            WriteOutcome::Refused(ResultCode::BAD_REQUEST) => {
                Ok(End::Rejected(Rejected::Malformed {
                    group,
                    why: "NuRaft's result code -4, bad request".to_owned(),
                }))
            }
            WriteOutcome::Refused(code) => Err(Verdict::Again(format!(
                "the node rejected the write with NuRaft's result code {}",
                code.0
            ))),
            WriteOutcome::Unknown(code) => {
                let code = code.map_or("none".to_owned(), |code| code.0.to_string());
                self.interrupted(at, Unknown::Node(format!("NuRaft's result code: {code}")))
            }
        }
    }

    /// The node says that nothing has happened and nothing will.
    fn on_rejection(&self, at: usize, rejection: Rejection<'_>) -> Result<End, Verdict> {
        let group = self.request.group;
        match rejection {
            Rejection::NotLeader { leader: Some(leader) } => {
                let why = format!("node {} is the leader", leader.node);
                let named = self.nodes.follow(self.target, at, leader.node, leader.address);
                if named {
                    Err(Verdict::Elsewhere { why, named })
                } else {
                    Err(self.leave(at, why))
                }
            }
            Rejection::NotLeader { leader: None } | Rejection::NoLeader => {
                Err(self.leave(at, "no leader is known".to_owned()))
            }
            Rejection::ShuttingDown => Err(self.leave(at, "the node is shutting down".to_owned())),
            Rejection::GroupFailed(why) => {
                Err(Verdict::Stopped(format!("the group has stopped on the node: {why}")))
            }
            Rejection::Unnumbered => Ok(End::Unnumbered),
            Rejection::Busy => Err(Verdict::Again("the node is busy".to_owned())),
            Rejection::NoSuchGroup => Err(Verdict::NotHere),
            Rejection::PeerIsLegacy(why) => {
                self.nodes.rotate(self.target, at);
                Err(Verdict::Legacy(why.to_owned()))
            }
            Rejection::TooLarge { limit } => Ok(End::Rejected(Rejected::TooLarge { group, limit })),
            Rejection::AnswerTooLarge { size } => {
                Ok(End::Rejected(Rejected::AnswerTooLarge { group, size }))
            }
            Rejection::Malformed(why) => {
                Ok(End::Rejected(Rejected::Malformed { group, why: why.to_owned() }))
            }
            Rejection::DeadlineExceeded => Ok(End::Rejected(Rejected::DeadlineExceeded { group })),
            Rejection::NoSpace { node } => Ok(End::Rejected(Rejected::NoSpace { group, node })),
        }
    }

    /// Nothing has happened at this node: the next one, later.
    fn leave(&self, at: usize, why: String) -> Verdict {
        self.nodes.rotate(self.target, at);
        Verdict::Elsewhere { why, named: false }
    }

    /// The attempt may have been carried out.
    fn interrupted(&self, at: usize, why: Unknown) -> Result<End, Verdict> {
        match self.request.operation {
            Operation::Write(_) => Ok(End::Unknown(why)),
            Operation::Numbered(_) => {
                self.nodes.rotate(self.target, at);
                Err(Verdict::InDoubt(why))
            }
            Operation::Query { .. } | Operation::Floor | Operation::Epochs => {
                Err(self.leave(at, why.to_string()))
            }
        }
    }

    /// The deadline passed while the attempt was under way.
    fn unanswered(&self, at: usize, inflight: InFlight, began: Instant) -> End {
        inflight.give_up(began);
        self.nodes.rotate(self.target, at);
        if self.is_write() {
            End::Unknown(Unknown::TimedOut)
        } else {
            let earlier = self.last_failure.as_ref().map(|why| format!("; previous error: {why}"));
            self.timed_out(format!("the node did not respond{}", earlier.unwrap_or_default()))
        }
    }

    fn timed_out(&self, last: String) -> End {
        End::Rejected(Rejected::TimedOut { group: self.request.group, last })
    }

    /// The request cannot be put on the wire.
    fn unreadable(&self, error: &WireError) -> End {
        let group = self.request.group;
        End::Rejected(match error {
            WireError::BodyTooLarge { limit, .. } => {
                Rejected::TooLarge { group, limit: u32::try_from(*limit).unwrap_or(u32::MAX) }
            }
            other => Rejected::Malformed { group, why: other.to_string() },
        })
    }

    const fn is_write(&self) -> bool {
        self.request.operation.is_write()
    }
}

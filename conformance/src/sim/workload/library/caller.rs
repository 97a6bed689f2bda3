//! Sends requests to a table through the library, and checks each response against the model.

use super::{
    PARTIAL, PATIENCE, handle, history,
    swarm::Activity,
    table::{Class, Reply, Request, Step, Table, TableId, encode},
};
use crate::sim::{
    tally::Check,
    workload::{check, draw, group_id, with_cluster},
    world::Pid,
};
use futures_util::future::join_all;
use roadstead::{
    Group, NoAnswer, Rejection, Response,
    node::{Handle, Ticket},
};
use roadstead_node::router::{Scope, Target};
use roadstead_shard::Operation;
use roadstead_spec::{Index, NodeId, sessions::ANSWER_BYTES_MAX, wire::body::Consistency};
use std::time::Duration;

/// Tickets that wait to be sent again.
const TICKETS_MAX: usize = 24;
const ANSWER_LIMIT: usize = 100;

type Outcome = Result<(Option<Index>, Reply), NoAnswer>;

pub(super) struct Caller {
    pub(super) node: NodeId,
    pub(super) table: TableId,
    pub(super) handle: Handle,
    pub(super) group: Group,
    life: Pid,
}

pub(super) fn draw_command(table: TableId) -> Request {
    let steps = (0..draw(1..8)).map(|_| Step::draw()).collect();
    history(table, |it| it.command(Class::draw(), steps))
}

pub(super) fn draw_query(table: TableId) -> Request {
    let steps = (0..draw(1..3)).map(|_| Step::draw_read()).collect();
    history(table, |it| it.query(Class::draw(), steps))
}

pub(super) fn draw_consistency() -> Consistency {
    [Consistency::Linearizable, Consistency::Stale][draw(0..2_usize)]
}

/// How many requests to send at once.
pub(super) fn draw_burst() -> u32 {
    if draw(0..6) == 0 && Activity::Bursts.is_on() { draw(2..=20) } else { 1 }
}

pub(super) fn decode(request: &Request, result: &[u8]) -> Reply {
    postcard::from_bytes::<Option<Reply>>(result).ok().flatten().unwrap_or_else(|| {
        check(Check::TableRead, false, || {
            format!("{result:?} is not a valid result of {request:?}")
        });
        Reply::default()
    })
}

fn outcome(request: &Request, response: Response) -> Outcome {
    match response {
        Response::Committed { index, answer, .. }
        | Response::Answered { applied: index, answer, .. } => {
            Ok((Some(index), decode(request, &answer)))
        }
        Response::Rejected(why) => Err(why.into()),
        Response::Unknown { why } => Err(NoAnswer::Unknown(why)),
    }
}

/// No fault makes a valid request invalid.
fn check_error(error: &NoAnswer) {
    use Rejection::{AnswerTooLarge, Malformed, PeerIsLegacy, TooLarge};
    let is_final = matches!(
        error,
        NoAnswer::Rejected(
            Malformed(_) | TooLarge { .. } | AnswerTooLarge { .. } | PeerIsLegacy(_)
        )
    );
    check(Check::Refusal, !is_final, || format!("a valid request fails: {error}"));
}

impl Caller {
    /// `None` while the node is down.
    pub(super) fn on(node: NodeId, table: TableId) -> Option<Self> {
        let (handle, life) = (handle(node)?, with_cluster(|it| it.running(node).number));
        let group = Group::of(handle.clone(), group_id(table.group), PATIENCE);
        Some(Self { node, table, handle, group, life })
    }

    /// One request of any kind, or a burst of them.
    pub(super) async fn act(&self) {
        let one = async |_| match draw(0..8) {
            0..3 => drop(self.read(&draw_query(self.table), draw_consistency()).await),
            3 if Activity::Tickets.is_on() => self.take_ticket().await,
            4 if Activity::Tickets.is_on() => self.resend().await,
            _ => self.write_and_read().await,
        };
        join_all((0..draw_burst()).map(one)).await;
    }

    pub(super) async fn write_and_read(&self) {
        if self.write().await.is_some() {
            self.read(&draw_query(self.table), Consistency::Stale).await;
        }
    }

    /// Also through a peer if this node has no replica.
    async fn route(&self, handle: &Handle, operation: Operation) -> Response {
        let mut target = Target::new(self.group.id(), PATIENCE);
        target.scope = Scope::Proxy;
        handle.internal().send(target, operation).await.into()
    }

    /// Which of the library's calls to use. The first one is [`Self::route`].
    fn draw_call(&self) -> u8 {
        if self.table == PARTIAL && draw(0..4) > 0 { 0 } else { draw(0..6) }
    }

    /// Some timeouts end while the request is in flight.
    fn draw_timeout() -> Duration {
        if draw(0..5) == 0 { Duration::from_millis(draw(1..100)) } else { PATIENCE }
    }

    pub(super) async fn write(&self) -> Option<Reply> {
        let group = self.group.clone().with_timeout(Self::draw_timeout());
        let (command, typed) = (&draw_command(self.table), group.typed::<Table>());
        let (bytes, is_typed) = (encode(command), command.class == Class::Plain);
        let outcome = match self.draw_call() {
            0 => outcome(command, self.route(&self.handle, Operation::Write(bytes)).await),
            1 if is_typed => typed.write(command).await.map(|it| (None, it)),
            2 if is_typed => typed.write_once(command).await.map(|it| (None, it)),
            1 | 3 => outcome(command, group.write(bytes).await),
            _ => outcome(command, group.write_once(bytes).await),
        };
        self.written(command, outcome)
    }

    fn written(&self, command: &Request, outcome: Outcome) -> Option<Reply> {
        history(self.table, |history| {
            if matches!(outcome, Err(NoAnswer::Rejected(_))) {
                history.rejected(command);
            }
            let (index, reply) = outcome.inspect_err(check_error).ok()?;
            history.committed(command, index, &reply);
            let own = history.acknowledged.entry(self.life).or_default();
            *own = reply.version.max(*own);
            Some(reply)
        })
    }

    /// With no other write in its session, a ticket's result stays available.
    fn new_session(&self) -> Group {
        Group::of(self.handle.clone(), self.group.id(), Self::draw_timeout())
    }

    async fn take_ticket(&self) {
        let command = if Activity::LargeValues.is_on() {
            // Such results soon fill the client table, and some are too large for it.
            let value = vec![0; draw(ANSWER_BYTES_MAX - 150..ANSWER_BYTES_MAX + 20)].into();
            let steps = vec![Step::Put("ticket".into(), value), Step::Get("ticket".into())];
            history(self.table, |it| it.command(Class::draw(), steps))
        } else {
            draw_command(self.table)
        };
        match self.new_session().ticket(encode(&command)).await {
            Ok(ticket) => self.send_and_keep(command, ticket).await,
            Err(error) => check_error(&error),
        }
    }

    async fn resend(&self) {
        if let Some((command, ticket)) = history(self.table, |it| it.tickets.pop_front()) {
            self.send_and_keep(command, ticket).await;
        }
    }

    async fn send_and_keep(&self, command: Request, mut ticket: Ticket) {
        if !matches!(self.send(&command, &mut ticket).await, Response::Rejected(_)) {
            history(self.table, |it| {
                if it.tickets.len() == TICKETS_MAX {
                    it.tickets.remove(draw(0..TICKETS_MAX));
                }
                it.tickets.push_back((command, ticket));
            });
        }
    }

    pub(super) async fn send(&self, command: &Request, ticket: &mut Ticket) -> Response {
        let response = self.new_session().send(ticket).await;
        self.written(command, outcome(command, response.clone()));
        response
    }

    pub(super) async fn read_all(&self, consistency: Consistency) -> Option<Reply> {
        let query = history(self.table, |it| it.query(Class::Plain, vec![Step::SCAN_ALL]));
        self.read(&query, consistency).await
    }

    async fn read(&self, query: &Request, consistency: Consistency) -> Option<Reply> {
        let (bytes, is_stale) = (encode(query), consistency == Consistency::Stale);
        let floor = history(self.table, |it| {
            if is_stale { it.acknowledged.get(&self.life).copied().unwrap_or(0) } else { it.seen }
        });
        let outcome = match self.draw_call() {
            0 => {
                let limit = (draw(0..4) == 0).then_some(ANSWER_LIMIT);
                let handle = self.handle.clone().with_answer_limit(limit);
                match self.route(&handle, Operation::Query { bytes, consistency }).await {
                    Response::Rejected(Rejection::AnswerTooLarge { size })
                        if limit.is_some_and(|it| size > it as u64) =>
                    {
                        return None;
                    }
                    response => outcome(query, response),
                }
            }
            _ if is_stale => outcome(query, self.group.query_stale(bytes).await),
            1 | 2 if query.class == Class::Plain => {
                self.group.typed::<Table>().query(query).await.map(|it| (None, it))
            }
            _ => outcome(query, self.group.query(bytes).await),
        };
        let (applied, reply) = outcome.inspect_err(check_error).ok()?;
        history(self.table, |it| it.read(query, floor, applied, &reply));
        Some(reply)
    }
}

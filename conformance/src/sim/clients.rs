//! The clients of a simulation, and what they remember.

use super::{
    bug::Bug,
    places::{self, Placed},
    plan::{Micros, Plan},
};
use crate::linear::{self, Change, Operation, Value};
use bytes::Bytes;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::service::kv::{
    Answer, Compare, CompareResult, CompareTarget, DeleteRangeRequest, KeyValue, PutRequest,
    RangeRequest, Request, RequestOp, Response, ResponseOp, TxnRequest, decode,
};
use roadstead_shard as shard;
use roadstead_shard::{Operation as Asked, Rejection};
use roadstead_spec::{
    EntryId, GroupId, Index, NodeId,
    sessions::{Client, Stamp},
    wire::{
        SMALL_BYTES_MAX,
        body::{Consistency, Numbered, Receipt},
    },
};
use std::collections::{BTreeMap, BTreeSet};

/// A request on its way into a node.
pub(super) struct Sent {
    pub(super) token: u64,
    pub(super) node: NodeId,
    pub(super) group: GroupId,
    pub(super) asked: Asked,
}

/// A request that has succeeded.
#[derive(Clone, Copy, Debug)]
pub(super) struct Served {
    pub(super) node: NodeId,
    pub(super) group: GroupId,
    pub(super) placed: Placed,
    /// Of a stale read: the last write that its node had acknowledged.
    pub(super) floor: Option<EntryId>,
    pub(super) is_unaware: bool,
}

/// A request without an answer.
struct Pending {
    client: usize,
    node: NodeId,
    place: Place,
    operation: Operation,
    /// A read of whatever its node has applied: no part of a history.
    is_stale: bool,
    /// The last write that its node had acknowledged when it was sent.
    floor: EntryId,
    /// A write with a number: it is sent again until it is answered.
    numbered: Option<Bytes>,
    /// The node of this attempt had lost data, and did not know.
    is_unaware: bool,
}

/// Clients that write once, and their keys, are numbered from here on.
const ONCE: u64 = 1_000;

/// One key of one group.
type Place = (GroupId, u64);

/// Clients that ask one thing after the other.
pub(super) struct Clients {
    rng: StdRng,
    members: u32,
    groups: Vec<GroupId>,
    keys: u64,
    think: Micros,
    /// Half of the reads are stale ones.
    reads_stale: bool,
    /// How likely a client asks the node that responded last, rather than any.
    loyalty: f64,
    /// Writes have numbers.
    numbers: bool,
    /// By client: such a write that waits for its next attempt.
    unanswered: BTreeMap<usize, Pending>,
    /// Where each group last reported an expired session. A client that is new must name a later
    /// entry than those that the group has forgotten.
    session_floors: BTreeMap<GroupId, Index>,
    /// A node that lies.
    liar: Option<NodeId>,
    /// An injected bug.
    bug: Option<Bug>,
    /// Counts calls and answers; also names requests and values.
    moment: u64,
    /// Who answered last, which is a good one to ask next.
    leaders: BTreeMap<GroupId, NodeId>,
    /// The last write that each member has acknowledged since its start.
    floors: BTreeMap<(NodeId, GroupId), EntryId>,
    pending: BTreeMap<u64, Pending>,
    histories: BTreeMap<Place, Vec<Operation>>,
    places: BTreeMap<GroupId, Vec<Placed>>,
    /// The last success, until the oracle has seen it.
    pub(super) served: Option<Served>,
    /// The tokens of all successes.
    pub(super) succeeded: BTreeSet<u64>,
    /// Requests that were answered.
    pub(super) answered: u64,
    /// Requests of which nobody knows.
    pub(super) unknown: u64,
    /// Answers that came from the client table.
    pub(super) repeated: u64,
}

impl Clients {
    pub(super) fn new(plan: &Plan) -> Self {
        Self {
            rng: StdRng::seed_from_u64(plan.seed ^ 0x00c1_1e57),
            members: plan.nodes,
            groups: plan.groups.clone(),
            keys: plan.keys,
            think: plan.think,
            reads_stale: plan.seed % 5 >= 3,
            loyalty: if plan.seed % 3 == 1 { 0.2 } else { 0.8 },
            numbers: matches!(plan.seed % 5, 2 | 3) && plan.bug.is_none(),
            unanswered: BTreeMap::new(),
            session_floors: BTreeMap::new(),
            repeated: 0,
            liar: plan.liar,
            bug: plan.bug,
            moment: 0,
            leaders: BTreeMap::new(),
            floors: BTreeMap::new(),
            pending: BTreeMap::new(),
            histories: BTreeMap::new(),
            places: BTreeMap::new(),
            served: None,
            succeeded: BTreeSet::new(),
            answered: 0,
            unknown: 0,
        }
    }

    /// How long a client waits before its next request.
    pub(super) fn pause(&mut self) -> Micros {
        if self.rng.random_ratio(1, 4) { 0 } else { self.rng.random_range(0..=self.think * 4 / 3) }
    }

    /// The next request of a client.
    pub(super) fn next(&mut self, client: usize) -> Sent {
        let group = self.groups[self.rng.random_range(0..self.groups.len())];
        let place = (group, self.rng.random_range(0..self.keys));
        let value = self.moment;
        let change = match self.rng.random_range(0..100) {
            0..40 => Change::Write(Some(value)),
            40..70 => Change::Read,
            70..75 => Change::Count,
            75..80 => Change::Write(None),
            _ => Change::Swap { expect: self.last_found(place), put: value },
        };
        let drawn = NodeId(self.rng.random_range(1..=self.members));
        // Clients trust their node.
        let drawn =
            if Some(drawn) == self.liar { NodeId(drawn.0 % self.members + 1) } else { drawn };
        if let Some(pending) = self.unanswered.remove(&client) {
            return self.attempt(Pending { node: drawn, is_unaware: false, ..pending });
        }
        let known =
            self.leaders.get(&group).copied().filter(|_| self.rng.random_bool(self.loyalty));
        if self.reads_stale && change == Change::Read && self.rng.random_bool(0.5) {
            return self.read_stale(client, known.unwrap_or(drawn), place);
        }
        self.send(client, known.unwrap_or(drawn), place, change)
    }

    /// A read of a key through a node.
    pub(super) fn read(&mut self, client: usize, node: NodeId, place: Place) -> Sent {
        self.send(client, node, place, Change::Read)
    }

    fn read_stale(&mut self, client: usize, node: NodeId, place: Place) -> Sent {
        let mut sent = self.read(client, node, place);
        if let Asked::Query { consistency, .. } = &mut sent.asked {
            *consistency = Consistency::Stale;
        }
        self.pending.entry(sent.token).and_modify(|pending| pending.is_stale = true);
        sent
    }

    /// A write through a node.
    pub(super) fn write(&mut self, client: usize, node: NodeId, place: Place) -> Sent {
        let value = self.moment;
        self.send(client, node, place, Change::Write(Some(value)))
    }

    /// The only write of a new client, to a key of its own: however many of them have no outcome,
    /// the histories stay easy to check.
    pub(super) fn write_once(&mut self, node: NodeId, group: GroupId) -> Sent {
        let number = ONCE + self.moment;
        self.write(number as usize, node, (group, number))
    }

    /// The node that gets this request is unaware of a loss.
    pub(super) fn doubt(&mut self, token: u64) {
        self.pending.entry(token).and_modify(|pending| pending.is_unaware = true);
    }

    pub(super) fn is_pending(&self, token: u64) -> bool {
        self.pending.contains_key(&token)
    }

    /// Treats an excused operation as one without a response.
    pub(super) fn retract(&mut self, Served { group, placed, .. }: &Served) {
        self.places.entry(*group).or_default().retain(|it| it.answer != placed.answer);
        for operation in self.histories.entry((*group, placed.key)).or_default() {
            operation.answer.take_if(|(moment, _)| *moment == placed.answer);
        }
    }

    fn send(&mut self, client: usize, node: NodeId, place: Place, change: Change) -> Sent {
        let operation = Operation { call: self.moment + 1, answer: None, change };
        let is_numbered = self.numbers
            && place.0 != GroupId::DEFAULT
            && !matches!(change, Change::Read | Change::Count);
        let numbered = is_numbered.then(|| {
            let (client, asked) = (Client::Drawn(client as u64), self.encode(place.1, change));
            let floor = self.session_floors.get(&place.0).copied().unwrap_or_default();
            let stamp = Stamp { client, slot: 0, number: operation.call, floor };
            Numbered { stamp, signature: None, command: asked.payload() }.to_bytes().into()
        });
        self.attempt(Pending {
            client,
            node,
            place,
            operation,
            is_stale: false,
            floor: self.floors.get(&(node, place.0)).copied().unwrap_or_default(),
            numbered,
            is_unaware: false,
        })
    }

    fn attempt(&mut self, pending: Pending) -> Sent {
        self.moment += 1;
        let Pending { node, place: (group, key), operation, .. } = pending;
        let asked = pending
            .numbered
            .clone()
            .map_or_else(|| self.encode(key, operation.change), Asked::Numbered);
        self.pending.insert(self.moment, pending);
        Sent { token: self.moment, node, group, asked }
    }

    /// Keeps a numbered write for its client's next turn; gives any other up.
    fn no_answer(&mut self, pending: Pending) {
        let given_up = match pending.numbered {
            Some(_) => self.unanswered.insert(pending.client, pending),
            None => Some(pending),
        };
        given_up.inspect(|pending| self.note_unknown(pending));
    }

    fn last_found(&self, place: Place) -> Value {
        let last = self.histories.get(&place).and_then(|history| history.last())?;
        let (_, found) = last.answer?;
        match last.change {
            Change::Read | Change::Count | Change::Swap { .. } => found,
            Change::Write(value) => value,
        }
    }

    fn encode(&self, key: u64, change: Change) -> Asked {
        let key = Bytes::from(format!("key-{key}"));
        let put =
            |value| PutRequest { prev_kv: true, ..PutRequest::new(key.clone(), bytes_of(value)) };
        let request = match change {
            Change::Read | Change::Count => {
                let consistency = if self.bug == Some(Bug::StaleReads) {
                    Consistency::Stale
                } else {
                    Consistency::Linearizable
                };
                let range =
                    RangeRequest { count_only: change == Change::Count, ..RangeRequest::key(key) };
                return Asked::Query { bytes: Request::Range(range).encode(), consistency };
            }
            Change::Write(Some(value)) => Request::Put(put(value)),
            Change::Write(None) => Request::DeleteRange(DeleteRangeRequest {
                prev_kv: true,
                ..DeleteRangeRequest::key(key)
            }),
            Change::Swap { expect, put: value } => {
                let target = expect.map_or(CompareTarget::Version(0), |value| {
                    CompareTarget::Value(bytes_of(value))
                });
                let compare = Compare {
                    key: key.clone(),
                    range_end: Bytes::new(),
                    result: CompareResult::Equal,
                    target,
                };
                let look = RequestOp::Range(RangeRequest::key(key.clone()));
                Request::Txn(TxnRequest {
                    compare: vec![compare],
                    success: vec![RequestOp::Put(put(value))],
                    failure: vec![look],
                })
            }
        };
        Asked::Write(request.encode())
    }

    /// An answer. Returns the client, who may go on.
    pub(super) fn answer(
        &mut self,
        token: u64,
        response: &shard::Response,
    ) -> Result<Option<usize>, String> {
        let Some(pending) = self.pending.remove(&token) else { return Ok(None) };
        self.moment += 1;
        let client = pending.client;
        match response {
            _ if pending.numbered.is_none() => self.note(pending, response)?,
            shard::Response::Committed { answer: receipt, index: entry, .. } => {
                match Receipt::from_bytes(receipt).map_err(|error| error.to_string())? {
                    Receipt::Answer(EntryId { index, term }, answer) => {
                        self.repeated += u64::from(index != *entry);
                        let answer = receipt.slice_ref(answer);
                        self.note(pending, &shard::Response::Committed { index, term, answer })?;
                    }
                    Receipt::Digest(..) => self.note_unknown(&pending),
                    Receipt::Expired => {
                        self.session_floors.insert(pending.place.0, *entry);
                        self.note_unknown(&pending);
                    }
                }
            }
            _ => self.no_answer(pending),
        }
        Ok(Some(client))
    }

    fn note(&mut self, mut pending: Pending, response: &shard::Response) -> Result<(), String> {
        let change = pending.operation.change;
        match response {
            shard::Response::Committed { answer, index, term }
            | shard::Response::Answered { answer, applied: index, term } => {
                let echo = self.echo(pending.place.1, change);
                let said = said(echo.as_ref().unwrap_or(answer), change)?;
                let found = said.value(change)?;
                pending.operation.answer = Some((self.moment, found));
                let placed = Placed {
                    key: pending.place.1,
                    call: if pending.is_stale { 0 } else { pending.operation.call },
                    answer: self.moment,
                    at: EntryId { term: *term, index: *index },
                    is_write: matches!(response, shard::Response::Committed { .. }),
                    revision: said.revision,
                    put: change.put().filter(|_| said.succeeded),
                    found: found.zip(said.item.map(|item| item.mod_revision)),
                };
                let Pending { node, place: (group, _), is_unaware, .. } = pending;
                let floor = pending.is_stale.then_some(pending.floor);
                self.served = Some(Served { node, group, placed, floor, is_unaware });
                self.places.entry(group).or_default().push(placed);
                if placed.is_write && !is_unaware {
                    let floor = self.floors.entry((node, group)).or_default();
                    *floor = placed.at.max(*floor);
                }
                self.answered += 1;
                if !pending.is_stale {
                    self.leaders.insert(pending.place.0, pending.node);
                    self.histories.entry(pending.place).or_default().push(pending.operation);
                }
            }
            shard::Response::Unknown { .. } if self.bug == Some(Bug::UnknownIsRefused) => {}
            shard::Response::Unknown { .. } if self.bug == Some(Bug::UnknownIsDone) => {
                pending.operation.answer = Some((self.moment, None));
                self.histories.entry(pending.place).or_default().push(pending.operation);
            }
            shard::Response::Unknown { .. } => self.note_unknown(&pending),
            // It has not happened, and will not: if it did, somebody finds a value that nobody
            // wrote.
            shard::Response::Rejected(rejection) => {
                let leader = match rejection {
                    Rejection::NotLeader { leader } => *leader,
                    _ => None,
                };
                match leader {
                    Some(leader) => self.leaders.insert(pending.place.0, leader),
                    None => self.leaders.remove(&pending.place.0),
                };
            }
        }
        Ok(())
    }

    /// The request in the answer's place, if that is the injected bug.
    fn echo(&self, key: u64, change: Change) -> Option<Bytes> {
        (self.bug == Some(Bug::RequestEchoed)).then(|| self.encode(key, change).payload().clone())
    }

    /// A node's process is gone, and with it all answers. Returns the clients that waited.
    pub(super) fn forget(&mut self, node: NodeId) -> Vec<usize> {
        self.floors.retain(|(of, _), _| *of != node);
        let gone: Vec<u64> = self
            .pending
            .iter()
            .filter(|(_, pending)| pending.node == node)
            .map(|(token, _)| *token)
            .collect();
        let gone: Vec<Pending> =
            gone.into_iter().filter_map(|token| self.pending.remove(&token)).collect();
        let clients = gone.iter().map(|pending| pending.client).collect();
        gone.into_iter().for_each(|pending| self.no_answer(pending));
        clients
    }

    fn note_unknown(&mut self, pending: &Pending) {
        self.leaders.remove(&pending.place.0);
        if !matches!(pending.operation.change, Change::Read | Change::Count) {
            self.unknown += 1;
            self.histories.entry(pending.place).or_default().push(pending.operation);
        }
    }

    /// A request that still waits, in words.
    pub(super) fn waiting(&self, node: NodeId) -> Option<String> {
        let Pending { place: (group, _), operation, .. } =
            self.pending.values().find(|it| it.node == node)?;
        Some(format!("{operation:?} to group {group} on node {node}"))
    }

    /// Whether every key's history is linearizable; what is still under way is something of which
    /// nobody knows. Returns how many responses were checked.
    pub(super) fn check(&mut self) -> Result<usize, String> {
        let unanswered = std::mem::take(&mut self.unanswered).into_values();
        for pending in std::mem::take(&mut self.pending).into_values().chain(unanswered) {
            self.note_unknown(&pending);
        }
        for ((group, key), history) in &self.histories {
            linear::check(history).map_err(|broken| {
                format!("the history of key {key} in group {group} is not linearizable: {broken}")
            })?;
        }
        self.places.iter().try_for_each(|(group, answers)| {
            places::check(answers).map_err(|why| format!("answers of group {group}: {why}"))
        })?;
        Ok(self.histories.values().flatten().filter(|it| it.answer.is_some()).count())
    }
}

/// Most bytes behind the number of a value.
const PADDING_MAX: u64 = 300;
/// One value of so many is too large for the control lane.
const LARGE_EVERY: u64 = 64;

/// A value as it is stored: its number, then bytes that say nothing, more or fewer of them.
fn bytes_of(value: u64) -> Bytes {
    let mut bytes = value.to_le_bytes().to_vec();
    let padding = if value.is_multiple_of(LARGE_EVERY) {
        SMALL_BYTES_MAX
    } else {
        (value.wrapping_mul(0x9e37_79b9) % PADDING_MAX) as usize
    };
    bytes.resize(bytes.len() + padding, 7);
    bytes.into()
}

/// What an answer says.
struct Said {
    revision: i64,
    /// Whether a compare has held, or a count has found something.
    succeeded: bool,
    /// What was there before the request.
    item: Option<KeyValue>,
}

impl Said {
    fn value(&self, change: Change) -> Result<Value, String> {
        if change == Change::Count {
            return Ok(self.succeeded.then_some(0));
        }
        let Some(item) = &self.item else { return Ok(None) };
        let number = item.value.first_chunk().map(|bytes| u64::from_le_bytes(*bytes));
        let whole = number.filter(|number| bytes_of(*number) == item.value);
        whole.map(Some).ok_or_else(|| "a value that nobody wrote is stored".into())
    }
}

fn said(answer: &[u8], change: Change) -> Result<Said, String> {
    let answer: Answer = decode(answer).map_err(|error| error.to_string())?;
    let response =
        answer.map_err(|error| format!("the service rejects a valid request: {error}"))?;
    let (revision, succeeded, item) = match (response, change) {
        (Response::Range(mut range), Change::Read | Change::Count) => {
            (range.revision, range.count > 0, range.kvs.pop())
        }
        (Response::Put(put), Change::Write(Some(_))) => (put.revision, true, put.prev_kv),
        (Response::DeleteRange(mut gone), Change::Write(None)) => {
            (gone.revision, true, gone.prev_kvs.pop())
        }
        (Response::Txn(mut txn), Change::Swap { .. }) => match txn.responses.pop() {
            Some(ResponseOp::Put(put)) if txn.succeeded => (txn.revision, true, put.prev_kv),
            Some(ResponseOp::Range(mut range)) if !txn.succeeded => {
                (txn.revision, false, range.kvs.pop())
            }
            other => return Err(format!("a transaction answers {other:?}")),
        },
        (response, change) => return Err(format!("{response:?} answers {change:?}")),
    };
    Ok(Said { revision, succeeded, item })
}

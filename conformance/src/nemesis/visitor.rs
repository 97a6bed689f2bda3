//! What the clients that check single members have in common: connections, and a tally.

use super::{
    Options,
    book::Shared,
    connections::{Connections, to},
    silences::Silence,
    target::Target,
    watch::Seen,
};
use roadstead_proto::etcdserverpb::{
    self as pb, watch_client::WatchClient, watch_request::RequestUnion,
};
use serde::Serialize;
use std::{
    collections::BTreeMap,
    fmt,
    time::{Duration, Instant},
};
use tokio::time::timeout;
use tonic::codegen::tokio_stream;

/// How long the first message of a stream is waited for.
pub(super) const MESSAGE_MAX: Duration = Duration::from_secs(3);

/// How often each promise of a member was seen to be kept.
#[derive(Clone, Copy, Debug, Default, Serialize)]
pub struct Kept {
    /// Renewals of leases that were acknowledged.
    pub renewals: u64,
    /// Leases that ended while their own client was late: no promise was made.
    pub excused_leases: u64,
    /// Times in which no renewal was acknowledged for a whole TTL, and that the faults explain.
    pub excused_silences: u64,
    /// The percentage of the run in which they would have explained none.
    pub silence_checked_percent: u64,
    /// Looks of a lock's holder that found it first in the queue.
    pub locks: u64,
    /// Acknowledged changes that the same member showed at once.
    pub shown: u64,
    /// Probes that a node served.
    pub served: u64,
}

impl fmt::Display for Kept {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { renewals, excused_leases, locks, shown, served, .. } = self;
        write!(
            f,
            "{renewals} renewals ({excused_leases} leases lost by late clients), {locks} lock \
             checks, {shown} read-your-writes checks, {served} readiness checks\n\
             gaps between renewals were checked in {} % of the run, and {} were excused",
            self.silence_checked_percent, self.excused_silences
        )
    }
}

/// What was kept, and what was not.
#[derive(Debug, Default)]
pub(super) struct Tally {
    pub(super) kept: Kept,
    /// They are judged when all faults are known.
    pub(super) silences: Vec<Silence>,
    /// Of each promise that was broken: the first case, and how many there were.
    broken: BTreeMap<&'static str, (String, u64)>,
}

impl Tally {
    /// Notes a violation. The verdict names only the first of each kind.
    pub(super) fn note(&mut self, what: &'static str, case: String) {
        self.broken.entry(what).or_insert((case, 0)).1 += 1;
    }

    pub(super) fn violations(&self) -> impl Iterator<Item = String> {
        self.broken.iter().map(|(what, (first, count))| format!("{what} ({count} times): {first}"))
    }
}

/// A node, and connections to it.
#[derive(Clone, Debug)]
pub(super) struct Member {
    pub(super) id: u32,
    pub(super) target: Target,
    pub(super) connections: Connections,
}

impl Member {
    /// The revision behind which a watch from now begins here; `None` if none begins.
    pub(super) async fn watch_from_now(&self, group: i32) -> Option<i64> {
        let create = pb::WatchCreateRequest { key: "nothing".into(), ..Default::default() };
        let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
        let request = to(group, tokio_stream::once(request));
        let mut client = WatchClient::new(self.connections.of(group));
        let mut responses = client.watch(request).await.ok()?.into_inner();
        let first = timeout(MESSAGE_MAX, responses.message()).await.ok()?.ok()??;
        first.header.filter(|_| !first.canceled).map(|header| header.revision)
    }
}

/// A client with connections of its own to all nodes that do not lie.
pub(super) struct Visitor {
    pub(super) members: Vec<Member>,
    pub(super) book: Shared,
    seen: Seen,
    begun: Instant,
}

impl Visitor {
    pub(super) fn new(options: &Options, book: &Shared, seen: &Seen, begun: Instant) -> Self {
        let groups = options.served();
        let member =
            |(id, target)| Member { id, target, connections: Connections::new(target, &groups) };
        let members = options.honest().into_iter().map(member).collect();
        Self { members, book: book.clone(), seen: seen.clone(), begun }
    }

    /// One of the nodes that were not last seen to lead the group; the next turn has another one.
    pub(super) fn follower(&self, group: i32, turn: usize) -> &Member {
        let leader = self.seen.leader_of(group);
        let followers: Vec<_> = self.members.iter().filter(|it| Some(it.id) != leader).collect();
        followers[turn % followers.len()]
    }

    pub(super) fn count(&self, kept: fn(&mut Kept) -> &mut u64) {
        *kept(&mut self.book.lock().tally.kept) += 1;
    }

    /// Notes a silence that ends now.
    pub(super) fn note_silence(&self, group: i32, lasted: Duration) {
        let to = self.begun.elapsed();
        self.book.lock().tally.silences.push(Silence {
            group,
            from: to.saturating_sub(lasted),
            to,
        });
    }

    /// Notes a violation with its time, by which its faults are found.
    pub(super) fn report(&self, what: &'static str, case: &str) {
        let case = format!("at {:.1} s {case}", self.begun.elapsed().as_secs_f64());
        eprintln!("{what}: {case}");
        self.book.lock().tally.note(what, case);
    }
}

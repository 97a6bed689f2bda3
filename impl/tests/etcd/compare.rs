//! The same requests to a real etcd and to nodes of ours, over gRPC, in every [`Layout`]: the
//! answers must be the same, codes and texts of errors included, but for ids and for where revisions
//! begin.

use crate::{
    auth,
    deployment::{Deployment, Layout},
    language::{Sent, make_later_puts_valid, own_cases, scripts, sent},
    leases, locks, odd,
    protocols::on_both_protocols,
    random::Requests,
    server::{Etcd, Server},
    watch,
};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::config::Protocol;
use std::{collections::BTreeMap, env, iter, net::SocketAddr};

/// Random requests in each layout and with each protocol, beside the cases.
const RANDOM: usize = 400;
/// After a difference the stores may differ, and then every answer does.
const RANDOM_DIFFERENCES_MAX: usize = 5;
/// A multiple of the number of members, with either protocol.
const MEMBERS: usize = 12;

/// Fewer would be a smaller promise than the documentation gives.
const CASES_MIN: usize = 60;

/// Where we mean to differ: case, line, and why. Everything else must be the same.
const DIFFERENCES: &[(&str, &str, &str)] = &[
    (
        "hash_at_revisions",
        "hash 3",
        "reads at the compacted revision work, so a hash there does, too: members can be compared \
         right after a compaction",
    ),
    (
        "odd requests",
        "an unknown sort order",
        "etcd passes over it (and ends its process over an unknown sort target); ours refuses \
         either",
    ),
    (
        "odd requests",
        "an unknown compare target",
        "with etcd such a compare holds; a condition that nobody understands is refused here",
    ),
    ("odd requests", "an unknown compare result", "the same"),
];

/// Requests of the scripts that end the etcd process: it carries out a deletion up to the last key
/// and then panics over a put that needs a key which is gone. Ours refuses them; the state
/// machine's own tests say how.
const CRASHES_OF_ETCD: &[&str] = &[
    "txn [] [del a ..\\0; put b '' ignore_value] []",
    "txn [] [txn [] [del a ..\\0] []; put b 1 ignore_lease] []",
];

/// A transaction that writes, and reads at a revision. If that is compacted or still to come, the
/// member of etcd 3.5.30 that was asked refuses it. The others leave the read out and apply the rest,
/// so their data differ from then on. Such requests go to a single etcd only.
fn splits_members_of_etcd(line: &str) -> bool {
    line.starts_with("txn")
        && line.contains("rev=")
        && (line.contains("put ") || line.contains("del "))
}

/// Both servers, and a client of each.
struct Pair {
    etcd: Server,
    ours: Server,
    deployment: Deployment,
    reference: Vec<Etcd>,
    /// Of the members that are asked, and of random requests.
    seed: u64,
    rng: StdRng,
    differing: Vec<String>,
}

impl Pair {
    async fn start(protocol: Protocol, layout: Layout) -> Self {
        let is_single = matches!(layout, Layout::Alone | Layout::Tenant);
        let reference = if is_single { vec![Etcd::start()] } else { Etcd::cluster().await };
        let asked = if layout == Layout::Follower { &reference[..1] } else { &reference[..] };
        let addresses: Vec<_> = asked.iter().map(|member| member.address).collect();
        let deployment = Deployment::start(protocol, layout).await;
        let mut etcd = Server::connect(&addresses).await;
        let mut ours = Server::connect(&deployment.addresses).await;
        if layout == Layout::Guarded {
            tokio::join!(etcd.turn_users_on(), ours.turn_users_on());
        }
        // Revisions begin elsewhere here, so that one that is not counted from the case's beginning
        // shows.
        for _ in 0..5 {
            ours.ask(0, sent("put x 1", 0)).await;
        }
        let seed = env::var("ROADSTEAD_SEED").map_or(1, |seed| seed.parse().expect("a number"));
        let seed = seed ^ ((layout as u64 * 2 + u64::from(protocol == Protocol::Pbft)) << 32);
        let rng = StdRng::seed_from_u64(seed);
        Self { etcd, ours, deployment, reference, seed, rng, differing: Vec::new() }
    }

    fn can_compare(&self, line: &str) -> bool {
        !CRASHES_OF_ETCD.contains(&line)
            && (self.reference.len() == 1 || !splits_members_of_etcd(line))
    }

    async fn empty(&mut self) {
        tokio::join!(self.etcd.empty(), self.ours.empty());
    }

    async fn cases(&mut self) {
        let mut cases = own_cases(include_str!("cases.txt"));
        let own = cases.len();
        cases.extend(scripts(include_str!("../../crates/kv/tests/kv/semantics.rs")));
        cases.extend(scripts(include_str!("../../crates/kv/tests/kv/transactions.rs")));
        assert!(own >= CASES_MIN && cases.len() > own, "{own} cases, {} in all", cases.len());
        for case in &cases {
            self.empty().await;
            for line in &case.lines {
                if self.can_compare(line) {
                    self.compare_line(&case.name, line).await;
                }
            }
        }
        for (name, request) in odd::requests() {
            self.empty().await;
            self.compare_line("odd requests", "put a 1").await;
            self.compare("odd requests", name, request.clone(), request).await;
        }
    }

    async fn random(&mut self, count: usize) {
        self.empty().await;
        let (mut requests, before) = (Requests::new(self.seed), self.differing.len());
        let mut kinds: BTreeMap<String, usize> = BTreeMap::new();
        for number in 0..count {
            let mut drawn = iter::repeat_with(|| requests.draw(self.etcd.newest));
            let line = drawn.find(|line| self.can_compare(line)).unwrap();
            let answer = self.compare_line(&format!("random request {number}"), &line).await;
            let refusal = answer.strip_prefix("! ").unwrap_or("answered");
            *kinds.entry(refusal.to_owned()).or_default() += 1;
            if self.differing.len() >= before + RANDOM_DIFFERENCES_MAX {
                return;
            }
        }
        println!("{count} random requests up to revision {}: {kinds:#?}", self.etcd.newest);
        assert!(kinds["answered"] > count / 2, "most requests are refused: {kinds:#?}");
    }

    async fn compare_line(&mut self, name: &str, line: &str) -> String {
        self.compare(name, line, sent(line, self.etcd.shift), sent(line, self.ours.shift)).await
    }

    /// Returns etcd's answer.
    async fn compare(&mut self, name: &str, line: &str, to_etcd: Sent, to_us: Sent) -> String {
        let member = self.rng.random_range(0..MEMBERS);
        let (mut expected, found) =
            tokio::join!(self.etcd.ask(member, to_etcd.clone()), self.ours.ask(member, to_us));
        // Of several invalid operations, we and etcd 3.6 report the first. etcd 3.5 checks all puts
        // before any read, so it shows the error of an earlier read only once those puts are valid.
        if let Sent::Txn(mut txn) = to_etcd
            && expected != found
            && expected.starts_with("! ")
            && found.starts_with("! OutOfRange")
            && make_later_puts_valid(&mut txn, false)
        {
            expected = self.etcd.ask(member, Sent::Txn(txn)).await;
        }
        let meant = DIFFERENCES.iter().any(|(case, request, _)| (*case, *request) == (name, line));
        if (expected == found) == meant {
            let verdict = if meant { "is listed as a difference and is none" } else { "differs" };
            self.differing.push(format!(
                "{name}: {line}: {verdict}\n  etcd: {}\n  ours: {}",
                short(&expected),
                short(&found)
            ));
        }
        expected
    }

    async fn finish(self) {
        let count = self.differing.len();
        assert!(count == 0, "{count} answers differ:\n{}", self.differing.join("\n"));
        self.deployment.shutdown().await;
    }
}

/// Values of a megabyte are no help to anybody.
fn short(text: &str) -> &str {
    text.get(..2_000).unwrap_or(text)
}

async fn answers_are_those_of_etcd_in(protocol: Protocol, layout: Layout) {
    let mut pair = Pair::start(protocol, layout).await;
    pair.cases().await;
    pair.random(RANDOM).await;
    pair.finish().await;
}

async fn answers_are_those_of_etcd(protocol: Protocol) {
    answers_are_those_of_etcd_in(protocol, Layout::Alone).await;
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn a_follower_answers_as_etcds() {
    answers_are_those_of_etcd_in(Protocol::Raft, Layout::Follower).await;
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn changing_members_answer_as_etcds() {
    answers_are_those_of_etcd_in(Protocol::Raft, Layout::Changing).await;
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn tls_and_users_change_no_answer() {
    answers_are_those_of_etcd_in(Protocol::Raft, Layout::Guarded).await;
}

#[tokio::test]
#[ignore = "needs etcd"]
async fn a_tenant_answers_as_etcd() {
    answers_are_those_of_etcd_in(Protocol::Raft, Layout::Tenant).await;
}

#[tokio::test]
#[ignore = "long tier"]
async fn a_tenant_on_pbft_answers_as_etcd() {
    answers_are_those_of_etcd_in(Protocol::Pbft, Layout::Tenant).await;
}

#[tokio::test]
#[ignore = "long tier"]
async fn members_of_pbft_answer_as_etcds() {
    for layout in [Layout::Follower, Layout::Changing, Layout::Guarded] {
        answers_are_those_of_etcd_in(Protocol::Pbft, layout).await;
    }
}

/// The sessions of watches, locks, elections and leases, one after the other.
async fn sessions(address: SocketAddr) -> Vec<String> {
    let mut lines = watch::session(address).await;
    lines.extend(locks::locks(address).await);
    lines.extend(locks::elections(address).await);
    lines.extend(leases::session(address).await);
    lines
}

/// Goal: streams and calls that wait cannot tell a follower from one etcd. Method: a single etcd,
/// since a follower of etcd passes some of these calls to a leader that may not have applied yet.
async fn sessions_with_a_follower_are_those_with_etcd(protocol: Protocol) {
    let etcd = Etcd::start();
    let expected = sessions(etcd.address).await;
    let same = |found: &[String], expected: &[String]| {
        let differing: Vec<_> = found.iter().zip(expected).filter(|(a, b)| a != b).collect();
        assert!(differing.is_empty(), "ours, etcd: {differing:#?}");
        assert_eq!(found.len(), expected.len());
    };

    let plain = Deployment::start(protocol, Layout::Follower).await;
    same(&sessions(plain.addresses[0]).await, &expected);
    plain.shutdown().await;

    // On empty stores: this one shows revisions, and a lock that is taken again costs us one more.
    let (etcd, plain) = (Etcd::start(), Deployment::start(protocol, Layout::Follower).await);
    same(&auth::session(plain.addresses[0]).await, &auth::session(etcd.address).await);
    plain.shutdown().await;

    let guarded = Deployment::start(protocol, Layout::Guarded).await;
    Server::connect(&guarded.addresses).await.turn_users_on().await;
    same(&sessions(guarded.addresses[0]).await, &expected);
    guarded.shutdown().await;
}

on_both_protocols! {
    #[ignore = "needs etcd"]
    answers_are_those_of_etcd,
    #[ignore = "needs etcd"]
    sessions_with_a_follower_are_those_with_etcd,
}

/// Each request goes to any of three members. `ROADSTEAD_SEED` draws others.
#[tokio::test]
#[ignore = "long tier"]
async fn a_hundred_thousand_random_requests_get_etcds_answers() {
    let mut pair = Pair::start(Protocol::Raft, Layout::Changing).await;
    pair.random(100_000).await;
    pair.finish().await;
}

#[tokio::test]
#[ignore = "long tier"]
async fn a_hundred_thousand_random_requests_of_a_tenant_get_etcds_answers() {
    let mut pair = Pair::start(Protocol::Raft, Layout::Tenant).await;
    pair.random(100_000).await;
    pair.finish().await;
}

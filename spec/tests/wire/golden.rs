//! One whole frame per version 1 message, as bytes. A change here is a change of the wire format:
//! it needs a new header version or a new cluster version, a line in `docs/reference/wire.md` and one in
//! the changelog.

use roadstead_spec::history::{History, Opening, Rank, Summary};
use roadstead_spec::pbft::{Certificate, ChainDigest, Change, Message as Pbft, Position};
use roadstead_spec::raft::{Behind, Message, ReadId, Round, Run, Slice};
use roadstead_spec::sessions::{Client, Stamp};
use roadstead_spec::wire::body::{
    Address, Checkpoint, ClientRequest, ClientResponse, Comparison, Consistency, DigestRequest,
    Entries, EntryKind, Fetch, Forward, ForwardResponse, Invitation, LeaderHint, Locate, Located,
    Members, NoSpace, NotTaken, Numbered, Operation, PbftBody, Proposal, Purpose, QuietBody,
    RaftBody, Receipt, Rejection, Relay, RelayKind, Route, Routing, Signature, Signed,
    SnapshotAnswer, SnapshotChunk, SnapshotResult, Standing, StateDigest, StateTransfer, Vote,
    encode_raft, encode_raft_with, pack_entries, unpack_entries,
};
use roadstead_spec::wire::negotiation::{
    Acceptor, Dialer, FEATURES, Known, Local, Loss, Offer, Policy, Recollection, Target,
};
use roadstead_spec::wire::{
    ClusterId, ExtendedHeader, Frames, Header, Lane, LegacyRequest, LegacyResponse, Limits,
    MessageType, Start, Starts, StoreId, Version, encode_alive, encode_piece, next_frame,
};
use roadstead_spec::{EntryId, GroupId, Incarnation, Index, NodeId, Term, priority, quiet};
use roadstead_spec::{
    pbft::epoch::{Seat, Stage},
    version::Release,
    wire::body::{Ballot, EpochBody, Resolution},
};
use std::collections::BTreeSet;

fn invitation() -> Invitation {
    Invitation {
        generation: 1,
        founders: vec![NodeId(1), NodeId(3)],
        service: "kv".into(),
        genesis: String::new(),
        floor: id(4, 300),
        stores: vec![(NodeId(3), StoreId(0xa0a1_a2a3_a4a5_a6a7_a8a9_aaab_acad_ae03))],
    }
}

fn group() -> GroupId {
    GroupId::new(17).unwrap()
}

fn route() -> Route {
    Route {
        from: NodeId(1),
        to: NodeId(2),
        group: group(),
        incarnation: Incarnation(0x1122_3344_5566_7788),
    }
}

fn id(term: u64, index: u64) -> EntryId {
    EntryId { term: Term(term), index: Index(index) }
}

fn run(term: u64, first: u64) -> Run {
    Run { term: Term(term), first: Index(first) }
}

fn raft(message: Message, payloads: &[(EntryKind, &[u8])]) -> Vec<u8> {
    let mut out = Vec::new();
    encode_raft(&route(), &message, payloads.iter().copied(), &Limits::default(), &mut out)
        .unwrap();
    let (header, body) = ExtendedHeader::decode(&out).unwrap();
    let decoded = RaftBody::decode(&header, body, &Limits::default()).unwrap();
    assert_eq!((decoded.incarnation, &decoded.message), (route().incarnation, &message));
    let found: Vec<_> = decoded.payloads(body).map(|span| (span.kind, &body[span.range])).collect();
    assert_eq!(found, payloads);
    out
}

fn batch() -> Vec<u8> {
    let (mut frames, (append, payloads)) = (Frames::batching(), append_entries());
    encode_raft(&route(), &append, payloads, &Limits::default(), &mut frames).unwrap();
    let vote = Message::RequestVoteResponse { term: Term(7), granted: true };
    let other = Route { group: GroupId::DEFAULT, ..route() };
    encode_raft(&other, &vote, [], &Limits::default(), &mut frames).unwrap();
    frames.finish()
}

fn append_entries() -> (Message, Vec<(EntryKind, &'static [u8])>) {
    let slice = Slice {
        prev: id(4, 299),
        runs: [run(4, 300), run(7, 301)].into_iter().collect(),
        last: Index(302),
        configs: Default::default(),
    };
    let message =
        Message::AppendEntries { term: Term(7), slice, commit: Index(298), round: Round(41) };
    (
        message,
        vec![
            (EntryKind::Command, b"put a=1"),
            (EntryKind::Noop, b""),
            (EntryKind::Command, b"del b"),
        ],
    )
}

fn messages() -> Vec<(&'static str, Vec<u8>)> {
    let read = ReadId { node: NodeId(1), boot: 0x0102_0304_0506_0708, number: 9 };
    let behind =
        Behind { last: Index(250), runs: [run(4, 240), run(3, 100)].into_iter().collect() };
    let (append, payloads) = append_entries();
    let term = Term(7);
    vec![
        ("pre_vote", raft(Message::PreVote { term, last: id(4, 300) }, &[])),
        ("pre_vote_response", raft(Message::PreVoteResponse { term, granted: true }, &[])),
        ("request_vote", raft(Message::RequestVote { term, last: id(4, 300) }, &[])),
        ("request_vote_response", raft(Message::RequestVoteResponse { term, granted: false }, &[])),
        ("append_entries", raft(append, &payloads)),
        (
            "append_entries, heartbeat",
            raft(
                Message::AppendEntries {
                    term,
                    slice: Slice::empty(id(4, 300)),
                    commit: Index(300),
                    round: Round(42),
                },
                &[],
            ),
        ),
        (
            "append_entries_response, matched",
            raft(
                Message::AppendEntriesResponse { term, result: Ok(Index(302)), round: Round(41) },
                &[],
            ),
        ),
        (
            "append_entries_response, behind",
            raft(
                Message::AppendEntriesResponse {
                    term,
                    result: Err(Box::new(behind)),
                    round: Round(41),
                },
                &[],
            ),
        ),
        ("read_index", raft(Message::ReadIndex { term, id: read }, &[])),
        (
            "read_index_response",
            raft(Message::ReadIndexResponse { term, id: read, index: Some(Index(302)) }, &[]),
        ),
    ]
}

fn encoded(encode: impl FnOnce(&mut Vec<u8>)) -> Vec<u8> {
    let mut out = Vec::new();
    encode(&mut out);
    out
}

fn client_frames() -> Vec<(&'static str, Vec<u8>)> {
    let request = |operation| {
        let request = ClientRequest { timeout_ms: 5_000, operation };
        let frame = encoded(|out| request.encode(Some(NodeId(2)), group(), 77, out).unwrap());
        let (header, body) = ExtendedHeader::decode(&frame).unwrap();
        assert_eq!((header.index, ClientRequest::decode(&header, body)), (77, Ok(request)));
        frame
    };
    let response = |response: ClientResponse<'_>| {
        let frame = encoded(|out| response.encode(NodeId(2), group(), 77, out).unwrap());
        let (header, body) = ExtendedHeader::decode(&frame).unwrap();
        assert_eq!((header.index, ClientResponse::decode(&header, body)), (77, Ok(response)));
        frame
    };
    let leader = Some(LeaderHint { node: NodeId(3), address: "10.0.0.3:7000" });
    let stamp = Stamp { client: Client::Drawn(77), slot: 1, number: 2, floor: Index(6) };
    let numbered = Numbered { stamp, signature: None, command: b"put a=1" }.to_bytes();
    let at @ EntryId { term, index } = EntryId { term: Term(2), index: Index(7) };
    let receipt = Receipt::Answer(at, b"ok").to_bytes();
    let operation = Operation::Query { bytes: b"\x03ann\x04word", consistency: Consistency::Stale };
    let asked = ClientRequest { timeout_ms: 5_000, operation };
    let login = encoded(|out| asked.encode_login(Some(NodeId(2)), group(), 77, out).unwrap());
    let (header, body) = ExtendedHeader::decode(&login).unwrap();
    assert_eq!(ClientRequest::decode_login(&header, body), Ok(asked));
    assert!(ClientRequest::decode(&header, body).is_err());
    vec![
        ("login", login),
        (
            "discover",
            encoded(|out| asked.encode_discover(Some(NodeId(2)), group(), 77, out).unwrap()),
        ),
        ("client_request, floor", request(Operation::Floor)),
        ("client_request, epochs", request(Operation::Epochs)),
        ("client_request, numbered", request(Operation::Numbered(&numbered))),
        (
            "client_response, receipt",
            response(ClientResponse::Committed { index, term, bytes: &receipt }),
        ),
        ("client_request, write", request(Operation::Write(b"put a=1"))),
        (
            "client_request, query",
            request(Operation::Query { bytes: b"get a", consistency: Consistency::Linearizable }),
        ),
        (
            "client_request, stale query",
            request(Operation::Query { bytes: b"get a", consistency: Consistency::Stale }),
        ),
        (
            "client_response, committed",
            response(ClientResponse::Committed { index: Index(302), term: Term(7), bytes: b"ok" }),
        ),
        (
            "client_response, query result",
            response(ClientResponse::QueryResult { applied: Index(302), bytes: b"1" }),
        ),
        (
            "client_response, not leader",
            response(ClientResponse::Rejected(Rejection::NotLeader { leader })),
        ),
        (
            "client_response, leader unknown",
            response(ClientResponse::Rejected(Rejection::NotLeader { leader: None })),
        ),
        (
            "client_response, no such group",
            response(ClientResponse::Rejected(Rejection::NoSuchGroup)),
        ),
        ("client_response, busy", response(ClientResponse::Rejected(Rejection::Busy))),
        (
            "client_response, too large",
            response(ClientResponse::Rejected(Rejection::TooLarge { limit: 8 << 20 })),
        ),
        (
            "client_response, group failed",
            response(ClientResponse::Rejected(Rejection::GroupFailed("bad disk"))),
        ),
        (
            "client_response, shutting down",
            response(ClientResponse::Rejected(Rejection::ShuttingDown)),
        ),
        (
            "client_response, malformed",
            response(ClientResponse::Rejected(Rejection::Malformed("no key"))),
        ),
        (
            "client_response, deadline exceeded",
            response(ClientResponse::Rejected(Rejection::DeadlineExceeded)),
        ),
        ("client_response, no leader", response(ClientResponse::Rejected(Rejection::NoLeader))),
        (
            "client_response, no space",
            response(ClientResponse::Rejected(Rejection::NoSpace { node: NodeId(3) })),
        ),
        (
            "client_response, peer is legacy",
            response(ClientResponse::Rejected(Rejection::PeerIsLegacy("node 2"))),
        ),
        (
            "client_response, answer too large",
            response(ClientResponse::Rejected(Rejection::AnswerTooLarge { size: 70 << 20 })),
        ),
        ("client_response, unknown", response(ClientResponse::Unknown { why: "leader changed" })),
    ]
}

fn node_frames() -> Vec<(&'static str, Vec<u8>)> {
    let forward = Forward {
        origin_boot: 5,
        request: 77,
        timeout_ms: 900,
        command: b"put a=1",
        numbered: false,
    };
    let outcome = ClientResponse::Committed { index: Index(302), term: Term(7), bytes: b"ok" };
    let forwarded = ForwardResponse { origin_boot: 5, request: 77, outcome };
    let operation = Operation::Query { bytes: b"users", consistency: Consistency::Linearizable };
    let relay = Relay { origin_boot: 5, request: 77, timeout_ms: 900, operation };
    let crc = SnapshotChunk::crc_of(b"items");
    let chunk = SnapshotChunk {
        term: Term(7),
        transfer: 6,
        at: id(4, 300),
        sequence: 2,
        done: true,
        crc,
        items: b"items",
    };
    let answer =
        SnapshotAnswer { term: Term(7), transfer: 6, next: 3, result: SnapshotResult::Complete };
    let refused = NotTaken { refused: MessageType::AppendEntries, index: 299 };
    let there = route();
    let back = Route { from: there.to, to: there.from, ..there };
    macro_rules! frame {
        ($type:ident, $value:expr, $encode:ident, $route:expr) => {{
            let frame = encoded(|out| $value.$encode(&$route, out).unwrap());
            let (header, body) = ExtendedHeader::decode(&frame).unwrap();
            assert_eq!(
                $type::decode(&header, body).map(|it| (it.0, it.1)),
                Ok((there.incarnation, $value))
            );
            frame
        }};
    }
    let routed = |purpose, incarnation| {
        let routing = Routing::new(purpose, incarnation);
        let frame =
            encoded(|out| relay.encode_routed(RelayKind::Own, routing, &there, out).unwrap());
        let (header, body) = ExtendedHeader::decode(&frame).unwrap();
        assert_eq!(Relay::decode_routed(&header, body), Ok((relay, Some(routing))));
        frame
    };
    let relayed_as = |kind| {
        let frame = encoded(|out| relay.encode_as(kind, &there, out).unwrap());
        let (header, body) = ExtendedHeader::decode(&frame).unwrap();
        assert_eq!(RelayKind::of(header.message_type), Some(kind));
        assert_eq!(Relay::decode(&header, body), Ok((there.incarnation, relay)));
        frame
    };
    vec![
        ("forward", frame!(Forward, forward, encode, there)),
        ("forward_response", frame!(ForwardResponse, forwarded, encode, back)),
        ("relay", frame!(Relay, relay, encode, there)),
        ("relay, forward", routed(Purpose::Forward, Some(there.incarnation))),
        ("relay, changes", routed(Purpose::Changes { stream: 3, sequence: 9 }, None)),
        ("relay, find tags", routed(Purpose::FindTags, None)),
        ("proxy", relayed_as(RelayKind::Proxy)),
        ("survey", relayed_as(RelayKind::Survey)),
        ("install_snapshot", frame!(SnapshotChunk, chunk, encode, there)),
        ("install_snapshot_response", frame!(SnapshotAnswer, answer, encode, back)),
        ("no_such_group", frame!(NotTaken, refused, encode_no_such_group, back)),
        ("busy", frame!(NotTaken, refused, encode_busy, back)),
        ("no_space, appends", frame!(NoSpace, NoSpace { appends: true }, encode, back)),
        ("no_space, appends nothing", frame!(NoSpace, NoSpace { appends: false }, encode, back)),
        ("recovery", raft(Message::Recovery { nonce: 0x0102_0304_0506_0708 }, &[])),
        (
            "recovery_response",
            raft(
                Message::RecoveryResponse {
                    nonce: 5,
                    term: Term(7),
                    last: id(4, 300),
                    roster: None,
                },
                &[],
            ),
        ),
        ("timeout_now", raft(Message::TimeoutNow { term: Term(7), last: id(4, 300) }, &[])),
        ("members, invite", frame!(Members, Members::Invite(invitation()), encode, there)),
        ("members, removed", frame!(Members, Members::Removed(id(4, 300)), encode, there)),
        ("comparison, want", frame!(Comparison, Comparison::Want, encode, there)),
        ("comparison, ask", frame!(Comparison, Comparison::Ask(digest_request()), encode, there)),
        (
            "comparison, tell",
            frame!(Comparison, Comparison::Tell { round: 9, digest: Some([7; 32]) }, encode, there),
        ),
        ("quiet, heartbeat", frame!(QuietBody, quiet(None), encode, there)),
        (
            "quiet, sleep",
            frame!(QuietBody, quiet(Some(quiet::Message::Sleep(REST))), encode, there),
        ),
        (
            "quiet, asleep",
            frame!(QuietBody, quiet(Some(quiet::Message::Asleep(REST))), encode, there),
        ),
        (
            "quiet, heartbeat with a clock",
            frame!(QuietBody, QuietBody { clock: Some(1_000), ..quiet(None) }, encode, there),
        ),
        ("quiet, wake", frame!(QuietBody, quiet(Some(quiet::Message::Wake)), encode, there)),
        ("batch", batch()),
        ("alive", encoded(|out| encode_alive(NodeId(1), NodeId(2), out).unwrap())),
        (
            "answer_piece",
            encoded(|out| encode_piece(NodeId(1), 77, b"and so on", true, out).unwrap()),
        ),
    ]
}

/// What members say about their histories, and nodes about each other's folders.
fn history_frames() -> Vec<(&'static str, Vec<u8>)> {
    let (from, to, group) = (NodeId(1), NodeId(2), GroupId::new(17).unwrap());
    let route = Route { from, to, group, incarnation: Incarnation(9) };
    let mut history = History::default();
    history.push(Opening { after: id(4, 300), term: Term(7), nonce: *b"anything" });
    let rank = Rank { is_whole: true, knows_other: true, voters: 3, is_led: false };
    let summary =
        Summary { rank, term: Term(7), acknowledged: Index(299), commit: id(7, 301), history };
    let [mut asked, mut diverged, mut stores, mut offer]: [Vec<u8>; 4] = Default::default();

    let (message, limits) = (Message::Recovery { nonce: 5 }, Limits::default());
    encode_raft_with(Some(&summary), &route, &message, [], &limits, &mut asked).unwrap();
    let parts = |frame: &[u8]| {
        let span = next_frame(Version::Extended, frame, &limits).unwrap().unwrap();
        (ExtendedHeader::decode(frame).unwrap().0, frame[span.body].to_vec())
    };
    let (header, body) = parts(&asked);
    let read = RaftBody::decode(&header, &body, &limits).unwrap();
    assert_eq!((read.message, read.summary.as_ref()), (message, Some(&summary)));

    summary.encode(&route, &mut diverged).unwrap();
    let (header, body) = parts(&diverged);
    assert_eq!(Summary::decode(&header, &body), Ok((route.incarnation, summary)));

    Members::Stores(invitation().stores).encode(&route, &mut stores).unwrap();
    let mut leader = Vec::new();
    Members::Leader(NodeId(4)).encode(&route, &mut leader).unwrap();
    let (said, mut preferred) = (priority::Offer { priority: 200, is_ready: true }, Vec::new());
    Members::Priority(said).encode(&route, &mut preferred).unwrap();
    let (caller, node, mut locate, mut located) = (NodeId(1), NodeId(5), Vec::new(), Vec::new());
    Members::Locate(Locate { caller, node, known: Some(2) }).encode(&route, &mut locate).unwrap();
    let found = Located { caller, node, version: 3, host_port: "a:1".into(), vote: None };
    Members::Located(Box::new(found)).encode(&route, &mut located).unwrap();
    let (reaches, mut reach) = ([NodeId(2), node].into_iter().collect(), Vec::new());
    let report = roadstead_spec::reach::Report { hears_you: true, reaches };
    Members::Reach(report).encode(&route, &mut reach).unwrap();

    let local = |node| Local {
        node,
        cluster: ClusterId(1),
        store: StoreId(node.0.into()),
        boot: 1,
        starts: Starts::default().begin(11),
        features: FEATURES,
        version: Release::PREVIOUS,
        policy: Policy::Auto,
    };
    let address = Address { version: 0, host_port: Some("10.0.0.1:7400".into()) };
    let seen = Recollection { store: StoreId(2), start: Start { boot: 2, number: 12 }, address };
    let target = Target { node: Some(to), store: None, start: None };
    Dialer::start_with(Some(&seen), local(from).into(), target, 3, &mut offer);
    assert_eq!(seen.loss(&local(to)), Some(Loss::OlderCopy { met: 2 }));
    assert_eq!(
        Offer::peek(&offer, &local(to)),
        Some(Offer { node: from, recollection: Some(seen) })
    );
    assert_eq!(Offer::peek(&offer, &local(NodeId(3))), None, "it is for another node");
    vec![
        ("recovery with a summary", asked),
        ("diverged", diverged),
        ("members, stores", stores),
        ("members, leader", leader),
        ("members, priority", preferred),
        ("members, locate", locate),
        ("members, located", located),
        ("members, reach", reach),
        ("offer with a recollection", offer),
    ]
}

const REST: quiet::Rest = quiet::Rest { leader: NodeId(1), term: Term(7), last: Index(300) };

fn quiet(message: Option<quiet::Message>) -> QuietBody {
    QuietBody { epoch: quiet::Epoch { boot: 5, withdrawals: 2 }, message, clock: None }
}

fn digest_request() -> DigestRequest {
    let members = vec![NodeId(1), NodeId(2)];
    DigestRequest { round: 9, at: Index(300), from: b"key".to_vec(), members }
}

/// One of each kind that members of a pbft group send.
fn pbft_frames() -> Vec<(&'static str, Vec<u8>)> {
    let at = |index, branch| Position { index: Index(index), digest: ChainDigest([branch; 32]) };
    let signature = Signature([[0xa1; 32], [0xb2; 32]]);
    let vote = |by| Vote { by: NodeId(by), signature };
    let entries =
        [(Term(2), EntryKind::Batch, &b"link"[..]), (Term(2), EntryKind::Command, b"put")];
    let packed = pack_entries(entries);
    let found = unpack_entries(&packed).unwrap();
    let found = found.iter().map(|entry| (entry.view, entry.kind, &packed[entry.payload.clone()]));
    assert!(found.eq(entries));
    let signed = |message, lock, changes| {
        let signed = Signed { by: NodeId(3), message, signature, lock, changes };
        PbftBody::Signed { signed, entries: &[] }
    };
    let lock = Certificate { view: Term(1), at: at(7, 9) };
    let change = |by| Change { by: NodeId(by), lock };
    let (proposal, view) =
        (Pbft::PrePrepare { view: Term(2), prev: at(7, 9), end: at(9, 5) }, Term(2));
    let PbftBody::Signed { signed: proposed, .. } = signed(proposal, vec![], vec![]) else {
        panic!()
    };
    let fetch = Fetch { after: Index(7), wanted: Some(at(9, 5)), signature_only: false };
    let committed = Some((at(9, 5), signature));
    let answer = Entries { after: Index(7), wanted: None, committed, entries: &packed };
    let standing = Standing {
        view,
        entered: true,
        committed: Index(7),
        last: Index(9),
        first: Index(1),
        wants_checkpoint: false,
    };
    let state = StateDigest { bytes: 300, hash: [0xc3; 32] };
    let given_up = Proposal { view, prev: at(7, 9), end: at(9, 5), signature };
    let offer = StateTransfer::Offer {
        number: 5,
        at: at(9, 5),
        view,
        state,
        votes: vec![vote(1), vote(2), vote(4)],
    };
    let piece = StateTransfer::Piece { number: 5, sequence: 2, done: true, items: b"items" };
    let seats = Vec::from_iter((1..=4).map(|it| Seat { node: NodeId(it), key: [it as u8; 32] }));
    let ballot = |stage| Ballot { stage, next: seats.clone().try_into().unwrap() };
    let resolution = |stage| Resolution {
        ballot: ballot(stage),
        votes: vec![Vote { by: NodeId(2), signature }],
    };
    let bodies = [
        ("pbft, pre-prepare", PbftBody::Signed { signed: proposed, entries: &packed }),
        ("pbft, prepare", signed(Pbft::Prepare { view, at: at(9, 5) }, vec![], vec![])),
        ("pbft, commit", signed(Pbft::Commit { view, at: at(9, 5) }, vec![], vec![])),
        ("pbft, complaint", signed(Pbft::Complaint { view }, vec![], vec![])),
        ("pbft, view-change", signed(Pbft::ViewChange { view, lock }, vec![vote(1)], vec![])),
        (
            "pbft, new-view",
            signed(
                Pbft::NewView { view, changes: vec![change(1), change(3)] },
                vec![vote(1)],
                vec![signature, signature],
            ),
        ),
        ("pbft, requests", PbftBody::Requests(&packed)),
        ("pbft, standing", PbftBody::Standing(standing)),
        ("pbft, fetch", PbftBody::Fetch(fetch)),
        ("pbft, entries", PbftBody::Entries(answer)),
        (
            "pbft, checkpoint",
            PbftBody::Checkpoint(Checkpoint { at: at(9, 5), view, state, signature }),
        ),
        ("pbft, state wanted", PbftBody::State(StateTransfer::Wanted)),
        ("pbft, state offered", PbftBody::State(offer)),
        ("pbft, state asked", PbftBody::State(StateTransfer::Ask { number: 5, sequence: 2 })),
        ("pbft, piece of a state", PbftBody::State(piece)),
        ("pbft, proposal given up", PbftBody::Proposals(given_up, None)),
        (
            "pbft, ballots",
            PbftBody::Epoch(EpochBody::Ballots {
                epoch: 2,
                name: [7; 32],
                ballots: vec![(ballot(Stage::Ready), signature)],
            }),
        ),
        ("pbft, change", PbftBody::Epoch(EpochBody::Change(2, resolution(Stage::Release)))),
        (
            "pbft, certificates",
            PbftBody::Epoch(EpochBody::Certificates(2, vec![resolution(Stage::End(at(9, 5)))])),
        ),
        ("pbft, leaving", PbftBody::Epoch(EpochBody::Leaving(3))),
        (
            "pbft, part",
            PbftBody::Part {
                reply: Entries { committed: None, entries: b"ab", ..answer },
                offset: 5,
                done: true,
            },
        ),
        ("pbft, ping", PbftBody::Ping(5)),
        ("pbft, pong", PbftBody::Pong(5)),
        ("pbft, read index", PbftBody::ReadIndex { nonce: [3, 5] }),
        (
            "pbft, read index response",
            PbftBody::ReadIndexResponse { nonce: [3, 5], index: Index(9), signature },
        ),
        ("pbft, transfer", PbftBody::Transfer { view: Term(3), target: Term(5), signature }),
    ];
    let frame = |(name, body): (&'static str, PbftBody<'_>)| {
        let frame = encoded(|out| body.encode(&route(), out).unwrap());
        let (header, bytes) = ExtendedHeader::decode(&frame).unwrap();
        assert_eq!(PbftBody::decode(&header, bytes), Ok((route().incarnation, body)), "{name}");
        (name, frame)
    };
    bodies.into_iter().map(frame).collect()
}

fn local(node: u32) -> Local {
    let store = StoreId(0xa0a1_a2a3_a4a5_a6a7_a8a9_aaab_acad_ae00 | u128::from(node));
    let cluster = ClusterId(0xc0c1_c2c3_c4c5_c6c7_c8c9_cacb_cccd_cecf);
    Local {
        node: NodeId(node),
        cluster,
        store,
        boot: 0xb000 | u64::from(node),
        starts: Default::default(),
        features: FEATURES,
        version: Release::PREVIOUS,
        policy: Policy::Auto,
    }
}

fn negotiation_frames() -> Vec<(&'static str, Vec<u8>)> {
    let mut offer = Vec::new();
    let target = Target { node: Some(NodeId(2)), store: None, start: None };
    Dialer::start(local(1), target, 0x0102_0304_0506_0708, &mut offer);
    let answer = |local: Local| {
        encoded(|out| {
            let consumed = Acceptor::new(local).receive(
                &offer,
                |_| Known::Peer { store: None, start: None },
                out,
            );
            assert_eq!(consumed, offer.len());
        })
    };
    let stranger = Local { cluster: ClusterId(1), ..local(2) };
    let bulk = encoded(|out| {
        Dialer::start(
            Local { features: Lane::Bulk.offered_by(FEATURES), ..local(1) },
            target,
            0x0102_0304_0506_0708,
            out,
        );
    });
    vec![
        ("offer", offer.clone()),
        ("agreement", answer(local(2))),
        ("refusal, wrong cluster", answer(stranger)),
        ("offer, bulk lane", bulk),
    ]
}

/// The bytes that `docs/reference/wire.md` shows and explains are the real ones, and its table of types is
/// the code's.
#[test]
fn the_document_shows_real_bytes_and_all_types() {
    let document = include_str!("../../../docs/reference/wire.md");
    let example = between(document, "<!-- example:begin -->", "<!-- example:end -->");
    let digits: String = example
        .lines()
        .filter_map(|line| line.get(6..54))
        .flat_map(str::chars)
        .filter(char::is_ascii_hexdigit)
        .collect();
    let (message, payloads) = append_entries();
    let frame: String = raft(message, &payloads).iter().map(|byte| format!("{byte:02x}")).collect();
    assert_eq!(digits, frame);
    let table = between(document, "<!-- types:begin -->", "<!-- types:end -->");
    let expected: String = MessageType::ALL.iter().map(|it| type_row(*it)).collect();
    assert!(table.ends_with(&expected), "the table of types should end with\n{expected}");
}

fn between<'a>(text: &'a str, begin: &str, end: &str) -> &'a str {
    text.split_once(begin).and_then(|(_, rest)| rest.split_once(end)).map(|(part, _)| part).unwrap()
}

fn type_row(it: MessageType) -> String {
    let versions = match (it.is_legacy(), it.is_extended()) {
        (true, true) => "0, 1",
        (true, false) => "0",
        (false, _) => "1",
    };
    let direction = format!("{:?}", it.direction()).to_lowercase();
    let answer = it.legacy_answer().map_or(String::new(), |answer| answer.number().to_string());
    format!("| {} | `{}` | {direction} | {versions} | {answer} |\n", it.number(), it.name())
}

/// Every frame, in the order of the golden file; the file is `tests/data/wire-v1.golden`, one
/// `name: hex` a line.
#[test]
fn every_message_has_its_golden_bytes() {
    let frames = [
        negotiation_frames(),
        messages(),
        client_frames(),
        node_frames(),
        pbft_frames(),
        history_frames(),
    ]
    .concat();
    let found: String = frames
        .iter()
        .map(|(name, frame)| {
            format!(
                "{name}: {}\n",
                frame.iter().map(|byte| format!("{byte:02x}")).collect::<String>()
            )
        })
        .collect();
    if std::env::var_os("ROADSTEAD_REWRITE").is_some() {
        return std::fs::write("tests/data/wire-v1.golden", found).unwrap();
    }
    let golden = include_str!("../data/wire-v1.golden");
    for (found, golden) in found.lines().zip(golden.lines()) {
        assert_eq!(found, golden, "the wire format changed");
    }
    assert_eq!(found.lines().count(), golden.lines().count(), "all frames:\n{found}");
}

/// No version 1 type is without golden bytes.
#[test]
fn every_version_1_type_is_in_the_golden_file() {
    let frames =
        [messages(), client_frames(), node_frames(), pbft_frames(), history_frames()].concat();
    let found: BTreeSet<MessageType> = frames
        .iter()
        .filter(|(name, _)| !name.starts_with("offer"))
        .map(|(_, frame)| ExtendedHeader::decode(frame).unwrap().0.message_type)
        .collect();
    assert_eq!(found, MessageType::ALL.iter().copied().filter(|it| it.is_extended()).collect());
}

/// A frame of one version is never taken for one of the other, whatever stands behind it.
#[test]
fn the_versions_never_parse_each_others_frames() {
    let limits = Limits::default();
    for (name, frame) in [messages(), client_frames(), node_frames()].concat() {
        assert!(next_frame(Version::Legacy, &frame[..1], &limits).is_err(), "{name}");
        assert!(
            LegacyRequest::decode(&frame).is_err() && LegacyResponse::decode(&frame).is_err(),
            "{name}"
        );
        let whole = next_frame(Version::Extended, &frame, &limits).unwrap().unwrap();
        assert!(
            matches!(whole.header, Header::Extended(_)) && whole.len() == frame.len(),
            "{name}"
        );
    }
    for (name, frame) in negotiation_frames() {
        assert!(next_frame(Version::Extended, &frame[..1], &limits).is_err(), "{name}");
        assert!(ExtendedHeader::decode(&frame).is_err(), "{name}");
    }
}

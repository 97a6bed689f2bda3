//! What a request may cost: what is too much is refused before anything is read, built or changed,
//! alike on every member.

use crate::member::Member;
use roadstead_kv::{
    ANSWER_BYTES_MAX, Answer, COMMAND_ANSWER_BYTES_MAX, COMMAND_KEYS_MAX, Compare, CompareResult,
    CompareTarget, DeleteRangeRequest, KvError, LeaseRequest, NodeRequest, PutRequest,
    RangeRequest, Request, RequestOp, Response, TxnRequest, decode,
};

const MIB: usize = 1 << 20;

fn range(key: &'static str) -> RequestOp {
    RequestOp::Range(RangeRequest::prefix(key))
}

fn txn(success: Vec<RequestOp>) -> TxnRequest {
    TxnRequest { success, ..TxnRequest::default() }
}

fn put(member: &mut Member, key: impl Into<bytes::Bytes>, bytes: usize) {
    member.propose(&Request::Put(PutRequest::new(key, vec![b'v'; bytes]))).expect("a put");
}

/// A member with a few values of 1 MiB.
fn with_large_values(count: usize) -> Member {
    let mut member = Member::default();
    (0..count).for_each(|number| put(&mut member, format!("large/{number:03}"), MIB));
    member
}

/// Goal: a small command cannot make every member build gigabytes. Method: nested transactions
/// whose reads come to 8 GiB.
#[test]
fn a_tree_of_reads_has_one_budget() {
    let mut member = with_large_values(2);
    let leaves = || txn((0..64).map(|_| range("large/")).collect());
    let tree = txn((0..63)
        .map(|_| RequestOp::Txn(leaves()))
        .chain([RequestOp::Put(PutRequest::new("new", "1"))])
        .collect());
    let request = Request::Txn(tree);
    assert!(request.encode().len() < 150_000);
    let before = member.store.clone();
    assert_eq!(member.propose(&request), Err(KvError::AnswerTooLarge));
    assert_eq!(member.store, before, "nothing was changed");
    let reads = Request::Txn(txn((0..63).map(|_| RequestOp::Txn(leaves())).collect()));
    assert_eq!(member.query(&reads), Err(KvError::AnswerTooLarge), "{ANSWER_BYTES_MAX} bytes");
}

/// What a command says, previous values included, fits a frame between nodes; the same reads as a
/// query may be larger.
#[test]
fn answers_to_commands_are_bounded() {
    let values = COMMAND_ANSWER_BYTES_MAX as usize / MIB;
    let mut member = with_large_values(values);
    let delete = |prev_kv| DeleteRangeRequest { prev_kv, ..DeleteRangeRequest::prefix("large/") };
    let with_put = |op| Request::Txn(txn(vec![op, RequestOp::Put(PutRequest::new("new", "1"))]));
    for request in [
        Request::DeleteRange(delete(true)),
        with_put(RequestOp::DeleteRange(delete(true))),
        with_put(range("large/")),
        Request::Range(RangeRequest::prefix("large/")),
    ] {
        assert_eq!(member.propose(&request), Err(KvError::AnswerTooLarge), "{request:?}");
    }
    let limited = RangeRequest { limit: 3, ..RangeRequest::prefix("large/") };
    let keys = RangeRequest { keys_only: true, ..RangeRequest::prefix("large/") };
    for request in [limited, keys] {
        assert!(member.propose(&with_put(RequestOp::Range(request))).is_ok());
    }
    let Ok(Response::Range(found)) = member.query(&Request::Range(RangeRequest::prefix("large/")))
    else {
        panic!("no range")
    };
    assert_eq!(found.kvs.len(), values);
    assert!(member.propose(&Request::DeleteRange(delete(false))).is_ok());
}

/// Goal: reads of a transaction's own writes count. Method: one value of 1 MiB that is put, and
/// read forty times.
#[test]
fn a_transaction_pays_for_what_it_puts_and_reads() {
    let put = |bytes| RequestOp::Put(PutRequest::new("a", vec![b'v'; bytes]));
    let ask = |bytes| Request::Txn(txn([vec![put(bytes)], vec![range("a"); 40]].concat()));
    let mut member = Member::default();
    assert_eq!(member.propose(&ask(MIB)), Err(KvError::AnswerTooLarge));
    assert!(member.propose(&ask(MIB / 2)).is_ok());
}

/// Goal: no command keeps the members busy for seconds. Method: one key more than allowed, deleted,
/// read, and compared by value in a transaction; and counted so often that it comes to more.
#[test]
fn keys_that_a_command_touches_are_bounded() {
    let mut member = Member::default();
    let puts = (0..=COMMAND_KEYS_MAX)
        .map(|number| Request::Put(PutRequest::new(format!("k{number:06}"), "")).encode());
    member.apply(puts);
    let refused = |member: &mut Member, request: &Request| {
        assert_eq!(member.propose(request), Err(KvError::TooManyKeys), "{request:?}")
    };
    let all = || RangeRequest::prefix("k");
    let count = RequestOp::Range(RangeRequest { count_only: true, ..all() });
    let compare = Compare {
        key: all().key,
        range_end: all().range_end,
        result: CompareResult::Equal,
        target: CompareTarget::Value(bytes::Bytes::new()),
    };
    let put = || RequestOp::Put(PutRequest::new("new", "1"));
    refused(&mut member, &Request::DeleteRange(DeleteRangeRequest::prefix("k")));
    refused(&mut member, &Request::Txn(txn([vec![put()], vec![count.clone(); 17]].concat())));
    refused(&mut member, &Request::Txn(TxnRequest { compare: vec![compare], ..txn(vec![put()]) }));
    let counted = |answer: Answer| match answer {
        Ok(Response::Txn(done)) => done.responses.len(),
        other => panic!("{other:?}"),
    };
    assert_eq!(
        counted(
            member.propose(&Request::Txn(txn([vec![put()], vec![count.clone(); 15]].concat())))
        ),
        16
    );
    let counts = Request::Txn(txn(vec![RequestOp::Txn(txn(vec![count.clone(); 100])); 2]));
    assert_eq!(member.query(&counts), Err(KvError::TooManyKeys));
    assert_eq!(
        counted(member.query(&Request::Txn(txn(vec![count; 100])))),
        100,
        "a query has more time"
    );
    let half = DeleteRangeRequest { key: "k".into(), range_end: "k05".into(), prev_kv: false };
    assert!(member.propose(&Request::DeleteRange(half)).is_ok());
    assert!(member.propose(&Request::DeleteRange(DeleteRangeRequest::prefix("k"))).is_ok());
}

/// Goal: a command that asks for it may touch as many keys as the limit says, in each way, and not
/// one more. One that does not ask is refused where stored logs have it refused.
#[test]
#[ignore = "step slow-tests"]
fn the_limit_on_keys_is_exact() {
    let mut member = Member::default();
    member.propose(&Request::Lease(LeaseRequest::Grant { id: 1, ttl: 60 })).unwrap();
    let leased = |key: String| Request::Put(PutRequest { lease: 1, ..PutRequest::new(key, "") });
    member.apply((0..COMMAND_KEYS_MAX).map(|number| leased(format!("k{number:06}")).encode()));
    put(&mut member, "l", 0);
    // Whether it is refused as it is, and when it is counted exactly.
    let mut refusals = |request: Request| {
        [request.encode(), request.exact_call(None).bytes].map(|command| {
            let answer: Answer = decode(&member.apply([command])[0]).unwrap();
            answer.map_err(|why| assert_eq!(why, KvError::TooManyKeys)).is_err()
        })
    };
    assert_eq!(refusals(leased("k000000".into())), [true, false], "the lease has it already");
    assert_eq!(refusals(leased("new".into())), [true, true]);
    for (end, expected) in [("m", [true, true]), ("l", [true, false])] {
        let (key, range_end) = (bytes::Bytes::from("k"), bytes::Bytes::from(end));
        let read = RangeRequest { range_end: range_end.clone(), ..RangeRequest::key("k") };
        let delete = DeleteRangeRequest { key, range_end, prev_kv: true };
        let compare = vec![Compare {
            key: delete.key.clone(),
            range_end: delete.range_end.clone(),
            result: CompareResult::Equal,
            target: CompareTarget::Lease(2),
        }];
        assert_eq!(refusals(Request::Txn(TxnRequest { compare, ..txn(vec![]) })), expected);
        assert_eq!(refusals(Request::Range(read)), expected);
        assert_eq!(refusals(Request::DeleteRange(delete)), expected);
    }
}

/// Goal: a query with a small answer and much work holds up no other group. Method: many keys are
/// counted once, and a few of them many times.
#[test]
fn counting_many_keys_takes_long() {
    let mut member = Member::default();
    let put = |number| Request::Put(PutRequest::new(format!("k{number:04}"), "")).encode();
    member.apply((0..10_000).map(put));
    let count = |prefix| RangeRequest { count_only: true, ..RangeRequest::prefix(prefix) };
    assert!(!member.takes_long(&Request::Range(count("k0"))));
    assert!(member.takes_long(&Request::Range(count("k"))));
    assert!(member.takes_long(&Request::Txn(txn(vec![RequestOp::Range(count("k0")); 10]))));
}

#[test]
fn an_estimate_counts_the_work_that_no_response_shows() {
    let mut member = with_large_values(2);
    (0..160).for_each(|number| put(&mut member, format!("k{number:03}"), 0));
    let keys = |request: Request| member.node_query::<u64>(&NodeRequest::Cost(request.encode()));
    let compares = |target: CompareTarget| {
        let (key, range_end) = ("k".into(), "l".into());
        let compare = Compare { key, range_end, result: CompareResult::Equal, target };
        Request::Txn(TxnRequest { compare: vec![compare; 3], ..txn(vec![]) })
    };
    assert_eq!(keys(compares(CompareTarget::Value("v".into()))), 3 * 160);
    assert_eq!(keys(compares(CompareTarget::Version(1))), 3 * 10);

    let names = RangeRequest { keys_only: true, ..RangeRequest::prefix("large/") };
    assert_eq!(keys(Request::Range(names)), 2 * 1_025);
    let count = RangeRequest { count_only: true, ..RangeRequest::prefix("k") };
    assert_eq!(keys(Request::Range(count)), 0);
    let copy = PutRequest { ignore_value: true, ..PutRequest::new("large/000", "") };
    assert!(keys(Request::Put(copy)) > 16_000);

    // An invalid operation does not hide the cost of the other branch.
    let future = RangeRequest { revision: i64::MAX, ..RangeRequest::key("k") };
    let failure = vec![range("k"), range("k")];
    let branches = TxnRequest { failure, ..txn(vec![range("k"), RequestOp::Range(future)]) };
    assert_eq!(keys(Request::Txn(branches)), 2 * 160);
}

/// A restart finds the sizes again: what was refused is refused, what was allowed is allowed.
#[test]
fn costs_survive_a_restart() {
    let mut member = with_large_values(20);
    put(&mut member, "large/000", 1);
    let twice = |old: bool| {
        let read = |revision| {
            RequestOp::Range(RangeRequest { revision, ..RangeRequest::prefix("large/") })
        };
        Request::Txn(txn(vec![
            read(if old { 21 } else { 0 }),
            RequestOp::Put(PutRequest::new("new", "1")),
            read(0),
        ]))
    };
    for _ in 0..2 {
        assert_eq!(member.propose(&twice(true)), Err(KvError::AnswerTooLarge));
        assert_eq!(member.propose(&twice(false)), Err(KvError::AnswerTooLarge));
        let one =
            Request::Txn(txn(vec![range("large/"), RequestOp::Put(PutRequest::new("new", "1"))]));
        assert!(member.propose(&one).is_ok());
        member.reopen();
    }
}

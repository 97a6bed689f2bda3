//! The limits on the size of requests and responses.

use crate::{
    member::Member,
    requests::{range, txn},
};
use roadstead_base::state_machine::StateMachine;
use roadstead_kv::*;

#[test]
fn zero_keeps_a_limit_and_too_much_is_rejected() {
    let limits = RequestLimits::default().with_request_bytes(50).unwrap().with_txn_ops(5).unwrap();
    let both = |it: RequestLimits| (it.request_bytes(), it.txn_ops());
    assert_eq!(both(RequestLimits::default()), (1_572_864, 128));
    let bytes = [0, 32 << 20, (32 << 20) + 1].map(|it| limits.with_request_bytes(it).map(both));
    assert_eq!(bytes, [Some((50, 5)), Some((32 << 20, 5)), None]);
    let ops = [0, 100_000, 100_001].map(|it| limits.with_txn_ops(it).map(both));
    assert_eq!(ops, [Some((50, 5)), Some((50, 100_000)), None]);

    let renewal = Request::Lease(LeaseRequest::Renew { ids: vec![1; 99] });
    assert_eq!(limits.command(&renewal, None), Ok(renewal.encode()));
    let items = vec![("a".into(), vec![0; COMMAND_BYTES_MAX].into())];
    assert!(
        limits
            .command(&Request::Import(ImportRequest { items, ..Default::default() }), None)
            .is_ok()
    );
}

#[test]
fn a_request_above_the_defaults_is_applied_only_if_its_node_marked_it() {
    let limits = RequestLimits::default().with_txn_ops(TXN_OPS_MAX as u64 + 1).unwrap();
    let limits = limits.with_request_bytes(COMMAND_BYTES_MAX as u64 + 1).unwrap();
    let put = |bytes| Request::Put(PutRequest::new("a", vec![0; bytes]));
    let overhead = put(1 << 20).exact_call(None).bytes.len() - (1 << 20);
    let puts = [0, 1, 2].map(|excess| put(COMMAND_BYTES_MAX - overhead + excess));
    let reads =
        [0, 1, 2].map(|it| txn(vec![RequestOp::Range(RangeRequest::key("b")); TXN_OPS_MAX + it]));
    for request in &reads {
        let is_raised =
            |encoded: Result<_, _>| encoded.map(|it: bytes::Bytes| RequestLimits::is_raised(&it));
        assert_eq!(
            is_raised(limits.query(request, None)),
            is_raised(limits.command(request, None))
        );
    }
    for ([usual, raised, beyond], error) in
        [(puts, KvError::TooLarge), (reads, KvError::TooManyOps)]
    {
        let mut member = Member::default();
        for (request, is_raised) in [(usual, false), (raised, true)] {
            let command = limits.command(&request, None).unwrap();
            assert_eq!(RequestLimits::is_raised(&command), is_raised);
            decode::<Answer>(&member.apply([command])[0]).unwrap().unwrap();
            let unraised = member.apply([request.exact_call(None).bytes]);
            assert_eq!(decode::<Answer>(&unraised[0]).unwrap().err(), is_raised.then_some(error));
        }
        assert_eq!(limits.command(&beyond, None).err(), Some(error));
    }
}

#[test]
fn a_response_is_oversized_only_if_its_pairs_exceed_the_limit() {
    let mut member = Member::default();
    let pairs = [("a1", 300), ("a2", 100), ("a3", 400), ("a4", 200), ("b", 9_000)];
    member.apply(
        pairs.map(|(key, bytes)| Request::Put(PutRequest::new(key, vec![0; bytes])).encode()),
    );
    let oversized =
        |it: &Request, max| member.machine.oversized_answer(&it.encode(), &member.store, max);
    let all = || RangeRequest::prefix("a");
    let sorted =
        |sort_order, sort_target, limit| RangeRequest { sort_order, sort_target, limit, ..all() };
    for request in [
        all(),
        RangeRequest { limit: 2, ..all() },
        RangeRequest { revision: 3, ..all() },
        RangeRequest { keys_only: true, ..all() },
        RangeRequest { min_mod_revision: 4, ..all() },
        sorted(SortOrder::Descend, SortTarget::Key, 0),
        sorted(SortOrder::Descend, SortTarget::Mod, 2),
        sorted(SortOrder::Ascend, SortTarget::Value, 2),
        sorted(SortOrder::None, SortTarget::Value, 1),
        sorted(SortOrder::None, SortTarget::Value, 2),
    ] {
        // Each of the six fields of a pair takes at least one byte.
        let kvs = range(&member, request.clone()).unwrap().kvs;
        let size: u64 = kvs.iter().map(|kv| (6 + kv.key.len() + kv.value.len()) as u64).sum();
        let read = RequestOp::Range(request.clone());
        let compare = vec![Compare::version("b".into(), 0)];
        let nested = TxnRequest { compare, success: vec![], failure: vec![read.clone()] };
        let twice = txn(vec![read, RequestOp::Txn(nested)]);
        for (request, size) in [(Request::Range(request), size), (twice, 2 * size)] {
            assert_eq!(
                [size - 1, size].map(|max| oversized(&request, max)),
                [Some(size), None],
                "{request:?}"
            );
        }
    }
    for request in [
        Request::Range(RangeRequest::key("b")),
        Request::Range(RangeRequest { count_only: true, ..all() }),
        Request::Range(RangeRequest { revision: 99, ..all() }),
        txn(vec![RequestOp::Range(all()), RequestOp::Put(PutRequest::new("c", ""))]),
    ] {
        assert_eq!(oversized(&request, 0), None, "{request:?}");
    }
}

#[test]
fn a_response_that_fits_is_never_oversized_in_any_order() {
    let mut member = Member::default();
    let pairs = [("a3", 400), ("a1", 1), ("a2", 100), ("a4", 200), ("a1", 9_000)];
    member.apply(
        pairs.map(|(key, bytes)| Request::Put(PutRequest::new(key, vec![0; bytes])).encode()),
    );
    use SortTarget::{Create, Key, Mod, Value, Version};
    for sort_order in [SortOrder::None, SortOrder::Ascend, SortOrder::Descend] {
        for sort_target in [Key, Version, Create, Mod, Value] {
            for (limit, min_mod_revision) in (0..=5).flat_map(|it| [(it, 0), (it, 3)]) {
                let all = RangeRequest { min_mod_revision, ..RangeRequest::prefix("a") };
                let request = RangeRequest { sort_order, sort_target, limit, ..all };
                let query = Request::Range(request.clone()).encode();
                let size = member.machine.query(&query, &member.store).unwrap().len() as u64;
                let oversized = member.machine.oversized_answer(&query, &member.store, size);
                assert_eq!(oversized, None, "{request:?}");
            }
        }
    }
}

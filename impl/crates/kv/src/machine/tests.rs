use super::*;
use crate::{
    DeleteRangeRequest, HashKvRequest, LeaseRequest, PutRequest, RangeRequest, RequestOp,
    TxnRequest,
};
use roadstead_spec::{EntryId, Index as LogIndex, Term};
use std::{cell::Cell, collections::BTreeMap, ops::Range};

#[derive(Default)]
struct Memory {
    items: BTreeMap<Bytes, Bytes>,
    /// Items read.
    reads: Cell<usize>,
}

impl StateRead for Memory {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, StateMachineError> {
        self.reads.set(self.reads.get() + 1);
        Ok(self.items.get(key).cloned())
    }

    fn scan(
        &self,
        range: Range<&[u8]>,
        visit: &mut dyn FnMut(&[u8], Bytes) -> Result<ControlFlow<()>, StateMachineError>,
    ) -> Result<(), StateMachineError> {
        let range = Bytes::copy_from_slice(range.start)..Bytes::copy_from_slice(range.end);
        for (key, value) in self.items.range(range) {
            if visit(key, value.clone())?.is_break() {
                break;
            }
        }
        Ok(())
    }
}

impl StateWrite for Memory {
    fn put(&mut self, key: Bytes, value: Bytes) {
        self.items.insert(key, value);
    }

    fn delete(&mut self, key: Bytes) {
        self.items.remove(&key);
    }
}

#[test]
fn time_matters_while_there_is_a_lease() {
    let (mut machine, mut state) = (Kv::default(), Memory::default());
    let requests = [LeaseRequest::Grant { id: 1, ttl: 60 }, LeaseRequest::Revoke { id: 1 }];
    let waits = requests.map(|request| {
        let command = Command {
            id: EntryId::default(),
            payload: Request::Lease(request).encode(),
            awaited: false,
        };
        machine.apply(&[command], &mut state, &mut Vec::new()).unwrap();
        machine.waits_for_time()
    });
    assert_eq!(waits, [true, false]);
}

#[test]
fn instant_queries_read_no_state_and_visit_few_keys() {
    let (mut machine, mut state) = (Kv::default(), Memory::default());
    let put =
        |key: u32| Request::Put(PutRequest { lease: 1, ..PutRequest::new(key.to_string(), "") });
    let range = |count_only| Request::Range(RangeRequest { count_only, ..RangeRequest::key("0") });
    let leases = [LeaseRequest::List, LeaseRequest::Renew { ids: vec![1] }].map(Request::Lease);
    let queries = [range(false), range(true)].into_iter().chain(leases).map(|it| it.encode());
    let grant = Request::Lease(LeaseRequest::Grant { id: 1, ttl: 60 });
    for (commands, instant) in [(vec![grant, put(0)], 3), (Vec::from_iter((1..300).map(put)), 1)] {
        let command =
            |it: &Request| Command { id: EntryId::default(), payload: it.encode(), awaited: false };
        machine
            .apply(&Vec::from_iter(commands.iter().map(command)), &mut state, &mut vec![])
            .unwrap();
        state.reads.set(0);
        let asked = queries.clone().filter(|it| machine.is_instant(it));
        assert_eq!(
            (asked.flat_map(|it| machine.query(&it, &state)).count(), state.reads.get()),
            (instant, 0)
        );
    }
}

#[test]
fn no_clock_shows_in_the_answer_to_a_command() {
    let [early, late] = [1, 30].map(|seconds| {
        let (mut machine, mut state, mut answers) = (Kv::default(), Memory::default(), vec![]);
        for request in [
            LeaseRequest::Grant { id: 1, ttl: 60 },
            LeaseRequest::Get { id: 1, keys: true },
            LeaseRequest::List,
        ] {
            let payload = Request::Lease(request).encode();
            let command = Command { id: EntryId::default(), payload, awaited: true };
            machine.apply(&[command], &mut state, &mut answers).unwrap();
            (0..seconds).for_each(|_| drop(machine.time_passed(Duration::from_secs(1))));
        }
        answers
    });
    assert_eq!(early, late);
}

/// Goal: a member on which nobody waits reads nothing for the answer, and comes to the same
/// data. Method: the same commands on two members, with reads and previous values in all of
/// them; the store counts what is read.
#[test]
fn what_nobody_waits_for_is_not_read() {
    let all = || RangeRequest::prefix("");
    let read = RequestOp::Range(all());
    let put = |key, value| PutRequest { prev_kv: true, ..PutRequest::new(key, value) };
    let keep = PutRequest { ignore_value: true, ..PutRequest::new("a", "") };
    let nested = TxnRequest {
        success: vec![read.clone(), RequestOp::Put(put("b", "2"))],
        ..TxnRequest::default()
    };
    let txn = |success| Request::Txn(TxnRequest { success, ..TxnRequest::default() });
    let commands = [
        Request::Put(put("a", "1")),
        txn(vec![read.clone(), RequestOp::Txn(nested), read]),
        Request::Range(all()),
        Request::HashKv(HashKvRequest::default()),
        Request::DeleteRange(DeleteRangeRequest { prev_kv: true, ..DeleteRangeRequest::key("b") }),
        txn(vec![RequestOp::Put(keep)]),
    ];
    let follow = |awaited| {
        let (mut machine, mut state, mut answers) = (Kv::default(), Memory::default(), Vec::new());
        for (request, index) in commands.iter().zip(1..) {
            let id = EntryId { term: Term(1), index: LogIndex(index) };
            machine
                .apply(
                    &[Command { id, payload: request.encode(), awaited }],
                    &mut state,
                    &mut answers,
                )
                .unwrap();
        }
        assert!(answers.iter().all(|answer| answer.is_empty() != awaited));
        (state.items, state.reads.get())
    };
    let (awaited, ignored) = (follow(true), follow(false));
    assert_eq!(awaited.0, ignored.0);
    assert!(awaited.1 > 5, "{}", awaited.1);
    assert_eq!(ignored.1, 1, "the value that a put keeps");
}

#[test]
fn only_the_follower_of_a_group_reads_the_tail_of_a_compaction() {
    use crate::{ChangesRequest, ChangesResponse, CompactRequest};
    // The tail is limited by revisions, or by bytes.
    for (value_bytes, oldest) in [(1, 38), (5_000, 99)] {
        let (mut machine, mut state) = (Kv::default(), Memory::default());
        let command =
            |it: Request| Command { id: EntryId::default(), payload: it.encode(), awaited: false };
        let put = |byte| command(Request::Put(PutRequest::new("a", vec![byte; value_bytes])));
        machine.apply(&Vec::from_iter((2..=101).map(put)), &mut state, &mut Vec::new()).unwrap();
        let read = |machine: &Kv, state: &Memory, request: &ChangesRequest| {
            let answer = machine.query(&NodeRequest::Changes(request.clone()).encode(), state);
            let answer: Result<(u64, ChangesResponse), KvError> =
                codec::decode(&answer.unwrap()).unwrap();
            answer.unwrap().1
        };
        let kept = [(oldest, true), (oldest, false), (101, true)]
            .map(|(from, prev_kv)| ChangesRequest::following(from, prev_kv))
            .map(|request| (read(&machine, &state, &request), request));

        let compact = [Request::Compact(CompactRequest { revision: 101 }), Request::Sweep];
        machine.apply(&compact.map(command), &mut state, &mut Vec::new()).unwrap();
        for (before, request) in kept {
            assert_eq!(read(&machine, &state, &request), before);
        }
        let watch = ChangesRequest { key: "\0".into(), ..ChangesRequest::following(100, true) };
        for request in [watch, ChangesRequest::following(oldest - 1, true)] {
            assert_eq!(read(&machine, &state, &request).compact_revision, 101);
        }
    }
}

#[test]
fn a_range_scans_nearby_revisions_unless_much_lies_between_them() {
    let put = |key: String, bytes| RequestOp::Put(PutRequest::new(key, vec![7; bytes]));
    for (other_bytes, point_reads) in [(1, 0), (32 << 10, 39)] {
        let (mut machine, mut state) = (Kv::default(), Memory::default());
        let commands = (0..50).rev().map(|key| {
            let success = vec![put(format!("a{key:02}"), key), put("b".into(), other_bytes)];
            let payload = Request::Txn(TxnRequest { success, ..TxnRequest::default() }).encode();
            Command { id: EntryId::default(), payload, awaited: false }
        });
        machine.apply(&Vec::from_iter(commands), &mut state, &mut Vec::new()).unwrap();
        let query = Request::Range(RangeRequest { limit: 40, ..RangeRequest::prefix("a") });
        let answer = codec::decode::<Answer>(&machine.query(&query.encode(), &state).unwrap());
        let Ok(Ok(Response::Range(range))) = answer else { panic!("{answer:?}") };
        assert!(range.kvs.iter().map(|kv| kv.value.len()).eq(0..40));
        assert_eq!((range.more, range.count, state.reads.get()), (true, 50, point_reads));

        state.items.remove(&Revision { main: 30, sub: 0 }.key()[..]);
        let error = machine.query(&query.encode(), &state).unwrap_err().to_string();
        assert!(error.contains("revision 30.0 is indexed"), "{error}");
    }
}

#[test]
fn only_long_and_dense_runs_of_revisions_are_scanned() {
    // The number of keys, the distance between their revisions, and the expected point reads.
    // At a distance of 8, skipping costs more than it saves, so the scan stops early.
    for (keys, distance, reads) in [(15, 1, 15), (16, 1, 0), (40, 5, 0), (16, 8, 10), (16, 9, 16)] {
        for is_one_txn in [false, true] {
            let (mut machine, mut state) = (Kv::default(), Memory::default());
            for at in 0..keys * distance {
                let (mod_revision, sub) = if is_one_txn { (2, at) } else { (2 + i64::from(at), 0) };
                let key = format!("{}/{at}", at % distance).into();
                let kv = crate::KeyValue {
                    key,
                    mod_revision,
                    create_revision: 2,
                    version: 1,
                    ..Default::default()
                };
                state.items.extend(restore::item(&kv, sub, false));
            }
            machine.open(&state).unwrap();
            state.reads.set(0);
            machine.query(&Request::Range(RangeRequest::prefix("0/")).encode(), &state).unwrap();
            assert_eq!(state.reads.get(), reads, "{keys} {distance} {is_one_txn}");
        }
    }
}

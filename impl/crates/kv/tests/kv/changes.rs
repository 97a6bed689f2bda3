//! What watches are served from: changes by revision, in bounded steps.

use crate::member::Member;
use bytes::Bytes;
use roadstead_kv::*;

fn changes(member: &Member, from: i64) -> ChangesResponse {
    let request =
        ChangesRequest { key: "a".into(), range_end: Bytes::from("b"), from, prev_kv: true };
    match member.query(&Request::Changes(request)) {
        Ok(Response::Changes(changes)) => changes,
        other => panic!("{other:?}"),
    }
}

fn put(member: &mut Member, key: impl Into<Bytes>, value: impl Into<Bytes>) {
    member.propose(&Request::Put(PutRequest::new(key, value))).unwrap();
}

#[test]
fn changes_begin_at_the_compaction_and_have_what_was_before_them() {
    let mut member = Member::default();
    for (key, value) in [("a", "2"), ("a", "3"), ("a", "4"), ("b", "5")] {
        put(&mut member, key, value);
    }
    member.propose(&Request::DeleteRange(DeleteRangeRequest::key("a"))).unwrap();
    member.propose(&Request::Compact(CompactRequest { revision: 3 })).unwrap();
    assert_eq!(
        changes(&member, 2),
        ChangesResponse { revision: 6, compact_revision: 3, ..Default::default() }
    );
    let answer = changes(&member, 3);
    assert_eq!((answer.revision, answer.through, answer.compact_revision), (6, 6, 0));
    let told = |it: KeyChange| (it.kv.mod_revision, it.deleted, it.prev_kv.map(|kv| kv.value));
    let told: Vec<_> = answer.changes.into_iter().map(told).collect();
    assert_eq!(told, [(3, false, None), (4, false, Some("3".into())), (6, true, Some("4".into()))]);
}

#[test]
fn an_answer_is_bounded_but_never_splits_a_revision() {
    let mut member = Member::default();
    (0..1_100).for_each(|key| put(&mut member, format!("a{key}"), ""));
    let all = DeleteRangeRequest { range_end: "b".into(), ..DeleteRangeRequest::key("a") };
    member.propose(&Request::DeleteRange(all)).unwrap();
    (0..3).for_each(|_| put(&mut member, "a", vec![0; 300_000]));
    let step = |from| changes(&member, from);
    let steps = [1, 1_026, 1_103, 1_105].map(step).map(|it| (it.through, it.changes.len()));
    assert_eq!(steps, [(1_025, 1_024), (1_102, 76 + 1_100), (1_104, 2), (1_105, 1)]);
}

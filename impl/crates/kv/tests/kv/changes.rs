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

#[test]
fn previous_values_end_a_page_or_fail_it_but_are_never_left_out() {
    let (mut member, value) = (Member::default(), Bytes::from(vec![0; 1 << 20]));
    (0..67).for_each(|key| put(&mut member, format!("a{key}"), value.clone()));
    for delete in [DeleteRangeRequest::key("a0"), DeleteRangeRequest::key("a1")] {
        member.propose(&Request::DeleteRange(delete)).unwrap();
    }
    member.propose(&Request::DeleteRange(DeleteRangeRequest::prefix("a"))).unwrap();
    for from in [69, 70] {
        let page = changes(&member, from);
        assert_eq!((page.through, page.changes.len()), (from, 1));
        assert!(page.changes[0].prev_kv.as_ref().is_some_and(|it| it.value == value));
    }
    let last = |key: &'static str, prev_kv| {
        let request = ChangesRequest { key: key.into(), range_end: "b".into(), from: 71, prev_kv };
        member.query(&Request::Changes(request)).map(drop)
    };
    assert_eq!(last("a", true), Err(KvError::AnswerTooLarge));
    assert_eq!([last("a", false), last("a9", true)], [Ok(()), Ok(())]);
}

/// Goal: changes of other keys cost nothing. Method: an answer looks at 1,024 items at most, and
/// one reaches the end. A command is answered as every release answers it.
#[test]
fn changes_of_other_keys_are_stepped_over() {
    let mut member = Member::default();
    (0..3_000).for_each(|key| put(&mut member, format!("b{key}"), ""));
    put(&mut member, "a", "");
    for range_end in ["", "b"].map(Bytes::from) {
        let request = Request::Changes(ChangesRequest {
            key: "a".into(),
            range_end,
            from: 1,
            prev_kv: false,
        });
        let found = [member.query(&request), member.propose(&request)].map(|answer| match answer {
            Ok(Response::Changes(it)) => (it.through, it.changes.len()),
            other => panic!("{other:?}"),
        });
        assert_eq!(found, [(3_002, 1), (1_025, 0)]);
    }
}

/// Goal: the index finds what a scan finds, over several answers. Method: dense and sparse
/// stretches, revisions of many changes, and a compaction that is swept in part.
#[test]
fn a_query_finds_the_changes_that_a_command_finds() {
    let mut member = Member::default();
    for step in 0..9_000_u32 {
        let letter = if step / 40 % 3 == 0 { 'a' } else { 'b' };
        put(&mut member, format!("{letter}{}", step * 7 % 700), step.to_string());
        if step % 2_500 == 1_000 {
            member.propose(&Request::DeleteRange(DeleteRangeRequest::prefix("a"))).unwrap();
        }
    }
    member.propose(&Request::Compact(CompactRequest { revision: 1_003 })).unwrap();
    for (key, range_end) in [("a", "b"), ("a7", ""), ("a3", "a5"), ("b", "\0")] {
        for first in [1_003, 1_050, 3_490, 9_005] {
            let [by_query, by_command] = [false, true].map(|is_command| {
                let (mut all, mut from) = (Vec::new(), first);
                loop {
                    let (key, range_end) = (key.into(), range_end.into());
                    let ask =
                        Request::Changes(ChangesRequest { key, range_end, from, prev_kv: true });
                    let answer = if is_command { member.propose(&ask) } else { member.query(&ask) };
                    let Ok(Response::Changes(page)) = answer else { panic!("{answer:?}") };
                    assert!(page.changes.len() < 1_024 + 700);
                    all.extend(page.changes);
                    if page.through == page.revision {
                        return all;
                    }
                    from = page.through + 1;
                }
            });
            assert!(by_query == by_command, "{key} to {range_end} from {first}");
            assert!(first > 9_000 || !by_query.is_empty());
        }
    }
}

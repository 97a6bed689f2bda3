//! The imports that the logs of earlier releases hold.

use crate::member::Member;
use bytes::Bytes;
use roadstead_kv::*;

fn put(key: &'static str, lease: i64) -> Request {
    Request::Put(PutRequest { lease, ..PutRequest::new(key, "value") })
}

/// A member with two keys, of which one has lease 7, and their stored items.
fn origin() -> (Member, Vec<(Bytes, Bytes)>) {
    let (mut origin, grant) = (Member::default(), LeaseRequest::Grant { id: 7, ttl: 100 });
    origin.apply([Request::Lease(grant), put("a", 7), put("b", 0)].map(|it| it.encode()));
    let items = origin.store.0.clone().into_iter().filter(|it| restore::is_item(&it.0)).collect();
    (origin, items)
}

/// What a client can see.
fn seen(member: &Member) -> [Answer; 2] {
    let lease = Request::Lease(LeaseRequest::Get { id: 7, keys: true });
    [Request::Range(RangeRequest::prefix("")), lease].map(|request| member.query(&request))
}

#[test]
fn an_import_brings_leases_and_keys_page_by_page() {
    let ((origin, items), mut copy) = (origin(), Member::default());
    for page in [
        ImportRequest { leases: vec![(7, 100)], items: items[..1].to_vec(), ..Default::default() },
        ImportRequest {
            after: items[0].0.clone(),
            items: items[1..].to_vec(),
            ..Default::default()
        },
    ] {
        copy.propose(&Request::Import(page)).unwrap();
    }
    assert_eq!(seen(&copy), seen(&origin));
    copy.reopen();
    assert_eq!(seen(&copy), seen(&origin));
}

/// Goal: an import changes nothing unless it fits: a group in use is safe, and so is one that gets
/// bytes that no group could have.
#[test]
fn what_does_not_fit_is_refused() {
    let (mut origin, items) = origin();
    let import = |items: &[(Bytes, Bytes)]| {
        Request::Import(ImportRequest { items: items.to_vec(), ..ImportRequest::default() })
    };
    let before = seen(&origin);
    assert_eq!(origin.propose(&import(&items)), Err(KvError::NotEmpty));
    assert_eq!(seen(&origin), before);

    let [first, second] = &items[..] else { panic!("{items:?}") };
    let mut far = first.0.to_vec();
    far[1..9].copy_from_slice(&i64::MAX.to_be_bytes());
    let longer = [&second.1[..1], &[0xff, 0xff, 0xff, 0x7f], &second.1[2..]].concat();
    for wrong in [
        vec![second.clone(), first.clone()],
        vec![first.clone(), first.clone()],
        vec![(Bytes::from_static(b"\0compaction"), first.1.clone())],
        vec![(first.0.clone(), Bytes::from_static(b"\x05"))],
        vec![(far.into(), first.1.clone())],
        vec![(second.0.clone(), longer.into())],
    ] {
        let mut empty = Member::default();
        assert_eq!(empty.propose(&import(&wrong)), Err(KvError::Malformed), "{wrong:?}");
        assert_eq!(empty.store, Member::default().store);
    }
}

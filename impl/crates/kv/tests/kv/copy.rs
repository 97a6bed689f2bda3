//! Copies of a group's data: equal to what they were made of, whatever happens meanwhile.

use crate::member::Member;
use bytes::Bytes;
use proptest::prelude::*;
use roadstead_kv::*;

fn page(member: &Member, request: ExportRequest) -> Result<ExportResponse, KvError> {
    match member.query(&Request::Export(request))? {
        Response::Export(page) => Ok(page),
        other => panic!("{other:?}"),
    }
}

/// Copies a member; `meanwhile` happens to it between the pages.
fn copy(from: &mut Member, mut meanwhile: impl FnMut(&mut Member)) -> Result<Member, KvError> {
    let first = page(from, ExportRequest::default())?;
    let mut to = Member::default();
    let mut import = |request| to.propose(&Request::Import(request)).unwrap();
    import(ImportRequest { leases: first.leases.clone(), ..ImportRequest::default() });
    let (mut next, mut after) = (first.clone(), Bytes::new());
    loop {
        if let Some((last, _)) = next.items.last().cloned() {
            import(ImportRequest { after, items: next.items, ..ImportRequest::default() });
            after = last;
        }
        if next.through.is_empty() {
            break;
        }
        meanwhile(from);
        next = page(from, ExportRequest { after: next.through, revision: first.revision })?;
    }
    if first.users.is_some() {
        import(ImportRequest { after, users: first.users, ..ImportRequest::default() });
    }
    to.propose(&Request::Compact(CompactRequest { revision: first.revision })).unwrap();
    Ok(to)
}

fn revision(member: &Member) -> i64 {
    match member.query(&Request::Range(RangeRequest::key("k"))) {
        Ok(Response::Range(range)) => range.revision,
        other => panic!("{other:?}"),
    }
}

/// What a client can see: the keys at every revision, and what they hold at the newest.
fn seen(member: &Member) -> Vec<Answer> {
    let keys = |revision| {
        let all = RangeRequest::prefix("");
        Request::Range(RangeRequest { revision, keys_only: true, ..all })
    };
    let get = |id| Request::Lease(LeaseRequest::Get { id, keys: true });
    let newest = [
        Request::Range(RangeRequest::prefix("")),
        Request::HashKv(HashKvRequest::default()),
        Request::Lease(LeaseRequest::List),
    ];
    let requests = (1..=revision(member)).map(keys).chain(newest).chain((1..4).map(get));
    requests.map(|request| member.query(&request)).collect()
}

fn put(key: u8, bytes: usize, lease: i64) -> Request {
    let value = vec![key; bytes];
    Request::Put(PutRequest { lease, ..PutRequest::new(vec![b'k', key], value) })
}

fn any_request() -> impl Strategy<Value = Request> {
    let small = (0..20u8, 0..4i64).prop_map(|(key, lease)| put(key, 10, lease));
    let large = (0..20u8).prop_map(|key| put(key, 300_000, 0));
    let delete = (0..20u8, 1..5u8).prop_map(|(key, more)| {
        let (key, range_end) = (vec![b'k', key].into(), vec![b'k', key + more].into());
        Request::DeleteRange(DeleteRangeRequest { key, range_end, prev_kv: false })
    });
    let compact = (1..60i64).prop_map(|revision| Request::Compact(CompactRequest { revision }));
    let lease = (1..4i64, any::<bool>()).prop_map(|(id, grant)| {
        Request::Lease(if grant {
            LeaseRequest::Grant { id, ttl: 100 }
        } else {
            LeaseRequest::Revoke { id }
        })
    });
    prop_oneof![4 => small, 3 => large, 2 => delete, 1 => compact, 1 => lease]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(64))]

    /// The copy is what its origin was when the first page was read, and goes on as it does.
    #[test]
    fn a_copy_is_equal(
        before in prop::collection::vec(any_request(), 0..60),
        meanwhile in prop::collection::vec(any_request(), 0..20),
        after in prop::collection::vec(any_request(), 0..10),
    ) {
        let mut origin = Member::default();
        origin.apply(before.iter().map(Request::encode));
        let mut busy = Member::default();
        busy.apply(before.iter().map(Request::encode));
        let mut meanwhile = meanwhile.chunks(4);
        let copy = copy(&mut busy, |busy| {
            busy.apply(meanwhile.next().into_iter().flatten().map(Request::encode));
        });
        // Another compaction has gone further.
        prop_assume!(!matches!(copy, Err(KvError::Compacted)));
        let mut copy = copy.unwrap();
        let compact = Request::Compact(CompactRequest { revision: revision(&origin) });
        let _ = origin.propose(&compact); // refused if it just happened
        prop_assert_eq!(seen(&copy), seen(&origin));
        for request in &after {
            prop_assert_eq!(copy.propose(request), origin.propose(request));
        }
        copy.reopen();
        prop_assert_eq!(seen(&copy), seen(&origin));
    }
}

#[test]
fn users_come_with_the_copy() {
    let mut origin = Member::default();
    for request in [
        AuthRequest::AddUser { name: ROOT.to_owned(), password: Some("hash".to_owned()) },
        AuthRequest::GrantRole { user: ROOT.to_owned(), role: ROOT.to_owned() },
        AuthRequest::Enable { secret: [7; 32] },
    ] {
        origin.propose(&Request::Auth(request)).unwrap();
    }
    let refused = Err(KvError::Auth(AuthError::NoUserName));
    assert_eq!(origin.query(&Request::Export(ExportRequest::default())), refused);
    let root = Request::Export(ExportRequest::default()).encode_for(&Asker::Node);
    let Ok(Response::Export(ExportResponse { users, .. })) = origin.query_bytes(&root) else {
        panic!("a node may copy everything");
    };
    let mut copy = Member::default();
    copy.propose(&Request::Import(ImportRequest { users, ..ImportRequest::default() })).unwrap();
    assert_eq!(copy.propose(&put(1, 1, 0)), refused);
}

/// Goal: an import changes nothing unless it fits: a group in use is safe, and so is one that gets
/// bytes that no group could have.
#[test]
fn what_does_not_fit_is_refused() {
    let mut origin = Member::default();
    origin.apply([put(1, 1, 0), put(2, 1, 0)].map(|request| request.encode()));
    let items = page(&origin, ExportRequest::default()).unwrap().items;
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

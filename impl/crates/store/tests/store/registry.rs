//! The registry: members that leave and return, fences, addresses, and their limits.

use crate::support::{EXPECTED, Storage, create, hard, new_group, registry, submit, vote};
use roadstead_spec::{
    EntryId, GroupId, Incarnation, NodeId,
    fence::Pbft,
    pbft::epoch::VIEWS,
    tenant::TENANT,
    wire::{Start, StoreId, body::Address},
};
use roadstead_store::{
    Change, Local, Met, NewGroup, OpenError, Protocol, Registry, RegistryError, Store,
    repair::reset_group,
};

fn id(group: i32) -> GroupId {
    GroupId::new(group).unwrap()
}

pub(crate) fn pbft(group: i32) -> NewGroup {
    NewGroup {
        protocol: Protocol::Pbft,
        members: (1..=4).map(NodeId).collect(),
        ..new_group(group, 1)
    }
}

pub(crate) fn commit(store: &mut Store, plan: impl FnOnce(&mut Registry) -> Change) {
    store.storage.turn(&mut vec![registry(plan(&mut store.registry))]).unwrap();
}

/// Per group, whether it knows that it has lost data.
fn forgotten(store: &Store) -> Vec<bool> {
    let hard = store.groups.iter().map(|it| it.log.as_ref().unwrap().hard);
    hard.map(|it| it == it.forgotten()).collect()
}

#[test]
fn a_fence_spares_pbft_and_groups_that_are_known_to_be_new() {
    let storage = Storage::memory();
    let mut store = storage.open().unwrap();
    create(&mut store, 1);
    commit(&mut store, |it| it.plan_create(pbft(2)).unwrap().1);
    assert!(!store.registry.boots().has_lost_data());
    commit(&mut store, Registry::plan_fence);
    create(&mut store, 3);
    commit(&mut store, |it| it.plan_create(pbft(4)).unwrap().1);
    commit(&mut store, |it| it.plan_create(new_group(5, 1)).unwrap().1.of_new_group());
    commit(&mut store, |it| {
        it.plan_join(new_group(6, 1), EntryId::default(), &[]).unwrap().2.remove(0)
    });
    let mut store = storage.open().unwrap();
    assert!(store.registry.boots().has_lost_data());
    assert_eq!(forgotten(&store), [true, false, true, false, false, true]);

    commit(&mut store, |it| it.plan_forgot(40, 1));
    commit(&mut store, |it| it.plan_create(pbft(7)).unwrap().1);
    let store = storage.open().unwrap();
    assert_eq!((store.boot, forgotten(&store)), (42, vec![true; 7]));
}

#[test]
fn a_member_that_left_returns_only_by_invitation_and_with_its_vote() {
    let storage = Storage::memory();
    let mut store = storage.open().unwrap();
    let records = [1, 2, 3].map(|group| create(&mut store, group));
    commit(&mut store, |it| it.plan_leave(id(1), hard(5, 2)).unwrap().1);
    commit(&mut store, |it| it.plan_remove(id(2)).unwrap().1);
    commit(&mut store, |it| it.plan_incarnation(id(3), Incarnation(9)).unwrap());
    let reopened = || storage.open().unwrap().registry;
    let join =
        |group| reopened().plan_join(new_group(group, 1), EntryId::default(), &[]).map(|it| it.1);
    assert_eq!(reopened().plan_create(new_group(1, 1)), Err(RegistryError::Left(id(1))));
    assert_eq!((join(1), join(4)), (Ok(hard(5, 2)), Ok(Default::default())));
    assert!(matches!(join(2), Err(RegistryError::Removed { .. })));
    assert_eq!(Vec::from_iter(reopened().superseded()), [(id(3), records[2].incarnation)]);
    commit(&mut storage.open().unwrap(), |it| it.plan_forgotten_seats().remove(0));
    assert_eq!(join(1), Ok(hard(5, 2).forgotten()));
}

#[test]
fn pbft_groups_count_their_current_members_and_rejoin_no_older_epoch() {
    let mut registry = Registry::default();
    assert_eq!(registry.plan_create(new_group(1, 1)).unwrap().1.local(), Local(1));
    assert_eq!(registry.pbft_groups(NodeId(2)), None);
    registry.plan_epoch(pbft(2), 0).unwrap();
    assert_eq!(registry.pbft_groups(NodeId(7)), Some(Pbft { liars: 1, has_peer: false }));
    registry.set_signers(id(2), (1..=7).map(NodeId).collect());
    assert_eq!(registry.pbft_groups(NodeId(7)), Some(Pbft { liars: 2, has_peer: true }));
    registry.plan_leave(id(2), hard(3 * VIEWS, 1)).unwrap();
    assert_eq!([2, 3].map(|epoch| registry.plan_epoch(pbft(2), epoch).is_ok()), [false, true]);
}

#[test]
fn only_peers_that_were_never_met_count_towards_the_limit() {
    let mut registry = Registry::default();
    registry
        .plan_peer(NodeId(1), Met { store: 1, start: Start { boot: 1, number: 1 }, features: 0 })
        .unwrap();
    assert!((2..12).all(|node| registry.plan_told(NodeId(node), StoreId(1)).is_some()));
    for (count, fits) in [(1015, false), (1014, true)] {
        let stores = Vec::from_iter((100..100 + count).map(|node| (NodeId(node), StoreId(1))));
        assert_eq!(registry.plan_join(new_group(1, 1), EntryId::default(), &stores).is_ok(), fits);
    }
    assert_eq!((registry.stores().count(), registry.highest_node()), (1025, Some(NodeId(1113))));
}

#[test]
fn newer_addresses_are_stored_within_their_limits() {
    let storage = Storage::memory();
    let address = |node, version, bytes| {
        (NodeId(node), Address { version, host_port: Some("a".repeat(bytes)) })
    };
    commit(&mut storage.open().unwrap(), |it| {
        it.plan_addresses((1..1030).map(|it| address(it, 2, 1)).collect()).unwrap()
    });
    let mut registry = storage.open().unwrap().registry;
    assert_eq!(registry.addresses().len(), 1024);
    for (version, bytes, is_taken) in
        [(1, 1, false), (2, 1, false), (3, 261, false), (3, 260, true)]
    {
        assert_eq!(registry.plan_addresses(vec![address(1, version, bytes)]).is_some(), is_taken);
    }
}

#[test]
fn a_replacement_has_the_old_id_and_knows_that_it_lost_data() {
    let dir = tempfile::tempdir().unwrap();
    (0..2).for_each(|_| Store::replace(dir.path(), EXPECTED, 5).unwrap());
    let error = Store::replace(dir.path(), EXPECTED, 6).unwrap_err();
    assert!(matches!(error, OpenError::InTheWay { found: 5 }) && error.exit_code() == 1);
    let store = Store::open(dir.path(), EXPECTED).unwrap();
    assert!(store.identity.store == 5 && store.registry.boots().has_lost_data());
}

#[test]
fn a_group_is_reset_only_on_request_and_if_it_has_another_member() {
    let dir = tempfile::tempdir().unwrap();
    let mut store = Store::open(dir.path(), EXPECTED).unwrap();
    for size in [1, 2] {
        let new =
            NewGroup { members: (1..=size).map(NodeId).collect(), ..new_group(size as i32, 1) };
        let (record, change) = store.registry.plan_create(new).unwrap();
        store.storage.turn(&mut vec![registry(change), submit(&record, 1, vote(3, 1))]).unwrap();
    }
    drop(store);
    assert!(
        reset_group(dir.path(), id(1), true).unwrap_err().to_string().contains("no other member")
    );
    for yes in [false, true] {
        assert_eq!(reset_group(dir.path(), id(2), yes).unwrap().log.unwrap().hard, hard(3, 1));
    }
    assert_eq!(forgotten(&Store::open(dir.path(), EXPECTED).unwrap()), [false, true]);
}

fn tenant(group: i32) -> NewGroup {
    NewGroup { service: TENANT.to_owned(), ..new_group(group, 1) }
}

#[test]
fn a_tenants_deleted_replica_is_listed_across_restarts_until_it_is_erased() {
    let storage = Storage::memory();
    let mut store = storage.open().unwrap();
    for group in [tenant(1), tenant(2), tenant(3), new_group(4, 1)] {
        commit(&mut store, |it| it.plan_create(group.clone()).unwrap().1);
    }
    commit(&mut store, |it| it.plan_remove(id(1)).unwrap().1);
    commit(&mut store, |it| it.plan_leave(id(2), hard(5, 2)).unwrap().1);
    commit(&mut store, |it| it.plan_reset(id(3)).unwrap());
    commit(&mut store, |it| it.plan_remove(id(4)).unwrap().1);
    let mut reopened = storage.open().unwrap();
    assert_eq!(reopened.registry.unerased(), store.registry.unerased());
    assert!(reopened.registry.unerased().values().eq(&[id(1), id(2), id(3)]));
    commit(&mut reopened, |it| it.plan_erased(vec![Local(1), Local(3)]));
    assert!(storage.open().unwrap().registry.unerased().values().eq(&[id(2)]));
}

#[test]
fn the_last_approval_of_a_purge_lasts_as_long_as_its_replica() {
    let storage = Storage::memory();
    let mut store = storage.open().unwrap();
    for group in [1, 2] {
        commit(&mut store, |it| it.plan_create(tenant(group)).unwrap().1);
        commit(&mut store, |it| it.plan_approve_purge(id(group), 5));
    }
    commit(&mut store, |it| it.plan_approve_purge(id(1), 9));
    commit(&mut store, |it| it.plan_leave(id(2), hard(5, 2)).unwrap().1);
    for registry in [store.registry, storage.open().unwrap().registry] {
        assert!(registry.approved_purges().iter().eq([(&id(1), &9)]));
    }
}

//! Data directories that are restored or provisioned before a node starts in them.

use crate::{registry::commit, support::EXPECTED};
use roadstead_spec::{NodeId, wire::StoreId};
use roadstead_store::{
    Expected, Store,
    offline::{ReadOnly, Reservation, assign, check_finished},
    open::Engines,
    provision::{self, Found},
};
use std::fs;
use tempfile::tempdir;

#[test]
fn an_unused_reservation_removes_only_what_it_created() {
    let parent = tempdir().unwrap();
    for (dir, existed) in [(parent.path().join("new"), false), (parent.path().into(), true)] {
        let reservation = Reservation::take(&dir).unwrap();
        assert_eq!(reservation.path(), dir);
        check_finished(&dir).unwrap_err();
        drop(reservation);
        check_finished(&dir).unwrap();
        assert_eq!(dir.exists(), existed);
    }
}

#[test]
fn a_used_directory_is_refused_and_left_unchanged() {
    for name in ["identity", "witness", "log", "state", "catalog", "member", "member.json"] {
        let dir = tempdir().unwrap();
        fs::write(dir.path().join(name), "").unwrap();
        Reservation::take(dir.path()).unwrap_err();
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    }
}

#[test]
fn a_restore_can_be_repeated_and_reassigned_until_a_node_starts() {
    let temporary = tempdir().unwrap();
    let (dir, engines, node) = (temporary.path(), Engines::default(), NodeId(8));
    drop(Reservation::take(dir).unwrap().create(EXPECTED, None, &engines).unwrap());
    drop(Reservation::take(dir).unwrap());
    assert!(Store::open(dir, EXPECTED).is_err() && ReadOnly::open(dir).is_err());
    for id in [5, 6] {
        let mut reservation = Reservation::take(dir).unwrap();
        let mut store = reservation.create(EXPECTED, Some(id), &engines).unwrap();
        for peer in [node, NodeId(9)] {
            commit(&mut store, |it| it.plan_told(peer, StoreId(id)).unwrap());
        }
        reservation.finish(store).unwrap();
    }
    assign(dir, node).unwrap();
    assert_eq!(Vec::from_iter(ReadOnly::open(dir).unwrap().peers), [NodeId(9)]);
    assert_eq!(Store::open(dir, Expected { node, ..EXPECTED }).unwrap().identity.store, 6);
    assert!(Reservation::take(dir).is_err() && assign(dir, NodeId(9)).is_err());
}

#[test]
fn only_a_provisioned_directory_has_lost_no_data() {
    for found in [Found::Marker, Found::Nothing] {
        let dir = tempdir().unwrap();
        if found == Found::Marker {
            provision::create(dir.path()).unwrap();
        }
        let prepare = |id| provision::prepare(dir.path(), EXPECTED, id).unwrap();
        assert_eq!([5, 6].map(prepare), [found, Found::Store]);
        assert!(!dir.path().join("first-start").exists());
        let store = Store::open(dir.path(), EXPECTED).unwrap();
        assert_eq!(store.identity.store, 5);
        assert_eq!(store.registry.boots().has_lost_data(), found == Found::Nothing);
    }
}

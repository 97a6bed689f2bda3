//! The pieces that count: slots of connections, bytes of calls, bytes of answers, and the place of
//! a group's leader.

use crate::{
    atomic_quota::AtomicQuota,
    explore,
    slots::{Class, Slots},
    target::Target,
};
use loom::{sync::mpsc::channel, thread};
use std::{
    net::{IpAddr, Ipv4Addr},
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
};

/// Whoever comes from another machine.
const FAR: IpAddr = IpAddr::V4(Ipv4Addr::new(10, 0, 0, 1));

/// One thread accepts two connections, as the port does, while others end. `acceptors`: so many
/// threads accept instead, which production does not do.
pub fn slots(name: &str, max: usize, acceptors: usize) {
    explore(name, None, move || {
        let slots = Slots::new(max);
        let accept = move |slots: &Arc<Slots>| {
            let slot = slots.unidentified(FAR).and_then(|slot| slot.promote(Class::Http));
            let unidentified = slots.count(Class::Unidentified);
            let others = slots.count(Class::Http);
            assert!(
                unidentified <= 1 && others < max,
                "{unidentified} and {others} are in {max} slots, of which one is reserved"
            );
            slot
        };
        let threads: Vec<_> = (1..acceptors)
            .map(|_| {
                let slots = slots.clone();
                thread::spawn(move || drop(accept(&slots)))
            })
            .collect();
        let first = accept(&slots);
        let ends = thread::spawn(move || drop(first));
        drop(accept(&slots));
        for thread in threads.into_iter().chain([ends]) {
            thread.join().unwrap();
        }
        for class in [Class::Unidentified, Class::Http] {
            assert_eq!(slots.count(class), 0, "{class:?}");
        }
    });
}

/// Three calls take from one quota that has room for two; one takes in two parts.
pub fn quota(name: &str) {
    explore(name, None, || {
        let (quota, granted) = (AtomicQuota::new(2), Arc::new(AtomicUsize::new(0)));
        let call = |quota: &AtomicQuota, granted: &AtomicUsize, parts: &[usize]| {
            let (mut permit, mut mine) = (quota.account().permit(), 0);
            for bytes in parts {
                if permit.add(*bytes).is_err() {
                    break;
                }
                mine += bytes;
                let all = granted.fetch_add(*bytes, SeqCst) + bytes;
                assert!(all <= 2, "{all} of 2 are granted");
            }
            granted.fetch_sub(mine, SeqCst);
        };
        let calls: Vec<_> = [1, 2]
            .map(|bytes| {
                let (quota, granted) = (quota.clone(), granted.clone());
                thread::spawn(move || call(&quota, &granted, &[bytes]))
            })
            .into();
        call(&quota, &granted, &[1, 1]);
        for call in calls {
            call.join().unwrap();
        }
        assert_eq!(quota.account().permit().add(2), Ok(()), "all came back");
    });
}

/// The applier gives two answers and a shard takes them. `late`: they are counted when they have
/// left, which production does not do.
pub fn answers(name: &str, late: bool) {
    explore(name, None, move || {
        const MAX: usize = 10;
        let (answers, (sender, receiver)) = (AtomicQuota::new(MAX), channel());
        let shard = thread::spawn({
            let answers = answers.clone();
            move || (0..2).for_each(|_| answers.release(receiver.recv().unwrap()))
        });
        for bytes in [7, 8] {
            let before = answers.available();
            if !late {
                let _ = answers.charge(bytes);
            }
            sender.send(bytes).unwrap();
            if late {
                let _ = answers.charge(bytes);
            }
            assert!(before <= MAX && answers.available() <= MAX);
        }
        shard.join().unwrap();
        assert_eq!(answers.available(), MAX, "all were taken");
    });
}

/// Two requests fail at the first address, one of them at the second as well; nobody goes back.
pub fn target(name: &str) {
    explore(name, None, || {
        let target = Arc::new(Target::new());
        let other = thread::spawn({
            let target = target.clone();
            move || target.rotate(0, 3)
        });
        target.rotate(0, 3);
        target.rotate(1, 3);
        other.join().unwrap();
        assert_eq!(target.position(3), Some(2));
    });
}

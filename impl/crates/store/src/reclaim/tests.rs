use super::*;
use crate::memory::MemoryEngine;
use bytes::Bytes;
use roadstead_env::engine::{Batch, Durability, Read, Space, Visit};
use std::{
    ops::Range,
    sync::{
        atomic::{AtomicBool, Ordering::Relaxed},
        mpsc::{Sender, channel},
    },
};

/// An empty database that reports its maintenance. Its first erasure is incomplete.
#[derive(Debug)]
struct Spy(&'static str, Sender<String>, AtomicBool);

impl Read for Spy {
    fn get(&self, _: Space, _: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(None)
    }

    fn scan(&self, _: Space, _: Range<&[u8]>, _: Visit<'_>) -> Result<(), EngineError> {
        Ok(())
    }

    fn scan_back(&self, _: Space, _: Range<&[u8]>, _: Visit<'_>) -> Result<(), EngineError> {
        Ok(())
    }
}

impl Engine for Spy {
    fn commit(&self, _: Batch, _: Durability) -> Result<(), EngineError> {
        Ok(())
    }

    fn sync(&self) -> Result<(), EngineError> {
        Ok(())
    }

    fn reclaim(&self, _: u64) -> Result<(), EngineError> {
        let _ = self.1.send(format!("reclaim {}", self.0));
        Ok(())
    }

    fn tidy(&self, _: u64) -> Result<Option<u64>, EngineError> {
        Ok(Some(self.0.len() as u64))
    }

    fn erase(&self, _: u64) -> Result<bool, EngineError> {
        let _ = self.1.send(format!("erase {}", self.0));
        Ok(self.2.swap(true, Relaxed))
    }

    fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
        MemoryEngine::new().snapshot()
    }
}

/// Waits for these events, in this order.
fn expect(events: &[&str], after: impl FnOnce(&Reclaimer, Sender<String>)) {
    let (sender, seen) = channel();
    let databases = ["log", "state"]
        .map(|it| Arc::new(Spy(it, sender.clone(), false.into())) as Arc<dyn Engine>);
    let (reserve, shrank) =
        (Reserve::choose(None, Disk { free: 0, total: 0 }).unwrap(), sender.clone());
    let shrank = move |bytes| drop(shrank.send(format!("shrank to {bytes}")));
    let erased = sender.clone();
    let erased = move |replicas: Vec<Local>| drop(erased.send(format!("erased {replicas:?}")));
    let reclaimer =
        Reclaimer::spawn(".".into(), reserve, databases.clone(), shrank, erased).unwrap();
    after(&reclaimer, sender);
    let mut seen = std::iter::from_fn(|| seen.recv_timeout(Duration::from_secs(60)).ok()).take(20);
    assert!(events.iter().all(|event| seen.any(|it| it == *event)));
    reclaimer.stop();
    assert_eq!(Arc::strong_count(&databases[0]), 1);
}

#[test]
fn space_is_reclaimed_on_request() {
    expect(&["reclaim log", "reclaim state", "Ok(())"], |reclaimer, done| {
        reclaimer.reclaim(Box::new(move |it| drop(done.send(format!("{it:?}")))));
    });
}

#[test]
fn space_is_reclaimed_while_the_disk_is_short() {
    expect(&["reclaim log", "reclaim state"], |reclaimer, _| reclaimer.set_room(Room::Tight));
}

#[test]
fn a_smaller_state_is_reported() {
    expect(&["shrank to 5"], |_, _| ());
}

#[test]
fn erasure_is_retried_until_both_databases_are_done() {
    let events = ["erase log", "erase state", "erase log", "erase state", "erased [Local(7)]"];
    expect(&events, |reclaimer, _| reclaimer.erase(Local(7), true));
}

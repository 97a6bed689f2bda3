//! What one decided batch costs four validators in one thread: our PBFT core, and the driver of
//! Malachite (Tendermint). Both send nine messages, and are given a digest in the place of the
//! batch.
//!
//! "signed" adds the same work to both: each validator hashes the batch, and each message is signed
//! once and checked by the three others. Neither has a disk or a network here. Malachite does more:
//! it weighs votes, keeps evidence of double votes, and has another proposer for each batch.

mod malachite;

use criterion::{Criterion, criterion_group, criterion_main};
use roadstead::keys::SecretKey;
use roadstead_benches::clock::{ThreadTime, criterion};
use roadstead_spec::{
    Index, NodeId,
    pbft::{self, ChainDigest, Effect, Event, Limits, Params, Position, State},
};
use sha2::{Digest, Sha256};
use std::{collections::VecDeque, hint::black_box};

/// 32 writes of 128 bytes.
const BATCH: [u8; 4_096] = [7; 4_096];

/// Decides one batch on all members. `sent` is called for each message.
fn decide(params: &Params, members: &mut [State; 4], sent: &mut dyn FnMut()) {
    let index = Index(members[0].log.last().index.0 + 1);
    let end = Position { index, digest: ChainDigest([index.0 as u8; 32]) };
    let (mut events, mut effects) = (VecDeque::from([(0, Event::Propose { end })]), Vec::new());
    while let Some((at, event)) = events.pop_front() {
        pbft::step(params, &mut members[at], event, &mut effects);
        for effect in effects.drain(..) {
            if let Effect::Broadcast { message, .. } = effect {
                sent();
                let heard = Event::Receive { from: members[at].id, message };
                events.extend((0..4).map(|to| (to, heard.clone())));
            }
        }
    }
    assert!(members.iter().all(|member| member.log.committed() == end));
}

fn measure(
    criterion: &mut Criterion<ThreadTime>,
    name: &str,
    mut decide: impl FnMut(&mut dyn FnMut()),
) {
    let mut messages = 0;
    decide(&mut || messages += 1);
    assert_eq!(messages, 9);
    criterion.bench_function(&format!("bft/{name}, core"), |bencher| {
        bencher.iter(|| decide(&mut || {}))
    });
    let (key, statement) = (SecretKey::from_bytes([1; 32]), [2; 133]);
    let mut sign = || {
        let signature = key.sign(black_box(&statement));
        assert!((0..3).all(|_| key.public().has_signed(black_box(&statement), &signature)));
    };
    criterion.bench_function(&format!("bft/{name}, signed"), |bencher| {
        bencher.iter(|| ([(); 4].map(|()| Sha256::digest(black_box(&BATCH))), decide(&mut sign)));
    });
}

fn batches(criterion: &mut Criterion<ThreadTime>) {
    let ids = [1, 2, 3, 4].map(NodeId);
    let params = Params::new(&ids, Limits::default()).expect("four members");
    let (mut ours, mut theirs) = (ids.map(pbft::found), malachite::validators());
    measure(criterion, "roadstead", |sent| decide(&params, &mut ours, sent));
    measure(criterion, "malachite", |sent| malachite::decide(&mut theirs, sent));
}

criterion_group! { name = benches; config = criterion(); targets = batches }
criterion_main!(benches);

//! When the witness thread writes. Its timer is too long to expire, unless it is the subject.

use super::*;
use crate::{Local, rounds::Committed, witness::Mark};
use std::{sync::mpsc::channel, thread, time::Duration};

const NEVER: Duration = Duration::from_secs(3600);

/// Commits `rounds` rounds again and again, and expects the witness to record the last of them.
fn assert_witnessed_every(rounds: u64, urgent: bool, time: Duration) {
    let lag = Lag { rounds_max: 8, rounds_soft: 3, time };
    let progress = Arc::new(Progress::new(Mark::default(), lag, Box::new(drop)));
    let (shared, (sender, written)) = (Arc::clone(&progress), channel());
    let witness = thread::spawn(move || {
        shared.write_witness(|mark| {
            sender.send(mark.batch).unwrap();
            Ok(())
        });
    });
    for batch in 1..=20 * rounds + 1 {
        let queue = Queue::new();
        queue
            .put(
                &mut vec![Completion {
                    local: Local(1),
                    incarnation: Default::default(),
                    ticket: batch,
                }],
                0,
            )
            .unwrap();
        queue.stop();
        let mark = Mark { batch, ..Mark::default() };
        progress.commit_rounds(&queue, |all| {
            Ok((Committed { completions: std::mem::take(all), mark, urgent }, 0))
        });
        thread::yield_now();
        let is_last = batch > 20 * rounds;
        if is_last {
            progress.storage_ends(&queue);
        }
        if is_last || batch.is_multiple_of(rounds) {
            assert_eq!(written.recv_timeout(Duration::from_secs(60)), Ok(batch));
        }
    }
    witness.join().unwrap();
    assert!(written.recv().is_err());
}

#[test]
fn the_witness_is_written_after_some_rounds_a_vote_or_some_time() {
    assert_witnessed_every(3, false, NEVER);
    assert_witnessed_every(1, true, NEVER);
    assert_witnessed_every(1, false, Duration::ZERO);
}

#[test]
fn no_round_is_committed_once_the_witness_has_ended() {
    let lag = Lag { rounds_max: 8, rounds_soft: 3, time: NEVER };
    let (progress, queue) = (Progress::new(Mark::default(), lag, Box::new(drop)), Queue::new());
    queue.put(&mut vec![()], 5).unwrap();
    progress.witness_ends();
    progress.commit_rounds(&queue, |_| panic!("nobody would record this round"));
    progress.storage_ends(&queue);
    assert_eq!((queue.bytes(), queue.put(&mut vec![()], 1)), (5, Err(Closed)));
}

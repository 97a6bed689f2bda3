use super::*;
use crate::io::{Operation, ReplyTo};

const FLOOD: Local = Local(1);
const NEIGHBOUR: Local = Local(2);
const WRITE: usize = WINDOW_BYTES / 4;
/// After the start, so that groups have saved up their allowance.
const BEGIN: u64 = 10_000;

/// Offers so many writes, and returns how many are admitted. The others are withdrawn.
fn admit(large: &mut LargeWrites, now: u64, of: Local, count: usize) -> usize {
    static ZEROS: [u8; WRITE] = [0; WRITE];
    let write = |_| Request {
        operation: Operation::Write(ZEROS[..].into()),
        deadline: Millis::NEVER,
        reply: ReplyTo::Nobody,
    };
    let (mut offered, mut arrived) = ((0..count).map(write).collect(), Vec::new());
    large.wait(of);
    while let Some(local) = large.next(Millis(now)) {
        large.admit_due(Millis(now), local, &mut offered, &mut arrived);
    }
    arrived.len()
}

/// One client writes without a pause, each time for `write_ms`. A neighbour's requests begin at least
/// `gap_ms` apart, and take 2 ms, or `beside_ms` if a large write is under way when they begin.
/// Returns the percentages of a minute in which a large write is under way, and the neighbour waits
/// longer than usual.
fn shares(write_ms: u64, gap_ms: u64, beside_ms: u64) -> (u64, u64) {
    let (mut large, mut delay) = (LargeWrites::default(), Delay::default());
    let (mut write, mut request, mut next_request) = (None, None, 0);
    let (mut writing, mut lost) = (0, 0);
    for now in 0..BEGIN + 60_000 {
        if write.take_if(|ends| *ends == now).is_some() {
            large.end(Millis(now), WRITE);
        }
        if let Some((since, _)) = request.take_if(|(_, ends)| *ends == now) {
            large.note_wait(Millis(now), Millis(since), &mut delay);
            lost += now - since - 2;
        }
        if now >= BEGIN && write.is_none() && admit(&mut large, now, FLOOD, 1) == 1 {
            write = Some(now + write_ms);
        }
        if request.is_none() && now >= next_request {
            large.note_busy(Millis(now), NEIGHBOUR);
            request = Some((now, now + if write.is_some() { beside_ms } else { 2 }));
            next_request = now + gap_ms;
        }
        writing += u64::from(write.is_some());
    }
    (writing / 600, lost / 600)
}

#[test]
fn neighbours_that_lose_little_time_cause_no_pause() {
    assert_eq!(shares(2, 100, 4), (100, 2), "ten requests per second");
    assert_eq!(shares(20, 200, 20), (100, 9), "each of a few requests waits for a whole write");
    assert_eq!(shares(2, 0, 2), (100, 0), "a busy neighbour on a machine with room for both");
}

#[test]
fn a_neighbour_loses_a_tenth_of_its_time_and_large_writes_get_all_that_this_allows() {
    for (write_ms, gap_ms, beside_ms, writing) in
        [(20, 0, 20, 11), (160, 0, 160, 10), (20, 0, 4, 20), (50, 50, 50, 10)]
    {
        let found = shares(write_ms, gap_ms, beside_ms);
        assert!((9..=11).contains(&found.1), "{write_ms}, {gap_ms}, {beside_ms}: {found:?}");
        assert!(found.0 >= writing, "{write_ms}, {gap_ms}, {beside_ms}: {found:?}");
    }
}

/// The pause after one request that has waited so long beside a large write.
fn pause_after(stall_ms: u64, delay: &mut Delay) -> u64 {
    let (mut large, now) = (LargeWrites::default(), Millis(BEGIN + stall_ms));
    large.note_upload(now);
    large.note_wait(now, Millis(BEGIN), delay);
    large.pause_ends().since(now)
}

#[test]
fn a_short_stall_is_forgiven_and_a_pause_that_nobody_uses_ends() {
    assert_eq!(pause_after(300, &mut Delay::default()), 0);
    assert_eq!(pause_after(305, &mut Delay::default()), 50);
    assert_eq!(pause_after(5_000, &mut Delay::default()), 200);
}

#[test]
fn a_group_that_waits_behind_its_own_large_write_causes_no_pause() {
    let mut delay = Delay::default();
    delay.note_large(Millis(BEGIN));
    assert_eq!(pause_after(5_000, &mut delay), 0);
}

#[test]
fn a_follower_times_one_entry_after_another() {
    let mut delay = Delay::default();
    let steps = [(10, 0, 1), (11, 0, 2), (15, 1, 3), (16, 2, 3), (19, 3, 3), (30, 3, 3)];
    let index = roadstead_spec::Index;
    let since =
        steps.map(|(now, commit, last)| delay.follow(Millis(now), index(commit), index(last)));
    assert_eq!(since, [None, None, Some(Millis(10)), None, Some(Millis(15)), None]);
}

#[test]
fn only_a_group_that_is_not_alone_has_a_window() {
    let mut large = LargeWrites::default();
    large.note_busy(Millis(5), NEIGHBOUR);
    large.note_busy(Millis(6), FLOOD);
    assert_eq!(admit(&mut large, 6, FLOOD, 100), 4);
    large.end(Millis(7), WRITE);
    assert_eq!(admit(&mut large, 7, FLOOD, 100), 1);
    assert_eq!(admit(&mut large, 5 + BUSY_MS, FLOOD, 100), 100, "the other one was busy long ago");
}

/// Method: the first writes never end, and another group is busy all the time.
#[test]
fn a_long_turn_holds_up_no_large_write_until_its_timeout() {
    let mut large = LargeWrites::default();
    for now in (0..=3_000).step_by(100) {
        large.note_busy(Millis(now), NEIGHBOUR);
        let admitted = if now % 3_000 == 0 { 4 } else { 0 };
        assert_eq!(admit(&mut large, now, FLOOD, 100), admitted, "at {now}");
    }
}

#[test]
fn groups_with_large_writes_alternate() {
    let mut large = LargeWrites::default();
    let now = Millis(BEGIN);
    large.note_busy(now, Local(3));
    assert_eq!(admit(&mut large, BEGIN, FLOOD, 100), 4);
    large.wait(NEIGHBOUR);
    let turns = [(); 4].map(|()| {
        assert_eq!(large.next(now), None);
        large.end(now, WRITE);
        let local = large.next(now).unwrap();
        large.under_way += WRITE;
        large.wait(local);
        local
    });
    assert_eq!(turns, [FLOOD, NEIGHBOUR, FLOOD, NEIGHBOUR]);
}

//! Exhaustive checks of `spec::clock`, and the mutants that they must detect.

use roadstead_spec::{
    NodeId,
    clock::{JumpFilter, Reading, SETTLE_MS, STEP_MS_MAX, quorum_time},
};
use std::collections::BTreeMap;

const YEAR: u64 = 365 * 86_400_000;
const NOW: u64 = 50 * YEAR;
const CLOCKS: [u64; 4] = [NOW - YEAR, NOW, NOW + YEAR, NOW + 2 * YEAR];
const PROPOSER: NodeId = NodeId(0);

type Clocks = BTreeMap<NodeId, u64>;

/// All sequences of `length` numbers below `base`.
fn sequences(base: usize, length: u32) -> impl Iterator<Item = Vec<usize>> {
    (0..base.pow(length)).map(move |it| (0..length).map(|at| it / base.pow(at) % base).collect())
}

fn with_old_members(clocks: &Clocks, quorum: usize, old: &[u32]) -> Option<u64> {
    let count = |has: &dyn Fn(NodeId) -> bool| (0..7).filter(|it| has(NodeId(*it))).count();
    quorum_time(clocks, |it| old.contains(&it.0), |has| count(has) >= quorum)
}

/// Tries a rule in Raft and PBFT groups in which each clock is behind, right, ahead or unknown.
fn check_rule(rule: fn(&Clocks, usize) -> Option<u64>) -> Result<(), &'static str> {
    for (members, quorum) in [(1, 1), (2, 2), (3, 2), (4, 3), (5, 3), (6, 4)] {
        for case in sequences(CLOCKS.len() + 1, members).filter(|it| it[0] < CLOCKS.len()) {
            let known = (0..).zip(case).filter_map(|(id, it)| Some((NodeId(id), *CLOCKS.get(it)?)));
            let clocks = Clocks::from_iter(known);
            let reached = |time| clocks.values().filter(|it| **it >= time).count();
            let time = rule(&clocks, quorum);
            if time > Some(NOW) && reached(NOW + 1) < quorum {
                return Err("a minority moves the time ahead");
            } else if time < Some(NOW) && reached(NOW) >= quorum {
                return Err("a minority holds the time back");
            }
        }
    }
    Ok(())
}

#[test]
fn a_minority_of_clocks_does_not_decide_the_time() {
    assert_eq!(check_rule(|clocks, quorum| with_old_members(clocks, quorum, &[])), Ok(()));
}

#[test]
fn mutants_of_the_quorum_time_are_detected() {
    let ahead = Err("a minority moves the time ahead");
    assert_eq!(check_rule(|it, _| Some(it[&PROPOSER])), ahead, "the proposer's own clock");
    assert_eq!(check_rule(|it, quorum| with_old_members(it, quorum - 1, &[])), ahead);
    assert_eq!(
        check_rule(|it, quorum| it.values().copied().min().filter(|_| it.len() >= quorum)),
        Err("a minority holds the time back")
    );
}

#[test]
fn members_with_the_legacy_header_complete_a_quorum_but_confirm_no_time() {
    let clocks = Clocks::from([(PROPOSER, NOW + YEAR), (NodeId(1), NOW)]);
    let times = [2, 3, 4].map(|quorum| with_old_members(&clocks, quorum, &[2]));
    assert_eq!(times, [Some(NOW), Some(NOW), None]);
}

/// Tries a filter on all runs of a clock that starts right, and that jumps too briefly to settle.
fn check_filter(time: fn(&mut JumpFilter, Reading) -> u64) -> Result<(), &'static str> {
    let is_brief = |run: &Vec<usize>| run.windows(3).all(|it| it[0] == 1 || it != [it[0]; 3]);
    for run in sequences(CLOCKS.len(), 7).filter(|it| it[0] == 1).filter(is_brief) {
        let mut filter = JumpFilter::default();
        for (step, clock) in (0..).zip(run) {
            let uptime = step * (SETTLE_MS - 1);
            let (wall, right) = (CLOCKS[clock] + uptime, NOW + uptime);
            match time(&mut filter, Reading { wall, uptime }) {
                time if time > right => return Err("the time is ahead"),
                time if time < right && wall >= right => return Err("the time is behind"),
                _ => {}
            }
        }
    }
    Ok(())
}

#[test]
fn a_jump_that_returns_leaves_nothing_behind() {
    assert_eq!(check_filter(JumpFilter::time), Ok(()));
    assert_eq!(check_filter(|_, now| now.wall), Err("the time is ahead"), "mutant: no filter");
}

#[test]
fn corrections_are_followed() {
    let mut filter = JumpFilter::default();
    let mut offset = |to, uptime| filter.time(Reading { wall: to + uptime, uptime }) - uptime;
    assert_eq!(offset(YEAR, 0), YEAR);
    assert_eq!([1, SETTLE_MS, SETTLE_MS + 1].map(|at| offset(NOW, at)), [YEAR, YEAR, NOW]);
    assert_eq!(offset(NOW + STEP_MS_MAX, 2 * SETTLE_MS), NOW + STEP_MS_MAX, "a small step");
    assert_eq!(offset(YEAR, 2 * SETTLE_MS), YEAR, "a step back");
}

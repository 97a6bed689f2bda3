//! A group that keeps a time in its log, as contract groups do. Writes must see the true time while
//! one node's clock is wrong, and also while all clocks have jumped ahead.

use super::PROMPT;
use crate::sim::{
    cluster::Cluster,
    plan::{Plan, SECOND},
    process::founded,
    tally::Check,
    world::machine,
};
use bytes::Bytes;
use rand::RngExt;
use roadstead::{
    Command, GroupOptions, NodeOptions, StateMachine, StateMachineError, StateRead, StateWrite,
};
use roadstead_base::state_machine::Timed;
use roadstead_env::clock::unix_time;
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, NodeId};

pub(super) const GROUP: GroupId = GroupId::new(90).unwrap();
const SERVICE: &str = "clock";
const KEY: &[u8] = b"time";
const DAY_MS: i64 = 86_400_000;

/// Keeps the highest time that was set, and responds to every command with it.
struct Clock;

fn encode(seconds: u64) -> Bytes {
    seconds.to_string().into()
}

fn decode(bytes: &[u8]) -> Option<u64> {
    str::from_utf8(bytes).ok()?.parse().ok()
}

impl StateMachine for Clock {
    fn clock(&self) -> Option<fn(u64) -> Bytes> {
        Some(encode)
    }

    fn timed(&self) -> Option<Timed> {
        Some(Timed { time: decode, ..Timed::default() })
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        let mut time = state.get(KEY)?.and_then(|it| decode(&it)).unwrap_or_default();
        for command in commands {
            time = time.max(decode(&command.payload).unwrap_or_default());
            answers.push(encode(time));
        }
        state.put(KEY.into(), encode(time));
        Ok(())
    }

    fn query(&self, _: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        Ok(state.get(KEY)?.unwrap_or_default())
    }
}

pub(super) fn configure(plan: &Plan, options: &mut NodeOptions) {
    options.services = std::mem::take(&mut options.services).with(SERVICE, || Box::new(Clock));
    let like_others = founded(plan, plan.groups[0]);
    options.groups.push(GroupOptions { group: GROUP, service: SERVICE.into(), ..like_others });
}

impl Plan {
    /// It is always the same node, since one that starts with a wrong clock goes on trusting it.
    pub(super) const fn wrong_clock(&self) -> NodeId {
        NodeId((self.seed % self.nodes as u64) as u32 + 1)
    }
}

impl Cluster {
    /// Sets the clocks, and writes through every node.
    pub(super) fn keep_time(&mut self) {
        // The clock of a disconnected peer does not count, which would be a second fault. The
        // last outage may have ended with a reset that no node has noticed yet.
        self.run(self.now + SECOND / 10);
        self.within(Check::LogTime, PROMPT, "has members that are not connected", |it| {
            let all = it.plan.members();
            all.iter()
                .any(|from| !all.iter().all(|to| it.is_connected(*from, *to)))
                .then_some(GROUP)
        });
        let error_ms = self.rng.random_range(-1000..2000_i64) << self.rng.random_range(0..24);
        let jump_ms = if self.rng.random_ratio(1, 4) { DAY_MS } else { 0 };
        tracing::warn!(node = %self.plan.wrong_clock(), error_ms, jump_ms, "the clocks are set");
        machine(self.plan.wrong_clock(), |it| it.wall_offset_ms = error_ms);
        let mut open = self.plan.members();
        open.iter().for_each(|id| machine(*id, |it| it.wall_offset_ms += jump_ms));
        self.run(self.now + SECOND / 10);
        self.probed.clear();
        // The clocks of peers seem earlier by the delay of their heartbeats.
        let earliest = unix_time().as_secs() - 1;
        self.within(Check::LogTime, PROMPT, "accepted no write through some member", |it| {
            let truth = earliest..=unix_time().as_secs() + 1;
            for (id, response) in std::mem::take(&mut it.probed) {
                let Some(time) = response.answer().ok().and_then(|it| decode(&it)) else {
                    continue;
                };
                open.retain(|other| *other != id);
                if !truth.contains(&time) {
                    let why = format!("LogTime: a write during {truth:?} ran at the time {time}");
                    it.violated(Some(id), why);
                }
            }
            open.iter().for_each(|id| it.probe(*id, GROUP, Operation::Write("now".into())));
            (!open.is_empty()).then_some(GROUP)
        });
        for id in self.plan.members() {
            machine(id, |it| it.wall_offset_ms -= jump_ms);
        }
    }
}

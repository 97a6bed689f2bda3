//! Serves the [calls](crate::rpc) of peers, and notes what they may ask about.

use super::EventLoop;
use crate::events::Kind;
use roadstead_shard::Millis;

impl EventLoop {
    /// After each turn. Returns whether it has answered a peer, which takes another turn.
    pub(crate) fn serve_calls(&mut self, now: Millis) -> bool {
        for (group, members) in self.shard.take_changed_members() {
            self.catalog.journal.note(Some(group));
            let text = || format!("changed the members of group {group} to {members}");
            self.surveyed.events.note_group(now, Kind::Members, group, text);
        }
        for group in self.shard.take_resized() {
            self.catalog.journal.note(Some(group));
        }
        if self.surveyed.is_due(now) {
            self.look(now);
        }
        let calls = self.shard.take_surveys();
        for (reply, call) in &calls {
            let answer = match postcard::take_from_bytes(call) {
                Ok((method, rest)) if self.hooks.serve(method, *reply, rest) => continue,
                decoded => decoded.ok().and_then(|it| self.status_view().answer(it.0)),
            };
            self.shard.answer_survey(*reply, answer);
        }
        !calls.is_empty()
    }

    fn look(&mut self, now: Millis) {
        let raised = self.status_view().alarms().into_iter().map(|alarm| alarm.kind).collect();
        self.surveyed.look(now, raised, self.workers.durability.stats());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{run, stepped};
    use roadstead_store::space::Room;
    use std::time::Duration;

    #[test]
    fn alarms_become_events_at_the_next_poll() {
        run(async {
            let mut node = stepped(&[]).await;
            node.look(Millis(1_000));
            node.room_changed(Room::Tight);
            for (now, newest) in
                [(1_499, "node 1 started"), (1_500, "node 1 raised the alarm no_space")]
            {
                assert!(!node.serve_calls(Millis(now)));
                assert_eq!(node.status_view().report().events[0].text, newest);
            }
        });
    }

    #[test]
    fn a_sync_is_reported_for_two_windows() {
        run(async {
            let mut node = stepped(&[]).await;
            node.workers.durability.stats().synced(Duration::from_millis(50));
            for now in [1, 29_999, 30_000, 30_001, 59_999, 60_000] {
                node.look(Millis(now));
                assert_eq!(
                    node.status_view().report().sync_seconds[0] > 0.0,
                    now < 60_000,
                    "at {now}"
                );
            }
        });
    }
}

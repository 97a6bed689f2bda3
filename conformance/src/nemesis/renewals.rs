//! Keeps a lease alive through a follower, and judges its loss.
//!
//! Clients reach every node that runs, whatever is cut between the nodes, and one whose follower
//! does not answer asks them all. So a group that can end the lease was also asked to renew it, and
//! no fault excuses a loss. Only a client that was late itself does.

use super::{
    connections::to,
    visitor::{MESSAGE_MAX, Visitor},
};
use roadstead_proto::etcdserverpb::{self as pb, lease_client::LeaseClient};
use std::time::Duration;
use tokio::{
    select,
    task::JoinSet,
    time::{Instant, sleep_until, timeout},
};
use tonic::{codegen::tokio_stream, transport::Channel};

/// The time to live. etcd keeps such leases through a leader that hangs.
pub(super) const TTL: Duration = Duration::from_secs(3);
const EVERY: Duration = Duration::from_millis(500);
/// For so long after the last acknowledged renewal only one follower is asked.
const LOYAL: Duration = Duration::from_secs(1);
/// A client that sends nothing for longer is late: its grant was slow, or this process stalled.
const SILENCE_MAX: Duration = Duration::from_millis(1_500);

/// The renewals of one lease.
pub(super) struct Renewals<'a> {
    visitor: &'a Visitor,
    group: i32,
    lease: i64,
    /// Chooses the follower.
    turn: usize,
    /// When the newest acknowledged renewal was sent, or else the grant; and all since.
    sent: Vec<Instant>,
    /// When the last acknowledgement came.
    answered: Instant,
    /// Each ends with when it was sent, and the time to live that it was told.
    under_way: JoinSet<(Instant, Option<i64>)>,
}

impl<'a> Renewals<'a> {
    /// Of a lease whose grant was sent at `asked`.
    pub(super) fn new(
        visitor: &'a Visitor,
        group: i32,
        lease: i64,
        turn: usize,
        asked: Instant,
    ) -> Self {
        let (sent, answered) = (vec![asked], Instant::now());
        Self { visitor, group, lease, turn, sent, answered, under_way: JoinSet::new() }
    }

    /// Renews until it is known whether the lease has outlived this call. It may be canceled.
    pub(super) async fn confirm(&mut self) -> bool {
        let called = Instant::now();
        loop {
            select! {
                () = sleep_until(self.sent[self.sent.len() - 1] + EVERY) => self.send(),
                Some(answer) = self.under_way.join_next() => {
                    let Ok((sent, Some(ttl))) = answer else { continue };
                    if ttl <= 0 {
                        self.judge_loss();
                        return false;
                    }
                    self.acknowledged(sent);
                    if sent >= called {
                        return true;
                    }
                }
            }
        }
    }

    fn send(&mut self) {
        let (now, group, lease) = (Instant::now(), self.group, self.lease);
        let asked = if now - self.sent[0] < LOYAL {
            std::slice::from_ref(self.visitor.follower(group, self.turn))
        } else {
            self.turn += 1;
            &self.visitor.members[..]
        };
        for channel in asked.iter().map(|member| member.connections.of(group)) {
            self.under_way.spawn(async move { (now, renew(channel, group, lease).await) });
        }
        self.sent.push(now);
    }

    fn acknowledged(&mut self, sent: Instant) {
        let now = Instant::now();
        if now - self.answered > TTL && !is_excused(&self.sent, now) {
            self.visitor.note_silence(self.group, now - self.answered);
        }
        self.visitor.count(|kept| &mut kept.renewals);
        self.answered = now;
        self.sent.retain(|at| *at >= sent);
    }

    fn judge_loss(&self) {
        let now = Instant::now();
        if is_excused(&self.sent, now) {
            return self.visitor.count(|kept| &mut kept.excused_leases);
        }
        let case = format!(
            "lease {:x} of group {} is gone, {:.1?} and {} attempts after its last renewal",
            self.lease,
            self.group,
            now - self.sent[0],
            self.sent.len() - 1
        );
        self.visitor.report("a client loses a lease that it renews", &case);
    }
}

/// Whether the lease's time was over, and the client was late in that time.
fn is_excused(sent: &[Instant], now: Instant) -> bool {
    let next = sent.iter().skip(1).chain([&now]);
    now - sent[0] >= TTL && sent.iter().zip(next).any(|(one, next)| *next - *one > SILENCE_MAX)
}

async fn renew(channel: Channel, group: i32, id: i64) -> Option<i64> {
    let request = to(group, tokio_stream::once(pb::LeaseKeepAliveRequest { id }));
    let mut answers = LeaseClient::new(channel).lease_keep_alive(request).await.ok()?.into_inner();
    Some(timeout(MESSAGE_MAX, answers.message()).await.ok()?.ok()??.ttl)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_late_client_excuses_a_loss() {
        let begun = Instant::now();
        let at = |ms: &u64| begun + Duration::from_millis(*ms);
        for (sent, now, expected) in [
            (&[0, 500, 1_000, 1_500, 2_000, 2_500, 3_000][..], 3_200, false),
            (&[0, 500, 3_000], 3_200, true),
            (&[0, 500], 3_200, true),
            (&[0, 2_000], 2_200, false),
        ] {
            let times: Vec<_> = sent.iter().map(at).collect();
            assert_eq!(is_excused(&times, at(&now)), expected, "{sent:?}");
        }
    }
}

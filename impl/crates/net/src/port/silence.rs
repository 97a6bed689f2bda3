//! Keepalives between nodes: detects a connection that is dead although nobody closed it, because a
//! firewall forgot it or a machine vanished.
//!
//! TCP alone notices that late: its keepalive does not work while sent bytes wait, and their
//! retransmission goes on for a quarter of an hour. So both ends send keepalives, whatever else
//! they send, and each closes a connection on which it receives nothing at all. Bytes of an
//! incomplete frame count too: a slow link that carries a large frame is alive.
//!
//! A slow link may also be one long queue, in which keepalives wait behind the data of other
//! connections. Reconnecting would only add that data again. So a silent connection stays open while
//! data arrives on others, unless keepalives are getting through on one of them.

use std::time::Duration;

/// Keepalives that must be missing in a row.
const MISSED_MAX: u32 = 4;

/// A smaller read is no sign of a busy link.
const DATA_BYTES_MIN: usize = 1 << 10;

/// What has arrived on all peer connections of a node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Inbound {
    /// When data last arrived.
    data: Duration,
    /// Some connection has received three keepalives since then. In a shared queue, every live
    /// connection would have had one of its own between them.
    flowing_since: Duration,
}

/// One end's keepalive timers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Silence {
    /// How long the other end may be silent.
    limit: Duration,
    /// When it was heard last.
    heard: Duration,
    /// When its last keepalives arrived, oldest first.
    keepalives: [Duration; 3],
    /// Until then a busy link explains its silence.
    excused_until: Duration,
    /// Time between our own keepalives.
    interval: Duration,
    /// When the next one is due.
    speak_at: Duration,
}

/// What time asks for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Due {
    /// Say that we live.
    Speak,
    /// The other end was silent for this long: close.
    Close(Duration),
}

impl Silence {
    /// The connection opens. Whoever dialled gives up after `limit`, whoever accepted after twice
    /// that: so the end that dials again knows first, and why.
    pub(super) fn new(now: Duration, limit: Duration, dialled: bool) -> Self {
        let interval = limit / MISSED_MAX;
        Self {
            limit: if dialled { limit } else { limit * 2 },
            heard: now,
            keepalives: [Duration::ZERO; 3],
            excused_until: now,
            interval,
            speak_at: now.saturating_add(interval),
        }
    }

    /// Bytes came; or nothing can come, since we do not read.
    pub(super) const fn heard(&mut self, now: Duration) {
        self.heard = now;
    }

    /// The bytes that were heard last include a keepalive.
    pub(super) const fn on_keepalive(&mut self) {
        self.keepalives = [self.keepalives[1], self.keepalives[2], self.heard];
    }

    /// Adds the last read, of so many bytes, to what the node has received.
    pub(super) fn report(&self, bytes: usize, inbound: &mut Inbound) {
        inbound.flowing_since = inbound.flowing_since.max(self.keepalives[0]);
        if bytes >= DATA_BYTES_MIN {
            inbound.data = self.heard;
        }
    }

    /// Allows a silence of up to `max`, if keepalives may be queued behind data.
    pub(super) fn excuse(&mut self, inbound: Inbound, max: Duration) {
        self.excused_until = if inbound.flowing_since <= self.heard {
            inbound.data.saturating_add(2 * self.interval).min(self.heard.saturating_add(max))
        } else {
            self.heard
        };
    }

    fn close_at(&self) -> Duration {
        self.heard.saturating_add(self.limit).max(self.excused_until)
    }

    /// When to ask [`Self::due`].
    pub(super) fn deadline(&self) -> Duration {
        self.speak_at.min(self.close_at())
    }

    /// When our next sign is due.
    pub(super) const fn speak_at(&self) -> Duration {
        self.speak_at
    }

    /// What is due now.
    pub(super) fn due(&mut self, now: Duration) -> Option<Due> {
        if now >= self.close_at() {
            return Some(Due::Close(self.limit));
        }
        (now >= self.speak_at).then(|| {
            self.speak_at = now.saturating_add(self.interval);
            Due::Speak
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const fn ms(ms: u64) -> Duration {
        Duration::from_millis(ms)
    }

    #[test]
    fn both_ends_speak_and_the_dialler_gives_up_first() {
        let (mut dialler, mut acceptor) =
            (Silence::new(ms(0), ms(1000), true), Silence::new(ms(0), ms(1000), false));
        let mut ends = Vec::new();
        for now in (0..=2000).step_by(50).map(ms) {
            for (name, end) in [("dialler", &mut dialler), ("acceptor", &mut acceptor)] {
                match end.due(now) {
                    Some(Due::Close(silent)) if !ends.contains(&(name, silent)) => {
                        ends.push((name, silent))
                    }
                    Some(Due::Speak) => assert!(end.speak_at() == now + ms(250)),
                    _ => {}
                }
            }
        }
        assert_eq!(ends, [("dialler", ms(1000)), ("acceptor", ms(2000))]);
    }

    #[test]
    fn data_on_another_connection_excuses_silence_unless_keepalives_get_through() {
        for (data_until, has_keepalives, closed) in [
            (0, false, 1_000),
            (3_000, false, 3_500),
            (60_000, false, 10_000),
            (60_000, true, 1_000),
        ] {
            let [mut silent, mut busy] = [Silence::new(ms(0), ms(1000), true); 2];
            let mut inbound = Inbound::default();
            let found = (250..60_000).step_by(250).find(|&now| {
                busy.heard(ms(now));
                if has_keepalives {
                    busy.on_keepalive();
                }
                busy.report(if now <= data_until { 1_400 } else { 50 }, &mut inbound);
                silent.excuse(inbound, ms(10_000));
                matches!(silent.due(ms(now)), Some(Due::Close(_)))
            });
            assert_eq!(found, Some(closed));
        }
    }

    #[test]
    fn a_peer_that_is_heard_stays_connected() {
        let mut silence = Silence::new(ms(0), ms(1000), true);
        for now in (900..90_000).step_by(900).map(ms) {
            assert_eq!(silence.due(now), Some(Due::Speak));
            silence.heard(now);
        }
        assert_eq!(silence.deadline(), ms(89_100 + 250));
    }
}

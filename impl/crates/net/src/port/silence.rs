//! Keepalives between nodes: detects a connection that is dead although nobody closed it, because a
//! firewall forgot it or a machine vanished.
//!
//! TCP alone notices that late: its keepalive does not work while sent bytes wait, and their
//! retransmission goes on for a quarter of an hour. So both ends send keepalives, whatever else
//! they send, and each closes a connection on which it receives nothing at all. Bytes of an
//! incomplete frame count too: a slow link that carries a large frame is alive.

use std::time::Duration;

/// Keepalives that must be missing in a row.
const MISSED_MAX: u32 = 4;

/// One end's keepalive timers.
#[derive(Clone, Copy, Debug)]
pub(super) struct Silence {
    /// How long the other end may be silent.
    limit: Duration,
    /// When it was heard last.
    heard: Duration,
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
            interval,
            speak_at: now.saturating_add(interval),
        }
    }

    /// Bytes came; or nothing can come, since we do not read.
    pub(super) const fn heard(&mut self, now: Duration) {
        self.heard = now;
    }

    /// When to ask [`Self::due`].
    pub(super) fn deadline(&self) -> Duration {
        self.speak_at.min(self.heard.saturating_add(self.limit))
    }

    /// When our next sign is due.
    pub(super) const fn speak_at(&self) -> Duration {
        self.speak_at
    }

    /// What is due now.
    pub(super) fn due(&mut self, now: Duration) -> Option<Due> {
        if now >= self.heard.saturating_add(self.limit) {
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
    fn a_peer_that_is_heard_stays_connected() {
        let mut silence = Silence::new(ms(0), ms(1000), true);
        for now in (900..90_000).step_by(900).map(ms) {
            assert_eq!(silence.due(now), Some(Due::Speak));
            silence.heard(now);
        }
        assert_eq!(silence.deadline(), ms(89_100 + 250));
    }
}

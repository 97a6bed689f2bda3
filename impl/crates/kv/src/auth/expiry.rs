//! Lets tokens expire as etcd's do: on each node, some time after the login or their last use there.
//!
//! A state machine reads no clock, so the node that receives a request decides.

use crate::{
    jwt::{self, Jwt},
    users::{Asker, token},
};
use parking_lot::Mutex;
use roadstead_env::clock::unix_time;
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    time::Duration,
};

/// How many tokens a node remembers. Others count from their login, so their clients log in again.
const REMEMBERED_MAX: usize = 100_000;

/// Issues the tokens of one node, and tells those that have expired.
#[derive(Debug)]
pub struct Tokens {
    ttl: u64,
    is_enabled: AtomicBool,
    uses: Mutex<Uses>,
}

#[derive(Debug, Default)]
struct Uses {
    /// The second of the last use, by a hash of the whole text. Signatures are verified later, so a
    /// forged token must not stand for a real one.
    last: BTreeMap<[u8; 32], u64>,
    swept: u64,
    /// When the tokens without a time count as issued.
    untimed: Option<u64>,
}

impl Default for Tokens {
    fn default() -> Self {
        Self::new(None)
    }
}

impl Tokens {
    /// The default lifetime is five minutes. Source: etcd's `--auth-token-ttl`.
    pub const fn new(ttl: Option<Duration>) -> Self {
        Self {
            ttl: if let Some(ttl) = ttl { ttl.as_secs() } else { 300 },
            is_enabled: AtomicBool::new(false),
            uses: Mutex::new(Uses { last: BTreeMap::new(), swept: 0, untimed: None }),
        }
    }

    /// From now on, tokens have a time. Members of release 0.4 cannot verify those. If this node
    /// has issued others, they count as issued now.
    pub fn enable(&self, has_issued: bool) {
        let untimed = has_issued.then(|| unix_time().as_secs());
        self.uses.lock().untimed = untimed;
        self.is_enabled.store(true, Relaxed);
    }

    /// What a client gets for the token of a [`Login`](crate::Login).
    pub fn issue(&self, token: String) -> String {
        if !self.is_enabled.load(Relaxed) {
            return token;
        }
        token::with_time(&token, unix_time().as_secs()).unwrap_or_default()
    }

    /// The caller who sends this token.
    pub fn asker(&self, jwt: Option<&Jwt>, token: &str) -> Asker {
        match jwt::asker(jwt, token) {
            // The state machine refuses an empty token, unless authentication is disabled.
            Asker::Token(text) if !self.renew(&text) => Asker::Token(String::new()),
            asker => asker,
        }
    }

    /// Counts a use of a token. Returns `false` if it has expired.
    pub fn renew(&self, text: &str) -> bool {
        !self.is_enabled.load(Relaxed) || self.renew_at(text, unix_time().as_secs())
    }

    fn renew_at(&self, text: &str, now: u64) -> bool {
        let (key, is_recent) =
            (Sha256::digest(text).into(), |at| now.saturating_sub(at) <= self.ttl);
        let mut uses = self.uses.lock();
        let Some(issued) = token::claimed_time(text).or(uses.untimed) else { return false };
        if now.abs_diff(uses.swept) > self.ttl {
            uses.last.retain(|_, at| is_recent(*at));
            uses.swept = now;
        }
        let last = uses.last.get(&key).copied();
        let is_valid = is_recent(issued) || last.is_some_and(is_recent);
        if is_valid && (last.is_some() || uses.last.len() < REMEMBERED_MAX) {
            uses.last.insert(key, now);
        }
        is_valid
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_lasts_while_it_is_used() {
        let tokens = Tokens::default();
        for now in [1300, 1600, 1900] {
            assert!(tokens.renew_at("61.1.1000.aa", now), "{now}");
        }
        // Neither another signature nor another node profits from those uses.
        assert!(!tokens.renew_at("61.1.1000.bb", 1900));
        assert!(!Tokens::default().renew_at("61.1.1000.aa", 1900));
        assert!(!tokens.renew_at("61.1.1000.aa", 2201) && !tokens.renew_at("61.1.1000.aa", 2202));
        assert!(!tokens.renew_at("61.1.aa", 0), "it has no time");
        tokens.enable(true);
        let now = unix_time().as_secs();
        assert!(tokens.renew_at("61.1.aa", now) && !tokens.renew_at("61.1.bb", now + 301));
    }

    #[test]
    fn a_flood_of_tokens_takes_bounded_memory_and_ends_no_session() {
        let tokens = Tokens::default();
        assert!(tokens.renew_at("61.1.1000.aa", 1250));
        for n in 0..=REMEMBERED_MAX {
            tokens.renew_at(&format!("61.1.1300.{n}"), 1300);
        }
        assert_eq!(tokens.uses.lock().last.len(), REMEMBERED_MAX);
        assert!(tokens.renew_at("61.1.1000.aa", 1500) && tokens.renew_at("61.1.1000.aa", 1700));
        assert_eq!(tokens.uses.lock().last.len(), 1);
    }
}

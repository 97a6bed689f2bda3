//! DUTY-7: the messages that one member has signed.

use roadstead_spec::pbft::Message;
use std::{
    collections::BTreeSet,
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
};

/// Messages of each class that are kept.
const KEPT_MAX: usize = 1 << 12;

/// Anybody may forward a signed message at any time, so one that is older than all that are kept
/// passes unchecked.
#[derive(Debug, Default)]
pub(super) struct Signed {
    /// Messages about entries, and messages about views.
    classes: [BTreeSet<Key>; 2],
}

/// View, index and hash: older messages sort first.
type Key = (u64, u64, u64);

impl Signed {
    pub(super) fn insert(&mut self, message: &Message) {
        let (class, key) = classify(message);
        let kept = &mut self.classes[class];
        kept.insert(key);
        if kept.len() > KEPT_MAX {
            kept.pop_first();
        }
    }

    pub(super) fn may_contain(&self, message: &Message) -> bool {
        let (class, key) = classify(message);
        let kept = &self.classes[class];
        kept.contains(&key) || (kept.len() == KEPT_MAX && Some(&key) < kept.first())
    }
}

fn classify(message: &Message) -> (usize, Key) {
    let (class, index) = match message {
        Message::PrePrepare { end: at, .. }
        | Message::Prepare { at, .. }
        | Message::Commit { at, .. } => (0, at.index.0),
        Message::Complaint { .. } | Message::ViewChange { .. } | Message::NewView { .. } => (1, 0),
    };
    (class, (message.view().0, index, hash(message)))
}

/// Stands for a message in a tenth of its size.
pub(super) fn hash(message: &Message) -> u64 {
    BuildHasherDefault::<DefaultHasher>::new().hash_one(message)
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_spec::{Index, Term, pbft::Position};

    #[test]
    fn only_messages_before_the_window_pass_unchecked() {
        let at = |index| Position { index: Index(index), ..Position::default() };
        let commit = |index| Message::Commit { view: Term(1), at: at(index) };
        let mut signed = Signed::default();
        signed.insert(&commit(2));
        assert!(!signed.may_contain(&commit(1)), "nothing was dropped yet");
        (2..=5_000).for_each(|number| signed.insert(&commit(2 * number)));
        assert_eq!(signed.classes[0].len(), KEPT_MAX);
        let passes = [2, 9_999, 10_000, 10_001].map(|index| signed.may_contain(&commit(index)));
        assert_eq!(passes, [true, false, true, false]);
        assert!(!signed.may_contain(&Message::Complaint { view: Term(1) }));
    }
}

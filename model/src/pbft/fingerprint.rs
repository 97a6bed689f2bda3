//! The canonical fingerprint: members that do not lie and lead no view are interchangeable.
//!
//! A member's votes and VIEW-CHANGEs name others. Between actions there are none, but for bugs and
//! for what `mixed` adds; where there are, members keep their names, which only costs states.

use super::{Group, Member, PbftModel, Write};
use roadstead_spec::{
    Term,
    pbft::{Paper, Phase, Rules, State},
};
use std::hash::{Hash, Hasher};

pub(super) fn fingerprint(model: &PbftModel, group: &Group) -> u64 {
    let Group { members, crashes, transfers } = group;
    let mut hasher = crate::model::hasher();
    (crashes, transfers).hash(&mut hasher);
    if members.iter().any(names_others) {
        members.iter().for_each(|member| hash_of(member, true).hash(&mut hasher));
        return hasher.finish();
    }
    let mut free = Vec::with_capacity(members.len());
    for member in members {
        let leads = |view: u8| Paper::primary(&model.params, Term(view.into())) == member.state.id;
        if (1..=model.bounds.views).any(leads) {
            hash_of(member, true).hash(&mut hasher);
        } else {
            free.push(hash_of(member, false));
        }
    }
    free.sort_unstable();
    free.hash(&mut hasher);
    hasher.finish()
}

fn names_others(member: &Member) -> bool {
    let State { votes, complaints, changes, .. } = &member.state;
    votes.iter().len() > 0 || !complaints.is_empty() || !changes.is_empty()
}

fn hash_of(member: &Member, is_named: bool) -> u64 {
    let Member { state, disk, writes, said } = member;
    let State { id, hard, log, learned, phase, votes, complaints, changes } = state;
    let mut hasher = crate::model::hasher();
    if is_named {
        (id, votes, complaints, changes).hash(&mut hasher);
    }
    match phase {
        // Only the beginning matters, not whose VIEW-CHANGEs have shown it.
        Phase::Entering { changes } => Paper::begins(changes).hash(&mut hasher),
        _ => phase.hash(&mut hasher),
    }
    (hard, log, learned, disk, said).hash(&mut hasher);
    for Write { then, held } in writes {
        (then, held).hash(&mut hasher);
    }
    hasher.finish()
}

//! No state is a dead end (I-B12). Faults stop, those that lie fall silent, and the others move to
//! the next view whose primary is one of them. Then all of them must commit a new batch.
//!
//! They get there by their own timeouts, complaints and VIEW-CHANGEs. The model assumes only that a
//! timer expires in each earlier view, and not in that one; the simulation checks the real timers.

use super::{Action, Bounds, Content, Group, PbftModel, possible, signed::small, turn};
use crate::{Moved, Seen, violation::holds};
use roadstead_spec::{
    Term,
    invariants::Broken,
    pbft::{Paper, Rules},
};

/// Far more than a view change and some batches take.
const STEPS_MAX: usize = 1_000;

pub(super) fn recovers(model: &PbftModel, group: &Group) -> Result<(), Broken> {
    let mut view = 1 + group.members.iter().map(|it| small(it.state.hard.view)).max().unwrap_or(0);
    while group
        .members
        .iter()
        .all(|it| it.state.id != Paper::primary(&model.params, Term(view.into())))
    {
        view += 1;
    }
    let length = model.bounds.length + 1;
    let bounds = Bounds {
        liars: &[],
        views: view,
        length,
        commits: true,
        mixed: false,
        timeouts: Some(u8::MAX),
        ..model.bounds
    };
    let (model, mut group) = (
        PbftModel { bounds, ..model.clone() },
        Group { crashes: 0, transfers: 0, ..group.clone() },
    );
    for _ in 0..STEPS_MAX {
        if has_committed(&group, view) || !step(&model, &mut group)? {
            break;
        }
    }
    holds("I-B12", has_committed(&group, view), || {
        format!("after faults stop, a correct replica commits no batch in view {view}")
    })
}

fn has_committed(group: &Group, view: u8) -> bool {
    let mut logs = group.members.iter().map(|member| Content::of(member.state.log.committed()));
    logs.all(|log| log.entries().any(|entry| entry >> 4 == view))
}

/// Takes the first action that changes something; old views are left before all else.
fn step(model: &PbftModel, group: &mut Group) -> Result<bool, Broken> {
    let mut actions = Vec::new();
    possible::actions(model, group, &mut actions);
    actions.sort_by_key(|action| match action {
        Action::Timeout(_) | Action::Sync(_) => 0,
        Action::Leave(_) | Action::Join { .. } => 1,
        _ => 2,
    });
    for action in actions {
        if turn::take(model, group, action, &mut Seen::default())? == Moved::Yes {
            return Ok(true);
        }
    }
    Ok(false)
}

//! What a step costs does not grow with the number of entries. `benches/benches/step.rs` measures
//! its time.

use roadstead_spec::{
    Index, NodeId,
    raft::{Effect, Event, HardState, Limits, LogShape, Message, Params, State, recover, step},
};

/// Steps an event at the first member, and everything that follows from it: messages are handed
/// over at once, and the leader's disk answers at once. Returns the number of steps.
fn run(params: &Params, states: &mut [State; 3], event: Event) -> u64 {
    let (mut inbox, mut effects, mut steps) = (vec![(NodeId(1), event)], Vec::new(), 0);
    while let Some((to, event)) = inbox.pop() {
        let state = &mut states[to.0 as usize - 1];
        step(params, state, event, &mut effects);
        steps += 1;
        for effect in effects.drain(..) {
            match effect {
                Effect::Send { to: peer, message, .. } => {
                    inbox.push((peer, Event::Receive { from: to, message }))
                }
                Effect::Persist { mark, .. } if state.as_leader().is_some() => {
                    inbox.push((to, Event::Persisted { mark }))
                }
                _ => {}
            }
        }
    }
    steps
}

/// A million entries cost what one costs: the same steps, and a shape of one run.
#[test]
fn entries_cost_nothing() {
    let ids = [NodeId(1), NodeId(2), NodeId(3)];
    let limits =
        Limits { slice_entries_max: u32::MAX, inflight_entries_max: u32::MAX, ..Limits::default() };
    let params = Params::new(&ids, limits).expect("valid");
    let member =
        |id| recover(id, HardState::default(), LogShape::default(), Index(0)).expect("empty");
    let steps_for = |count: u32| {
        let mut states = ids.map(member);
        run(&params, &mut states, Event::ElectionTimeout);
        let steps = run(&params, &mut states, Event::Propose { count });
        let last = Index(u64::from(count) + 1);
        assert_eq!(states[0].commit, last);
        for state in &states {
            assert_eq!((state.log.last(), state.log.runs().len()), (last, 1));
        }
        steps
    };
    assert_eq!(steps_for(1), steps_for(1_000_000));
}

/// Sizes that memory per group and copies per message rest on.
#[test]
fn sizes_stay_small() {
    assert!(size_of::<State>() <= 160, "{}", size_of::<State>());
    assert!(size_of::<Message>() <= 152, "{}", size_of::<Message>());
    assert!(size_of::<Effect>() <= 176, "{}", size_of::<Effect>());
    assert!(size_of::<Event>() <= 176, "{}", size_of::<Event>());
    println!(
        "state {}, message {}, effect {}, event {}",
        size_of::<State>(),
        size_of::<Message>(),
        size_of::<Effect>(),
        size_of::<Event>()
    );
}

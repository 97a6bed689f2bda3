//! The core alone, event by event. What it does among others is searched by `model/src/pbft`.

use super::*;
use crate::{Index, NodeId, Term, raft::Gate};
use alloc::{string::ToString, vec, vec::Vec};

const ME: NodeId = NodeId(3);

fn params(members: u32) -> Params {
    let members: Vec<NodeId> = (1..=members).map(NodeId).collect();
    Params::new(&members, Limits::default()).expect("a group may be this large")
}

/// A log of this many entries; logs of different branches differ.
fn at(index: u64, branch: u8) -> Position {
    if index == 0 {
        return Position::default();
    }
    Position { index: Index(index), digest: ChainDigest([branch; 32]) }
}

struct Member {
    params: Params,
    state: State,
}

impl Member {
    fn of_four() -> Self {
        Self { params: params(4), state: found(ME) }
    }

    fn take(&mut self, event: Event) -> Vec<Effect> {
        let mut out = Vec::new();
        step(&self.params, &mut self.state, event, &mut out);
        out
    }

    fn hear(&mut self, from: u32, message: Message) -> Vec<Effect> {
        self.take(Event::Receive { from: NodeId(from), message })
    }

    fn proposed(&mut self, prev: Position, end: Position) -> Vec<Effect> {
        self.hear(1, Message::PrePrepare { view: Term(1), prev, end })
    }

    fn prepared(&mut self, from: &[u32], at: Position) -> Vec<Effect> {
        let view = self.state.hard.view;
        from.iter().flat_map(|from| self.hear(*from, Message::Prepare { view, at })).collect()
    }

    fn committed(&mut self, from: &[u32], at: Position) -> Vec<Effect> {
        let view = self.state.hard.view;
        from.iter().flat_map(|from| self.hear(*from, Message::Commit { view, at })).collect()
    }
}

fn says(message: Message, gate: Gate) -> Effect {
    Effect::Broadcast { message, gate }
}

/// Goal: each vote leaves behind the write that it rests on, and a quorum of the next stage needs
/// one more write. Paper §4.2.
#[test]
fn a_batch_is_prepared_locked_and_committed() {
    let (mut member, end, view) = (Member::of_four(), at(1, 7), Term(1));
    let append = Append { after: Index(0), end };
    assert_eq!(
        member.proposed(at(0, 0), end),
        [
            Effect::Persist { hard: None, truncate_from: None, append: Some(append) },
            says(Message::Prepare { view, at: end }, Gate::AfterPersist),
        ]
    );
    assert_eq!(member.prepared(&[1, 1, 3], end), [], "two are no quorum of four");
    let hard = Hard { lock: Certificate { view, at: end }, ..Hard::FIRST };
    assert_eq!(
        member.prepared(&[4], end),
        [
            Effect::Persist { hard: Some(hard), truncate_from: None, append: None },
            says(Message::Commit { view, at: end }, Gate::AfterPersist),
        ]
    );
    assert_eq!(member.committed(&[3, 4], end), []);
    assert_eq!(member.committed(&[2], end), [Effect::Apply { through: Index(1) }]);
    assert_eq!((member.state.log.committed(), member.state.votes.iter().len()), (end, 0));
}

/// Goal: votes that come before their proposal are neither lost nor in its way (BFT-SMaRt
/// 7326d316).
#[test]
fn votes_may_come_before_their_proposal() {
    let (mut member, end) = (Member::of_four(), at(1, 7));
    assert_eq!(member.prepared(&[1, 2], end), []);
    assert_eq!(member.prepared(&[4], end), [Effect::Fetch { wanted: end }]);
    let effects = member.proposed(at(0, 0), end);
    assert_eq!(effects.len(), 4, "written, prepared, locked, committed: {effects:?}");
}

/// Goal: only the primary of the own view extends the log, and only at its end.
#[test]
fn a_proposal_must_fit() {
    let mut member = Member::of_four();
    let (empty, one, other) = (at(0, 0), at(1, 7), at(1, 8));
    let proposal = |view, prev, end| Message::PrePrepare { view: Term(view), prev, end };
    assert_eq!(member.hear(2, proposal(1, empty, one)), [], "another member");
    assert_eq!(member.hear(1, proposal(2, empty, one)), [], "another view");
    assert_eq!(member.hear(1, proposal(1, one, at(2, 7))), [], "behind a gap");
    assert_eq!(member.hear(1, proposal(1, empty, empty)), [], "nothing");
    assert_eq!(member.hear(9, proposal(1, empty, one)), [], "a stranger");
    assert!(!member.proposed(empty, one).is_empty());
    assert_eq!(member.proposed(empty, other), [], "a second one for the same place");
}

/// Goal: a primary that lies gets no more memory than an honest one needs.
#[test]
fn open_batches_and_votes_are_bounded() {
    let mut member = Member::of_four();
    for index in 1..100 {
        member.proposed(member.state.log.last(), at(index, 7));
        member.prepared(&[1], at(1_000 + index, 1));
        member.committed(&[1], at(1_000 + index, 1));
    }
    assert_eq!(member.state.log.last().index, Index(8));
    assert_eq!(member.state.votes.iter().len(), 32, "of one member");
    assert_ne!(member.prepared(&[2, 3, 4], at(1, 7)), [], "the others' votes still count");
}

/// Goal: whoever was shown another log comes back to the certified one, keeps what both share, and
/// signs for it. On the way nothing is replaced before it is there.
#[test]
fn a_certificate_replaces_what_contradicts_it() {
    let mut member = Member::of_four();
    member.proposed(at(0, 0), at(1, 7));
    member.proposed(at(1, 7), at(2, 8));
    let end = at(2, 9);
    assert_eq!(member.prepared(&[1, 2, 4], end), [Effect::Fetch { wanted: end }]);
    assert_eq!(member.state.log.last(), at(2, 8));
    let effects = member.take(Event::Fetched { end, fork: Index(1) });
    let append = Append { after: Index(1), end };
    let write = Effect::Persist { hard: None, truncate_from: Some(Index(2)), append: Some(append) };
    assert_eq!(effects[0], write);
    assert_eq!(member.state.hard.lock.at, end);
    assert!(member.state.log.holds(at(1, 7)) && !member.state.log.holds(at(2, 8)));
    assert_eq!(member.take(Event::Fetched { end: at(2, 8), fork: Index(1) }), [], "unasked");
}

#[test]
fn committed_entries_that_arrive_after_a_view_change_are_kept() {
    use catch_up::{Entry, Received, Target};
    let (mut member, mut target, end) = (Member::of_four(), Target::default(), at(1, 7));
    assert_eq!(member.committed(&[1, 2, 4], end), [Effect::Fetch { wanted: end }]);
    target.want(end);
    target.on_commits(Index(0), end);
    let proof = target.fetch::<Paper>(Some(end));
    for from in [2, 4] {
        member.hear(from, Message::Complaint { view: Term(1) });
    }
    assert_eq!(member.state.hard.view, Term(2));
    let received = Received::new(Index(0), [Entry::new(end, Term(1), false)]);
    let event = target.verify::<Paper>(&member.params, &member.state, &proof, &received);
    member.take(event.unwrap().unwrap());
    assert_eq!((member.state.log.committed(), target.wanted()), (end, None));
}

/// Goal: an end within a piece that was fetched as a whole is found without going back: a member
/// that shortens its log within a view could sign for another branch.
#[test]
fn an_unknown_end_of_the_own_log_shortens_nothing() {
    let mut member = Member::of_four();
    member.prepared(&[1, 2, 4], at(3, 7));
    member.take(Event::Fetched { end: at(3, 7), fork: Index(0) });
    let inner = at(2, 6);
    assert_eq!(member.committed(&[1, 2, 4], inner), [Effect::Fetch { wanted: inner }]);
    let effects = member.take(Event::Fetched { end: inner, fork: Index(2) });
    assert_eq!(effects, [Effect::Apply { through: Index(2) }]);
    assert_eq!(member.state.log.last(), at(3, 7));
}

/// Goal: one that lies ends no view, one that does not lie does not leave alone, and a primary may
/// resign.
#[test]
fn a_view_ends_when_enough_complain() {
    let complaint = |view| Message::Complaint { view: Term(view) };
    let mut member = Member::of_four();
    assert_eq!(member.take(Event::Impatient), [says(complaint(1), Gate::Now)]);
    assert_eq!(member.hear(3, complaint(1)), []);
    assert_eq!(member.hear(4, complaint(2)), [], "another view");
    let hard = Hard { view: Term(2), entered: false, ..Hard::FIRST };
    let change = Message::ViewChange { view: Term(2), lock: Certificate::default() };
    let left = [
        Effect::Persist { hard: Some(hard), truncate_from: None, append: None },
        says(change, Gate::AfterPersist),
    ];
    assert_eq!(member.hear(2, complaint(1)), left);
    assert_eq!(Member::of_four().hear(1, complaint(1)), left, "the primary itself");
    assert_eq!(member.proposed(at(0, 0), at(1, 7)), [], "it takes part no more");
}

/// Goal: a primary that has left its own view does not lead it, also if its complaint was lost.
#[test]
fn a_primary_that_left_leads_no_more() {
    let mut member = Member::of_four();
    let change = Message::ViewChange { view: Term(2), lock: Certificate::default() };
    assert_eq!(member.hear(2, change.clone()), [], "one of the others");
    let effects = member.hear(1, change.clone());
    assert_eq!(effects[1], says(change, Gate::AfterPersist));
    assert_eq!(member.state.hard.view, Term(2));
}

fn change(by: u32, view: u64, at: Position) -> Change {
    Change { by: NodeId(by), lock: Certificate { view: Term(view), at } }
}

/// Goal: a view begins with the highest lock of a quorum: by view first, then by index.
#[test]
fn a_view_begins_with_the_highest_lock() {
    let mut member = Member::of_four();
    member.proposed(at(0, 0), at(1, 7));
    let begins = at(2, 9);
    let changes = vec![change(1, 1, at(5, 1)), change(2, 2, begins), change(4, 2, at(1, 9))];
    let view = Term(4);
    let shown = |changes| Message::NewView { view, changes };
    assert_eq!(member.hear(3, shown(changes.clone())), [], "not the primary of this view");
    assert_eq!(member.hear(4, shown(changes[1..].to_vec())), [], "no quorum");
    let twice = vec![changes[0], changes[1], changes[1]];
    assert_eq!(member.hear(4, shown(twice)), [], "one member twice");
    let later = vec![changes[0], changes[1], change(4, 4, at(1, 9))];
    assert_eq!(member.hear(4, shown(later)), [], "a lock of the view itself");
    let effects = member.hear(4, shown(changes.clone()));
    assert_eq!(effects[1], Effect::Fetch { wanted: begins });
    assert!(!member.state.hard.entered);
    let effects = member.take(Event::Fetched { end: begins, fork: Index(0) });
    let hard = Hard { view, ..Hard::FIRST };
    let append = Some(Append { after: Index(0), end: begins });
    let write = Effect::Persist { hard: Some(hard), truncate_from: Some(Index(1)), append };
    let prepare = says(Message::Prepare { view, at: begins }, Gate::AfterPersist);
    assert_eq!(effects, [write, prepare]);
    assert_eq!(member.hear(4, shown(changes)), [], "entered once");
}

/// Goal: the next primary shows one beginning, once it has entered the view itself; and it follows
/// others that have left for a later view.
#[test]
fn the_next_primary_shows_where_its_view_begins() {
    let mut member = Member::of_four();
    let lock = Certificate::default();
    let change = || Message::ViewChange { view: Term(3), lock };
    assert_eq!(member.hear(4, change()), []);
    let effects = member.hear(2, change());
    assert_eq!(effects[1], says(change(), Gate::AfterPersist), "two have left for view 3");
    let effects = member.hear(3, change());
    let [Effect::Persist { hard: Some(hard), .. }, Effect::Broadcast { message, gate }, _] =
        &effects[..]
    else {
        panic!("{effects:?}")
    };
    assert!(hard.entered && *gate == Gate::AfterPersist);
    assert!(matches!(message, Message::NewView { changes, .. } if changes.len() == 3));
    assert_eq!(member.hear(1, change()), [], "it is over");
    assert!(!member.take(Event::Propose { end: at(1, 7) }).is_empty());
}

/// Goal: what is committed never changes, whatever is signed. A quorum of a view that is over, and
/// a primary that lies, only show another log; when others have committed it, more members lie than
/// the group tolerates, and this one stops.
#[test]
fn what_is_committed_never_changes() {
    let mut member = Member::of_four();
    member.proposed(at(0, 0), at(1, 7));
    member.committed(&[1, 2, 4], at(1, 7));
    member.prepared(&[1, 2, 4], at(2, 9));
    member.take(Event::Fetched { end: at(2, 9), fork: Index(0) });
    assert_eq!((member.state.hard.view, member.state.log.last()), (Term(2), at(1, 7)));
    let changes = [1, 2, 4].map(|by| change(by, 0, at(0, 0))).to_vec();
    assert_eq!(member.hear(2, Message::NewView { view: Term(2), changes }), [], "it cannot follow");
    let changes = [1, 2, 4].map(|by| change(by, 1, at(2, 9))).to_vec();
    member.hear(2, Message::NewView { view: Term(2), changes });
    assert_eq!(member.take(Event::Fetched { end: at(2, 9), fork: Index(0) }), [], "nor here");
    let effects = member.take(Event::Learned { end: at(2, 9), made: Term(2), fork: Index(0) });
    assert_eq!(effects, [Effect::Halt { invariant: Invariant::CommittedEntryChanged }]);
}

/// Goal: a member that was away takes over what others committed, and signs nothing for it. If that
/// replaces what it had locked, the others are in a later view, and it leaves its own.
#[test]
fn what_others_committed_is_learned() {
    let mut member = Member::of_four();
    let append = |after, end| Some(Append { after: Index(after), end });
    let written = Effect::Persist { hard: None, truncate_from: None, append: append(0, at(3, 7)) };
    let learned = member.take(Event::Learned { end: at(3, 7), made: Term(1), fork: Index(0) });
    assert_eq!(learned, [written, Effect::Apply { through: Index(3) }]);
    assert_eq!(
        member.take(Event::Learned { end: at(2, 7), made: Term(1), fork: Index(2) }),
        [],
        "known"
    );
    member.proposed(at(3, 7), at(4, 7));
    member.prepared(&[1, 2, 4], at(4, 7));
    let effects = member.take(Event::Learned { end: at(4, 9), made: Term(2), fork: Index(3) });
    let lock = Certificate { view: Term(1), at: at(4, 7) };
    let hard = Hard { view: Term(2), entered: false, lock };
    let left = Effect::Persist { hard: Some(hard), truncate_from: None, append: None };
    let cut = Some(Index(4));
    let replaced = Effect::Persist { hard: None, truncate_from: cut, append: append(3, at(4, 9)) };
    let change = says(Message::ViewChange { view: Term(2), lock }, Gate::AfterPersist);
    assert_eq!(effects, [left, change, replaced, Effect::Apply { through: Index(4) }]);
    let halted = member.take(Event::Learned { end: at(5, 1), made: Term(2), fork: Index(0) });
    assert_eq!(halted, [Effect::Halt { invariant: Invariant::CommittedEntryChanged }]);
}

/// Goal: a member that learns what a view committed before it could enter that view takes part in
/// it all the same, and in no view that is over. Method: what the model found.
#[test]
fn a_view_that_went_on_is_entered_late() {
    let (view, none) = (Term(2), at(0, 0));
    let changes = [1, 2, 4].map(|by| change(by, 0, none)).to_vec();
    let shown = Message::NewView { view, changes };
    for (made, enters) in [(view, true), (Term(3), false)] {
        let mut member = Member::of_four();
        member.proposed(none, at(1, 7));
        member.take(Event::Learned { end: at(2, 9), made, fork: Index(0) });
        member.hear(2, shown.clone());
        assert_eq!(member.state.hard.entered && member.state.hard.view == view, enters, "{made}");
        let next = Message::PrePrepare { view, prev: at(2, 9), end: at(3, 9) };
        assert_eq!(member.hear(2, next).is_empty(), !enters, "{made}");
    }
}

/// The store refuses a log whose views fall, and ends the node.
#[test]
fn nothing_of_an_earlier_view_is_appended_behind_what_a_later_one_committed() {
    for (made, appends) in [(Term(1), true), (Term(2), false)] {
        let learned = Event::Learned { end: at(2, 9), made, fork: Index(0) };
        let mut backup = Member::of_four();
        backup.take(learned.clone());
        backup.proposed(at(2, 9), at(3, 9));
        let mut primary = Member::of_four();
        primary.state.id = NodeId(1);
        primary.take(learned);
        primary.take(Event::Propose { end: at(3, 9) });
        for member in [backup, primary] {
            assert_eq!(member.state.log.last() == at(3, 9), appends, "{made}");
        }
    }
}

/// Goal: a state takes the place of the log that led to it, and of nothing that is newer.
#[test]
fn a_state_replaces_the_log_that_led_to_it() {
    let mut member = Member::of_four();
    member.proposed(at(0, 0), at(1, 7));
    let restored = member.take(Event::Restored { at: at(9, 7), made: Term(1) });
    assert_eq!(restored, [Effect::Restore { at: at(9, 7) }]);
    assert_eq!((member.state.log.committed(), member.state.log.last()), (at(9, 7), at(9, 7)));
    assert_eq!(member.take(Event::Restored { at: at(9, 7), made: Term(1) }), [], "it is there");
    member.proposed(at(9, 7), at(12, 7));
    member.prepared(&[1, 2, 4], at(12, 7));
    let effects = member.take(Event::Restored { at: at(10, 1), made: Term(2) });
    assert_eq!(effects.last(), Some(&Effect::Restore { at: at(10, 1) }));
    assert_eq!(member.state.hard.view, Term(2), "what was locked here went: this view is over");
}

/// Goal: a member comes back in the phase in which it was; a primary may have forgotten proposals.
#[test]
fn a_restart_keeps_promises() {
    let start = |hard, log| recover(NodeId(1), hard, log, Term(0));
    let state = start(Hard::FIRST, Log::default()).expect("a new disk is fine");
    let mut primary = Member { params: params(4), state };
    let refused = Effect::Refuse { primary: NodeId(1) };
    assert_eq!(primary.take(Event::Propose { end: at(1, 7) }), [refused]);
    let left = Hard { view: Term(2), entered: false, ..Hard::FIRST };
    assert_eq!(start(left, Log::default()).map(|state| state.phase), Ok(Phase::Changing));
    let lock = Certificate { view: Term(2), at: at(4, 7) };
    let behind = start(Hard { lock, ..Hard::FIRST }, Log::default()).expect_err("a lost view");
    assert!(behind.to_string().contains("a promise was lost; this member must not vote"));
    let cut = start(Hard { view: Term(2), lock, ..Hard::FIRST }, Log::default());
    let cut = cut.expect_err("lost entries");
    assert!(cut.to_string().contains("synced entries were lost; this member must not vote"));
}

/// Goal: `model/proof/pbft.py` assumes of quorums that any two share a member that does not lie; and
/// those that do not lie must be one, or the group stands still. Method: all pairs of all group
/// sizes.
#[test]
fn any_two_quorums_share_a_member_that_does_not_lie() {
    for size in MEMBERS_MIN..=crate::raft::VOTERS_MAX {
        let (faults, quorum) = (Paper::faults(size), Paper::quorum(size));
        assert!(faults >= 1 && size - faults >= quorum, "{size}");
        let sets = || (0_u32..1 << size).filter(|set| set.count_ones() as usize >= quorum);
        let fewest = sets().flat_map(|one| sets().map(move |two| (one & two).count_ones())).min();
        assert!(fewest.is_some_and(|shared| shared as usize > faults), "{size}");
        assert!(Paper::weak_quorum(size) > faults);
    }
}

/// Goal: members lead in turn, from the lowest id on.
#[test]
fn members_take_turns() {
    let params = params(4);
    let leads: Vec<u32> = (1..=6).map(|view| Paper::primary(&params, Term(view)).0).collect();
    assert_eq!(leads, [1, 2, 3, 4, 1, 2]);
}

/// Goal: a group that cannot work is refused, and the error says what to change.
#[test]
fn params_are_validated_once() {
    let refused = |members: &[u32], limits| {
        let members: Vec<NodeId> = members.iter().map(|id| NodeId(*id)).collect();
        Params::new(&members, limits).expect_err("it cannot work").to_string()
    };
    let limits = Limits::default();
    assert!(refused(&[1, 2, 3], limits).contains("4 to 7 members, not 3"));
    assert!(refused(&[1, 2, 3, 4, 5, 6, 7, 8], limits).contains("not 8"));
    assert!(refused(&[1, 2, 3, 0], limits).contains("change the member's id"));
    assert!(refused(&[1, 2, 3, 2], limits).contains("node 2 is named twice"));
    let none = Limits { open_batches_max: 0 };
    assert!(refused(&[1, 2, 3, 4], none).contains("set it to 1 or more"));
}

/// Goal: an idle group is small.
#[test]
fn an_idle_member_is_small() {
    assert!(size_of::<State>() <= 320, "{}", size_of::<State>());
}

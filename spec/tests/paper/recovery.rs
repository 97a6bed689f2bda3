//! Members that lost data and know it. "VR": Liskov and Cowling, "Viewstamped Replication
//! Revisited", 2012, whose recovery protocol asks in the same way.

use crate::member::{Member, append, entry, gates, id, log_of, only, sent};
use roadstead_spec::{
    Term,
    raft::{Event, Gate, HardState, Message, ReadId, Role, recover},
};

fn answer(nonce: u64, term: u64, last: roadstead_spec::EntryId) -> Message {
    Message::RecoveryResponse { nonce, term: Term(term), last, roster: None }
}

fn request_vote(term: u64, last: roadstead_spec::EntryId) -> Message {
    Message::RequestVote { term: Term(term), last }
}

/// VR §4.3: "While a replica is recovering it does not participate in either the request processing
/// protocol or the view change protocol."
#[test]
fn a_member_that_lost_data_hears_nothing_but_answers() {
    let mut member = Member::following(3, 4, &[1, 4]);
    let effects = member.step(Event::Recover { nonce: 7 });
    assert_eq!(
        sent(&effects),
        [(2, Message::Recovery { nonce: 7 }), (3, Message::Recovery { nonce: 7 })]
    );
    assert_eq!(gates(&effects), [Gate::AfterPersist; 2]);
    for message in [
        request_vote(9, entry(8, 9)),
        Message::PreVote { term: Term(9), last: entry(8, 9) },
        append(5, entry(4, 2), &[5], 3),
        Message::Recovery { nonce: 3 },
    ] {
        assert_eq!(member.receive(2, message), []);
    }
    // Asked again with the next timer, also who has answered: it may know other members by now.
    member.receive(3, answer(7, 4, entry(4, 2)));
    assert_eq!(
        sent(&member.step(Event::ElectionTimeout)),
        [2, 3].map(|to| (to, Message::Recovery { nonce: 7 }))
    );
}

/// What is new: everybody is asked, since the one who got the forgotten vote may be the one who was
/// not.
#[test]
fn it_takes_part_again_when_all_others_have_answered() {
    let mut member = Member::with(5, 2, &[1, 2]);
    member.step(Event::Recover { nonce: 7 });
    member.receive(2, answer(7, 3, entry(3, 3)));
    member.receive(3, answer(7, 6, entry(3, 4)));
    member.receive(4, answer(6, 9, entry(9, 9))); // to an earlier question
    member.receive(4, answer(7, 3, entry(3, 3)));
    assert!(matches!(member.state.role, Role::Recovering(_)));
    member.receive(5, answer(7, 3, entry(3, 3)));
    assert_eq!(member.state.role, Role::Follower { leader: None, heard: false });
    assert_eq!(member.state.hard, HardState { term: Term(7), vote: None, held: entry(3, 4) });

    // No vote for a log that lacks what it may have held, and no campaign of its own.
    let refused = Message::RequestVoteResponse { term: Term(8), granted: false };
    assert_eq!(only(&member.receive(2, request_vote(8, entry(3, 3)))), refused);
    assert_eq!(sent(&member.step(Event::ElectionTimeout)), []);
    assert_eq!(
        only(&member.receive(3, request_vote(8, entry(3, 4)))),
        Message::RequestVoteResponse { term: Term(8), granted: true }
    );
    member.receive(3, append(8, entry(2, 2), &[3, 3, 8], 0));
    assert_eq!(sent(&member.step(Event::ElectionTimeout)).len(), 4, "its log has caught up");
}

/// A member whose log reaches as far as anybody's lost votes at most: it need not depose a leader.
#[test]
fn a_member_that_lost_no_entry_stays_in_the_term_without_a_vote() {
    let mut member = Member::with(3, 2, &[1, 2]);
    member.step(Event::Recover { nonce: 7 });
    member.receive(2, answer(7, 4, entry(2, 2)));
    member.receive(3, answer(7, 3, entry(1, 1)));
    assert_eq!((member.term(), member.state.hard.vote), (4, Some(id(1))));
    assert_eq!(
        only(&member.receive(3, request_vote(4, entry(3, 9)))),
        Message::RequestVoteResponse { term: Term(4), granted: false }
    );
}

/// Who answers says what will outlive its own crash.
#[test]
fn an_answer_waits_for_the_disk() {
    let mut member = Member::following(3, 4, &[1, 4]);
    let effects = member.receive(3, Message::Recovery { nonce: 5 });
    assert_eq!(only(&effects), answer(5, 4, entry(4, 2)));
    assert_eq!(gates(&effects), [Gate::AfterPersist]);
}

/// A crash while it asks changes nothing: it still knows that it has forgotten. And a group of one
/// has nobody to ask.
#[test]
fn a_restart_asks_again_and_a_group_of_one_waits() {
    let mut member = Member::with(3, 2, &[1, 2]);
    member.step(Event::Recover { nonce: 7 });
    let hard = member.state.hard;
    member.state = recover(id(1), hard, log_of(&[1, 2]), roadstead_spec::Index(0)).unwrap();
    assert!(matches!(member.state.role, Role::Recovering(_)));
    assert_eq!(member.receive(2, request_vote(9, entry(8, 9))), []);
    member.receive(2, answer(7, 9, entry(9, 9)));
    member.receive(3, answer(7, 9, entry(9, 9)));
    assert!(matches!(member.state.role, Role::Recovering(_)), "those were to its earlier life");
    assert_eq!(sent(&member.step(Event::Recover { nonce: 8 })).len(), 2);

    let mut alone = Member::with(1, 2, &[1, 2]);
    alone.step(Event::Recover { nonce: 7 });
    alone.step(Event::ElectionTimeout);
    assert!(matches!(alone.state.role, Role::Recovering(_)), "the group may have grown since");
    let (term, last) = (Term(3), alone.state.log.last_id());
    assert_eq!(sent(&alone.receive(2, Message::PreVote { term, last })).len(), 1, "it asks");
}

fn read_index(nonce: u64, term: u64, index: Option<u64>) -> Message {
    let (id, index) = (ReadId::of_recovery(id(1), nonce), index.map(roadstead_spec::Index));
    Message::ReadIndexResponse { term: Term(term), id, index }
}

#[test]
fn it_rejoins_under_a_leader_that_was_elected_after_the_loss() {
    let request = |term| Message::ReadIndex { term: Term(term), id: ReadId::of_recovery(id(1), 7) };
    let heartbeat = |term| append(term, entry(4, 6), &[], 6);
    let mut member = Member::with(5, 2, &[1, 2]);
    member.step(Event::Recover { nonce: 7 });
    member.step(Event::ElectionTimeout);
    assert_eq!(only(&member.receive(2, heartbeat(4))), request(2));
    assert_eq!(member.receive(2, heartbeat(4)), [], "one request per timeout");
    assert_eq!(only(&member.receive(2, read_index(7, 4, Some(6)))), request(5));

    // The same leader, a refusal, and a response to an earlier start.
    for response in [read_index(7, 4, Some(7)), read_index(7, 5, None), read_index(6, 6, Some(8))] {
        assert_eq!(member.receive(2, response), []);
    }
    assert_eq!(only(&member.receive(3, heartbeat(6))), request(5));
    member.receive(3, read_index(7, 6, Some(8)));
    assert!(member.is_follower());
    assert_eq!(
        member.state.hard,
        HardState { term: Term(6), vote: Some(id(1)), held: entry(6, 8) }
    );
    assert_eq!(member.receive(3, read_index(7, 6, Some(8))), [], "no client waits for it");
}

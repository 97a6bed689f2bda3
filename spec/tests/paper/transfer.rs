//! Dissertation §3.10, "Leadership transfer extension", sentence by sentence.

use crate::member::{Member, accepted, entry, id};
use roadstead_spec::{
    EntryId, NodeId, Term,
    raft::{Effect, Event, Message, Refused},
};

/// A leader of three in term 2 whose opening entry is committed, and whose node 3 lags behind.
fn leader() -> Member {
    let mut member = Member::leader(3, 2, &[1]);
    member.receive(2, accepted(2, 2));
    member
}

fn heir(member: &Member) -> Option<NodeId> {
    member.state.as_leader().and_then(|leader| leader.heir)
}

/// Who is told to campaign by these effects.
fn told(effects: &[Effect]) -> Vec<u32> {
    let told = |effect: &Effect| match effect {
        Effect::Send { to, message: Message::TimeoutNow { .. }, .. } => Some(to.0),
        _ => None,
    };
    effects.iter().filter_map(told).collect()
}

fn word(term: u64, last: EntryId) -> Message {
    Message::TimeoutNow { term: Term(term), last }
}

/// "The prior leader stops accepting new client requests."
#[test]
fn a_leader_with_an_heir_takes_no_writes() {
    let mut member = leader();
    member.step(Event::Transfer { to: id(3) });
    let effects = member.step(Event::Propose { count: 1 });
    assert_eq!(
        effects,
        [Effect::Refuse { what: Refused::Propose, leader: Some(id(3)) }],
        "the client may ask the heir"
    );
}

/// "The prior leader fully updates the target server's log to match its own", and then "sends a
/// TimeoutNow request".
#[test]
fn an_heir_is_told_when_its_log_is_complete() {
    let mut member = leader();
    assert!(told(&member.step(Event::Transfer { to: id(3) })).is_empty());
    assert!(told(&member.receive(3, accepted(2, 1))).is_empty(), "one entry is missing");
    assert!(told(&member.receive(2, accepted(2, 2))).is_empty(), "the other one is no heir");
    assert_eq!(told(&member.receive(3, accepted(2, 2))), [3]);
    assert_eq!(told(&member.receive(3, accepted(2, 2))), [3], "the word may have got lost");
    assert_eq!(told(&leader().step(Event::Transfer { to: id(2) })), [2], "it had everything");
}

/// "This request has the same effect as the target server's election timer firing: the target
/// server starts a new election": at once, although it hears a leader.
#[test]
fn an_heir_campaigns_without_a_pre_vote() {
    let mut member = Member::following(3, 2, &[1, 2]);
    member.receive(2, word(2, entry(2, 2)));
    assert!(member.is_candidate() && member.term() == 3);
}

/// A word that belongs to another moment: of an older term, of somebody who does not lead, with
/// another log.
#[test]
fn a_late_word_is_ignored() {
    for (from, message) in
        [(2, word(1, entry(2, 2))), (3, word(2, entry(2, 2))), (2, word(2, entry(1, 1)))]
    {
        let mut member = Member::following(3, 2, &[1, 2]);
        member.receive(from, message.clone());
        assert!(member.is_follower() && member.term() == 2, "{message:?} from {from}");
    }
    let mut member = Member::following(3, 2, &[1, 2]);
    member.receive(2, word(5, entry(2, 2)));
    assert!(member.is_follower() && member.term() == 5, "its term is taken, as from any message");
}

/// "If leadership transfer does not complete after about an election timeout, the prior leader
/// aborts the transfer and resumes accepting client requests."
#[test]
fn a_leader_goes_on_after_an_election_timeout() {
    let mut member = leader();
    let effects = member.step(Event::Transfer { to: id(3) });
    assert!(effects.contains(&Effect::ResetElectionTimer), "the heir gets a whole one");
    member.step(Event::Transfer { to: id(2) });
    assert_eq!(heir(&member), Some(id(3)), "one at a time");
    member.step(Event::ElectionTimeout);
    assert_eq!(heir(&member), None);
    member.step(Event::Propose { count: 1 });
    assert_eq!(member.terms(), [1, 2, 2]);
}

/// Nobody becomes an heir who could not lead, or of somebody who may not lead.
#[test]
fn not_everybody_has_an_heir() {
    let cases = [
        ("itself", leader(), 1),
        ("a stranger", leader(), 4),
        ("of a leader that has committed nothing", Member::leader(3, 2, &[1]), 2),
    ];
    for (what, mut member, to) in cases {
        assert!(member.step(Event::Transfer { to: id(to) }).is_empty(), "{what}");
        assert_eq!(heir(&member), None, "{what}");
    }
    let mut follower = Member::following(3, 2, &[1, 2]);
    assert!(follower.step(Event::Transfer { to: id(3) }).is_empty());
}

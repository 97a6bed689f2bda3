//! Paper §6 and dissertation §4: the members change.

use crate::member::{Member, accepted, append, entry};
use roadstead_spec::{
    Index, NodeId, Term,
    raft::{BadConfig, Config, Configs, Effect, Event, Goal, Message, Role, Roster},
};

fn goal(voters: &[u32]) -> Goal {
    Goal { voters: voters.iter().copied().map(NodeId).collect(), ..Goal::default() }
}

impl Member {
    /// Node 1 of three, which has committed the first entry of term 1.
    fn settled() -> Self {
        let mut leader = Self::leader(3, 1, &[]);
        leader.held_by(&[2, 3]);
        leader
    }

    fn members(&self) -> String {
        self.params.config(&self.state.log).to_string()
    }

    fn change(&mut self, on: u64, voters: &[u32]) -> bool {
        !self.step(Event::Change { on: Index(on), goal: Box::new(goal(voters)) }).is_empty()
    }

    /// These peers and the own disk have the whole log; what the leader does next.
    fn held_by(&mut self, peers: &[u32]) -> Vec<Effect> {
        self.persisted();
        for peer in peers {
            self.receive(*peer, accepted(self.term(), self.state.log.last().0));
        }
        self.step(Event::Advance)
    }
}

/// "The new servers join the cluster as non-voting members"; then `C_old,new`, then `C_new`.
#[test]
fn voters_change_through_a_joint_configuration() {
    let mut leader = Member::settled();
    assert!(leader.change(0, &[1, 2, 4]));
    for (peers, members) in [
        (&[2][..], "1, 2, 3 (to be removed), 4 (catching up)"),
        (&[4], "1, 2, 3 (outgoing), 4 (incoming)"),
        (&[3], "1, 2, 3 (outgoing), 4 (incoming)"),
        (&[4], "1, 2, 4"),
    ] {
        leader.held_by(peers);
        assert_eq!(leader.members(), members);
    }
    assert!(!leader.state.is_changing());
}

#[test]
fn one_change_at_a_time() {
    let mut leader = Member::leader(3, 1, &[]);
    assert!(!leader.change(0, &[1, 2, 4]), "nothing of its term is committed");
    leader.held_by(&[2]);
    assert!(leader.change(0, &[1, 2, 4]));
    assert!(!leader.change(2, &[1, 2, 5]), "the one before is not committed");
    leader.held_by(&[2]);
    assert!(!leader.change(0, &[1, 2, 5]), "it names an old configuration");
    assert!(leader.change(2, &[1, 2, 3]), "node 4 never came");
    assert_eq!(leader.members(), "1, 2, 3");
}

/// "Agreement (for elections and entry commitment) requires separate majorities from both the old
/// and new configurations."
#[test]
fn a_joint_configuration_needs_both_majorities() {
    for voters in [[4, 5, 2], [2, 3, 4]] {
        let mut member = Member::settled();
        member.change(0, &[1, 4, 5]);
        member.held_by(&[2, 4, 5]);
        member.step(Event::DiskStalled);
        member.step(Event::ElectionTimeout);
        for from in voters {
            assert!(!member.is_candidate());
            member.receive(from, Message::PreVoteResponse { term: Term(2), granted: true });
        }
        for from in voters {
            assert!(member.is_candidate());
            member.receive(from, member.vote());
        }
        assert!(member.state.as_leader().is_some());
    }
}

/// "The leader steps down once it has committed the `C_new` log entry."
#[test]
fn a_removed_leader_passes_the_group_on() {
    let mut leader = Member::settled();
    leader.change(0, &[2, 3]);
    leader.held_by(&[2, 3]);
    assert!(matches!(leader.step(Event::Propose { count: 1 })[..], [Effect::Refuse { .. }]));
    assert!(leader.held_by(&[2]).is_empty(), "its own copy does not count");
    let effects = leader.held_by(&[3]);
    assert!(matches!(effects[0], Effect::Send { message: Message::TimeoutNow { .. }, .. }));
    leader.step(Event::ElectionTimeout);
    assert!(leader.is_follower());
}

#[test]
fn a_configuration_goes_with_its_entry() {
    let mut member = Member::settled();
    member.change(0, &[1, 2]);
    member.receive(9, append(2, entry(1, 1), &[2], 1));
    assert_eq!(member.members(), "1, 2, 3", "replaced, by a leader that this log does not name");
    let config = member.params.founders().towards(&goal(&[1, 9])).unwrap().in_the_end();
    let configs = Configs::from_iter([(Index(5), config)]);
    member.step(Event::SnapshotReceived {
        from: NodeId(9),
        term: Term(2),
        at: entry(2, 7),
        configs,
    });
    assert_eq!((member.members().as_str(), member.state.log.configured_at()), ("1, 9", Index(5)));
}

#[test]
fn who_has_forgotten_a_change_asks_the_new_members() {
    let mut member = Member::of(3);
    member.step(Event::Recover { nonce: 7 });
    let roster = Some(Roster { since: Index(4), members: goal(&[1, 2, 5]).voters });
    for (from, roster) in [(2, roster.clone()), (3, None), (5, roster)] {
        assert!(matches!(member.state.role, Role::Recovering(_)));
        let (term, last) = (Term(1), entry(1, 4));
        member.receive(from, Message::RecoveryResponse { nonce: 7, term, last, roster });
    }
    assert!(member.is_follower());
}

#[test]
fn what_is_no_configuration_is_refused() {
    let founders = Member::of(3).params.founders().clone();
    let learning = |ids: &[u32]| Goal { learners: goal(ids).voters, ..goal(&[1]) };
    for (goal, why) in [
        (goal(&[]), BadConfig::Voters(0)),
        (goal(&[1, 2, 3, 4, 5, 6, 7, 8]), BadConfig::Voters(8)),
        (goal(&[0]), BadConfig::InvalidId(NodeId(0))),
        (learning(&[1]), BadConfig::TwiceNamed(NodeId(1))),
        (learning(&Vec::from_iter(4..16)), BadConfig::Members(15)),
    ] {
        assert_eq!(founders.towards(&goal), Err(why));
    }
    assert_eq!(founders.to_payload(), [3, 1, 0, 2, 0, 3, 0], "it is stored");
    assert_eq!(Config::from_payload(&founders.to_payload()), Some(founders));
    assert_eq!(Config::from_payload(&[1, 1, 1]), None, "one learner");
}

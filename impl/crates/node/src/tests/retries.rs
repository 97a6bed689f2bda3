//! What handles retry, and what they make of each response of the event loop.

use super::*;
use crate::{GroupError, NoReport};
use roadstead_api::types::{GroupStatus, Role};
use roadstead_base::response::Rejection;
use roadstead_shard::{NotChanged, NotPassedOn, Operation, Summary};
use roadstead_spec::{
    EntryId,
    raft::Unchanged,
    wire::body::{Consistency, Receipt},
};

/// A group whose writes get these responses, the last one repeatedly.
fn responding(mut responses: Vec<Response>) -> Group {
    let node = scripted(move |command| {
        let Command::Request { operation, reply, .. } = command else { return };
        let response = match operation {
            Operation::Query { .. } => {
                Response::Answered { applied: Index(1), term: Term(1), answer: Bytes::new() }
            }
            _ => next(&mut responses),
        };
        reply.send(response.into()).unwrap();
    });
    member(&node, 1)
}

fn next<T: Clone>(script: &mut Vec<T>) -> T {
    if script.len() > 1 { script.remove(0) } else { script[0].clone() }
}

fn unknown() -> Response {
    Response::Unknown { why: "lost".to_owned() }
}

#[test]
fn a_write_is_retried_only_while_there_is_no_leader() {
    run(async {
        let no_leader = Response::Rejected(Rejection::NotLeader { leader: None });
        let script = vec![no_leader.clone(), unknown(), committed("a")];
        assert_eq!(responding(script.clone()).write("").await, unknown());
        assert_eq!(responding(script).with_timeout(Duration::ZERO).write("").await, no_leader);
    });
}

#[test]
fn an_exactly_once_write_is_rejected_only_if_it_cannot_have_happened() {
    run(async {
        let busy = Response::Rejected(Rejection::Busy("full"));
        let done =
            committed(Receipt::Answer(EntryId { term: Term(1), index: Index(9) }, b"a").to_bytes());
        let expired = committed(Receipt::Expired.to_bytes());
        assert_eq!(responding(vec![busy.clone(), done.clone()]).write_once("").await, busy);
        assert_eq!(responding(vec![unknown(), busy, done]).write_once("").await, committed("a"));
        let first = responding(vec![expired.clone()]).write_once("").await;
        assert!(matches!(first, Response::Rejected(Rejection::Busy(_))));
        let group = responding(vec![unknown(), expired]).with_timeout(Duration::ZERO);
        let mut ticket = group.ticket("").await.unwrap();
        assert_eq!(group.send(&mut ticket).await, unknown());
        assert_says(group.send(&mut ticket).await.answer().unwrap_err(), "no longer stores");
    });
}

#[test]
fn a_dropped_write_is_unknown_and_a_dropped_query_is_rejected() {
    run(async {
        let node = scripted(drop);
        let query = Operation::Query { bytes: Bytes::new(), consistency: Consistency::Stale };
        for (operation, is_unknown) in [(query, false), (Operation::Write(Bytes::new()), true)] {
            let direct = node.request(id(1), operation.clone(), DEADLINE).await;
            for response in
                [direct, node.node().request_as_node(None, id(1), operation, DEADLINE).await]
            {
                assert_eq!(matches!(response, Response::Unknown { .. }), is_unknown);
            }
        }
    });
}

#[test]
fn requests_that_arrive_together_are_one_batch() {
    run(async {
        let mut callers = crate::callers::Callers::default();
        let node = scripted(move |command| {
            let Command::Batch(all, outcomes) = command else { return };
            let (size, thread) = (all.len().to_string(), callers.thread(outcomes));
            for command in all {
                if let Command::Request { reply, .. } = command {
                    let token = callers.register(reply, Some(thread));
                    callers.respond(token, committed(size.clone()).into());
                }
            }
            callers.flush();
        });
        spawn_local(node.clone().batch_requests());
        until(async || node.node().batching().is_some()).await;
        let group = member(&node, 1);
        assert_eq!(
            tokio::join!(group.write(""), group.write("")),
            (committed("2"), committed("2"))
        );
        assert_eq!(group.write("").await, committed("1"));
        assert!(scripted(drop).node().batching().is_none());
    });
}

#[test]
fn pages_of_summaries_must_advance() {
    run(async {
        for (mut starts, expected) in [
            (vec![Some(3), Some(4), None], Ok(3)),
            (vec![Some(3), Some(3), None], Err(NoReport::Unanswered)),
        ] {
            let node = scripted(move |command| {
                let Command::Rpc { reply, .. } = command else { return };
                let page = postcard::to_allocvec(&(vec![Summary::default()], next(&mut starts)));
                reply.send(Some(page.unwrap().into())).unwrap();
            });
            assert_eq!(
                node.internal().surveys().summaries(None).await.map(|it| it.len()),
                expected
            );
        }
    });
}

#[test]
fn a_transfer_waits_for_the_leader_and_then_for_the_target() {
    run(async {
        let status = stepped(&[raft(1, "text", &[1])]).await.shard.reports().status(id(1)).unwrap();
        let refused = |why| GroupError::NotPassedOn { group: id(1), why };
        for (mut begun, expected) in [
            (vec![Err(refused(NotPassedOn::TooEarly)), Ok(DEADLINE)], Ok(())),
            (vec![Ok(Duration::ZERO)], Err(refused(NotPassedOn::GivenUp(NodeId(2))))),
            (vec![Err(refused(NotPassedOn::TooEarly))], Err(refused(NotPassedOn::TooEarly))),
        ] {
            let (mut status, mut leaders) = (status.clone(), vec![Some(1), None, Some(2)]);
            let node = scripted(move |command| match command {
                Command::Lead { reply, .. } => reply.send(next(&mut begun)).unwrap(),
                Command::Group { reply, .. } => {
                    status.leader = next(&mut leaders);
                    reply.send(Some(status.clone())).unwrap();
                }
                _ => {}
            });
            assert_eq!(member(&node, 1).transfer_leadership(NodeId(2)).await, expected);
        }
    });
}

/// Node 1, whose group has these statuses, and responds so to changes. Its read index is 9.
async fn changing(
    mut statuses: Vec<Option<GroupStatus>>,
    mut responses: Vec<Result<(), NotChanged>>,
) -> Handle {
    let mut node = stepped(&[]).await;
    scripted(move |command| match command {
        Command::Group { reply, .. } => reply.send(next(&mut statuses)).unwrap(),
        Command::Change { reply, .. } => reply.send(next(&mut responses)).unwrap(),
        Command::Relay(RelayCommand::Request { reply, .. }) => {
            reply.send(answered_with("")).unwrap()
        }
        other => node.command(other),
    })
}

#[test]
fn a_change_of_members_is_decided_by_the_log() {
    run(async {
        let status = stepped(&[raft(1, "text", &[1])]).await.shard.reports().status(id(1)).unwrap();
        // Entry 6 is committed.
        let at = |index, voters: &[u32]| {
            let mut status = status.clone();
            let configuration = status.configuration.as_mut().unwrap();
            (status.commit, configuration.index, configuration.voters) =
                (6, index, voters.to_vec());
            Some(status)
        };
        let (old, new) = (|| at(5, &[1]), || at(6, &[2]));
        let outdated = |index| NotChanged::Core(Unchanged::Outdated(Index(index)));
        let refused = |why| Err(GroupError::NotChanged { group: id(1), why });
        let gone = || Err(GroupError::NoSuchGroup(id(1)));
        let cases = [
            (2, vec![old(), old(), new()], vec![Ok(()), Err(NotChanged::NoQuorum)], Ok(())),
            (2, vec![old(), new()], vec![Err(NotChanged::NoQuorum)], refused(NotChanged::NoQuorum)),
            (2, vec![old(), new()], vec![Err(NotChanged::NoLeader)], Ok(())),
            (2, vec![old(), new()], vec![Err(outdated(4))], Ok(())),
            (2, vec![old(), new()], vec![Err(outdated(5))], refused(outdated(5))),
            (2, vec![at(7, &[2]), at(8, &[3])], vec![Ok(())], refused(outdated(8))),
            (2, vec![old(), None], vec![Ok(())], Ok(())),
            (2, vec![None], vec![Ok(())], gone()),
            (1, vec![at(5, &[2]), None], vec![Ok(())], gone()),
        ];
        for (case, (voter, statuses, responses, expected)) in cases.into_iter().enumerate() {
            let goal = at(0, &[voter]).unwrap().configuration.unwrap().goal();
            let node = changing(statuses, responses).await;
            assert_eq!(node.change_members(id(1), Index(5), &goal).await, expected, "case {case}");
        }

        let mut joint = new();
        joint.as_mut().unwrap().configuration.as_mut().unwrap().changing = true;
        let node = changing(vec![old(), new(), joint, at(8, &[3])], vec![Ok(())]).await;
        let group = member(&node, 1);
        let members = group.members().await.unwrap().with_voter(NodeId(2)).without(NodeId(1));
        assert_eq!(group.change_members(members).await, refused(outdated(8)));
    });
}

#[test]
fn a_replica_that_lags_does_not_report_a_change_that_was_undone() {
    run(async {
        let status = stepped(&[raft(1, "text", &[1])]).await.shard.reports().status(id(1)).unwrap();
        let at = |index, commit, role, voters: &[u32]| {
            let mut status = GroupStatus { commit, role, ..status.clone() };
            let configuration = status.configuration.as_mut().unwrap();
            (configuration.index, configuration.voters) = (index, voters.to_vec());
            Some(status)
        };
        let (follower, leader) = (Role::Follower, Role::Leader);
        let (reached, undone) = (at(6, 6, follower, &[1]), at(8, 9, follower, &[1, 2]));
        let why = NotChanged::Core(Unchanged::Outdated(Index(8)));
        let outdated = || Err(GroupError::NotChanged { group: id(1), why });
        let cases = [
            (vec![reached.clone(), reached.clone(), undone.clone()], outdated()),
            (vec![reached.clone(), at(6, 9, follower, &[1]), undone.clone()], Ok(())),
            (vec![at(6, 6, leader, &[1]), undone.clone()], outdated()),
            (vec![at(5, 5, leader, &[1, 2]), at(6, 6, leader, &[1]), undone.clone()], Ok(())),
            (vec![at(5, 5, follower, &[1]), undone], Ok(())),
        ];
        let goal = reached.unwrap().configuration.unwrap().goal();
        for (case, (statuses, expected)) in cases.into_iter().enumerate() {
            let node = changing(statuses, vec![Ok(())]).await;
            assert_eq!(node.change_members(id(1), Index(5), &goal).await, expected, "case {case}");
        }
    });
}

#[test]
fn an_approval_returns_once_it_is_stored() {
    run(async {
        let mut approvals =
            stepped(&[pbft(1)]).await.group_handler().approvals(id(1), None).unwrap();
        let mut stored = vec![false, true, false];
        let node = scripted(move |command| {
            let Command::Approvals { reply, .. } = command else { return };
            approvals.stored = next(&mut stored);
            reply.send(Ok(approvals.clone())).unwrap();
        });
        let approval = roadstead_api::types::Approval::new(0, vec![1, 2, 3, 5], [].into());
        assert!(node.approve_members(id(1), approval).await.unwrap().stored);
    });
}

#[test]
fn only_a_linearizable_backup_waits_for_a_lagging_member() {
    run(async {
        for (consistency, waits) in [(Consistency::Stale, false), (Consistency::Linearizable, true)]
        {
            let (mut node, mut views) = (stepped(&[raft(1, "text", &[1])]).await, 0);
            let handle = scripted(move |command| match command {
                Command::Request { reply, .. }
                | Command::Relay(RelayCommand::Request { reply, .. }) => {
                    reply
                        .send(
                            Response::Answered {
                                applied: Index(9),
                                term: Term(1),
                                answer: Bytes::new(),
                            }
                            .into(),
                        )
                        .unwrap();
                }
                Command::View { reply, .. } => {
                    views += 1;
                    node.read_handler().view(id(views), None, None, reply);
                }
                other => node.command(other),
            });
            // The second view finds no group.
            let error = handle
                .internal()
                .backups()
                .save(id(1), consistency)
                .await
                .err()
                .map(|it| it.to_string());
            assert_eq!(error.as_deref(), waits.then_some("group 2: the group is not on this node"));
        }
    });
}

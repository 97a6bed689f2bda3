//! A group that was created for a restore.

use super::{group::GROUP, parts::shard};
use crate::{Millis, Operation, Rejection, ReplyTo, Request, Response, io::Origin};
use roadstead_base::outcome::{Outcome, Reason};

#[test]
fn a_client_cannot_reach_a_reserved_generation() {
    let mut shard = shard();
    let refused: Response = Outcome::from(Reason::Restoring).into();
    // The replica knows no leader.
    let reached = Response::Rejected(Rejection::NotLeader { leader: None });
    for (generation, expected) in [(Some(1), &refused), (Some(2), &reached), (None, &reached)] {
        shard.set_reserved(generation.map(|it| (GROUP, it)).into_iter().collect());
        let (operation, reply) = (Operation::Write("a".into()), ReplyTo::Local(1));
        shard.requests().request(
            Origin::Client,
            GROUP,
            Request { operation, deadline: Millis(100), reply },
        );
        assert_eq!(shard.ctx.out.local.pop().map(|it| it.1).as_ref(), Some(expected));
    }
}

use super::*;
use crate::{
    GroupError,
    tests::{id, run, stepped},
};
use roadstead_spec::NodeId;

#[test]
fn groups_that_nobody_follows_are_forgotten() {
    run(async {
        let mut node = stepped(&[]).await;
        (1..9).for_each(|group| node.callers.follow(id(group), oneshot::channel().0));
        assert_eq!(node.callers.followed.len(), 1);
        assert_eq!(
            node.group_handler().lead(id(1), NodeId(2)),
            Err(GroupError::NoSuchGroup(id(1)))
        );
    });
}

//! Fixtures. The tests of the crate `node` run the controller on real nodes.

#[allow(dead_code, reason = "the tests of `node` share it")]
mod clock;
mod records;
mod stub;

pub(crate) use clock::Clock;
pub(crate) use records::*;
pub(crate) use stub::{Stub, answered, replica};

use roadstead_spec::GroupId;
use std::time::Duration;
use tokio::{runtime::Builder, task::LocalSet, time::timeout};

pub(crate) fn run(test: impl Future<Output = ()>) {
    let runtime = Builder::new_current_thread().enable_all().build().unwrap();
    let test = async { timeout(Duration::from_secs(120), test).await };
    LocalSet::new().block_on(&runtime, test).unwrap();
}

#[track_caller]
pub(crate) fn assert_says(text: impl ToString, part: &str) {
    let text = text.to_string();
    assert!(text.contains(part), "{text:?} lacks {part:?}");
}

pub(crate) fn id(group: i32) -> GroupId {
    GroupId::new(group).unwrap()
}

//! Every bug is caught: each wake-up is needed by somebody, and each count by all.

use roadstead_loom::{
    counts,
    injected::{
        Bug::{self, Lost, LostNotify, Torn},
        Clock::Stands,
        inject,
    },
    threads::{self, Await, Plan},
};

const PROGRESS: &str = "store/src/progress.rs";
const QUEUE: &str = "store/src/queue.rs";
const QUOTA: &str = "base/src/flow/atomic_quota.rs";
const ROUNDS: Plan = Plan { items: &[(1, false), (2, false)], awaits: Await::All, ..Plan::CALM };
const VOTE: Plan = Plan { items: &[(1, true)], clock: Stands, awaits: Await::All, ..Plan::CALM };
const BOUND: Plan = Plan {
    items: &[(1, false); 3],
    rounds_max: 2,
    clock: Stands,
    awaits: Await::Each,
    interruptions_max: 2,
    ..Plan::CALM
};

fn threads_with(bug: Bug, file: &'static str, function: &str, what: &str, plan: Plan) {
    inject(bug, file, function, what);
    threads::run("injected", plan);
}

#[test]
#[should_panic = "deadlock"]
fn nobody_says_that_there_is_work() {
    threads_with(LostNotify, QUEUE, "put", "notify_one", ROUNDS);
}

#[test]
#[should_panic = "deadlock"]
fn nobody_says_that_the_queue_stops() {
    threads_with(LostNotify, QUEUE, "stop", "notify_one", ROUNDS);
}

#[test]
#[should_panic = "20 bytes are left"]
fn what_is_done_is_not_subtracted() {
    threads_with(Lost, QUEUE, "done", "fetch_sub", ROUNDS);
}

#[test]
#[should_panic = "less than nothing"]
fn adding_to_the_queue_is_torn() {
    threads_with(Torn, QUEUE, "put", "fetch_add", ROUNDS);
}

#[test]
#[should_panic = "deadlock"]
fn nobody_says_that_the_witness_is_behind() {
    threads_with(LostNotify, PROGRESS, "on_committed", "notify_one", VOTE);
}

#[test]
#[should_panic = "deadlock"]
fn nobody_says_that_the_witness_has_caught_up() {
    threads_with(LostNotify, PROGRESS, "on_witnessed", "notify_one", BOUND);
}

#[test]
#[should_panic = "deadlock"]
fn nobody_says_that_the_witness_thread_has_ended() {
    threads_with(
        LostNotify,
        PROGRESS,
        "witness_ends",
        "notify_one",
        Plan { witness_fails: Some(1), ..BOUND },
    );
}

#[test]
#[should_panic = "deadlock"]
fn nobody_says_that_the_storage_thread_has_ended() {
    threads_with(LostNotify, PROGRESS, "storage_ends", "notify_one", ROUNDS);
}

#[test]
#[should_panic = "are in 2 slots"]
fn two_threads_accept() {
    counts::slots("injected", 2, 2);
}

#[test]
#[should_panic = "left: 1"]
fn a_connection_keeps_its_slot() {
    inject(Lost, "net/src/port/slots.rs", "drop", "fetch_sub");
    counts::slots("injected", 4, 1);
}

#[test]
#[should_panic = "less than nothing"]
fn a_connection_takes_its_slot_in_two_steps() {
    inject(Torn, "net/src/port/slots.rs", "take", "fetch_add");
    counts::slots("injected", 4, 1);
}

#[test]
#[should_panic = "less than nothing"]
fn a_call_takes_in_two_steps() {
    inject(Torn, QUOTA, "charge", "fetch_add");
    counts::quota("injected");
}

#[test]
#[should_panic = "all came back"]
fn a_call_keeps_what_it_took() {
    inject(Lost, QUOTA, "release", "fetch_sub");
    counts::quota("injected");
}

#[test]
#[should_panic = "less than nothing"]
fn answers_are_counted_when_they_have_left() {
    counts::answers("injected", true);
}

#[test]
#[should_panic = "all were taken"]
fn answers_are_not_taken() {
    inject(Lost, QUOTA, "release", "fetch_sub");
    counts::answers("injected", false);
}

#[test]
#[should_panic = "less than nothing"]
fn answers_are_given_in_two_steps() {
    inject(Torn, QUOTA, "charge", "fetch_add");
    counts::answers("injected", false);
}

#[test]
#[should_panic = "left: Some(1)"]
fn a_request_moves_the_target_in_two_steps() {
    inject(Torn, "client/src/target.rs", "rotate", "compare_exchange");
    counts::target("injected");
}

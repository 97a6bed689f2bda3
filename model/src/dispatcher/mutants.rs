//! Bugs of whoever reads frames, keeps mailboxes and starts and stops groups.

use super::{
    decisions::{Decisions, Failure, Full, Registration, Stop, Unrouted, group_id},
    state::Link,
};
use crate::bug::Bug;

const OURS: &str = "a bug class specific to shared ports";

/// All of them; those without invariants are controls.
pub const ALL: &[Bug<Decisions>] = &[
    Bug {
        id: "B-W1",
        mechanism: "a frame of another group goes to the default group because the peer is legacy",
        source: OURS,
        invariants: &["I-W3"],
        put_in: |decisions| {
            decisions.names = |link, group| Some(if link == Link::Legacy { 0 } else { group })
        },
    },
    Bug {
        id: "B-W1-unknown",
        mechanism: "a frame of an unknown group goes to the default group",
        source: OURS,
        invariants: &["I-D1"],
        put_in: |decisions| decisions.unroutable = Unrouted::Default,
    },
    Bug {
        id: "B-W5",
        mechanism: "an unknown group closes the connection, and with it all other groups",
        source: "NuRaft's proposal for a shared port",
        invariants: &["I-D2"],
        put_in: |decisions| decisions.unroutable = Unrouted::Closes,
    },
    Bug {
        id: "B-W5-silent",
        mechanism: "a frame of an unknown group is dropped without a response or a metric",
        source: OURS,
        invariants: &["I-D2"],
        put_in: |decisions| decisions.unroutable = Unrouted::Forgotten,
    },
    Bug {
        id: "B-W6",
        mechanism: "the call that stops a group returns while the handler still drains its mailbox",
        source: OURS,
        invariants: &["I-D7"],
        put_in: |decisions| decisions.stop = Stop::WorksOff,
    },
    Bug {
        id: "B-W7",
        mechanism: "a re-registered group finds its predecessor's messages in its mailbox",
        source: "dragonboat's rule on replica ids; TiKV tombstones, tikv/tikv#10352",
        invariants: &["I-D1"],
        put_in: |decisions| decisions.stop = Stop::Inherited,
    },
    Bug {
        id: "B-W7-late",
        mechanism: "a frame that was routed to one incarnation is put into the mailbox that its \
                    group id has by then",
        source: OURS,
        invariants: &["I-D1"],
        put_in: |decisions| {
            decisions.posts_to = |state, held| {
                let group = group_id(held.frame.names);
                state
                    .registry
                    .groups()
                    .find(|(found, ..)| *found == group)
                    .map(|(_, _, mailbox)| *mailbox)
            }
        },
    },
    Bug {
        id: "B-W8",
        mechanism: "a full mailbox blocks reads from the connection",
        source: OURS,
        invariants: &["I-D4"],
        put_in: |decisions| decisions.full = Full::Waits,
    },
    Bug {
        id: "B-W8-unbounded",
        mechanism: "a mailbox has no bound",
        source: OURS,
        invariants: &["I-D4"],
        put_in: |decisions| decisions.full = Full::Grows,
    },
    Bug {
        id: "B-W8-displaces",
        mechanism: "a full mailbox drops its oldest message without notifying the sender",
        source: OURS,
        invariants: &["I-D2"],
        put_in: |decisions| decisions.full = Full::Displaces,
    },
    Bug {
        id: "B-W10",
        mechanism: "two concurrent registrations of one group id both succeed: check and insert \
                    are not atomic",
        source: "jgroups-extras/jgroups-raft#254; camunda/camunda#5356 (the same race for votes)",
        invariants: &["I-D3"],
        put_in: |decisions| decisions.registration = Registration::LooksFirst,
    },
    Bug {
        id: "B-W10-overlap",
        mechanism: "a group is restarted while it is still being stopped: one incarnation has two \
                    handlers",
        source: "ClickHouse/ClickHouse#118740 (a re-added member keeps its old in-memory state)",
        invariants: &["I-D3"],
        put_in: |decisions| decisions.serial = false,
    },
    Bug {
        id: "B-W12",
        mechanism: "the sender id in a frame is trusted without checking the connection's peer",
        source: "ResilientDB pull request 212; ResilientDB's PBFT",
        invariants: &["DUTY-6"],
        put_in: |decisions| decisions.admits = |_, _| true,
    },
    Bug {
        id: "B-Q08",
        mechanism: "one group's error stops all groups",
        source: "dragonboat#191, #391; openraft#1810; sofa-jraft#830",
        invariants: &["I-D4"],
        put_in: |decisions| decisions.failure = Failure::Spreads,
    },
    Bug {
        id: "B-Q08-connection",
        mechanism: "one group's error closes the connection that all groups share",
        source: "dragonboat#391",
        invariants: &["I-D4"],
        put_in: |decisions| decisions.failure = Failure::Closes,
    },
    Bug {
        id: "B-Q10",
        mechanism: "a message of a removed incarnation is accepted by the group that was recreated \
                    on the same port",
        source: "dragonboat's deployment and replica ids; TiKV tombstones, tikv/tikv#10352; \
            NuRaft#504, #640",
        invariants: &["I-D1"],
        put_in: |decisions| {
            decisions.route =
                |registry, frame| registry.route_any(group_id(frame.names), 0).copied()
        },
    },
    Bug {
        id: "B-Q10-v0",
        mechanism: "a later incarnation of the default group accepts frames without an \
                    incarnation, from a peer that was disconnected when it was created",
        source: "rule 3 of the negotiation, checked at creation only",
        invariants: &["I-D1"],
        put_in: |decisions| {
            decisions.route = |registry, frame| match frame.link {
                Link::Extended => {
                    registry.route(group_id(frame.names), frame.life_id(), 0).copied()
                }
                Link::Legacy | Link::Client => {
                    registry.route_any(group_id(frame.names), 0).copied()
                }
            };
        },
    },
    Bug {
        id: "B-M15-tombstone",
        mechanism: "a removed incarnation of a group is restarted empty: it may vote twice",
        source: "etcd-io/etcd#3504, #10254; dragonboat#354",
        invariants: &["I-D3"],
        put_in: |decisions| decisions.buries = false,
    },
    Bug {
        id: "B-W14",
        mechanism: "the newest message is handled first",
        source: OURS,
        invariants: &["I-D6"],
        put_in: |decisions| decisions.takes = |waiting| waiting.saturating_sub(1),
    },
    Bug {
        id: "control-opens-anew",
        mechanism: "a later incarnation of the default group may start while a legacy peer is \
                    connected: the peer's frames are still refused",
        source: "the routing of version 0 frames isolates incarnations",
        invariants: &[],
        put_in: |decisions| decisions.opens_anew = |_, _| true,
    },
];

//! etcd's interface: beside a real etcd, through `etcdctl`, and of a cluster.

mod accepted;
mod alarms;
mod answer_limits;
mod auth;
mod backup;
mod cluster;
mod compare;
mod deployment;
#[path = "../../../conformance/src/nemesis/faulty_disk.rs"]
mod fault_file;
mod gateway;
mod groups;
mod health;
mod housekeeping;
mod language;
mod leases;
mod locks;
#[path = "../../crates/kv/tests/kv/member.rs"]
#[allow(dead_code, reason = "the language's tests use it; here only requests are parsed")]
mod member;
mod members;
mod memory;
mod odd;
mod permissions;
mod proxy;
mod random;
mod range_stream;
mod recorded;
mod removed;
mod round_trip;
mod router;
#[path = "../../crates/kv/tests/kv/script.rs"]
#[allow(dead_code, unused_macros, unused_imports, reason = "here only requests are parsed")]
mod script;
mod server;
mod sessions;
mod support;
mod tenant_cluster;
mod tenants;
mod transport;
mod users;
mod valve;
mod watch;

use roadstead_harness::protocols;

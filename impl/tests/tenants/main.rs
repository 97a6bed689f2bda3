//! Tenants on real nodes: many key-value stores behind one port, selected by the connection.

mod access;
mod api;
mod archive;
mod backup;
mod commands;
mod expensive;
mod knowledge;
#[path = "../etcd/language.rs"]
#[allow(dead_code, reason = "here only requests are parsed")]
mod language;
mod lifecycle;
mod limits;
#[path = "../../crates/kv/tests/kv/member.rs"]
#[allow(dead_code, reason = "here only requests are parsed")]
mod member;
mod monitoring;
mod purge;
mod quota;
#[path = "../etcd/random.rs"]
mod random;
#[path = "../../crates/kv/tests/kv/script.rs"]
#[allow(dead_code, unused_macros, unused_imports, reason = "here only requests are parsed")]
mod script;
mod settings;
#[path = "../process/small_disk.rs"]
#[allow(dead_code, reason = "here no other file fills them")]
mod small_disk;
mod support;

use roadstead_harness::{cluster, mounts};

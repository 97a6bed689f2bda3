//! The native client: against ports that answer by script, a server of version 0, and the key-value
//! service.

mod kv;
mod legacy;
#[expect(dead_code, reason = "the key-value service's own tests use the rest")]
#[path = "../../crates/kv/tests/kv/member.rs"]
mod member;
#[path = "../../../spec/tests/wire/nuraft_frames/mod.rs"]
mod nuraft_frames;
mod requests;
#[path = "../../crates/net/tests/port/support.rs"]
mod support;

//! etcd's v3 gRPC API, so that etcd's clients and tools work against a group. `docs/use/etcd.md`
//! says what is served and what differs.
//!
//! A call is decoded, the request is translated (`translate`)
//! and handed to its group as any other client's, and the answer is translated back (`answer`,
//! `error`). All of it happens on the connection's thread; other connections may have other ones.
//!
//! The modules form layers, and each imports only from its own and from those below it:
//!
//! | layer | modules |
//! |---|---|
//! | entry points | `routes`, `gateway`, `front`, `services`, `parts` |
//! | background tasks | `history`, `quota`, `upkeep` |
//! | services | `kv`, `watch`, `lease`, `queue`, `users`, `cluster`, `maintenance`, `health` |
//! | what they share | `permission`, `alarms`, `monitor`, `startup`, `settings`, `flags` |
//! | the way to a group | `groups`, `replicas`, `counters` |
//! | the caller | `asked`, `connection`, `limits`, `memory`, `passwords`, `offload` |
//! | messages | `methods`, `translate`, `answer`, `error`, `protobuf` |

#![cfg_attr(
    test,
    allow(
        clippy::disallowed_methods,
        clippy::disallowed_types,
        reason = "tests use the real system"
    )
)]

mod alarms;
mod answer;
mod asked;
mod cluster;
mod connection;
mod counters;
mod error;
mod flags;
mod front;
mod gateway;
mod groups;
mod health;
mod history;
mod kv;
mod lease;
mod limits;
mod maintenance;
mod memory;
mod methods;
mod monitor;
mod offload;
mod parts;
mod passwords;
mod permission;
mod protobuf;
mod queue;
mod quota;
mod replicas;
mod routes;
mod services;
mod settings;
mod startup;
mod translate;
mod upkeep;
mod users;
mod watch;

pub use self::{
    asked::named_group,
    front::{PasswordCheck, json, status},
    gateway::{JSON_PREFIX, json_error, method_of, resolve_alias},
    memory::keeping,
    parts::Etcd,
    routes::router,
    services::{Services, Share},
};

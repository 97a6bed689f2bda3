//! The causes that [`StartError`](super::StartError), [`GroupError`](super::GroupError) and other
//! errors wrap. Most programs only display them.

#[doc(inline)]
pub use {
    roadstead_env::engine::EngineError,
    roadstead_net::port::BindError,
    roadstead_shard::{NotChanged, NotPassedOn},
    roadstead_spec::{
        pbft::{BadParams, epoch::BadRoster},
        raft::{BadConfig, Unchanged},
    },
    roadstead_store::{
        Local, MetaError, OpenError, RegistryError,
        format::FormatError,
        journal::{Damage, JournalError, Verdict},
        record::RecordError,
        space::SpaceError,
        witness::WitnessError,
    },
};

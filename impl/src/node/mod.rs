//! The options, handles and errors of a node and its groups.
//!
//! Start a node by passing [`NodeOptions`] to a [`Launcher`](crate::Launcher). A [`Group`] sends
//! requests to one group, and a [`Handle`] manages the node from any thread.

#[doc(inline)]
pub use roadstead_node::{
    Conditions, Data, Events, Factory, Fatal, Group, GroupError, GroupOptions, Handle, Leadership,
    MemberState, Members, NodeOptions, NotApproved, Observation, Opened, Role, Services,
    StartError, Ticket, TooFewFiles, Typed, TypedGroup, TypedMachine, Watch, explain_trouble,
};
#[doc(inline)]
pub use {
    roadstead_shard::{Condition, Operation, Trouble},
    roadstead_spec::wire::StoreId,
};

pub mod engine;
pub mod error;
pub mod stats;

//! The native client, which sends writes and queries to any group from another process.
//!
//! A [`Client`] keeps one pipelined connection per node, follows each group's leader, and retries
//! until the request times out. A write carries a sequence number, so it is applied at most once
//! however often it is retried; see [`Outcome`]. Writes to group 0 have no sequence number, and are
//! retried only if they were certainly not applied. [`VerifyingClient`] does not trust any single
//! member of a PBFT group. The client works on any tokio runtime, and clones share connections.
//!
//! ```no_run
//! # async fn example() {
//! use roadstead::GroupId;
//! use roadstead::client::{Client, ClientOptions, Outcome};
//!
//! let client = Client::new(ClientOptions::of(["127.0.0.1:7400", "127.0.0.1:7401"]));
//! match client.group(GroupId::new(1).unwrap()).write("a command").await {
//!     Outcome::Committed { index, answer, .. } => println!("entry {index}: {answer:?}"),
//!     Outcome::Rejected { reason } => println!("not applied: {reason}"),
//!     Outcome::Unknown { why } => println!("may have been applied: {why}"),
//! }
//! # }
//! ```

#[doc(inline)]
pub use roadstead_client::{
    Answer, BadMembers, CallFailure, Client, ClientOptions, Consistency, GroupClient, KvClient,
    KvFailure, Members, Outcome, Rejected, ServiceClient, Ticket, Unknown, VerifyingClient,
    WriteFailure,
};

/// The wire protocol's settings in [`ClientOptions`].
pub mod wire {
    #[doc(inline)]
    pub use roadstead_spec::wire::{ClusterId, Limits};
}

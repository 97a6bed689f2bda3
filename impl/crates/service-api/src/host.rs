//! What the APIs need from the node that serves them.

use bytes::Bytes;
use futures_util::future::BoxFuture;
use roadstead_base::response::{Rejection, Response};
use roadstead_env::rt::time::Instant;
use roadstead_kv::LoginAnswer;
use roadstead_spec::{Index, wire::body::Consistency};
use std::{ops::Deref, time::Duration};
use tokio::sync::watch;

/// Time between two attempts of a request.
pub const RETRY_PAUSE: Duration = Duration::from_millis(50);

/// The node's replica of a group. It charges requests to one connection, and does not wait for a
/// leader.
pub trait Replica: Send + Sync {
    /// How long a request may take.
    fn timeout(&self) -> Duration;

    /// Replicates a command. `limit` is the maximum size of its response.
    fn propose(&self, command: Bytes, limit: Option<usize>) -> BoxFuture<'_, Response>;

    /// The same for a query.
    fn query(
        &self,
        query: Bytes,
        consistency: Consistency,
        limit: Option<usize>,
    ) -> BoxFuture<'_, Response>;

    /// A writer with sessions of its own in the client table.
    fn writer(&self) -> Box<dyn Writer>;

    /// The applied index. It ends when the group or the node stops.
    fn follow(&self) -> BoxFuture<'_, Option<watch::Receiver<Index>>>;

    /// Checks a password with the group's users, and returns a token.
    fn login(&self, user: String, password: String) -> Login;

    /// Whether a transaction that was accepted before gets an error instead of its hash.
    fn refuses_duplicates(&self, generation: u64) -> bool;
}

/// A password that is being checked.
pub type Login = BoxFuture<'static, Result<LoginAnswer, Rejection>>;

/// Sends numbered commands.
pub trait Writer: Send + Sync {
    /// Retries across changes of leader until `deadline`, with one number for all attempts.
    fn write_once<'a>(&'a self, command: &'a [u8], deadline: Instant) -> BoxFuture<'a, Response>;
}

/// The code and the reason with which a WebSocket is closed.
pub type Closed = (u16, &'static str);

/// The text messages of a WebSocket.
pub trait Socket: Send {
    /// A received message.
    type Text: Deref<Target = str> + Send;

    /// The client's next message. It may be cancelled.
    fn next(&mut self) -> impl Future<Output = Result<Self::Text, Closed>> + Send;

    /// Fails if the client does not read.
    fn send(&mut self, text: String) -> impl Future<Output = Result<(), Closed>> + Send;

    /// Tells the client why the connection ends.
    fn close(self, why: Closed) -> impl Future<Output = ()> + Send;
}

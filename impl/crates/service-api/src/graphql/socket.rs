//! GraphQL subscriptions over a WebSocket. Source: graphql-ws's protocol `graphql-transport-ws`.
//!
//! async-graphql's own loop is not used: it accepts any number of subscriptions, and runs them
//! before [`limits`] has checked them.

use super::{Group, error, ledger, limits};
use crate::host::{Closed, Socket};
use async_graphql::{Request, ServerResult, http::ClientMessage};
use futures_util::{
    StreamExt,
    stream::{self, AbortHandle, BoxStream, SelectAll},
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, convert::Infallible, sync::Arc};

/// The WebSocket subprotocol.
pub const PROTOCOL: &str = "graphql-transport-ws";
/// Subscriptions of one connection.
const SUBSCRIPTIONS_MAX: usize = 16;
/// The largest message that a client may send.
pub const MESSAGE_BYTES_MAX: usize = 2 * limits::QUERY_BYTES_MAX;
/// A byte of a request takes so many while it runs.
const PARSED: usize = 128;

/// Serves a ledger's subscriptions until the socket is closed.
pub async fn serve(group: Group, socket: impl Socket) {
    let (running, answers) = Default::default();
    let mut connection = Connection { group, socket, is_open: false, running, answers };
    let Err(closed) = connection.talk().await;
    connection.socket.close(closed).await;
}

struct Connection<S> {
    group: Group,
    socket: S,
    /// Whether the client has sent `connection_init`.
    is_open: bool,
    running: BTreeMap<String, AbortHandle>,
    /// By subscription; `None` is its last.
    answers: SelectAll<BoxStream<'static, (String, Option<async_graphql::Response>)>>,
}

impl<S: Socket> Connection<S> {
    async fn talk(&mut self) -> Result<Infallible, Closed> {
        loop {
            let answer = tokio::select! {
                biased;
                text = self.socket.next() => self.hear(&text?)?,
                Some((id, answer)) = self.answers.next() => Some(self.next(&id, answer)),
            };
            if let Some(answer) = answer {
                self.socket.send(answer.to_string()).await?;
            }
        }
    }

    fn hear(&mut self, text: &str) -> Result<Option<Value>, Closed> {
        Ok(
            match ClientMessage::from_bytes(text)
                .map_err(|_| (4400, "invalid GraphQL WebSocket message"))?
            {
                ClientMessage::ConnectionInit { .. } => {
                    self.is_open = true;
                    Some(json!({"type": "connection_ack"}))
                }
                ClientMessage::Start { .. } if !self.is_open => return Err((4401, "Unauthorized")),
                ClientMessage::Start { id, .. } if self.running.contains_key(&id) => {
                    return Err((4409, "a subscription with this id already exists"));
                }
                ClientMessage::Start { id, payload } => {
                    let refused = self.subscribe(id.clone(), payload, text.len()).err();
                    refused.map(|why| json!({"type": "error", "id": id, "payload": [why]}))
                }
                ClientMessage::Stop { id } => {
                    self.running.remove(&id).iter().for_each(AbortHandle::abort);
                    None
                }
                ClientMessage::Ping { .. } => Some(json!({"type": "pong"})),
                ClientMessage::Pong { .. } | ClientMessage::ConnectionTerminate => None,
            },
        )
    }

    fn subscribe(&mut self, id: String, request: Request, bytes: usize) -> ServerResult<()> {
        if self.running.len() >= SUBSCRIPTIONS_MAX {
            return Err(error(format!(
                "a connection may have at most {SUBSCRIPTIONS_MAX} subscriptions"
            )));
        }
        let group = Arc::new(self.group.sibling());
        let held = group.hold(bytes * PARSED).map_err(error)?;
        let answers = ledger::SCHEMA.execute_stream(limits::admit(request, bytes, &group)?);
        let answers = answers.map(move |answer| {
            let (answer, _held) = (limits::whole(answer, &group), &held);
            group.renew();
            Some(answer)
        });
        let (answers, abort) = stream::abortable(answers.chain(stream::iter([None])));
        self.running.insert(id.clone(), abort);
        self.answers.push(answers.map(move |answer| (id.clone(), answer)).boxed());
        Ok(())
    }

    fn next(&mut self, id: &str, answer: Option<async_graphql::Response>) -> Value {
        let Some(answer) = answer else {
            self.running.remove(id);
            return json!({"type": "complete", "id": id});
        };
        json!({"type": "next", "id": id, "payload": answer})
    }
}

//! GraphQL subscriptions over a WebSocket. Source: graphql-ws's protocol `graphql-transport-ws`.
//!
//! async-graphql's own loop is not used: it accepts any number of subscriptions, and runs them
//! before [`limits`] has checked them.

use super::{Group, error, ledger, limits};
use crate::error::ApiError;
use async_graphql::{Request, ServerResult, http::ClientMessage};
use axum::{
    extract::{
        WebSocketUpgrade,
        ws::{CloseFrame, Message, WebSocket},
    },
    response::Response,
};
use futures_util::{
    StreamExt,
    stream::{self, AbortHandle, BoxStream, SelectAll},
};
use serde_json::{Value, json};
use std::{collections::BTreeMap, sync::Arc};
use tokio::time::{Instant, interval_at, timeout};

/// Subscriptions of one connection.
const SUBSCRIPTIONS_MAX: usize = 16;
const MESSAGE_BYTES_MAX: usize = 2 * limits::QUERY_BYTES_MAX;
/// A byte of a request takes so many while it runs.
const PARSED: usize = 128;

/// The code and the reason with which a connection is closed.
type Closed = (u16, &'static str);

pub(super) fn accept(group: Group, upgrade: WebSocketUpgrade) -> Result<Response, ApiError> {
    group.spend(2 * MESSAGE_BYTES_MAX)?;
    let upgrade = upgrade
        .protocols(["graphql-transport-ws"])
        .read_buffer_size(4096)
        .max_frame_size(MESSAGE_BYTES_MAX)
        .max_message_size(MESSAGE_BYTES_MAX);
    Ok(upgrade.on_upgrade(|socket| async {
        let host = Arc::clone(&group.host);
        let (running, answers) = Default::default();
        let _ = host
            .aside(Connection { group, socket, is_open: false, running, answers }.serve())
            .await;
    }))
}

struct Connection {
    group: Group,
    socket: WebSocket,
    /// Whether the client has sent `connection_init`.
    is_open: bool,
    running: BTreeMap<String, AbortHandle>,
    /// By subscription; `None` is its last.
    answers: SelectAll<BoxStream<'static, (String, Option<async_graphql::Response>)>>,
}

impl Connection {
    async fn serve(mut self) {
        if let Err((code, reason)) = self.talk().await {
            let _ =
                self.send(Message::Close(Some(CloseFrame { code, reason: reason.into() }))).await;
        }
    }

    async fn talk(&mut self) -> Result<(), Closed> {
        let (period, mut leaving) =
            (self.group.host.read_timeout, self.group.visitor.leaving.clone());
        let (mut pings, mut heard) = (interval_at(Instant::now() + period, period), Instant::now());
        loop {
            let answer = tokio::select! {
                message = self.socket.recv() => {
                    heard = Instant::now();
                    match message {
                        Some(Ok(Message::Text(text))) => self.hear(text.as_str())?,
                        Some(Ok(_)) => None,
                        Some(Err(_)) | None => return Ok(()),
                    }
                }
                Some((id, answer)) = self.answers.next() => Some(self.next(&id, answer)),
                _ = pings.tick() => {
                    if heard.elapsed() > 3 * period {
                        return Err((4408, "no sign of life"));
                    }
                    self.send(Message::Ping(Default::default())).await.map(|()| None)?
                }
                _ = leaving.changed() => return Err((1001, "the node is shutting down")),
            };
            if let Some(text) = answer.map(|answer| answer.to_string()) {
                let _held = self.group.hold(text.len()).map_err(|_| (1013, "busy; try again"))?;
                self.send(Message::text(text)).await?;
            }
        }
    }

    async fn send(&mut self, message: Message) -> Result<(), Closed> {
        let sent = timeout(self.group.host.read_timeout, self.socket.send(message)).await;
        sent.ok().and_then(Result::ok).ok_or((1008, "the client does not read"))
    }

    fn hear(&mut self, text: &str) -> Result<Option<Value>, Closed> {
        Ok(
            match ClientMessage::from_bytes(text)
                .map_err(|_| (4400, "no message of this protocol"))?
            {
                ClientMessage::ConnectionInit { .. } => {
                    self.is_open = true;
                    Some(json!({"type": "connection_ack"}))
                }
                ClientMessage::Start { .. } if !self.is_open => return Err((4401, "Unauthorized")),
                ClientMessage::Start { id, .. } if self.running.contains_key(&id) => {
                    return Err((4409, "a subscriber with this id exists"));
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
                "a connection has at most {SUBSCRIPTIONS_MAX} subscriptions"
            )));
        }
        let Group { host, visitor, .. } = &self.group;
        let group = Arc::new(Group::new(Arc::clone(host), self.group.id, visitor.clone()));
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

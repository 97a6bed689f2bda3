//! JSON-RPC over a WebSocket, with `eth_subscribe`.

use super::{
    error::{Error, METHOD_NOT_FOUND},
    feed::{Feed, Id, Kind},
    params::Params,
    session::Session,
};
use crate::{
    group::parsed_bytes,
    host::{Closed, Socket},
};
use roadstead_env::rt::time::{Instant, sleep_until, timeout};
use std::{collections::BTreeMap, convert::Infallible, time::Duration};

/// Subscriptions of one connection. ethers makes one for each event that it listens to.
const ETH_SUBSCRIPTIONS_MAX: usize = 128;
/// New blocks are gathered for so long, so a busy group is not asked once for each.
const GATHER: Duration = Duration::from_millis(50);
/// Time between two looks at an idle group, for which an empty block may be due.
const IDLE_LOOK: Duration = Duration::from_secs(1);
/// How often the leader is asked: a member that is cut off must not look like an idle chain.
const CONFIRM: Duration = Duration::from_secs(10);

const UNAVAILABLE: Closed =
    (1013, "the group is unavailable on this node; connect to another node");

impl Session {
    fn subscriptions(&mut self) -> Result<&mut BTreeMap<Id, Feed>, Error> {
        let why = "notifications not supported; open a WebSocket at this path";
        self.subscriptions.as_mut().ok_or_else(|| Error::new(METHOD_NOT_FOUND, why))
    }

    pub(super) async fn subscribe(&mut self, params: Params<'_>) -> Result<Id, Error> {
        if self.subscriptions()?.len() >= ETH_SUBSCRIPTIONS_MAX {
            let most = ETH_SUBSCRIPTIONS_MAX;
            return Err(Error::limit(format!(
                "a connection may have at most {most} subscriptions"
            )));
        }
        let kind = match &*params.get::<String>(0)? {
            "newHeads" => Kind::Headers,
            "logs" if params.0[1].is_null() => Kind::Logs(Default::default()),
            "logs" => Kind::Logs(self.filter(params, 1).await?),
            "newPendingTransactions" => params.only_hashes(1).map(|()| Kind::TransactionHashes)?,
            _ => {
                return Err(Error::invalid(
                    "unsupported subscription type; use newHeads, logs or newPendingTransactions",
                ));
            }
        };
        let (id, feed) = self.feed(kind).await?;
        self.subscriptions()?.insert(id, feed);
        Ok(id)
    }

    pub(super) fn unsubscribe(&mut self, id: Id) -> Result<bool, Error> {
        let removed = self.subscriptions()?.remove(&id);
        removed.map(|_| true).ok_or_else(|| Error::refused("subscription not found"))
    }

    /// Serves a WebSocket until it is closed.
    pub async fn serve(mut self, mut socket: impl Socket) {
        self.subscriptions = Some(BTreeMap::new());
        let Err(closed) = self.talk(&mut socket).await;
        drop(self);
        socket.close(closed).await;
    }

    async fn talk(&mut self, socket: &mut impl Socket) -> Result<Infallible, Closed> {
        let mut applied = self.group.replica.follow().await.ok_or(UNAVAILABLE)?;
        let (mut looked, mut confirmed, mut is_behind) = (Instant::now(), Instant::now(), false);
        loop {
            self.group.renew();
            let news = async {
                if !is_behind {
                    sleep_until(looked + GATHER).await;
                    let left = IDLE_LOOK.saturating_sub(looked.elapsed());
                    timeout(left, applied.changed()).await.unwrap_or(Ok(())).ok()?;
                }
                Some(())
            };
            tokio::select! {
                biased;
                message = socket.next() => {
                    let message = message?;
                    self.group.spend(parsed_bytes(message.as_bytes())).map_err(|_| (1013, "the node is busy; try again"))?;
                    if let Some(answer) = self.answer(message.as_bytes()).await {
                        socket.send(answer.to_string()).await?;
                    }
                }
                runs = news => {
                    runs.ok_or(UNAVAILABLE)?;
                    if confirmed.elapsed() >= CONFIRM {
                        (self.member.seen, confirmed) = (None, Instant::now());
                    }
                    let mut feeds = self.subscriptions.take().unwrap_or_default();
                    is_behind = self.notify(socket, &mut feeds).await?;
                    (self.subscriptions, looked) = (Some(feeds), Instant::now());
                }
            }
        }
    }

    /// Sends a page of each. Says whether more is there.
    async fn notify(
        &mut self,
        socket: &mut impl Socket,
        feeds: &mut BTreeMap<Id, Feed>,
    ) -> Result<bool, Closed> {
        if feeds.is_empty() {
            return Ok(false);
        }
        let wants_blocks = feeds.values().any(|it| matches!(it.kind, Kind::Headers));
        let latest = if wants_blocks { self.head().await } else { self.latest().await };
        let latest = latest.map_err(|_| UNAVAILABLE)?;
        for (id, feed) in feeds.iter_mut().filter(|(_, feed)| feed.next <= latest) {
            let page = self.page(&feed.kind, feed.next, latest).await;
            let (changes, next) = page.map_err(|_| UNAVAILABLE)?;
            for change in changes {
                let params = format!(r#"{{"subscription":"{id:#x}","result":{change}}}"#);
                let head = r#""jsonrpc":"2.0","method":"eth_subscription""#;
                socket.send(format!(r#"{{{head},"params":{params}}}"#)).await?;
            }
            feed.next = next;
            self.group.renew();
        }
        Ok(feeds.values().any(|feed| feed.next <= latest))
    }
}

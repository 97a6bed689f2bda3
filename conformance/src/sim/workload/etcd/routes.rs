//! Adds a route with a rolling restart. No node may serve its keys from a group that lacks one.

use super::{
    Etcd, Space, chance,
    connection::Session,
    error::Error,
    keys::call,
    model::Reply,
    pause,
    requests::{below, delete, put, read},
};
use crate::sim::{
    plan::{FaultKind, MILLI, Micros, SECOND},
    tally::Check,
    workload::{check, now, retry, think, with_cluster},
    world,
};
use bytes::Bytes;
use roadstead_base::hex;
use roadstead_proto::etcdserverpb::request_op::Request;

/// It moves from the default group to the routed one.
pub(super) const PREFIX: &str = "/c/";

/// When the configuration files are edited.
const EDITED: Micros = 3 * SECOND;

/// Whether a node that starts now has the new route.
pub(super) fn is_configured() -> bool {
    world::with(|it| it.now()) >= EDITED
}

impl Session<'_> {
    /// A request that either group may serve.
    async fn send_routed(&mut self, request: Request) -> Result<Reply, Error> {
        if matches!(request, Request::RequestPut(_)) {
            self.etcd.spaces.iter().for_each(|it| it.allow(request.clone()));
        }
        Ok(self.call("kv", &[], async |it| call(it, request).await).await?.1)
    }
}

impl Etcd {
    pub(super) async fn add_route(&self) {
        let nodes = with_cluster(|it| it.plan.members());
        for node in &nodes {
            let at = EDITED + Micros::from(node.0) * 700 * MILLI;
            with_cluster(|it| it.inflict(at - it.now, 300 * MILLI, *node, FaultKind::Restart));
        }
        // The route takes effect by itself only if the old group has none of its keys.
        pause(super::pick(&[0, 4_500, 6_500])).await;
        let mut written = Vec::new();
        while think(300).await {
            let (mut session, key) =
                (self.session(), Bytes::from(format!("{PREFIX}{}", self.unique())));
            if chance(3) {
                written.extend(session.send_routed(put(&key, key.clone(), 0)).await.map(|_| key));
            } else if let Ok(found) = session.send_routed(read(below(PREFIX))).await {
                let holds = written.iter().all(|key| found.kvs().iter().any(|it| it.key == key));
                check(Check::EtcdRoute, holds, || {
                    format!("node {} hides some of {written:?}", session.node)
                });
            }
        }
        let mut old = self.session().in_group(self.spaces[0].group);
        for node in nodes {
            retry(async || {
                // An activation that has timed out may take effect late, and in only one group.
                self.session().disarm().await?;
                old.send(&self.spaces[0], delete(below(PREFIX))).await.ok()?;
                self.session_at(node).send_routed(read(below(PREFIX))).await.ok()
            })
            .await;
        }
    }

    /// What a node tells group-aware clients.
    pub(super) async fn check_routes(&self, space: &Space) -> Result<(), Error> {
        let (begun, (key, end)) = (now(), below(space.prefix));
        let (path, field) =
            if chance(2) { ("route", "/group") } else { ("routes", "/parts/0/group") };
        let path = format!("/v1/{path}?range={},{}", hex::encode(&key), hex::encode(&end));
        let (code, body) =
            self.session().call("route", &[], async |it| it.get(&path).await).await?;
        let holds = body.pointer(field).is_some_and(|it| *it == space.group)
            || (code == 503 && !self.is_calm(begun));
        check(Check::EtcdRoute, holds, || format!("{path} returns {code}: {body}"));
        Ok(())
    }
}

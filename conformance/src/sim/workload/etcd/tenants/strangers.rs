//! Clients with a wrong name, or with another tenant's credentials. None may be served.

use super::{
    PREFIX, Workload,
    tenant::{check_discretion, host},
};
use crate::sim::{
    tally::Check,
    workload::{
        check, draw,
        etcd::{
            GROUPS,
            connection::{PATIENCE, authenticate, choose_node},
            keys::call,
            pick,
            requests::{below, read},
            transport::{Channel, Encoding},
        },
        think,
    },
};
use roadstead_env::rt::time::timeout;

impl Workload {
    pub(super) async fn run_strangers(&self) {
        while think(500).await && self.has_time() {
            let _ = timeout(PATIENCE, Box::pin(self.visit())).await;
        }
    }

    async fn visit(&self) -> Option<()> {
        let (node, tenants) = (choose_node(), self.tenants.borrow().clone());
        let mut channel = Channel::connect(node, pick(&[Encoding::Plain, Encoding::Json])).await?;
        // A request that fell back to the default group would be served there.
        self.etcd.token.borrow().clone().map(|it| channel.metadata.insert("token", it));
        if tenants.is_empty() || draw(0..5) == 0 {
            let name = pick(&["nobody", "alph", "x.alpha", "-"]);
            let is_served = is_served(name, channel).await;
            check(Check::Stranger, !is_served, || format!("node {node} serves the name {name}"));
            return Some(());
        }
        let (own, other) = (pick(&tenants), pick(&tenants));
        own.token.borrow().clone().map(|it| channel.metadata.insert("token", it));
        let (what, is_served) = match draw(0..8) {
            0 => {
                let group = pick(&[GROUPS[0].0, other.group.get()]);
                channel.metadata.insert("roadstead-group", group.into());
                ("names a group", is_served(own.name, channel).await)
            }
            1 => {
                channel.metadata.insert("roadstead-group", own.group.get().into());
                ("uses no server name", call(channel, read(below(PREFIX))).await.is_ok())
            }
            _ if own.group == other.group || !other.is_protected.get() => return None,
            2 => {
                let channel = channel.with_host(host(other.name));
                let token = authenticate(&channel, &own.password()).await;
                ("logs in", matches!(token, Ok(Some(_))) && !other.may_have_successor.get())
            }
            _ => {
                let is_served = is_served(other.name, channel).await;
                ("shows its token", is_served && !other.may_have_successor.get())
            }
        };
        check(Check::Stranger, !is_served, || {
            format!("node {node} serves a client of {own} that {what} (beside {other})")
        });
        Some(())
    }
}

async fn is_served(name: &str, channel: Channel) -> bool {
    let result = call(channel.with_host(host(name)), read(below(PREFIX))).await;
    result.inspect_err(|status| check_discretion(name, status)).is_ok()
}

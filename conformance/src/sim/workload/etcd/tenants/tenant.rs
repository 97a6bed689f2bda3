//! What clients may expect of one tenant. It follows from the operator's calls and their
//! acknowledgements alone, never from a node's state.

use super::{DOMAIN, NAMES};
use crate::sim::{
    plan::Micros,
    tally::Check,
    workload::{
        check,
        etcd::{
            conditions::disk_was_full,
            connection::authenticate,
            error::Error,
            keys::call,
            requests::{below, read},
            transport::Channel,
        },
        now,
    },
};
use hyper::header::HeaderValue;
use roadstead_spec::GroupId;
use std::{
    cell::{Cell, RefCell},
    fmt,
};
use tonic::Status;

/// One generation of a name.
#[derive(Default)]
pub(in crate::sim) struct Tenant {
    pub(super) name: &'static str,
    pub(super) id: u64,
    pub(super) group: GroupId,
    pub(super) is_pbft: bool,
    pub(super) has_users: bool,
    /// Whether authentication is known to be enabled.
    pub(super) is_protected: Cell<bool>,
    pub(super) token: RefCell<Option<HeaderValue>>,
    /// A suspension or deletion of this name was requested. A stale node may report it much later.
    pub(super) may_deny: Cell<bool>,
    /// When its suspension, deletion or successor was acknowledged, and the check for that.
    pub(super) closed: Cell<Option<(Micros, Check)>>,
    /// The name may lead to the next generation.
    pub(super) may_have_successor: Cell<bool>,
    /// When a small quota was acknowledged, and its bytes.
    pub(super) quota: Cell<Option<(Micros, u64)>>,
    /// Requests that begin before this may find a small quota.
    pub(super) may_be_full_until: Cell<Micros>,
}

impl fmt::Display for Tenant {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "tenant {} (group {})", self.name, self.group)
    }
}

impl Tenant {
    pub(super) fn password(&self) -> String {
        format!("secret of {}", self.group)
    }

    /// Binds a new connection to this generation, before it carries any write.
    pub(in crate::sim::workload::etcd) async fn enter(&self, channel: Channel) -> Option<Channel> {
        let begun = now();
        let entered = self.log_in(channel.with_host(host(self.name))).await;
        if self.may_have_successor.get() {
            return None;
        }
        self.judge_access(begun, entered.is_ok());
        let judge = |status: &Status| {
            let error = Error::of(status);
            tracing::debug!(%status, "cannot enter {self}");
            self.note_failure(status);
            // The first login after a restore writes a new key for tokens.
            let is_fault = matches!(error, Error::Unknown | Error::Unserved)
                || (error == Error::NoSpace && self.has_users && disk_was_full());
            check(Check::EtcdError, is_fault || self.explains(error, begun), || {
                format!("nothing explains why a client cannot enter {self}: {status}")
            });
        };
        entered.inspect_err(judge).ok()
    }

    async fn log_in(&self, mut channel: Channel) -> tonic::Result<Channel> {
        let mut token = self.token.borrow().clone();
        if self.has_users && token.is_none() {
            token = authenticate(&channel, &self.password()).await?;
            self.token.replace(token.clone());
        }
        token.map(|it| channel.metadata.insert("token", it));
        // A stale node may choose the predecessor, but that serves no linearizable read.
        call(channel.clone(), read(below("/nothing"))).await?;
        Ok(channel)
    }

    /// For a write or a linearizable read that has just ended.
    pub(in crate::sim) fn judge_access(&self, begun: Micros, is_served: bool) {
        if let Some((since, kind)) = self.closed.get().filter(|it| it.0 <= begun) {
            check(kind, !is_served, || {
                format!("{self} was closed at {since} µs, and serves a request of {begun} µs")
            });
        }
    }

    /// The small quota that has been in force since then, if any.
    pub(in crate::sim) fn quota_since(&self, begun: Micros) -> Option<u64> {
        self.quota.get().filter(|it| it.0 <= begun).map(|it| it.1)
    }

    pub(in crate::sim::workload::etcd) fn explains(&self, error: Error, begun: Micros) -> bool {
        match error {
            Error::NoTenant | Error::TenantClosed => self.may_deny.get(),
            Error::NoSpace => begun < self.may_be_full_until.get(),
            Error::Unauthenticated => self.has_users,
            _ => false,
        }
    }

    pub(in crate::sim) fn note_failure(&self, status: &Status) {
        check_discretion(self.name, status);
        if Error::of(status) == Error::Unauthenticated {
            self.token.take();
        }
    }
}

pub(super) fn host(name: &str) -> String {
    format!("{name}.{DOMAIN}")
}

/// An error for a client of this name must name no other tenant, and no group.
pub(super) fn check_discretion(name: &str, status: &Status) {
    let text = status.message();
    let names_tenant = NAMES.iter().any(|other| *other != name && text.contains(other));
    let names_group = text.split("group ").skip(1).any(|it| it.starts_with(char::is_numeric));
    check(Check::Discretion, !names_tenant && !names_group, || {
        format!("a client of {name} is told {text:?}")
    });
}

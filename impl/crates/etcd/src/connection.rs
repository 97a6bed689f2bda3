//! What a request knows of its connection: its accounts, its certificate, and its tenant's limits.

use super::{
    limits::Limiter,
    memory::{Accounts, SMALL_ANSWER_BYTES},
    methods::WAITING,
    passwords::Passwords,
};
use roadstead_base::flow::{Account, AtomicQuota};
use roadstead_cluster::usage::Memory;
use roadstead_net::tls::ClientName;
use roadstead_node::Handle;
use roadstead_spec::tenant::{Fingerprint, Policy};
use std::sync::Arc;

/// What each request carries of its connection. Cheap to clone.
#[derive(Clone, Debug)]
pub(super) struct Connection {
    accounts: Arc<Accounts>,
    /// The user that the connection's certificate names.
    pub(super) client: Option<ClientName>,
    /// The largest answer that this request can deliver.
    pub(super) answer_bytes_max: usize,
    /// Its part of its tenant's limits, if it has a tenant.
    pub(super) limiter: Option<Arc<Limiter>>,
}

impl std::ops::Deref for Connection {
    type Target = Accounts;

    fn deref(&self) -> &Accounts {
        &self.accounts
    }
}

impl Connection {
    /// The account that an open call is charged to.
    pub(super) fn account_of(&self, method: &str) -> &Account {
        if WAITING.contains(&method) { &self.waiting } else { &self.calls }
    }

    /// The largest answer that is worth building now; `None` if the service's own limit decides.
    pub(super) fn answer_limit(&self) -> Option<usize> {
        let available = self.calls.available().max(SMALL_ANSWER_BYTES);
        Some(self.answer_bytes_max.min(available)).filter(|it| *it < roadstead_kv::ANSWER_BYTES_MAX)
    }

    /// Slows down a flood of health probes. They are not charged, since a busy tenant is healthy.
    pub(super) async fn pace_probe(&self) {
        if let Some(limiter) = &self.limiter {
            limiter.pace().await;
        }
    }

    /// The limiter, if the connection is charged to a tenant.
    pub(super) fn charged(&self) -> Option<&Arc<Limiter>> {
        self.limiter.as_ref().filter(|it| !it.is_guest())
    }

    /// Selects the accounts for one call.
    pub(super) fn select_accounts(&mut self, method: &str) {
        if let Some(limiter) = self.charged() {
            self.accounts = Arc::clone(limiter.accounts_of(method));
        }
    }
}

/// The quotas of a node, with which each connection has its accounts.
#[derive(Clone, Debug)]
pub(super) struct Quotas {
    /// Memory of all calls.
    pub(super) calls: AtomicQuota,
    /// Memory of all watches.
    pub(super) watches: AtomicQuota,
    pub(super) passwords: Arc<Passwords>,
}

impl Quotas {
    /// For a new connection, whose certificate names `client`.
    pub(super) fn open(&self, client: Option<ClientName>) -> Connection {
        let accounts = Arc::new(Accounts {
            calls: self.calls.account(),
            waiting: self.calls.account(),
            watches: self.watches.account(),
            passwords: self.passwords.account(),
        });
        let answer_bytes_max = roadstead_kv::ANSWER_BYTES_MAX;
        Connection { accounts, client, answer_bytes_max, limiter: None }
    }

    /// Puts a connection under a tenant's limits.
    pub(super) fn limit(
        &self,
        handle: &Handle,
        connection: &Connection,
        policy: &Policy,
        certificate: Option<Fingerprint>,
    ) -> Connection {
        let allowance =
            handle.internal().allowance_of(policy, || Memory::new(&self.calls, &self.watches));
        let passwords = self.passwords.of_guest(&allowance.guest_logins);
        let accounts = Arc::new(Accounts { passwords, ..Accounts::clone(connection) });
        let passwords = self.passwords.of_tenant(&allowance.logins);
        let conversions = Arc::clone(&handle.internal().tenants().conversions);
        let limiter = Limiter::new(allowance, certificate, passwords, conversions);
        Connection { limiter: Some(Arc::new(limiter)), accounts, ..connection.clone() }
    }
}

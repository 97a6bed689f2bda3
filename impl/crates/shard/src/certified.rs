//! Checks that a native client's command names the user of the certificate that it has shown.
//! Otherwise only nodes may attribute a command to a certificate's user. The node cannot add the
//! name itself: clients of PBFT groups sign their commands.

use crate::io::ReplyTo;
use bytes::Bytes;
use roadstead_base::frame::ConnId;
use std::collections::BTreeMap;

/// By connection: how the commands of its user begin.
#[derive(Debug, Default)]
pub(crate) struct Certified(BTreeMap<ConnId, Bytes>);

impl Certified {
    /// Whether a command names the user of its own connection.
    pub(crate) fn covers(&self, from: ReplyTo, command: &[u8]) -> bool {
        let ReplyTo::Client { conn, .. } = from else { return false };
        self.0.get(&conn).is_some_and(|start| command.starts_with(start))
    }

    pub(crate) fn insert(&mut self, conn: ConnId, prefix: impl FnOnce() -> Bytes) {
        self.0.entry(conn).or_insert_with(prefix);
    }

    pub(crate) fn gone(&mut self, conn: ConnId) {
        self.0.remove(&conn);
    }
}

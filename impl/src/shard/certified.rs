//! Native clients with a certificate. Only nodes may say that a command is of a certificate's user;
//! but a client may say so of the certificate that it has shown to this node. The node cannot add
//! the name itself: clients of PBFT groups sign their commands.

use super::{Shard, io::ReplyTo};
use crate::{
    port::ConnId,
    service::kv::{Asker, Request},
    tls::ClientName,
};
use bytes::Bytes;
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

    pub(super) fn gone(&mut self, conn: ConnId) {
        self.0.remove(&conn);
    }
}

impl Shard {
    /// The client on this connection has shown the certificate of this user.
    pub(crate) fn certify(&mut self, conn: ConnId, user: &ClientName) {
        self.ctx.certified.0.entry(conn).or_insert_with(|| {
            // A sweep is its number alone, in the last byte.
            let sweep = Request::Sweep.encode_for(&Asker::Certificate(user.to_string()));
            sweep.slice(..sweep.len() - 1)
        });
    }
}

//! Admits a native client to a group, and authenticates it: by its certificate, or by a user's password.
//!
//! A frame `login` is answered here, and never reaches the shard: passwords stay out of its queues
//! and records.

use super::{Port, connection::Connection, inner::Inner};
use crate::{
    access::Credentials,
    tls::{ClientName, Proof},
};
use bytes::Bytes;
use roadstead_base::{
    close::CloseReason,
    frame::{ConnId, Frame},
    response::{Rejection, Response},
};
use roadstead_spec::{
    GroupId, Index, Term,
    wire::{
        ExtendedHeader, Header, MessageType,
        body::{ClientRequest, Consistency, Operation},
    },
};
use std::{collections::BTreeMap, pin::Pin};

/// Checks a password with the users of a group, and gives the bytes of the answer.
pub type LoginHandler = Box<dyn Fn(GroupId, Consistency, Credentials) -> Checking>;
type Checking = Pin<Box<dyn Future<Output = Result<Bytes, Rejection>>>>;

/// Admits native clients by the node's copy of the catalog.
pub trait ClientGuard {
    /// Whether a group serves a client that has proven this, and that is or is not local. `None`:
    /// the node cannot tell.
    fn admits(&self, proof: &Proof, is_local: bool, group: GroupId) -> Option<bool>;

    /// Brings the copy up to date, and returns whether that has succeeded.
    fn refresh(&self) -> Pin<Box<dyn Future<Output = bool> + '_>>;
}

/// Why a login is refused where nobody can check a password.
pub const NO_PASSWORDS: &str =
    "password login is not supported: this node was built without the cargo feature `etcd`";

impl Port {
    /// Has `handler` answer logins from now on; a second call does nothing.
    pub fn serve_logins(&self, handler: LoginHandler) {
        let _ = self.inner.login.set(handler);
    }

    /// Has `guard` check each request from now on; a second call does nothing.
    pub fn guard_clients(&self, guard: Box<dyn ClientGuard>) {
        let _ = self.inner.guard.set(guard);
    }

    /// The user that a client's certificate names.
    pub fn client_name(&self, conn: ConnId) -> Option<ClientName> {
        self.inner.clients.borrow().get(&conn)?.client.get().cloned()
    }
}

/// Takes the refused requests and the logins out of a client's frames, and answers them. Nothing is
/// read from the connection meanwhile, so it has one password checked at a time.
pub(super) async fn answer(
    inner: &Inner,
    connection: &Connection,
    (proof, is_local): (&Proof, bool),
    frames: &mut Vec<Frame>,
) -> Result<(), CloseReason> {
    let guard = inner.guard.get();
    let admits = |group| guard.map_or(Some(true), |it| it.admits(proof, is_local, group));
    let mut taken = Vec::new();
    frames.retain(|frame| {
        let (group, kind) = match &frame.header {
            Header::Extended(it) => (it.group, it.message_type),
            Header::LegacyRequest(it) => (GroupId::DEFAULT, it.message_type),
            Header::LegacyResponse(_) => return true,
        };
        let is_request = matches!(kind, MessageType::ClientRequest | MessageType::Login);
        let admitted = if is_request { admits(group) } else { Some(true) };
        let passes = admitted == Some(true) && kind != MessageType::Login;
        taken.extend((!passes).then(|| (frame.clone(), admitted)));
        passes
    });
    // A refusal is final, and the group may just have become public.
    let is_current = match guard {
        Some(guard) if taken.iter().any(|it| it.1 == Some(false)) => guard.refresh().await,
        _ => false,
    };
    for (frame, admitted) in taken {
        // NuRaft's header has no room for a reason.
        let Header::Extended(header) = frame.header else {
            let place = "from a client of a group that is not public";
            return Err(CloseReason::OutOfPlace { what: MessageType::ClientRequest, place });
        };
        let group = header.group;
        let checked = if admitted == Some(true) {
            check(inner, &header, &frame.body).await
        } else if is_current && admits(group) == Some(false) {
            Err(Rejection::Malformed(format!(
                "group {group} is not public, and serves only the certificates of administrators; \
                 present one, or let all clients in with `roadstead group set {group} --public`"
            )))
        } else {
            Err(Rejection::NotLeader { leader: None })
        };
        let response = match checked {
            Ok(answer) => Response::Answered { applied: Index(0), term: Term(0), answer },
            Err(rejection) => Response::Rejected(rejection),
        };
        let (node, mut out) = (inner.local.get().node, Vec::new());
        response.as_wire(&BTreeMap::new()).encode(node, header.group, header.index, &mut out)?;
        let queued = connection.queued_bytes();
        connection.send(out.into()).map_err(|_| CloseReason::SlowReader { queued })?;
    }
    Ok(())
}

async fn check(inner: &Inner, header: &ExtendedHeader, body: &[u8]) -> Result<Bytes, Rejection> {
    let malformed = |why: &str| Rejection::Malformed(why.to_owned());
    let asked = ClientRequest::decode_login(header, body).ok().and_then(|it| match it.operation {
        Operation::Query { bytes, consistency } => {
            Some((consistency, postcard::from_bytes(bytes).ok()?))
        }
        _ => None,
    });
    let (consistency, credentials) = asked.ok_or_else(|| {
        malformed("malformed login request: expected a query with a user name and a password")
    })?;
    let handler = inner.login.get().ok_or_else(|| malformed(NO_PASSWORDS))?;
    handler(header.group, consistency, credentials).await
}

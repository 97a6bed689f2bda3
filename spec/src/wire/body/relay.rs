//! A node asks a group that it is no member of, or another node itself.

use super::{Operation, Route, Sink, agree, decode_group, encode_group, in_frame};
use crate::{
    GroupId, Incarnation,
    wire::{error::WireError, header::ExtendedHeader, message_type::MessageType},
};
use serde::{Deserialize, Serialize};

/// Why a replica does not serve, where its [`super::Rejection`] is ambiguous. The code travels in
/// the header's term of a [`super::ForwardResponse`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Reason {
    /// The replica is opening its data.
    Opening = 1,
    /// The replica has joined or lost data, and has not caught up.
    CatchingUp = 2,
    /// Members have different histories. That ends when one side elects a leader.
    Disputed = 3,
    // Release 0.4 sends 4 with a rejection that says enough: there is no leader.
    /// The whole group is being restored from a backup.
    Restoring = 5,
    /// The whole group follows a NuRaft cluster.
    FollowsNuRaft = 6,
}

impl Reason {
    /// All that this release knows.
    pub const ALL: &[Self] =
        &[Self::Opening, Self::CatchingUp, Self::Disputed, Self::Restoring, Self::FollowsNuRaft];

    /// Its code on the wire.
    pub const fn code(self) -> u8 {
        self as u8
    }

    /// `None` for 0, and for the codes of other releases.
    pub fn from_code(code: u64) -> Option<Self> {
        Self::ALL.iter().copied().find(|reason| u64::from(reason.code()) == code)
    }
}

/// Options that may follow a [`Relay`] in its frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub struct Routing {
    /// What the receiver is to do with the request.
    pub purpose: Purpose,
    /// The incarnation of the sender's replica, if it has one. No other may serve the request.
    pub incarnation: Option<u64>,
}

impl Routing {
    /// The options of a sender whose replica has this incarnation.
    pub fn new(purpose: Purpose, incarnation: Option<Incarnation>) -> Self {
        Self { purpose, incarnation: incarnation.map(|it| it.0) }
    }
}

/// See [`Routing`]. Variants are only ever added at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[non_exhaustive]
pub enum Purpose {
    /// The sender cannot reach the leader, so a follower forwards the write for it.
    Forward,
    /// A credit for one message of a stream of the group's changes.
    Changes {
        /// Identifies the stream at the sender.
        stream: u64,
        /// Position of the message. Credit 0 opens the stream.
        sequence: u64,
    },
    /// Asks which of the receiver's groups hold certain leases or alarms.
    FindTags,
}

/// The frames that carry a [`Relay`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RelayKind {
    /// A node's own request to a group, or one that its member of the group has admitted.
    Own,
    /// A client's request to a group. The receiver admits it as one of its own clients'.
    Proxy,
    /// A query of the receiving node. The header's group means nothing.
    Survey,
}

impl RelayKind {
    /// The type of its frames.
    pub const fn message_type(self) -> MessageType {
        match self {
            Self::Own => MessageType::Relay,
            Self::Proxy => MessageType::Proxy,
            Self::Survey => MessageType::Survey,
        }
    }

    /// The kind of the frames of this type, if they carry a [`Relay`].
    pub fn of(message_type: MessageType) -> Option<Self> {
        let all = [Self::Own, Self::Proxy, Self::Survey];
        all.into_iter().find(|kind| kind.message_type() == message_type)
    }
}

/// A request to a peer: see [`RelayKind`]. The header's index is the request's number at the
/// origin. The answer is a [`super::ForwardResponse`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relay<'a> {
    /// Boot nonce of the node that asks.
    pub origin_boot: u64,
    /// The request's number there; never reused within a boot.
    pub request: u64,
    /// How long it waits, in milliseconds.
    pub timeout_ms: u32,
    /// A write or a query.
    #[serde(borrow)]
    pub operation: Operation<'a>,
}

impl<'a> Relay<'a> {
    /// The incarnation in request and answer: the node that asks does not know the group's.
    pub const INCARNATION: Incarnation = Incarnation(u64::MAX);

    /// Stands for the group that decides about the receiver's users, unless it has a group of this
    /// number. A node without groups may not know which that is.
    pub const USERS: GroupId = GroupId::new(i32::MAX).expect("it is not negative");

    /// Appends a whole frame.
    pub fn encode(&self, route: &Route, out: &mut impl Sink) -> Result<(), WireError> {
        self.encode_as(RelayKind::Own, route, out)
    }

    /// The same for any kind.
    pub fn encode_as(
        &self,
        kind: RelayKind,
        route: &Route,
        out: &mut impl Sink,
    ) -> Result<(), WireError> {
        let header = route.header(kind.message_type(), 0, self.request, false);
        encode_group(header, route.incarnation, self, out)
    }

    /// The same with options.
    pub fn encode_routed(
        &self,
        kind: RelayKind,
        routing: Routing,
        route: &Route,
        out: &mut impl Sink,
    ) -> Result<(), WireError> {
        let header = route.header(kind.message_type(), 1, self.request, false);
        encode_group(header, route.incarnation, &(self, routing), out)
    }

    /// Reads a body of any kind. It has options if the header's term is not 0.
    pub fn decode_routed(
        header: &ExtendedHeader,
        body: &'a [u8],
    ) -> Result<(Self, Option<Routing>), WireError> {
        if header.term == 0 {
            return Ok((Self::decode(header, body)?.1, None));
        }
        let kind = RelayKind::of(header.message_type).unwrap_or(RelayKind::Own);
        let (_, (relay, routing)): (_, (Self, _)) =
            decode_group(header, kind.message_type(), body)?;
        in_frame(header, || agree("index", header.index, relay.request))?;
        Ok((relay, Some(routing)))
    }

    /// Reads a body of any kind that has no options.
    pub fn decode(
        header: &ExtendedHeader,
        body: &'a [u8],
    ) -> Result<(Incarnation, Self), WireError> {
        let kind = RelayKind::of(header.message_type).unwrap_or(RelayKind::Own);
        let (incarnation, relay): (_, Self) = decode_group(header, kind.message_type(), body)?;
        in_frame(header, || agree("index", header.index, relay.request))?;
        Ok((incarnation, relay))
    }
}

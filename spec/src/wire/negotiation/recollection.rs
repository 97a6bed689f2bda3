//! What a dialer remembers of the node that it dials, and where the dialer itself listens.
//!
//! A node that has lost data may have lost the addresses of its peers, too, and then dials nobody
//! who could refuse it. So a peer says it unasked, in a second entry of its offer: the magic
//! `ROADSEEN`, postcard of [`Recollection`], and a CRC-32 of both. NuRaft servers
//! ignore that entry.

use super::{Greeting, Local, VERSION, forgotten_boot, negotiation_limits};
use crate::NodeId;
use crate::watermark::Pair;
use crate::wire::body::Address;
use crate::wire::bytes::crc32;
use crate::wire::frame::next_frame;
use crate::wire::header::{Header, Version};
use crate::wire::hello::{Hello, HelloKind, Start, StoreId};
use crate::wire::legacy::{RequestBody, flags};
use alloc::vec::Vec;
use serde::{Deserialize, Serialize};

const MAGIC: &[u8] = b"ROADSEEN";

/// What a dialer says beside its hello, if it knows the other node's data folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Recollection {
    /// That data folder.
    pub store: StoreId,
    /// The start in which it was met last; all zero if it never was.
    pub start: Start,
    /// The dialer's own address. Version 0: where it listens, since none was set at run time.
    pub address: Address,
}

/// What a peer's word says of this node's data folder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Loss {
    /// It is an older copy of the one that the peer has met.
    OlderCopy {
        /// The count of starts in which the peer met it last.
        met: u64,
    },
    /// The peer remembers another one.
    OtherFolder {
        /// Which, if the peer has said that.
        remembered: Option<StoreId>,
    },
}

impl Recollection {
    /// What node `local` has lost, if this is true.
    pub fn loss(&self, local: &Local) -> Option<Loss> {
        self.loss_with_watermarks(&Greeting::from(*local), None)
    }

    /// The same, also by the watermarks in the dialer's hello.
    pub fn loss_with_watermarks(&self, own: &Greeting, theirs: Option<Pair>) -> Option<Loss> {
        let local = &own.local;
        if self.store != local.store {
            return Some(Loss::OtherFolder { remembered: Some(self.store) });
        }
        let hello = local.caller().hello(HelloKind::Offer, (VERSION, VERSION), 0);
        forgotten_boot(&hello, self.start, theirs.zip(own.watermarks))
            .map(|met| Loss::OlderCopy { met })
    }

    pub(super) fn encode(&self) -> Vec<u8> {
        // Numbers and a text into a vector: it cannot fail.
        let mut bytes = postcard::to_extend(self, MAGIC.to_vec()).unwrap_or_default();
        bytes.extend(crc32(&[&bytes]).to_le_bytes());
        bytes
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (bytes, crc) = bytes.split_last_chunk()?;
        let body = bytes.strip_prefix(MAGIC).filter(|_| crc32(&[bytes]).to_le_bytes() == *crc)?;
        postcard::from_bytes(body).ok()
    }
}

/// The offer of another node of this cluster to this one, before it is answered.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Offer {
    /// Who it says that it is.
    pub node: NodeId,
    /// What it remembers of this node.
    pub recollection: Option<Recollection>,
}

impl Offer {
    /// Looks at the first bytes of an accepted connection; `None` unless they are such an offer,
    /// whole.
    pub fn peek(buffer: &[u8], local: &Local) -> Option<Self> {
        Self::peek_with_watermarks(buffer, local).map(|(offer, _)| offer)
    }

    /// The same, with the watermarks in its hello.
    pub fn peek_with_watermarks(buffer: &[u8], local: &Local) -> Option<(Self, Option<Pair>)> {
        let span = next_frame(Version::Legacy, buffer, &negotiation_limits()).ok()??;
        let Header::LegacyRequest(header) = span.header else { return None };
        let body = RequestBody::decode(header.flags, buffer.get(span.body)?).ok()?;
        let values = || body.entries.iter().map(|entry| entry.value);
        let (hello, bytes) =
            values().find_map(|value| Some((Hello::decode(value).ok()?, value)))?;
        let node = NodeId(hello.node);
        let is_for_us = header.flags & flags::OFFER != 0
            && i64::from(header.dst) == i64::from(local.node.0)
            && hello.cluster == local.cluster
            && node.is_valid()
            && node != local.node;
        let recollection = values().find_map(Recollection::decode);
        is_for_us.then_some((Self { node, recollection }, Hello::watermarks(bytes)))
    }
}

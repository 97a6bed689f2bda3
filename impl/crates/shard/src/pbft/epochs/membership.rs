//! What a member stores about its group's epochs, and about its own key.

use crate::{
    halt::NotStarted,
    signing::signer::{Signer, founding},
};
use bytes::Bytes;
use roadstead_base::{
    epochs::Epoch,
    keys::{Keyring, SecretKey},
};
use roadstead_spec::{NodeId, pbft::epoch::Roster, wire::body::Epochs};
use roadstead_store::GroupRecord;
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// Stored by [`roadstead_store::Write::KeepMembers`].
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(in crate::pbft) struct Membership {
    pub(in crate::pbft) epochs: Epochs,
    /// Other members have signed under these founders' keys. Until then each start takes them from
    /// the configuration, so that a mistake there can be corrected.
    pub(in crate::pbft) is_confirmed: bool,
    /// A member that has lost data signs with a key derived from the node's and from this. The
    /// salt is lost with the disk, so no key outlives the record of what it has signed.
    pub(in crate::pbft) salt: Option<u128>,
    /// The next members that this node's operator wants.
    pub(super) approved: Option<Roster>,
    /// This node is no member, and the members do not need its copy.
    pub(super) is_needless: bool,
}

impl Membership {
    pub(super) const fn new(epochs: Epochs, is_confirmed: bool, salt: Option<u128>) -> Self {
        Self { epochs, is_confirmed, salt, approved: None, is_needless: false }
    }

    /// `new_salt`: the member has lost data since it ran last.
    pub(in crate::pbft) fn recover(
        stored: Option<&[u8]>,
        keys: &Keyring,
        record: &GroupRecord,
        new_salt: Option<u128>,
    ) -> Result<Self, NotStarted> {
        let stored: Option<Self> =
            stored.map(postcard::from_bytes).transpose().map_err(NotStarted::Membership)?;
        let salt = new_salt.or(stored.as_ref().and_then(|it| it.salt));
        let approved = match stored {
            Some(stored) if stored.is_confirmed => return Ok(Self { salt, ..stored }),
            stored => stored.and_then(|it| it.approved),
        };
        // A node that joined later, and has lost the group, need not know the founders. It waits
        // for an invitation under keys with which nobody signs.
        let unknown = |node: NodeId| salt.map(|_| keys.own.derive(node.0.into()).public());
        let key = |node| keys.nodes.get(&node).copied().or_else(|| unknown(node));
        let epochs =
            Epochs { founding: founding(keys.cluster, record, key)?, certificates: Vec::new() };
        Ok(Self { approved, ..Self::new(epochs, false, salt) })
    }

    pub(super) fn to_bytes(&self) -> Bytes {
        // Numbers and bytes always encode.
        postcard::to_stdvec(self).unwrap_or_default().into()
    }

    /// This node's signer in one of the epochs, or in the last if there are fewer.
    pub(in crate::pbft) fn signer(&self, keys: &Arc<Keyring>, node: NodeId, epoch: u64) -> Signer {
        let founding = &self.epochs.founding;
        let epoch = Epoch::all(&self.epochs).take_while(|it| it.number <= epoch).last();
        let epoch = epoch.unwrap_or_else(|| Epoch::first(founding));
        Signer::in_epoch(keys, (node, own_key(keys, self.salt)), founding, epoch)
    }
}

/// What this node signs with.
pub(crate) fn own_key(keys: &Keyring, salt: Option<u128>) -> SecretKey {
    salt.map_or_else(|| keys.own.clone(), |salt| keys.own.derive(salt))
}

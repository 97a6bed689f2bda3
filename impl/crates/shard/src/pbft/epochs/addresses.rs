//! Signs and verifies [the addresses of members](crate::locate), with the keys of the current epoch.

use crate::{pbft::core::Core, signing::signer::Statement};
use roadstead_spec::{
    NodeId,
    wire::body::{Located, Vote},
};

impl Core {
    pub(crate) fn sign_address(&self, located: &Located) -> Vote {
        Vote { by: self.state.id, signature: self.signer.sign(&Statement::address(located)) }
    }

    /// The member that has signed this address, if one has.
    pub(crate) fn signer_of(&self, located: &Located) -> Option<NodeId> {
        let Vote { by, signature } = located.vote.as_ref()?;
        self.signer.has_signed(*by, &Statement::address(located), signature).then_some(*by)
    }

    /// How many members must sign an address.
    pub(crate) fn signers_needed(&self) -> usize {
        self.weak_quorum()
    }
}

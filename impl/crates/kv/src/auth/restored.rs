//! The users of a group after an in-place restore or an undo.

use super::Auth;
use crate::users::{AuthError, Provenance, Users, UsersVersion};
use roadstead_base::state_machine::StateWrite;

impl Auth {
    /// Whether authentication is enabled with a key that others may know.
    pub(in super::super) fn needs_token_key(&self) -> bool {
        self.version().needs_key()
    }

    /// Replaces such a key.
    pub(in super::super) fn set_token_key(
        &mut self,
        key: [u8; 32],
        state: &mut dyn StateWrite,
    ) -> Result<(), AuthError> {
        if !self.needs_token_key() {
            return Ok(());
        }
        let provenance =
            self.version().provenance.map(|it| Provenance { has_private_key: true, ..it });
        self.replace(self.users().unwrap_or_default().with_secret(key), provenance, state)
    }

    /// Makes the current users, or `kept` after an undo, a successor of the `sealed` version. Nodes
    /// take a lower revision for an outdated replica.
    pub(in super::super) fn succeed(
        &mut self,
        sealed: UsersVersion,
        kept: Option<Users>,
        state: &mut dyn StateWrite,
    ) -> Result<(), AuthError> {
        let (version, current) = (self.version(), *self.users().unwrap_or_default());
        let mut users = kept.unwrap_or_else(|| current.clone());
        // Users without a private key came from the backup, and their owner may never have had them.
        let has_private_key = version.provenance.is_some_and(|it| it.has_private_key);
        let follows_owner = version.is_copy() && version.enabled && has_private_key;
        if follows_owner || (users == current && version.digest == sealed.digest) {
            return Ok(());
        }
        users.revision = users.revision.max(sealed.revision + 1);
        if !users.enabled {
            // The copies of release 0.4 accept disabled authentication only from users with their own key.
            users.secret = current.secret;
        }
        let provenance = version.provenance.map(|it| Provenance { has_private_key: false, ..it });
        self.replace(users, provenance, state)
    }
}

//! A tenant's policy: as the genesis of its group, and as a stored record.

use roadstead_spec::tenant::Policy;

/// The key of the stored policy. Until the first change, the policy is the genesis.
pub(crate) const POLICY: &[u8] = b"\0policy";

/// The genesis of a group that starts with this policy.
pub fn genesis(policy: &Policy) -> String {
    serde_json::to_string(policy).unwrap_or_default()
}

/// The inverse of [`genesis`].
///
/// # Errors
/// If the text is not a policy.
pub fn parse_genesis(text: &str) -> Result<Policy, String> {
    serde_json::from_str(text)
        .map_err(|error| format!("invalid tenant policy ({error}); use `roadstead tenant create`"))
}

//! What a node may conclude from copies that can be out of date.
//!
//! A node holds two copies of a tenant's policy, in its catalog and in its replica, and cannot tell
//! their age. So only a quorum's word lets it serve a client, or turn one away for good: clients
//! retry *Unavailable*, but many give up after a denial.

use super::Denial;
use core::time::Duration;

/// For how long a quorum's admission of a client covers that client's stale reads.
pub const CONFIRMATION_AGE_MAX: Duration = Duration::from_secs(3);

/// Whether a replica may serve a client without asking a quorum. `age` counts from the start of the
/// last linearizable read that admitted the client, if there was one.
pub fn is_confirmed(age: Option<Duration>) -> bool {
    age.is_some_and(|age| age < CONFIRMATION_AGE_MAX)
}

/// What a node knows about a client that its copy of the catalog rejects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Doubt {
    /// Why the copy rejects the client.
    pub denial: Denial,
    /// Whether the catalog's quorum has confirmed the copy since the request arrived.
    pub is_current: bool,
    /// Whether the catalog [knows](crate::cluster::Intent::knows_tenant) about this name.
    pub is_known: bool,
    /// Whether the connection belongs to one tenant already. Otherwise the copy may have led to an
    /// earlier tenant of that name.
    pub is_bound: bool,
    /// What the quorum of the tenant's group has said since the request arrived, if anything.
    pub group: Option<Result<(), Denial>>,
}

/// The outcome of a [`Doubt`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Verdict {
    /// The copy is out of date, and the tenant admits the client.
    Admit,
    /// The client is rejected, and a retry would not help.
    Deny(Denial),
    /// The node cannot know.
    Unavailable,
}

impl Doubt {
    /// Decides about the client.
    pub const fn verdict(self) -> Verdict {
        match self.group {
            _ if self.is_current && self.is_known => Verdict::Deny(self.denial),
            Some(Ok(())) => Verdict::Admit,
            // Only a tenant that accepts the client reports a suspension.
            Some(Err(denial @ Denial::Suspended)) => Verdict::Deny(denial),
            Some(Err(denial)) if self.is_bound => Verdict::Deny(denial),
            Some(Err(_)) | None => Verdict::Unavailable,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_verdict_but_unavailable_rests_on_a_quorum() {
        let denials = [Denial::Unknown, Denial::Suspended, Denial::Deleted];
        let groups = [None, Some(Ok(()))].into_iter().chain(denials.map(|it| Some(Err(it))));
        for (group, denial) in groups.flat_map(|group| denials.map(|it| (group, it))) {
            for bits in 0..8 {
                let [is_current, is_known, is_bound] = [1, 2, 4].map(|bit| bits & bit != 0);
                let doubt = Doubt { denial, is_current, is_known, is_bound, group };
                let by_catalog = (is_current && is_known).then_some(denial);
                let is_about_the_client = is_bound || group == Some(Err(Denial::Suspended));
                let by_group = group.and_then(Result::err).filter(|_| is_about_the_client);
                let holds = match doubt.verdict() {
                    Verdict::Admit => group == Some(Ok(())) && by_catalog.is_none(),
                    Verdict::Deny(why) => [by_catalog, by_group].contains(&Some(why)),
                    Verdict::Unavailable => {
                        by_catalog.or(by_group).is_none() && group != Some(Ok(()))
                    }
                };
                assert!(holds, "{doubt:?}");
            }
        }
    }

    #[test]
    fn a_confirmation_expires() {
        let ages = [None, Some(Duration::ZERO), Some(CONFIRMATION_AGE_MAX)];
        assert_eq!(ages.map(is_confirmed), [false, true, false]);
    }
}

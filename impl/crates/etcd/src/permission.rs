//! Permission checks outside the state machine, for requests that no single group can decide.

use super::{Etcd, asked::Asked, error, routed::SHORT_WAIT, shared::Answered};
use roadstead_kv::{AuthRequest, KvError, LeaseRequest, Request};
use roadstead_spec::GroupId;
use tonic::{Code, Status};

impl Etcd {
    /// Whether the asker may do what concerns the whole node.
    pub(super) async fn is_root(&self, asked: &Asked) -> Result<(), Status> {
        self.0.first_group()?;
        self.may_on_node(asked, &Request::Auth(AuthRequest::Status)).await
    }

    /// Requires a user if authentication is enabled. Source: etcd's `requireAuthInfo`.
    pub(super) async fn is_user(&self, asked: &Asked) -> Result<(), Status> {
        // Every user may ask for this lease, and there is none such.
        self.may_on_node(asked, &Request::Lease(LeaseRequest::Get { id: 0, keys: false })).await
    }

    /// Checks against the newest users. Operators must be able to look at a cluster without a
    /// quorum and to repair it, so then the last users that this node has count.
    async fn may_on_node(&self, asked: &Asked, request: &Request) -> Result<(), Status> {
        // Without routed groups authentication cannot be enabled.
        let Ok(first) = self.0.first_group() else { return Ok(()) };
        let at_once = &asked.within(SHORT_WAIT);
        let unanswered = match self.0.query_anywhere(at_once, first, request, false).await {
            Ok(answered) => return verdict(&answered),
            Err(status) if error::is_denial(&status) => return Err(status),
            Err(status) => status,
        };
        let at_once = &asked.within(asked.timeout);
        for group in self.0.all_groups()? {
            if let Ok(answered) = self.0.query(at_once, group, request, true).await {
                return verdict(&answered);
            }
        }
        // A node that is starting has not opened its gates yet.
        if unanswered.code() == Code::Unavailable && self.0.gates.is_closed(first) {
            return verdict(&self.0.query(asked, first, request, true).await?);
        }
        Err(unanswered)
    }

    /// Whether a group would permit a request, by today's rules. Its state machine applies those to
    /// commands only when all members know them.
    pub(super) async fn may(
        &self,
        asked: &Asked,
        group: GroupId,
        request: &Request,
    ) -> Result<(), Status> {
        // What one member permits needs no quorum. It may be behind, so it refuses nothing alone.
        let known = self.0.query_anywhere(asked, group, request, true).await;
        if known.is_ok_and(|answered| verdict(&answered).is_ok()) {
            return Ok(());
        }
        verdict(&self.0.query_anywhere(asked, group, request, false).await?)
    }
}

/// Of a request that was sent as a query. The state machine checks permission before it refuses a
/// query that writes.
fn verdict(answered: &Answered) -> Result<(), Status> {
    match answered.refusal() {
        Some(KvError::QueryWrites) => Ok(()),
        _ => answered.response().map(drop),
    }
}

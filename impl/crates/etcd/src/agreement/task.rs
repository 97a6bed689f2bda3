//! The task that surveys the peers, applies the rules to each segment, and stores the outcome.

use super::{
    Refusals,
    hidden::Segment,
    peers::{Survey, survey},
    record::{Claims, FILE_NAME},
    rules::{Claim, Reason, Verdict, judge},
};
use crate::{Etcd, shared::Shared};
use bytes::Bytes;
use roadstead_node::Data;
use roadstead_rt::time::timeout;
use roadstead_spec::{GroupId, NodeId};
use std::{
    collections::BTreeSet,
    path::PathBuf,
    sync::{Arc, Weak},
    time::Duration,
};

/// The pause between surveys grows from the first to the second while something is unsettled.
const PAUSES: [Duration; 2] = [Duration::from_millis(10), Duration::from_secs(1)];
/// The longest pause while clients wait for a new node.
const UNCONFIRMED_PAUSE: Duration = Duration::from_millis(100);

struct Task {
    directory: Option<PathBuf>,
    consent: Vec<(GroupId, String)>,
    /// What is stored, and reported to peers.
    saved: Claims,
    claims: Claims,
    /// Whether the last write has failed.
    has_failed: bool,
}

/// To be called before the node serves. The task ends with the node.
pub(crate) fn start(etcd: &Etcd, data: &Data, consent: Vec<(GroupId, String)>) {
    let directory = if let Data::Folder(it) = data { Some(it.clone()) } else { None };
    let saved = directory.as_deref().map(Claims::load).unwrap_or_default();
    let claims = saved.configured(&etcd.0.keyspace);
    // With nothing stored there is nothing to give up first.
    let saved = if saved.0.is_empty() { claims.clone() } else { saved };
    // Until a change is stored, peers get a report that does not decode, and ask again.
    let report = if saved == claims { saved.encode() } else { "null".into() };
    etcd.0.handle.internal().route_board().set_report(report);
    let reason =
        |it: &Claim| if it.served.is_some() { Reason::Changed } else { Reason::Unconfirmed };
    etcd.0.publish(inactive(&claims, reason));
    if !claims.0.is_empty() {
        roadstead_rt::spawn(
            Task { directory, consent, saved, claims, has_failed: false }
                .run(Arc::downgrade(&etcd.0)),
        );
    }
}

/// Refuses all segments that are routed and not served.
fn inactive(claims: &Claims, reason: impl Fn(&Claim) -> Reason) -> Refusals {
    let refusal = |it: &Claim| (it.group.is_some() && !it.active).then(|| reason(it));
    claims.0.iter().map(|(key, it)| (key.clone(), refusal(it))).collect()
}

impl Task {
    async fn run(mut self, shared: Weak<Shared>) {
        let mut pause = PAUSES[0];
        while let Some(shared) = shared.upgrade() {
            self.save(&shared, self.claims.clone()).await;
            let Some(survey) = survey(&shared).await else { return };
            let is_settled = self.round(&shared, &survey).await && !survey.is_pending;
            pause = (2 * pause).min(if shared.is_unconfirmed() {
                UNCONFIRMED_PAUSE
            } else {
                PAUSES[1]
            });
            let handle = shared.handle.clone();
            drop(shared);
            let wait = if is_settled { Duration::MAX } else { pause };
            if timeout(wait, handle.internal().route_board().linked.notified()).await.is_ok() {
                pause = PAUSES[0];
            }
        }
    }

    /// Returns whether nothing can change until a peer connects.
    async fn round(&mut self, shared: &Shared, survey: &Survey) -> bool {
        let theirs = survey.heard.iter().flat_map(|(_, claims)| claims.0.keys());
        let starts =
            Vec::from_iter(BTreeSet::from_iter(self.claims.0.keys().chain(theirs).cloned()));
        let (mut granted, mut withheld) = (Vec::<(Bytes, Claim)>::new(), Vec::new());
        let (mut refusals, mut is_settled) = (Refusals::new(), true);
        for (position, start) in starts.iter().enumerate() {
            let (own, segment) =
                (self.claims.at(start), Segment { start, end: starts.get(position + 1) });
            let peers = Vec::from_iter(survey.heard.iter().map(|(node, it)| (*node, it.at(start))));
            let refusal = self.decide(shared, survey, &segment, own, &peers).await.err();
            let next = match (own.group, refusal) {
                (None, _) => own,
                (_, None) => own.activated(),
                (_, Some(Reason::Hides(group))) => {
                    Claim { served: own.served.or(Some(group)), ..own }
                }
                (_, Some(_)) => own.refused(&peers),
            };
            let is_contested =
                peers.iter().any(|(_, it)| it.group.zip(own.group).is_some_and(|(a, b)| a != b));
            is_settled &= refusal.is_none() && !is_contested;
            // Only a move must be durable before it is served. An upgrade must work on a full disk.
            let moves = next.active && own.served.is_some_and(|it| Some(it) != own.group);
            granted.push((start.clone(), next));
            withheld.push((start.clone(), if moves { own } else { next }));
            refusals.insert(start.clone(), refusal);
        }
        let (granted, withheld) = (Claims::from_iter(granted), Claims::from_iter(withheld));
        let is_saved = self.save(shared, granted.clone()).await;
        if is_saved || granted == withheld {
            self.claims = granted;
        } else {
            (refusals, self.claims) = (inactive(&withheld, |_| Reason::Unsaved), withheld);
        }
        shared.publish(refusals);
        is_settled && is_saved
    }

    async fn decide(
        &self,
        shared: &Shared,
        survey: &Survey,
        segment: &Segment<'_>,
        own: Claim,
        peers: &[(NodeId, Claim)],
    ) -> Result<(), Reason> {
        let Some(group) = own.group else { return Ok(()) };
        match judge(own, peers, survey.coverage) {
            Verdict::Serve => {}
            Verdict::Refuse(reason) => return Err(reason),
            Verdict::FirstUse => {
                if let Ok(default) = shared.keyspace.default_group()
                    && default != group
                    && !segment.is_abandoned(default, &self.consent)
                    && segment.is_newly_routed(shared, default, group).await
                {
                    return Err(Reason::Hides(default));
                }
            }
            Verdict::Leave(previous) => {
                for group in previous {
                    if !segment.is_abandoned(group, &self.consent) {
                        segment.may_leave(shared, group, survey).await?;
                    }
                }
            }
        }
        Ok(())
    }

    /// Stores claims, and only then reports them. Returns whether they are stored.
    async fn save(&mut self, shared: &Shared, claims: Claims) -> bool {
        if claims == self.saved {
            return true;
        }
        if let Some(directory) = &self.directory
            && let Err(error) = claims.save(directory).await
        {
            if !std::mem::replace(&mut self.has_failed, true) {
                tracing::warn!(%error, "failed to write {FILE_NAME}; key routes cannot change until the file is \
                     writable");
            }
            return false;
        }
        shared.handle.internal().route_board().set_report(claims.encode());
        (self.saved, self.has_failed) = (claims, false);
        true
    }
}

//! Commands that change a group's membership or transfer its leadership.

pub(super) mod approvals;
pub(super) mod batch;
pub(super) mod group;
mod late;
pub(super) mod moves;
pub(crate) mod node;
pub(super) mod recover;

use super::{
    admin::{Admin, AdminError},
    copies::{Answers, ask_each, ask_responsive, current},
    endpoints::Writer,
    failure::Failure,
    nodes::{addresses, pick},
};
use roadstead_api::{
    catalog::Progress,
    types::{
        Configuration, ErrorCode, GroupList, GroupState, GroupStatus, MembersChange, NodeStatus,
        Role,
    },
};
use roadstead_base::settings::HostPort;
use roadstead_command::{catalog::Catalog, ids::Ids};
use roadstead_config::Protocol;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{Instant, sleep};

const LOOK_AGAIN: Duration = Duration::from_millis(50);
/// Time between two lines of progress.
pub(super) const REPORT: Duration = Duration::from_secs(1);

/// How long a new member may lack its group before a command stops waiting for it.
pub(super) const JOIN: Duration = Duration::from_secs(15);
/// How long a command waits for a group's next leader after a transfer seems to have failed.
pub(super) const ELECTION_MAX: Duration = Duration::from_secs(10);

/// Groups that are copied side by side: as many snapshots as one leader sends at once.
pub(super) const COPIES_MAX: usize = 8;

/// The nodes of a cluster that answered when the command began.
pub(super) struct Nodes {
    pub(super) admin: Admin,
    pub(super) addresses: BTreeMap<u32, HostPort>,
    /// The same with the silent ones.
    pub(super) known: BTreeMap<u32, HostPort>,
    pub(super) statuses: BTreeMap<u32, NodeStatus>,
    /// What each of them said of its groups; see [`Self::with_groups`].
    pub(super) groups: BTreeMap<u32, GroupList>,
    /// The nodes that did not answer, ascending.
    pub(super) silent: Vec<u32>,
    pub(super) timeout: Duration,
    /// They are only the endpoints: other nodes may have other owners.
    are_own: bool,
}

/// A group as the member with the newest knowledge sees it: its leader, if it has one.
#[derive(Clone)]
pub(super) struct Seen {
    pub(super) node: u32,
    pub(super) status: GroupStatus,
}

impl Seen {
    /// Without copies of other groups that have the same id.
    fn of_one_group(mut all: Vec<Self>) -> Vec<Self> {
        let current = current(all.iter().map(|it| &it.status));
        all.retain(|it| Some(&it.status.incarnation) == current.as_ref());
        all
    }

    /// In a PBFT group it is one of the most that name the same members: any single one may lie.
    pub(super) fn newest(all: impl Iterator<Item = Self>) -> Option<Self> {
        let all = Vec::from_iter(all);
        let is_raft = all.iter().all(Self::is_raft);
        let rank = |it: &&Self| {
            let (status, epoch) = (&it.status, it.epoch().filter(|_| !is_raft));
            let backing = epoch
                .map(|epoch| (all.iter().filter(|it| it.epoch() == Some(epoch)).count(), epoch.0));
            (backing, status.last_epoch, status.role == Role::Leader, status.last)
        };
        all.iter().max_by_key(rank).cloned()
    }

    /// The last change, the members, and those that are wanted.
    fn epoch(&self) -> Option<(u64, &[u32], &[u32])> {
        self.status
            .configuration
            .as_ref()
            .map(|it| (it.index, &self.status.members[..], &it.voters[..]))
    }

    pub(super) fn is_raft(&self) -> bool {
        self.status.consensus_protocol == Protocol::Raft.name()
    }

    pub(super) fn configuration(&self) -> Result<&Configuration, Failure> {
        self.status.configuration.as_ref().ok_or_else(|| {
            let why = self.status.unavailable.as_deref().unwrap_or("the replica is not running");
            Failure::refused(format!("group {}: {why}", self.status.id))
        })
    }

    /// Who is what, and how far those are that catch up.
    pub(super) fn progress(&self) -> String {
        let GroupStatus { id, members, progress, configuration, unavailable, .. } = &self.status;
        let learners = progress.iter().filter(|it| !members.contains(&it.node) && it.behind > 0);
        let lags = learners.map(|it| format!("node {} is {} entries behind", it.node, it.behind));
        let parts =
            configuration.iter().map(|it| it.text.clone()).chain(lags).chain(unavailable.clone());
        format!("group {id}: {}", parts.collect::<Vec<_>>().join("; "))
    }
}

impl Nodes {
    /// Nodes that do not answer are left out, so that later requests do not wait for them.
    async fn at(admin: Admin, known: BTreeMap<u32, HostPort>, timeout: Duration) -> Self {
        let Answers { said: mut statuses, silent } =
            ask_responsive::<NodeStatus>(&admin, &known, "/v1/status").await;
        // A new node may have the address of the one that it replaces.
        statuses.retain(|node, status| status.node == *node);
        let (mut addresses, groups) = (known.clone(), BTreeMap::new());
        addresses.retain(|node, _| statuses.contains_key(node));
        Self { admin, addresses, known, statuses, groups, silent, timeout, are_own: false }
    }

    /// All nodes, without their groups. The cluster must know the `named` ones.
    pub(super) async fn reach(writer: &Writer, named: &[u32]) -> Result<Self, Failure> {
        let admin = Admin::writer(writer)?;
        let known = addresses(&admin, &writer.endpoints).await?;
        pick(&known, named)?;
        Ok(Self::at(admin, known, writer.endpoints.timeout).await)
    }

    /// All nodes with their groups.
    pub(super) async fn find(writer: &Writer) -> Result<Self, Failure> {
        Ok(Self::reach(writer, &[]).await?.with_groups().await)
    }

    /// With `are_own`, no node but the endpoints gets a request, so no other sees the credentials.
    async fn of(writer: &Writer, are_own: bool) -> Result<Self, Failure> {
        if !are_own {
            return Self::find(writer).await;
        }
        let (admin, mut known) = (Admin::writer(writer)?, BTreeMap::new());
        for endpoint in writer.endpoints.nodes() {
            match admin.get::<NodeStatus>(&endpoint, "/v1/status").await {
                Err(error @ AdminError::Unreachable { .. }) => {
                    return Err(Failure::unavailable(
                        format!("{error}; nothing was changed"),
                        "this command acts on every node in --endpoints; leave out those that are \
                         down, or check the address, the TLS options and --timeout",
                    ));
                }
                status => known.insert(status?.node, endpoint),
            };
        }
        let nodes = Self::at(admin, known, writer.endpoints.timeout).await;
        Ok(Self { are_own, ..nodes.with_groups().await })
    }

    pub(super) async fn with_groups(mut self) -> Self {
        let Answers { said, silent } = ask_each(&self.admin, &self.addresses, "/v1/groups").await;
        self.addresses.retain(|node, _| said.contains_key(node));
        self.statuses.retain(|node, _| said.contains_key(node));
        self.silent.extend(silent);
        self.silent.sort_unstable();
        Self { groups: said, ..self }
    }

    pub(super) async fn catalog(&self, ids: Ids) -> Option<Catalog> {
        Catalog::find(&self.admin, &self.addresses, ids).await
    }

    /// The catalog, for a command that needs one.
    pub(super) async fn require_catalog(&self, ids: Ids) -> Result<Catalog, Failure> {
        if let Some(catalog) = self.catalog(ids).await {
            return Ok(catalog);
        }
        // A node waits for a catalog that is about to be created, or says why there is none.
        if let Some(node) = self.addresses.values().next() {
            self.admin.patient().get::<Progress>(node, "/v1/catalog/progress?last=0").await?;
        }
        self.catalog(ids).await.ok_or_else(Catalog::absent)
    }

    /// Runs a command for one id, or for each group in a range. A failure does not stop the others.
    pub(super) async fn each(
        &self,
        ids: Ids,
        output: crate::Output,
        run: impl AsyncFn(i32) -> Result<(), Failure>,
    ) -> Result<(), Failure> {
        if let Some(id) = ids.single() {
            return run(id).await;
        }
        let lists = ask_responsive::<GroupList>(&self.admin, &self.known, "/v1/groups").await;
        output
            .warn_of_silent(&lists.silent, "skipping groups that exist only on unreachable nodes");
        let all = lists.said.values().flat_map(|it| &it.groups).map(|it| it.id);
        let found = std::collections::BTreeSet::from_iter(all.filter(|id| ids.contains(*id)));
        let (count, mut failed) = (found.len(), 0);
        for id in found {
            if let Err(failure) = run(id).await {
                let Failure::Failed(_) = failure else { return Err(failure) };
                batch::naming(id, failure).report(output.json);
                failed += 1;
            }
        }
        if count == 0 {
            return Err(Failure::refused(format!("no reachable node has any of the {ids}")));
        }
        all_done(failed, || format!("the command failed for {failed} of {count} groups"))
    }

    /// Of the node that a command is about, silence is no surprise.
    fn silent_besides(&self, node: u32) -> Vec<u32> {
        self.silent.iter().copied().filter(|it| *it != node).collect()
    }

    /// Every group when the command began, ascending.
    pub(super) fn all(&self) -> impl Iterator<Item = Seen> {
        let mut views: BTreeMap<i32, Vec<Seen>> = BTreeMap::new();
        for (&node, list) in &self.groups {
            for status in list.groups.iter().cloned() {
                views.entry(status.id).or_default().push(Seen { node, status });
            }
        }
        views.into_values().filter_map(|views| Seen::newest(Seen::of_one_group(views).into_iter()))
    }

    /// What each member that answers says of a group now.
    pub(super) async fn views(&self, id: i32) -> Vec<Seen> {
        let answers = ask_each(&self.admin, &self.addresses, &format!("/v1/groups/{id}")).await;
        Seen::of_one_group(
            answers.said.into_iter().map(|(node, status)| Seen { node, status }).collect(),
        )
    }

    pub(super) async fn group(&self, id: i32) -> Result<Seen, Failure> {
        Seen::newest(self.views(id).await.into_iter()).ok_or_else(|| {
            Failure::unavailable(
                format!("no reachable node has group {id}"),
                "`roadstead status` shows the groups",
            )
        })
    }

    /// `POST /v1/groups/ID/VERB` to the node that has shown the group.
    async fn post(
        &self,
        seen: &Seen,
        verb: &str,
        body: &impl serde::Serialize,
    ) -> Result<(), Failure> {
        let path = format!("/v1/groups/{}/{verb}", seen.status.id);
        self.admin.post::<serde_json::Value>(&self.addresses[&seen.node], &path, body).await?;
        Ok(())
    }

    /// Fails if a node that is to become a voter, and has answered before, lacks the group or takes
    /// no part in it.
    async fn have_joined(&self, seen: &Seen, change: &MembersChange) -> Result<(), Failure> {
        let (id, views) = (seen.status.id, self.views(seen.status.id).await);
        let mut joiners = change.voters.iter().filter(|it| !seen.status.members.contains(it));
        let waits = |it: &&Seen| {
            it.status.state == GroupState::Recovering && joiners.clone().any(|id| *id == it.node)
        };
        if let Some(Seen { node, status }) = views.iter().find(waits) {
            return Err(Failure::unavailable(
                format!(
                    "node {node} cannot join yet: {}",
                    status.unavailable.as_deref().unwrap_or_default()
                ),
                format!(
                    "if the node that it is waiting for is permanently lost, run `roadstead \
                     group members {id} cancel`, `remove` the lost node, and then `add {node}`"
                ),
            ));
        }
        let lacks =
            |node| self.addresses.contains_key(&node) && views.iter().all(|it| it.node != node);
        let Some(node) = joiners.find(|node| lacks(**node)) else { return Ok(()) };
        Err(Failure::unavailable(
            format!("node {node} has not joined the group; {}", seen.progress()),
            format!(
                "see the node's log for the cause; the change stays pending until the node joins \
                 or you run `roadstead group members {id} cancel`"
            ),
        ))
    }

    /// Asks for a change that was planned on `planned`, and waits for its end. The group may have
    /// another leader by now, or be electing one.
    pub(super) async fn change(
        &self,
        planned: &Seen,
        change: &MembersChange,
        report: &dyn Fn(&str),
    ) -> Result<Seen, Failure> {
        if !planned.is_raft() {
            let approval = self.approval(planned, change, &[], BTreeMap::new()).await?;
            self.approve(planned, &approval).await?;
            return self.wait_for_epoch(planned.status.id, &approval, report).await;
        }
        let (id, begun, mut seen) = (planned.status.id, Instant::now(), planned.clone());
        let is_begun = |it: &Seen| {
            it.status.configuration.as_ref().is_some_and(|it| it.goal() == change.goal())
        };
        while !is_begun(&seen) {
            match self.post(&seen, "members", change).await {
                Ok(()) => break,
                Err(Failure::Failed(body)) if is_transient(body.code) && begun.elapsed() < JOIN => {
                    pause(begun).await;
                }
                Err(failure) => return Err(failure),
            }
            seen = self.group(id).await?;
        }
        self.wait(id, change, report).await
    }

    /// Waits until a group has these members, and reports its progress.
    async fn wait(
        &self,
        id: i32,
        change: &MembersChange,
        report: &dyn Fn(&str),
    ) -> Result<Seen, Failure> {
        let (mut reported, mut last) = (Instant::now(), String::new());
        let (begun, mut checked) = (Instant::now(), Instant::now());
        loop {
            let seen = self.group(id).await?;
            match seen
                .status
                .configuration
                .as_ref()
                .map(|it| (it.goal() == change.goal(), it.index))
            {
                Some((true, _)) if seen.status.is_settled() => return Ok(seen),
                Some((false, index)) if index > change.on => return Err(superseded(&seen)),
                _ => {}
            }
            if checked.elapsed() >= JOIN {
                self.have_joined(&seen, change).await?;
                checked = Instant::now();
            }
            if reported.elapsed() >= REPORT && seen.progress() != last {
                (reported, last) = (Instant::now(), seen.progress());
                report(&last);
            }
            pause(begun).await;
        }
    }
}

/// Each look costs every node a request, so a long wait looks less often.
pub(super) async fn pause(begun: Instant) {
    sleep((begun.elapsed() / 4).clamp(LOOK_AGAIN, REPORT)).await;
}

/// Whether a request to a group's leader may succeed after another look at the group. A leader that
/// has just removed itself no longer has the group.
pub(super) const fn is_transient(code: ErrorCode) -> bool {
    use ErrorCode::{Busy, NoSuchGroup, OutcomeUnknown, Unavailable};
    matches!(code, Unavailable | Busy | OutcomeUnknown | NoSuchGroup)
}

fn superseded(seen: &Seen) -> Failure {
    let why = "the membership change was cancelled or superseded by another request";
    Failure::refused(format!("{why}; {}", seen.progress()))
}

fn another_change(seen: &Seen) -> Failure {
    let id = seen.status.id;
    Failure::unavailable(
        format!("another membership change is in progress; {}", seen.progress()),
        format!(
            "wait for it with `roadstead group members {id} --wait`, or abort it with `cancel`"
        ),
    )
}

/// The end of a command for many groups, of which so many have failed.
pub(super) fn all_done(failed: usize, error: impl FnOnce() -> String) -> Result<(), Failure> {
    let hint = "fix what is reported above, and run the command again";
    if failed == 0 { Ok(()) } else { Err(Failure::unavailable(error(), hint)) }
}

//! Commands that change a group's membership or transfer its leadership.

mod approvals;
pub(super) mod batch;
pub(super) mod group;
pub(super) mod layout;
pub(super) mod leaders;
pub(super) mod moves;
pub(crate) mod node;
pub(super) mod recover;

use super::{
    admin::{Admin, UPGRADE},
    copies::{Answers, ask_each, current},
    endpoints::Writer,
    failure::Failure,
    nodes::addresses,
    output::{lines, table},
};
use roadstead_base::{
    api_types::{
        Configuration, ErrorCode, GroupList, GroupState, GroupStatus, MembersChange, Role,
    },
    settings::HostPort,
};
use roadstead_config::Protocol;
use std::{collections::BTreeMap, time::Duration};
use tokio::time::{Instant, sleep};

const LOOK_AGAIN: Duration = Duration::from_millis(50);
/// Time between two lines of progress.
const REPORT: Duration = Duration::from_secs(1);

/// How long a new member may lack its group before a command stops waiting for it.
const JOIN: Duration = Duration::from_secs(15);

/// Groups that are copied side by side: as many snapshots as one leader sends at once.
const COPIES_MAX: usize = 8;

/// The nodes of a cluster that answered when the command began.
pub(super) struct Nodes {
    pub(super) admin: Admin,
    pub(super) addresses: BTreeMap<u32, HostPort>,
    /// What each of them said of its groups then.
    groups: BTreeMap<u32, GroupList>,
    /// The nodes that did not answer, ascending.
    silent: Vec<u32>,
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
    fn newest(all: impl Iterator<Item = Self>) -> Option<Self> {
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

    fn is_raft(&self) -> bool {
        self.status.consensus_protocol == Protocol::Raft.name()
    }

    fn configuration(&self) -> Result<&Configuration, Failure> {
        self.status.configuration.as_ref().ok_or_else(|| {
            // Whoever takes part reports it: in Raft since release 0.2, in PBFT since 0.3.
            if self.status.role != Role::None {
                return Failure::refused(format!(
                    "group {}: node {} runs an earlier release, which neither changes members nor \
                     moves leaders; {UPGRADE}",
                    self.status.id, self.node
                ));
            }
            let why = self.status.unavailable.as_deref().unwrap_or("it does not run");
            Failure::refused(format!("group {}: {why}", self.status.id))
        })
    }

    /// Who is what, and how far those are that catch up.
    fn progress(&self) -> String {
        let GroupStatus { id, members, progress, configuration, unavailable, .. } = &self.status;
        let learners = progress.iter().filter(|it| !members.contains(&it.node) && it.behind > 0);
        let lags = learners.map(|it| format!("node {} lacks {} entries", it.node, it.behind));
        let parts =
            configuration.iter().map(|it| it.text.clone()).chain(lags).chain(unavailable.clone());
        format!("group {id}: {}", parts.collect::<Vec<_>>().join("; "))
    }
}

impl Nodes {
    /// Nodes that do not answer are left out, so that later requests do not wait for them.
    pub(super) async fn find(writer: &Writer) -> Result<Self, Failure> {
        let admin = Admin::writer(writer)?;
        let mut addresses = addresses(&admin, &writer.endpoints).await?;
        let Answers { said: mut groups, silent } =
            ask_each::<GroupList>(&admin, &addresses, "/v1/groups").await;
        // A new node may have the address of the one that it replaces.
        groups.retain(|node, list| list.node == *node);
        addresses.retain(|node, _| groups.contains_key(node));
        Ok(Self { admin, addresses, groups, silent, are_own: false })
    }

    /// The endpoints alone. No other node gets a request, and so none sees the credentials.
    async fn own(writer: &Writer) -> Result<Self, Failure> {
        let (admin, mut addresses, mut groups) =
            (Admin::writer(writer)?, BTreeMap::new(), BTreeMap::new());
        for endpoint in writer.endpoints.nodes() {
            let list: GroupList = admin.get(&endpoint, "/v1/groups").await?;
            addresses.insert(list.node, endpoint);
            groups.insert(list.node, list);
        }
        Ok(Self { admin, addresses, groups, silent: Vec::new(), are_own: true })
    }

    /// Those of the endpoints if the others have other owners, or else all.
    async fn of(writer: &Writer, only_own: bool) -> Result<Self, Failure> {
        if only_own { Self::own(writer).await } else { Self::find(writer).await }
    }

    /// All nodes, once `these` groups have leaders, or no further one has got one within the timeout.
    pub(super) async fn find_led(
        writer: &Writer,
        these: impl Fn(i32) -> bool,
    ) -> Result<Self, Failure> {
        let (mut fewest, mut since) = (usize::MAX, Instant::now());
        loop {
            let (begun, nodes) = (Instant::now(), Self::find(writer).await?);
            let waits = |it: &Seen| these(it.status.id) && it.status.role != Role::Leader;
            let leaderless = nodes.all().filter(waits).count();
            if leaderless < fewest {
                (fewest, since) = (leaderless, Instant::now());
            }
            if leaderless == 0 {
                return Ok(nodes);
            } else if since.elapsed() > writer.endpoints.timeout.max(JOIN) {
                let error = format!("{leaderless} of the groups have no leader");
                return Err(Failure::unavailable(error, "`roadstead status` says why"));
            }
            // A look at thousands of groups takes the nodes' time.
            sleep(LOOK_AGAIN + begun.elapsed()).await;
        }
    }

    /// A table of how many groups each node has.
    pub(super) fn shares(&self) -> String {
        let mut table = table(&[">NODE", ">GROUPS"]);
        for (node, list) in &self.groups {
            table.add_row([node.to_string(), list.groups.len().to_string()]);
        }
        lines(&table)
    }

    /// Of the node that a command is about, silence is no surprise.
    fn silent_besides(&self, node: u32) -> Vec<u32> {
        self.silent.iter().copied().filter(|it| *it != node).collect()
    }

    /// Every group when the command began, ascending.
    fn all(&self) -> impl Iterator<Item = Seen> {
        let mut views: BTreeMap<i32, Vec<Seen>> = BTreeMap::new();
        for (&node, list) in &self.groups {
            for status in list.groups.iter().cloned() {
                views.entry(status.id).or_default().push(Seen { node, status });
            }
        }
        views.into_values().filter_map(|views| Seen::newest(Seen::of_one_group(views).into_iter()))
    }

    /// What each member that answers says of a group now.
    async fn views(&self, id: i32) -> Vec<Seen> {
        let answers = ask_each(&self.admin, &self.addresses, &format!("/v1/groups/{id}")).await;
        Seen::of_one_group(
            answers.said.into_iter().map(|(node, status)| Seen { node, status }).collect(),
        )
    }

    async fn group(&self, id: i32) -> Result<Seen, Failure> {
        Seen::newest(self.views(id).await.into_iter()).ok_or_else(|| {
            Failure::unavailable(
                format!("no node that answers has group {id}"),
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
                format!("node {node} waits: {}", status.unavailable.as_deref().unwrap_or_default()),
                format!(
                    "if that node is lost: `roadstead group members {id} cancel`, `remove` it, and \
                     then `add {node}`"
                ),
            ));
        }
        let lacks =
            |node| self.addresses.contains_key(&node) && views.iter().all(|it| it.node != node);
        let Some(node) = joiners.find(|node| lacks(**node)) else { return Ok(()) };
        Err(Failure::unavailable(
            format!("node {node} does not join; {}", seen.progress()),
            format!(
                "its log says why; the change waits for it until `roadstead group members {id} \
                 cancel`"
            ),
        ))
    }

    /// Asks for a change that was planned on `planned`, and waits for its end. The group may have
    /// another leader by now, or be electing one.
    async fn change(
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
                    sleep((begun.elapsed() / 4).clamp(LOOK_AGAIN, REPORT)).await;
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
                Some((false, index)) if index > change.on => {
                    return Err(Failure::refused(format!(
                        "somebody has asked for other members; {}",
                        seen.progress()
                    )));
                }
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
            // Each look costs every node a connection, so a long copy is looked at less often.
            sleep((begun.elapsed() / 4).clamp(LOOK_AGAIN, REPORT)).await;
        }
    }
}

const fn is_transient(code: ErrorCode) -> bool {
    matches!(code, ErrorCode::Unavailable | ErrorCode::Busy | ErrorCode::OutcomeUnknown)
}

fn another_change(seen: &Seen) -> Failure {
    let id = seen.status.id;
    Failure::unavailable(
        format!("another change is under way; {}", seen.progress()),
        format!(
            "wait for it with `roadstead group members {id} --wait`, or give it up with `cancel`"
        ),
    )
}

/// The end of a command for many groups, of which so many have failed.
pub(super) fn all_done(failed: usize, error: impl FnOnce() -> String) -> Result<(), Failure> {
    let hint = "fix what is reported above, and repeat the command";
    if failed == 0 { Ok(()) } else { Err(Failure::unavailable(error(), hint)) }
}

//! Commands that change a group's membership or transfer its leadership.

pub(super) mod group;
pub(super) mod leaders;
pub(crate) mod node;
pub(super) mod recover;

use super::{
    admin::{Admin, UPGRADE},
    copies::{Answers, ask_each, current},
    endpoints::Writer,
    failure::Failure,
    nodes::addresses,
};
use roadstead_base::{
    api_types::{Configuration, GroupList, GroupState, GroupStatus, MembersChange, Role},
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

/// The nodes of a cluster that answered when the command began.
struct Nodes {
    admin: Admin,
    addresses: BTreeMap<u32, HostPort>,
    /// What each of them said of its groups then.
    groups: BTreeMap<u32, GroupList>,
    /// The nodes that did not answer, ascending.
    silent: Vec<u32>,
}

/// A group as the member with the newest knowledge sees it: its leader, if it has one.
#[derive(Clone)]
struct Seen {
    node: u32,
    status: GroupStatus,
}

impl Seen {
    /// Without copies of other groups that have the same id.
    fn of_one_group(mut all: Vec<Self>) -> Vec<Self> {
        let current = current(all.iter().map(|it| &it.status));
        all.retain(|it| Some(&it.status.incarnation) == current.as_ref());
        all
    }

    fn newest(all: impl Iterator<Item = Self>) -> Option<Self> {
        all.max_by_key(|Self { status, .. }| {
            (status.last_epoch, status.role == Role::Leader, status.last)
        })
    }

    fn is_raft(&self) -> bool {
        self.status.consensus_protocol == Protocol::Raft.name()
    }

    fn configuration(&self) -> Result<&Configuration, Failure> {
        self.status.configuration.as_ref().ok_or_else(|| {
            // Since release 0.2 whoever takes part in a Raft group reports its configuration.
            if self.is_raft() && self.status.role != Role::None {
                return Failure::refused(format!(
                    "group {}: node {} runs an earlier release, which neither changes members nor \
                     moves leaders; {UPGRADE}",
                    self.status.id, self.node
                ));
            }
            let why = self.status.unavailable.as_deref().unwrap_or(
                "only raft groups change their members; for other members, save a backup of \
                     it and restore that into a new group",
            );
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
    async fn find(writer: &Writer) -> Result<Self, Failure> {
        let admin = Admin::writer(writer)?;
        let mut addresses = addresses(&admin, &writer.endpoints).await?;
        let Answers { said: mut groups, silent } =
            ask_each::<GroupList>(&admin, &addresses, "/v1/groups").await;
        // A new node may have the address of the one that it replaces.
        groups.retain(|node, list| list.node == *node);
        addresses.retain(|node, _| groups.contains_key(node));
        Ok(Self { admin, addresses, groups, silent })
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

    /// Waits until a group has these members, with progress on stderr.
    async fn wait(&self, id: i32, change: &MembersChange) -> Result<Seen, Failure> {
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
                eprintln!("{last}");
            }
            // Each look costs every node a connection, so a long copy is looked at less often.
            sleep((begun.elapsed() / 4).clamp(LOOK_AGAIN, REPORT)).await;
        }
    }
}

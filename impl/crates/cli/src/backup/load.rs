//! Restores the parts of a file through the nodes of a cluster, for `backup restore` and
//! `kv restore`: checks all groups, adds those that are missing, closes all, and loads them.

use super::{
    inventory::{Found, Inventory},
    progress,
};
use crate::{
    admin::{Admin, AdminError},
    endpoints::Writer,
    failure::Failure,
    group, nodes,
    output::Output,
};
use bytes::Bytes;
use roadstead_backup::{Fault, Format, Part, Plan, Routes, Source, Target, persist};
use roadstead_base::{
    api_types::{ErrorCode, GroupSpec, Routed, RoutedParts},
    hex,
    outcome::{Reason, reason_of_v0_3},
    restore::{Asked, Begin, Progress, Reached},
    settings::HostPort,
};
use roadstead_client::{Client, ClientOptions, GroupClient, Outcome, Rejected};
use roadstead_config::GroupDraft;
use roadstead_spec::GroupId;
use serde::Serialize;
use std::{path::Path, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// A step may take this many times `--timeout`: it may meet an election, or open a large group.
const TIMEOUTS_PER_STEP: u32 = 6;
/// Time between two questions while no node answers.
const RETRY: Duration = Duration::from_millis(100);

/// Options that say how a file is read. They are those of `etcdutl snapshot restore`.
#[derive(clap::Args, Debug)]
pub(crate) struct Reading {
    /// Raise the revision of each group of keys by so much, above all that clients have seen
    #[arg(long, value_name = "N", requires = "mark_compacted", value_parser = clap::value_parser!(i64).range(1..1 << 60))]
    pub(crate) bump_revision: Option<i64>,
    /// Compact up to the raised revision, so that watches from before are told to read anew
    #[arg(long, requires = "bump_revision")]
    mark_compacted: bool,
    /// Take a database of etcd that has no hash at its end, such as a copy of member/snap/db
    #[arg(long)]
    skip_hash_check: bool,
}

impl Reading {
    pub(crate) fn open(&self, file: &Path) -> Result<Source, Failure> {
        Source::open(file, !self.skip_hash_check).map_err(|error| Failure::of_file(file, &error))
    }

    pub(crate) fn plan(&self, file: &Path, source: Source) -> Result<Plan, Failure> {
        Plan::new(source, self.bump_revision.unwrap_or(0))
            .map_err(|error| Failure::of_file(file, &error))
    }
}

/// How groups that are added differ from those that were saved.
#[derive(Debug, Default)]
pub(crate) struct NewGroups {
    pub(super) protocol: Option<String>,
    pub(super) members: Option<Vec<u32>>,
    pub(super) generation: Option<u64>,
}

/// The option that allows to give up an unfinished restore.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(crate) struct Unfinished {
    /// Give up an unfinished restore of another file, or with other options
    #[arg(long)]
    start_over: bool,
}

/// A group that has got its data.
#[derive(Debug, Serialize)]
pub(crate) struct Restored {
    pub(crate) group: i32,
    pub(crate) items: u64,
}

pub(crate) fn report(groups: &[Restored], output: Output) -> Result<(), Failure> {
    let line =
        |Restored { group, items }: &Restored| format!("restored group {group}: {items} items\n");
    output.answer(
        || serde_json::json!({ "groups": groups }),
        || String::from_iter(groups.iter().map(line)).into_bytes(),
    )
}

/// No group was closed, since the nodes take no such restore from this caller, for this reason.
pub(crate) struct Unsupported(pub(crate) String);

impl From<Unsupported> for Failure {
    fn from(Unsupported(why): Unsupported) -> Self {
        Self::refused(why)
    }
}

/// The way to a cluster.
pub(crate) struct Loader<'a> {
    writer: &'a Writer,
    admin: Admin,
    inventory: Inventory,
}

impl<'a> Loader<'a> {
    pub(crate) async fn new(writer: &'a Writer) -> Result<Self, Failure> {
        Self::with_catalogs(writer, &[]).await
    }

    /// Waits for a node that is about to start. Also looks for catalogs with these ids.
    pub(super) async fn with_catalogs(writer: &'a Writer, ids: &[i32]) -> Result<Self, Failure> {
        let (admin, begun) = (Admin::writer(writer)?, Instant::now());
        loop {
            match Inventory::take(&admin, &writer.endpoints, ids).await {
                Err(_) if begun.elapsed() < writer.endpoints.timeout => sleep(RETRY).await,
                taken => return Ok(Self { writer, admin, inventory: taken? }),
            }
        }
    }

    /// Gives each part its group: `to`, its own id, or for etcd's keys what the routes say.
    pub(crate) async fn plan(
        &self,
        file: &Path,
        mut source: Source,
        to: Option<i32>,
        reading: &Reading,
    ) -> Result<Arc<Plan>, Failure> {
        if let Some(to) = to {
            source.parts.iter_mut().for_each(|part| part.group = to);
        } else if source.format == Format::Etcd {
            let (first, routes) = self.routes().await?;
            source.split(first, &routes);
        }
        reading.plan(file, source).map(Arc::new)
    }

    async fn routes(&self) -> Result<(i32, Routes), Failure> {
        let endpoints = &self.writer.endpoints;
        let (_, RoutedParts { parts, .. }) =
            self.admin.get_any(endpoints, "/v1/routes?range=00,00").await?;
        let (_, Routed { group }) = self.admin.get_any(endpoints, "/v1/route").await?;
        let mut starts = parts.iter().map(|part| Some((hex::decode(&part.key)?, part.group)));
        // No key is empty, so the first part may as well begin there.
        let first = starts.next().flatten().map(|(_, group)| Some((Bytes::new(), group)));
        let routes = first.into_iter().chain(starts).collect::<Option<Routes>>();
        Ok((group, routes.ok_or_else(|| Failure::failed("a node's routes are malformed"))?))
    }

    pub(crate) async fn load(
        &self,
        plan: &Arc<Plan>,
        new: &NewGroups,
        unfinished: Unfinished,
    ) -> Result<Result<Vec<Restored>, Unsupported>, Failure> {
        let options = ClientOptions {
            timeout: self.writer.endpoints.timeout,
            tls: self.writer.endpoints.tls()?,
            ..ClientOptions::of(
                self.writer
                    .endpoints
                    .nodes()
                    .iter()
                    .chain(self.inventory.nodes.values())
                    .map(ToString::to_string),
            )
        };
        let client = Client::new(options);
        let targets = plan
            .parts()
            .iter()
            .map(|part| self.target(part, new, &client))
            .collect::<Result<Vec<_>, _>>()?;
        for target in &targets {
            self.check_founders(target).await?;
        }
        let time = self.writer.endpoints.timeout * TIMEOUTS_PER_STEP;
        let mut reached = vec![Progress::NotBegun; targets.len()];
        let loading = async {
            for ((part, target), reached) in targets
                .iter()
                .enumerate()
                .zip(&mut reached)
                .filter(|((_, it), _)| it.to_add.is_none())
            {
                *reached = persist(time, async || target.ask(plan.begin(part), true).await).await?;
            }
            refuse_used(&targets, &reached)?;
            if !unfinished.start_over {
                self.refuse_other_restore(&targets, &reached)?;
            }
            for target in &targets {
                target.add().await?;
            }
            plan.close(&targets, &mut reached, time).await?;
            let bar = progress(plan.len(), "{bar:30} {percent} %, {eta} left");
            plan.load(&targets, &mut reached, time, || bar.inc(1)).await
        };
        let loaded = loading.await;
        let has_begun =
            reached.iter().any(|it| matches!(it, Progress::Clearing | Progress::Loading(_)));
        match loaded {
            Ok(()) => {}
            Err(Fault::Unsupported(why)) if !has_begun => return Ok(Err(Unsupported(why))),
            Err(Fault::Final(why)) if !has_begun => return Err(Failure::refused(why)),
            Err(why) => {
                return Err(Failure::unavailable(
                    why.to_string(),
                    "repeat the command; it goes on where it has stopped",
                ));
            }
        }
        let restored =
            |(at, part): (usize, &Part)| Restored { group: part.group, items: plan.items(at) };
        Ok(Ok(plan.parts().iter().enumerate().map(restored).collect()))
    }

    /// A group that only some of its founders have added cannot get other members.
    async fn check_founders(&self, target: &Remote) -> Result<(), Failure> {
        let Some(spec) = &target.to_add else { return Ok(()) };
        for (node, address) in &target.members {
            if self.inventory.silent.contains(node)
                && self.admin.get::<serde::de::IgnoredAny>(address, "/v1/status").await.is_err()
            {
                return Err(Failure::unavailable(
                    format!("group {}: node {node} does not answer, so nothing was added", spec.id),
                    "start it, or name other --members",
                ));
            }
        }
        group::check_keys(&self.admin, &target.members, spec).await
    }

    /// It may have had an option that this one lacks by a slip, such as `--bump-revision`.
    fn refuse_other_restore(&self, targets: &[Remote], reached: &[Progress]) -> Result<(), Fault> {
        let is_closed = |group| {
            self.inventory
                .groups
                .get(&group)
                .and_then(|it| reason_of_v0_3(it.status.unavailable.as_deref()?))
                == Some(Reason::Restoring)
        };
        let mut new = targets
            .iter()
            .zip(reached)
            .filter(|(_, it)| **it == Progress::NotBegun)
            .map(|(it, _)| it.group());
        new.find(|group| is_closed(*group)).map_or(Ok(()), |group| {
            Err(Fault::Final(format!(
                "group {group} has an unfinished restore of another file, or with other options; \
                 repeat that command, or add --start-over"
            )))
        })
    }

    fn target(&self, part: &Part, new: &NewGroups, client: &Client) -> Result<Remote, Failure> {
        let id = part.group;
        let group =
            GroupId::new(id).ok_or_else(|| Failure::refused(format!("{id} is no group id")))?;
        let spec = part.saved.as_ref().map(|(header, _)| GroupSpec {
            id: id.into(),
            generation: Some(new.generation.unwrap_or(if header.group == id {
                header.generation
            } else {
                1
            })),
            service: Some(header.service.clone()),
            members: new.members.clone().unwrap_or_else(|| header.members.clone()),
            consensus_protocol: Some(
                new.protocol.clone().unwrap_or_else(|| header.protocol.clone()),
            ),
            genesis: header.origin.genesis.clone(),
            is_new: false,
        });
        let (members, to_add) = match (self.inventory.groups.get(&id), spec) {
            (None, None) => {
                return Err(Failure::refused(format!(
                    "there is no group {id}, and the file does not say how it was made; add it \
                     with `roadstead group add`"
                )));
            }
            (None, Some(spec)) => {
                // A genesis that no new group may have was good for the one that was saved.
                let is_new = self.inventory.silent.is_empty()
                    && roadstead_services::check_new_genesis(part.service(), &spec.genesis).is_ok();
                (self.members_of(&spec)?, Some(GroupSpec { is_new, ..spec }))
            }
            (Some(found), Some(spec)) if self.is_half_added(found, &spec) => {
                (self.members_of(&spec)?, Some(spec))
            }
            (Some(Found { status, holders }), _) => {
                let is_other =
                    new.protocol.as_ref().is_some_and(|it| *it != status.consensus_protocol)
                        || new.members.as_ref().is_some_and(|it| {
                            it.len() != status.members.len()
                                || it.iter().any(|node| !status.members.contains(node))
                        });
                if is_other {
                    return Err(Failure::Usage(format!(
                        "group {id} is there already, with another protocol or other members; \
                         change the nodes' files, or choose another id with --to"
                    )));
                }
                (holders.clone(), None)
            }
        };
        Ok(Remote {
            admin: self.admin.clone(),
            client: client.group(group),
            service: part.service().to_owned(),
            members,
            to_add,
        })
    }

    /// Whether a command before has broken off while it added this group.
    fn is_half_added(&self, Found { status, holders }: &Found, spec: &GroupSpec) -> bool {
        let lacks = |node: &u32| {
            !self.inventory.silent.contains(node) && holders.iter().all(|(it, _)| it != node)
        };
        group::same(status, spec) && spec.members.iter().any(lacks)
    }

    fn members_of(&self, spec: &GroupSpec) -> Result<Vec<(u32, HostPort)>, Failure> {
        // An embedder's service is known to its nodes alone.
        let draft = GroupSpec { service: None, genesis: String::new(), ..spec.clone() };
        let picked = GroupDraft::from(&draft)
            .check()
            .map_err(group::refuse)
            .and_then(|_| nodes::pick(&self.inventory.nodes, &spec.members));
        picked.map_err(|failure| match failure {
            Failure::Usage(why) => {
                Failure::Usage(format!("group {}: {why}; --members names other members", spec.id))
            }
            other => other,
        })
    }
}

fn refuse_used(targets: &[Remote], reached: &[Progress]) -> Result<(), Fault> {
    let first = |wanted| {
        targets.iter().zip(reached).find(|(_, it)| **it == wanted).map(|(it, _)| it.group())
    };
    let is_over = reached.iter().all(|it| matches!(it, Progress::Done | Progress::Changed));
    let (group, why) = match (first(Progress::InUse), first(Progress::Changed)) {
        (Some(group), _) => (group, "is not empty"),
        (None, Some(group)) if is_over => {
            (group, "was restored from this file before, and clients have written to it since")
        }
        _ => return Ok(()),
    };
    Err(Fault::Final(format!(
        "group {group} {why}, so nothing was written; restore into another \
                              group, or remove it and add it with a higher --generation"
    )))
}

/// A group of the cluster.
struct Remote {
    admin: Admin,
    client: GroupClient,
    service: String,
    members: Vec<(u32, HostPort)>,
    /// Unless its members have it.
    to_add: Option<GroupSpec>,
}

impl Remote {
    async fn add(&self) -> Result<(), Fault> {
        let Some(spec) = &self.to_add else { return Ok(()) };
        let failed =
            group::add(&self.admin, &self.members, spec).await.into_iter().find(|it| !it.done);
        failed.map_or(Ok(()), |it| {
            Err(Fault::Final(format!(
                "group {} is not added on all members: {}; repeat the command when all run",
                spec.id, it.message
            )))
        })
    }

    /// Asks member after member. Of a PBFT group, several must propose the beginning.
    async fn ask(&self, begin: &Begin, check_only: bool) -> Result<Progress, Fault> {
        let path = format!("/v1/groups/{}/restore", self.group());
        let asked = Asked { service: self.service.clone(), begin: begin.clone(), check_only };
        let (mut faults, mut reached) = (Vec::new(), None);
        for (_, endpoint) in &self.members {
            match self.admin.post(endpoint, &path, &asked).await {
                Ok(Reached { progress: Progress::NotBegun }) if !check_only => {
                    reached = Some(Progress::NotBegun)
                }
                Ok(Reached { progress }) => return Ok(progress),
                Err(error) => faults.push(fault(&error)),
            }
        }
        let is_lasting = |it: &Fault| !matches!(it, Fault::Transient(_));
        match (faults.iter().find(|it| is_lasting(it)).or(faults.first()), reached) {
            (Some(fault), reached) if is_lasting(fault) || reached.is_none() => Err(fault.clone()),
            _ => Ok(Progress::NotBegun),
        }
    }
}

fn fault(error: &AdminError) -> Fault {
    let hint =
        if let AdminError::Refused { body, .. } = error { body.hint.as_deref() } else { None };
    let why = hint.map_or_else(|| error.to_string(), |hint| format!("{error}; {hint}"));
    match error.code() {
        Some(ErrorCode::Forbidden | ErrorCode::NotFound) => Fault::Unsupported(why),
        Some(ErrorCode::BadRequest) => Fault::Final(why),
        _ => Fault::Transient(why),
    }
}

impl Target for Remote {
    fn group(&self) -> i32 {
        self.client.id().get()
    }

    async fn begin(&self, begin: &Begin) -> Result<Progress, Fault> {
        self.ask(begin, false).await
    }

    async fn write(&self, piece: Bytes) -> Result<Progress, Fault> {
        match self.client.write(piece).await {
            Outcome::Committed { answer, .. } => Progress::decode(&answer).ok_or_else(|| {
                Fault::Unsupported(format!(
                    "group {}: a member runs an earlier release",
                    self.group()
                ))
            }),
            Outcome::Rejected {
                reason: reason @ (Rejected::TimedOut { .. } | Rejected::DeadlineExceeded { .. }),
            } => Err(Fault::Transient(reason.to_string())),
            Outcome::Rejected { reason } => Err(Fault::Final(reason.to_string())),
            Outcome::Unknown { .. } => {
                Err(Fault::Transient(format!("group {} does not answer", self.group())))
            }
        }
    }
}

//! The front end of an online restore: finds the cluster, and decides which group receives each part
//! of a file. [`Plan::restore`] has the procedure.

use super::{
    intent,
    inventory::{Found, Inventory},
    progress,
    remote::Remote,
    space,
};
use crate::{admin::Admin, endpoints::Writer, failure::Failure, group, nodes, output::Output};
use roadstead_api::types::{DefaultGroup, GroupSpec, GroupState, GroupStatus};
use roadstead_backup::{Fault, Part, Plan, RestoreOptions, Source, file::Header};
use roadstead_base::settings::HostPort;
use roadstead_client::{Client, ClientOptions, GroupClient};
use roadstead_config::{GroupDraft, Protocol};
use roadstead_env::clock::unix_time;
use roadstead_kv::restore::RESTORE_BUMP;
use roadstead_spec::GroupId;
use serde::Serialize;
use std::{path::Path, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// A step may take this many times `--timeout`: it may meet an election, or open a large group.
const TIMEOUTS_PER_STEP: u32 = 6;
/// Time between two questions while no node answers.
const RETRY: Duration = Duration::from_millis(100);

/// Options that say how a file is read. Most are those of `etcdutl snapshot restore`.
#[derive(clap::Args, Debug, Default)]
pub(crate) struct Reading {
    /// Add N to the revision of each kv group, so that it exceeds any revision that clients have
    /// seen; requires --mark-compacted [default: 10^12 if a Roadstead backup is restored under its
    /// own group ids, otherwise 0]
    #[arg(long, value_name = "N", requires = "mark_compacted", value_parser = clap::value_parser!(i64).range(1..1 << 60))]
    bump_revision: Option<i64>,
    /// Mark the bumped revision as compacted, so that existing watchers must re-read their keys
    #[arg(long, requires = "bump_revision")]
    mark_compacted: bool,
    /// Keep the backup's revision and history; safe only if no client has seen a later revision
    #[arg(long, conflicts_with = "bump_revision")]
    pub(crate) keep_revisions: bool,
    /// Accept an etcd database without an integrity hash, such as a copy of member/snap/db
    #[arg(long)]
    pub(super) skip_hash_check: bool,
}

impl Reading {
    pub(crate) fn open(&self, file: &Path) -> Result<Source, Failure> {
        Source::open(file, !self.skip_hash_check).map_err(|error| Failure::of_file(file, &error))
    }

    pub(crate) fn plan(&self, file: &Path, source: Source) -> Result<Plan, Failure> {
        // The clients of the saved group return to it, with revisions from after the backup. A copy
        // under another id has no clients yet, and a move from etcd loses no revisions.
        let returns = |it: &Part| it.saved.as_ref().is_some_and(|saved| saved.0.group == it.group);
        let bumps = !self.keep_revisions && source.parts.iter().any(returns);
        let bump = self.bump_revision.unwrap_or(if bumps { RESTORE_BUMP } else { 0 });
        Plan::new(source, bump).map_err(|error| Failure::of_file(file, &error))
    }
}

/// How groups that are added differ from those that were saved.
#[derive(Debug, Default)]
pub(crate) struct NewGroups {
    pub(super) protocol: Option<String>,
    pub(super) members: Option<Vec<u32>>,
    pub(super) generation: Option<u64>,
}

/// The option to abandon an unfinished restore.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(crate) struct Unfinished {
    /// Abandon an unfinished restore of another file, or repeat a finished in-place restore
    #[arg(long)]
    pub(crate) start_over: bool,
}

/// What a restore may do to the cluster.
#[derive(Debug)]
pub(crate) struct How {
    /// `None`: all groups must exist.
    pub(super) new_groups: Option<NewGroups>,
    pub(super) in_place: bool,
    pub(super) catalog: intent::When,
    pub(super) unfinished: Unfinished,
}

impl How {
    /// Only fills existing, unused groups.
    pub(crate) const fn data_only(unfinished: Unfinished) -> Self {
        Self { new_groups: None, in_place: false, catalog: intent::When::Never, unfinished }
    }

    /// Only replaces the data of existing groups.
    pub(crate) const fn in_place(unfinished: Unfinished) -> Self {
        Self { new_groups: None, in_place: true, catalog: intent::When::Never, unfinished }
    }
}

/// A group that has got its data.
#[derive(Debug, Serialize)]
pub(crate) struct Restored {
    pub(super) group: i32,
    pub(super) items: u64,
    /// The protocol of the group, if this command created it.
    #[serde(skip)]
    pub(super) protocol: Option<Protocol>,
}

pub(crate) fn report(groups: &[Restored], output: Output) -> Result<(), Failure> {
    output.answer(|| serde_json::json!({ "groups": groups }), || describe(groups).into_bytes())?;
    report_protocols(groups, output)
}

pub(super) fn describe(groups: &[Restored]) -> String {
    groups.iter().map(|it| format!("restored group {}: {} items\n", it.group, it.items)).collect()
}

/// Prints the protocols of the groups that were created, with their ids unless all have the same.
pub(super) fn report_protocols(groups: &[Restored], output: Output) -> Result<(), Failure> {
    for protocol in [Protocol::Raft, Protocol::Pbft] {
        let created = groups.iter().filter(|it| it.protocol == Some(protocol));
        let ids = Vec::from_iter(created.map(|it| it.group.to_string()));
        let which = match ids.len() {
            0 => continue,
            count if count == groups.len() => String::new(),
            _ => format!(" (group {})", ids.join(", ")),
        };
        output.note(&format!("consensus protocol: {protocol}{which}"))?;
    }
    Ok(())
}

/// The way to a cluster.
pub(crate) struct Loader<'a> {
    pub(super) writer: &'a Writer,
    pub(super) admin: Admin,
    pub(crate) inventory: Inventory,
    /// A cluster without etcd's API has none.
    default_group: Option<i32>,
}

impl<'a> Loader<'a> {
    pub(crate) async fn new(writer: &'a Writer) -> Result<Self, Failure> {
        Self::connect(writer, &[], false).await
    }

    /// Waits for a node that is about to start, and for a new cluster to close itself. Also looks for
    /// catalogs with these ids.
    pub(crate) async fn connect(
        writer: &'a Writer,
        ids: &[i32],
        must_be_closed: bool,
    ) -> Result<Self, Failure> {
        let (admin, begun) = (Admin::writer(writer)?, Instant::now());
        let check = |inventory: Inventory| {
            if must_be_closed && !inventory.is_closed() {
                return Err(Failure::refused(
                    "the backup has private groups of a closed cluster, but this cluster is open and \
                     would serve them to everybody, so nothing was restored; run `roadstead cluster \
                     close` first, or accept that with `roadstead backup restore --catalog never`",
                ));
            }
            Ok(inventory)
        };
        loop {
            match Inventory::take(&admin, &writer.endpoints, ids).await.and_then(check) {
                Err(_) if begun.elapsed() < writer.endpoints.timeout => sleep(RETRY).await,
                taken => {
                    let inventory = taken?;
                    let default =
                        admin.get_any::<DefaultGroup>(&writer.endpoints, "/v1/route").await;
                    let default_group = default.ok().map(|(_, it)| it.group);
                    return Ok(Self { writer, admin, inventory, default_group });
                }
            }
        }
    }

    /// Gives each part its group: `to`, its own id, or for etcd's keys the default group.
    pub(crate) async fn plan(
        &self,
        file: &Path,
        mut source: Source,
        mut to: Option<i32>,
        reading: &Reading,
    ) -> Result<Arc<Plan>, Failure> {
        if to.is_none() && source.is_for_default_group() {
            let asked = self.admin.get_any::<DefaultGroup>(&self.writer.endpoints, "/v1/route");
            to = Some(asked.await?.1.group);
        }
        source.parts.iter_mut().for_each(|part| part.group = to.unwrap_or(part.group));
        reading.plan(file, source).map(Arc::new)
    }

    fn client(&self) -> Result<Client, Failure> {
        let endpoints = &self.writer.endpoints;
        let named = self.admin.in_order(endpoints);
        let nodes = named.iter().chain(self.inventory.nodes.values()).map(ToString::to_string);
        Ok(Client::new(ClientOptions {
            timeout: endpoints.timeout,
            tls: endpoints.tls()?,
            ..ClientOptions::of(nodes)
        }))
    }

    pub(crate) fn options(&self) -> RestoreOptions {
        let endpoints = &self.writer.endpoints;
        let mut options = RestoreOptions::new(endpoints.timeout * TIMEOUTS_PER_STEP);
        options.default_group = self.default_group;
        options
    }

    pub(crate) async fn load(
        &self,
        plan: &Arc<Plan>,
        how: &How,
        output: Output,
    ) -> Result<Vec<Restored>, Failure> {
        let (client, mut targets) = (self.client()?, Vec::new());
        for part in plan.parts() {
            intent::check_tenant(&self.inventory, part, how)?;
            targets.push(self.target(part, how.new_groups.as_ref(), &client, output).await?);
        }
        space::check(self, plan, &targets).await?;
        let mut options = self.options();
        (options.in_place, options.start_over) = (how.in_place, how.unfinished.start_over);
        let prepared = match plan.prepare(&targets, &options).await {
            Err(Fault::Transient(why)) if self.has_only_lost_disks() => {
                return Err(Failure::unavailable(
                    why,
                    "the members have lost their data, and are waiting to recover from each \
                     other; stop the nodes, move their data directories aside, and run \
                     `roadstead backup restore FILE --config NODE.toml` on each \
                     (docs/operate/disaster-recovery.md)",
                ));
            }
            prepared => prepared.map_err(failure)?,
        };
        if prepared.is_complete() && how.in_place {
            output.warn(
                "this restore has already finished; add --start-over to replace the data again",
            );
        }
        // This needs the caller's permission, which may end when the restored users take effect.
        intent::restore(self, plan.source(), how, &prepared, output).await?;
        let bar = progress(plan.len(), "{bar:30} {percent} %, {eta} left");
        plan.complete(prepared, &targets, &options, || bar.inc(1)).await.map_err(interrupted)?;
        let restored = |(at, part): (usize, &Part)| {
            let protocol = if targets[at].is_pbft { Protocol::Pbft } else { Protocol::Raft };
            let protocol = targets[at].to_add.is_some().then_some(protocol);
            Restored { group: part.group, items: plan.items(at), protocol }
        };
        Ok(plan.parts().iter().enumerate().map(restored).collect())
    }

    fn has_only_lost_disks(&self) -> bool {
        let is_lost = |it: &Found| it.status.state == GroupState::Recovering && it.status.last == 0;
        !self.inventory.groups.is_empty() && self.inventory.groups.values().all(is_lost)
    }

    /// The existing groups that `is_wanted` selects.
    pub(crate) fn existing(&self, is_wanted: impl Fn(i32) -> bool) -> Result<Vec<Remote>, Failure> {
        let (client, groups) = (self.client()?, self.inventory.groups.iter());
        let wanted = groups.filter(|it| is_wanted(*it.0));
        Ok(wanted
            .filter_map(|(id, it)| Some(self.remote(it, client.group(GroupId::new(*id)?))))
            .collect())
    }

    /// Whether it is the default group of an open cluster, whose users decide who is an operator.
    fn is_open(&self, group: i32) -> bool {
        self.default_group == Some(group) && !self.inventory.is_closed()
    }

    fn remote(&self, Found { status, holders }: &Found, client: GroupClient) -> Remote {
        Remote {
            admin: self.admin.clone(),
            client,
            service: status.service.clone(),
            is_pbft: is_pbft(&status.consensus_protocol),
            is_open: self.is_open(status.id),
            members: holders.clone(),
            to_add: None,
            current: 0.into(),
        }
    }

    /// A quorum of the saved members is enough. Members that the operator has chosen must all respond,
    /// because the founders of a group cannot be corrected afterwards.
    async fn founders(
        &self,
        spec: &GroupSpec,
        new: &NewGroups,
        output: Output,
    ) -> Result<Vec<(u32, HostPort)>, Failure> {
        let (silent, up): (Vec<_>, Vec<_>) = self
            .members_of(spec)?
            .into_iter()
            .partition(|it| self.inventory.silent.contains(&it.0));
        let members_per_fault = if group::is_raft(spec) { 2 } else { 3 };
        for (node, _) in &silent {
            let why = format!("group {}: node {node} does not respond", spec.id);
            if new.members.is_some() || silent.len() * members_per_fault >= spec.members.len() {
                return Err(Failure::unavailable(
                    format!("{why}, so no group was created"),
                    "start that node, or choose other nodes with --members",
                ));
            }
            output.warn(&format!(
                "{why}; if `roadstead status` reports the replica as missing after the node is \
                 back, run this command again"
            ));
        }
        group::check_keys(&self.admin, &up, spec).await?;
        Ok(up)
    }

    async fn target(
        &self,
        part: &Part,
        new: Option<&NewGroups>,
        client: &Client,
        output: Output,
    ) -> Result<Remote, Failure> {
        let (id, unchanged) = (part.group, NewGroups::default());
        let group = GroupId::new(id)
            .ok_or_else(|| Failure::refused(format!("{id} is not a valid group id")))?;
        let (saved, new) = (new.and(part.saved.as_ref()), new.unwrap_or(&unchanged));
        let spec = saved.map(|(header, _)| GroupSpec {
            id: id.into(),
            generation: Some(new.generation.unwrap_or_else(|| self.generation(part, header, new))),
            service: Some(header.service.clone()),
            members: new.members.clone().unwrap_or_else(|| header.members.clone()),
            consensus_protocol: Some(
                new.protocol.clone().unwrap_or_else(|| header.protocol.clone()),
            ),
            genesis: part.genesis(),
            is_new: false,
        });
        let spec = match (self.inventory.groups.get(&id), spec) {
            (None, None) => {
                return Err(Failure::refused(format!(
                    "group {id} does not exist; create it with `roadstead group add {id} \
                     --replicas COUNT`"
                )));
            }
            (None, Some(spec)) => {
                // A genesis that no new group may have was good for the one that was saved.
                let is_new = self.inventory.silent.is_empty()
                    && roadstead_services::check_new_genesis(part.service(), &spec.genesis).is_ok();
                GroupSpec { is_new, ..spec }
            }
            (Some(found), Some(spec)) if self.is_half_added(found, &spec) => spec,
            (Some(found), _) => {
                let service = check_existing(part, &found.status, new)?.to_owned();
                return Ok(Remote { service, ..self.remote(found, client.group(group)) });
            }
        };
        Ok(Remote {
            is_open: self.is_open(id),
            admin: self.admin.clone(),
            client: client.group(group),
            service: part.service().to_owned(),
            is_pbft: !group::is_raft(&spec),
            members: self.founders(&spec, new, output).await?,
            to_add: Some(spec),
            current: 0.into(),
        })
    }

    /// The generation of a group that is created. Its terms start again, so its former clients must
    /// see another cluster id. Most Raft groups draw one, but for a tenant, a PBFT group and group 0
    /// only the generation can change it. The time differs even between two restores of one file.
    fn generation(&self, part: &Part, header: &Header, new: &NewGroups) -> u64 {
        let (saved, protocol) =
            (header.generation, new.protocol.as_ref().unwrap_or(&header.protocol));
        let Inventory { catalog, groups, .. } = &self.inventory;
        let recorded = catalog.as_ref().zip(GroupId::new(part.group));
        let recorded = recorded.and_then(|(catalog, id)| catalog.intent.groups().get(&id));
        match (groups.get(&part.group), recorded) {
            _ if header.group != part.group => 1,
            _ if part.tenant.is_none() && !is_pbft(protocol) && part.group != 0 => saved,
            (Some(found), _) => found.status.generation,
            // A removed group or a purged tenant comes back only with --generation.
            (None, Some(recorded)) => recorded.generation.max(saved),
            (None, None) => unix_time().as_secs().max(saved.saturating_add(1)),
        }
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
            Failure::Usage(why) => Failure::Usage(format!(
                "group {}: {why}; choose other members with --members",
                spec.id
            )),
            other => other,
        })
    }
}

/// Checks an existing group against the options. Returns the service that it must have.
fn check_existing<'a>(
    part: &'a Part,
    status: &'a GroupStatus,
    new: &NewGroups,
) -> Result<&'a str, Failure> {
    let id = part.group;
    let is_other = new.protocol.as_ref().is_some_and(|it| *it != status.consensus_protocol)
        || new.members.as_ref().is_some_and(|it| {
            it.len() != status.members.len() || it.iter().any(|node| !status.members.contains(node))
        });
    match part.service() {
        _ if is_other => Err(Failure::Usage(format!(
            "group {id} already exists with a different protocol or different members than \
             --consensus-protocol or --members specify; omit these options, choose another id \
             with --to, or change the configuration files that declare the group"
        ))),
        // The `.state` files of release 0.3 do not name their service, which is not `kv`.
        "" if status.service == roadstead_services::DEFAULT => Err(Failure::refused(format!(
            "group {id} is a kv group, but the file contains the data of another service; choose \
             a group with --to"
        ))),
        "" => Ok(&status.service),
        service => Ok(service),
    }
}

fn is_pbft(protocol: &str) -> bool {
    Protocol::parse(protocol) != Some(Protocol::Raft)
}

pub(crate) fn failure(fault: Fault) -> Failure {
    match fault {
        Fault::Final(why) | Fault::Unsupported(why) => Failure::refused(why),
        Fault::Transient(_) => interrupted(fault),
    }
}

fn interrupted(why: impl ToString) -> Failure {
    Failure::unavailable(
        why.to_string(),
        "run the command again; it resumes where it stopped, and until then a partly restored group \
         rejects clients (on a slow link, also increase --timeout)",
    )
}

//! Executes, in the event loop, the commands of the launcher, the API and the command line.

use super::{
    event_loop::{Ending, EventLoop},
    handle::{Command, Observation},
    introductions::Introductions,
    open,
    options::{Data, GroupError, GroupOptions},
    plan,
};
use roadstead_applier::{GroupKey, Job, Work};
use roadstead_base::{
    api_types::{Alarm, AlarmKind, NodeStatus, PeerState, PeerStatus, StorageStatus},
    env::fs::{self, Kind},
    outcome::Outcome,
    response::Rejection,
    state_machine::StateMachine,
};
use roadstead_config::{HeaderPolicy, Protocol};
use roadstead_net::port::LinkState;
use roadstead_rt::time::Instant;
use roadstead_shard::{Input, Operation, ReplyTo, Request};
use roadstead_spec::{GroupId, Incarnation, Index, NodeId, wire::Version};
use roadstead_store as store;
use roadstead_store::{
    GroupRecord, Met, OpenedGroup,
    space::{Room, SpaceWatch},
};
use std::{
    collections::{BTreeMap, BTreeSet},
    path::Path,
    sync::Arc,
    time::Duration,
};
use tokio::sync::{oneshot, watch};

pub(super) type Added = oneshot::Sender<Result<Incarnation, GroupError>>;

/// Who waits for what besides requests.
#[derive(Default)]
pub(super) struct Waiting {
    /// Groups that are being opened.
    pub(super) opening: BTreeSet<GroupId>,
    /// Registry changes on their way to the disk.
    pub(super) changes: BTreeMap<u64, Change>,
    /// Groups that are added: told when they are open.
    pub(super) added: BTreeMap<GroupId, (Incarnation, Added)>,
    /// Groups whose data is to be set aside when the thread for that takes more work.
    pub(super) set_aside: Vec<(GroupKey, GroupId)>,
    /// Snapshots that somebody asked for: told when the log is compacted behind them.
    snapshots: Vec<(GroupId, oneshot::Sender<Result<Index, GroupError>>)>,
}

pub(super) enum Change {
    /// What a peer introduced itself as: its frames count from now on.
    Peer(NodeId),
    /// This folder is an older copy: peers are told so from now on.
    Forgot,
    /// Raft groups have believed that: this peer is shown this start from now on.
    Fenced {
        peer: NodeId,
        boot: u64,
    },
    /// A group begins again without the data under `old`.
    Reset {
        old: GroupKey,
        group: Box<OpenedGroup>,
    },
    Add {
        record: GroupRecord,
        machine: Option<Box<dyn StateMachine>>,
        is_new: bool,
    },
    /// A group that this node joins or recovers.
    Open(Box<OpenedGroup>),
    Address(oneshot::Sender<bool>),
    Remove {
        key: GroupKey,
        reply: Added,
    },
}

impl EventLoop {
    pub(super) fn command(&mut self, command: Command) {
        match command {
            Command::Request { group, operation, timeout, answer_bytes_max, charge, reply } => {
                self.request(group, operation, timeout, answer_bytes_max, (reply, charge))
            }
            Command::Batch(all) => all.into_iter().for_each(|command| self.command(command)),
            Command::NuRaft(command) => {
                if let Some(link) = &self.nuraft {
                    link.command(&self.parts.port, command);
                }
            }
            Command::Add { options, machine, reply } => self.add(options, machine, reply),
            Command::Remove { group, reply } => self.remove(group, reply),
            Command::Group { group, reply } => drop(reply.send(self.parts.shard.status(group))),
            Command::Groups { reply } => drop(reply.send(self.parts.shard.statuses())),
            Command::LedGroups { service, reply } => {
                drop(reply.send(self.parts.shard.led_groups(service)))
            }
            Command::Status { reply } => drop(reply.send(self.status())),
            Command::ClearAlarms { reply } => self.clear_alarms(reply),
            Command::NamedAlarms { reply } => drop(reply.send(self.named_alarms())),
            Command::Log { group, from, to, reply } => self.log(group, from, to, reply),
            Command::Export { group, reply } => self.export(group, reply),
            Command::Watch { group, reply } => drop(reply.send(self.watch(group))),
            Command::Events { reply } => drop(reply.send(self.events())),
            Command::Digest { group, export, reply } => self.digest(group, export, reply),
            Command::View { group, export, reply } => self.view(group, export, reply),
            Command::Fits { group, service, origin, reply } => {
                let _ = reply.send(self.fits(group, &service, origin.as_ref()));
            }
            Command::StoredUsers { group, query, reply } => self.stored_users(group, query, reply),
            Command::DataBytes { reply } => self.data_bytes(reply),
            Command::Reclaim { reply } => self.reclaim(reply),
            Command::Snapshot { group, reply } => self.snapshot(group, reply),
            Command::Lead { group, to, reply } => drop(reply.send(self.lead(group, to))),
            Command::Change { group, on, goal, reply } => {
                let _ = reply.send(self.parts.shard.change(self.now(), group, on, goal));
            }
            Command::Approvals { group, asked, reply } => {
                drop(reply.send(self.approvals(group, asked.as_ref())))
            }
            Command::Recover { group, reply } => self.recover(group, reply),
            Command::Address { node, address, reply } => self.set_address(node, address, reply),
            Command::SetPriority { group, priority, reply } => {
                drop(reply.send(self.set_priority(group, priority)));
            }
            Command::Priorities { reply } => {
                drop(reply.send(self.parts.shard.priorities().clone()));
            }
            Command::Remembered { reply } => drop(reply.send(self.remembered())),
            Command::Follow { group, reply } => self.follow(group, reply),
            Command::Relay(command) => self.relay(command),
            Command::Census(command) => self.take_census(command),
            Command::Survey { question, reply } => drop(reply.send(self.answer(question))),
            Command::Observe { groups, reply } => drop(reply.send(self.observe(groups))),
            Command::Shutdown { deadline, reply } => self.shutdown(deadline, reply),
        }
    }

    fn reclaim(&self, reply: oneshot::Sender<Result<(), String>>) {
        // A node in memory has nothing to give back.
        let Some(reclaimer) = &self.parts.reclaimer else { return drop(reply.send(Ok(()))) };
        reclaimer.reclaim(Box::new(move |result| {
            let _ = reply.send(result.map_err(|error| error.to_string()));
        }));
    }

    /// The transfer target has an election timeout to take over, and news of it comes a little later.
    fn lead(&mut self, group: GroupId, to: NodeId) -> Result<Duration, GroupError> {
        let now = self.now();
        if self.parts.shard.status(group).is_none() {
            return Err(GroupError::NoSuchGroup(group));
        }
        let begun = self.parts.shard.pass_on(now, group, to);
        begun.map_err(|why| GroupError::NotPassedOn { group, why })?;
        Ok(self.parts.options.timers.election_timeout * 2)
    }

    fn follow(&mut self, group: GroupId, reply: oneshot::Sender<watch::Receiver<Index>>) {
        self.parts.shard.tell_applied();
        // Clients choose the number, and there may be no such group.
        self.followed.retain(|_, followed| followed.receiver_count() > 0);
        let followed = self.followed.entry(group).or_insert_with(|| watch::Sender::new(Index(0)));
        let _ = reply.send(followed.subscribe());
    }

    fn request(
        &mut self,
        group: GroupId,
        operation: Operation,
        timeout: Duration,
        answer_bytes_max: Option<usize>,
        reply: (oneshot::Sender<Outcome>, super::allowance::Charge),
    ) {
        self.next_number += 1;
        let token = self.next_number;
        self.local.insert(token, reply);
        if let Some(bytes_max) = answer_bytes_max {
            self.parts.shard.limit_answer(token, bytes_max as u64);
        }
        let deadline = self.now().plus(timeout.as_millis().try_into().unwrap_or(u64::MAX));
        self.inbox.push(Input::Local {
            group,
            request: Request { operation, deadline, reply: ReplyTo::Local(token) },
        });
    }

    fn add(
        &mut self,
        mut options: GroupOptions,
        machine: Option<Box<dyn StateMachine>>,
        reply: Added,
    ) {
        if options.is_new
            && let Err(error) = options.check_new_genesis()
        {
            return drop(reply.send(Err(error)));
        }
        options.is_new &= options.protocol == Protocol::Pbft || self.can_know_that_a_group_is_new();
        let machine = machine.or_else(|| self.parts.options.services.make(&options.service));
        let Some(mut machine) = machine else {
            let known = self.parts.options.services.names();
            let _ = reply.send(Err(GroupError::Service {
                group: options.group,
                service: options.service,
                known,
            }));
            return;
        };
        if let Err(error) = options.check_genesis(self.parts.options.cluster, &mut *machine) {
            return drop(reply.send(Err(error)));
        }
        let machine = Some(machine);
        if let Some(unclaimed) = self.unclaimed.remove(&options.group) {
            return self.claim(unclaimed, &options, machine, reply);
        }
        if let Some(who) = self.legacy_member(&options) {
            return drop(reply.send(Err(GroupError::PeerIsLegacy {
                group: options.group,
                who: format!("switch node {who}"),
            })));
        }
        match plan::plan_group(&self.parts.options, &mut self.parts.registry, &options) {
            Err(error) => drop(reply.send(Err(error))),
            Ok((record, change)) => {
                self.waiting.added.insert(record.group, (record.incarnation, reply));
                self.create(record, change, machine, options.is_new);
            }
        }
    }

    /// A group opens when its record is durable: what a node has shown, its folder holds.
    pub(super) fn create(
        &mut self,
        record: GroupRecord,
        change: store::Change,
        machine: Option<Box<dyn StateMachine>>,
        is_new: bool,
    ) {
        let ticket = self.submit_change(change);
        self.waiting.changes.insert(ticket, Change::Add { record, machine, is_new });
    }

    /// A member with the legacy header that could take the new group for an older one.
    fn legacy_member(&self, options: &GroupOptions) -> Option<NodeId> {
        // A node that is itself set to it gets that error from `plan_group`.
        let is_theirs = self.parts.options.header != HeaderPolicy::Legacy;
        let speaks_legacy = |member: &NodeId| {
            is_theirs && self.parts.port.peer_version(*member) == Some(Version::Legacy)
        };
        plan::may_meet_an_older_incarnation(options)
            .then(|| options.members.iter().copied().find(speaks_legacy))
            .flatten()
    }

    /// A group that the data folder holds gets its state machine.
    fn claim(
        &mut self,
        group: OpenedGroup,
        options: &GroupOptions,
        machine: Option<Box<dyn StateMachine>>,
        reply: Added,
    ) {
        let incarnation = group.record.incarnation;
        if let Err(error) = plan::compare(options, &group.record) {
            self.unclaimed.insert(group.record.group, group);
            return drop(reply.send(Err(error)));
        }
        self.waiting.added.insert(group.record.group, (incarnation, reply));
        self.open_group(group, machine);
    }

    pub(super) fn change_durable(&mut self, ticket: u64) {
        match self.waiting.changes.remove(&ticket) {
            Some(Change::Peer(peer)) => {
                let is_up = self.introductions.stored(peer, ticket);
                self.parts.router.links_changed();
                self.inbox.extend(is_up.then_some(Input::PeerUp(peer)));
                self.parts.surveyed.routes.linked.notify_one();
                self.census.due.notify_one();
            }
            Some(Change::Forgot) => {
                let boots = self.parts.registry.boots();
                self.parts.port.begin_again(boots.boot, boots.starts);
            }
            Some(Change::Fenced { peer, boot }) => self.show(peer, boot),
            Some(Change::Reset { old, group }) => {
                // Closed first, a group's own database stays: it is the data that is set aside.
                self.jobs.push(Job::Group(old, Work::Close));
                self.parts.shard.destroy(old);
                self.waiting.opening.remove(&group.record.group);
                self.open_recovered(*group);
            }
            Some(Change::Add { record, machine, is_new }) => {
                let forgot = self.parts.registry.boots().may_have_held(record.protocol) && !is_new;
                self.open_group(open::fresh(record, forgot), machine);
            }
            Some(Change::Open(group)) => self.open_group(*group, None),
            Some(Change::Address(reply)) => drop(reply.send(true)),
            Some(Change::Remove { key, reply }) => {
                self.parts.shard.destroy(key);
                let _ = reply.send(Ok(key.incarnation));
            }
            None => {}
        }
    }

    pub(super) fn opened(&mut self, group: GroupId, failed: Option<String>) {
        self.waiting.opening.remove(&group);
        if let Some(reason) = &failed {
            self.snapshot_over(group, &Err(GroupError::Failed { group, reason: reason.clone() }));
        }
        if let Some((incarnation, reply)) = self.waiting.added.remove(&group) {
            let _ = reply.send(match failed {
                None => Ok(incarnation),
                Some(reason) => Err(GroupError::Failed { group, reason }),
            });
        }
    }

    /// The shard lets go of the group before the tombstone is on its way, so that nothing is
    /// written behind it.
    pub(super) fn remove(&mut self, group: GroupId, reply: Added) {
        if self.waiting.opening.contains(&group) || self.waiting.added.contains_key(&group) {
            let reason = "it is being opened; try again".to_owned();
            return drop(reply.send(Err(GroupError::Failed { group, reason })));
        }
        match self.parts.registry.plan_remove(group) {
            Err(_) => drop(reply.send(Err(GroupError::NoSuchGroup(group)))),
            Ok((record, change)) => {
                let now = self.now();
                self.unclaimed.remove(&group);
                self.followed.remove(&group);
                self.parts.shard.remove(now, group);
                self.snapshot_over(group, &Err(GroupError::NoSuchGroup(group)));
                let ticket = self.submit_change(change);
                let key = GroupKey { local: record.local, incarnation: record.incarnation };
                self.waiting.changes.insert(ticket, Change::Remove { key, reply });
            }
        }
    }

    /// A peer's folder and start are remembered before any of its frames counts: with a forgotten
    /// one a wiped disk, or an older copy, under the same node id could vote again. False if the
    /// peer is refused.
    pub(super) fn remember(&mut self, peer: NodeId, met: Met) -> bool {
        match self.parts.registry.plan_peer(peer, met) {
            Ok(None) => {}
            Ok(Some(change)) => {
                let ticket = self.submit_change(change);
                self.introductions.storing(peer, ticket);
                self.waiting.changes.insert(ticket, Change::Peer(peer));
                self.use_store(peer);
            }
            // The port refuses such a peer. This one was in its handshake when the port was told.
            Err(error) => {
                tracing::error!(%peer, %error, "the peer comes with another data folder");
                self.refused.insert(peer);
                return false;
            }
        }
        self.refused.remove(&peer);
        true
    }

    fn status(&self) -> NodeStatus {
        let port = self.port_status();
        let stats = self.parts.durability.stats();
        let disk = self.parts.space.as_ref().map(SpaceWatch::disk);
        NodeStatus {
            node: self.parts.options.node.0,
            cluster: format!("0x{:032x}", self.parts.options.cluster),
            version: env!("CARGO_PKG_VERSION").to_owned(),
            pid: std::process::id(),
            uptime_seconds: self.parts.started.elapsed().as_secs_f64(),
            listen: port.local_addr.to_string(),
            peers: port.peers.iter().map(|it| peer_status(it, &self.introductions)).collect(),
            storage: StorageStatus {
                sync_seconds_p50: stats.syncs.quantile(0.5),
                sync_seconds_p99: stats.syncs.quantile(0.99),
                rounds: stats.rounds.load(std::sync::atomic::Ordering::Relaxed),
                disk_bytes: disk.map_or(0, |disk| disk.total),
                disk_free_bytes: disk.map_or(0, |disk| disk.free),
                reserve_bytes: self.parts.space.as_ref().map_or(0, |watch| watch.reserve().bytes()),
            },
            groups: self.parts.shard.counts(),
            alarms: self.alarms(),
        }
    }

    /// The log tells once; status and metrics tell as long as it lasts.
    pub(super) fn room_changed(&mut self, room: Room) {
        let now = self.now();
        self.parts.shard.set_room(now, room);
        self.parts.reclaimer.iter().for_each(|reclaimer| reclaimer.set_room(room));
        if room == Room::Enough {
            self.short_since = None;
            return tracing::info!("there is room on the disk again; writes are accepted");
        }
        if self.short_since.is_none() {
            self.short_since = Some(Instant::now());
            tracing::error!("alarm {}: {}", AlarmKind::NoSpace, self.explain_space());
        }
    }

    fn explain_space(&self) -> String {
        self.parts.space.as_ref().map(SpaceWatch::explain).unwrap_or_default()
    }

    pub(super) fn alarms(&self) -> Vec<Alarm> {
        let no_space = |since: Instant| Alarm {
            kind: AlarmKind::NoSpace,
            seconds: since.elapsed().as_secs_f64(),
            reason: self.explain_space(),
        };
        self.short_since.map(no_space).into_iter().collect()
    }

    fn observe(&self, groups: Option<Vec<GroupId>>) -> Observation {
        let shard = &self.parts.shard;
        let some = |ids: Vec<_>| ids.into_iter().filter_map(|id| shard.status(id)).collect();
        Observation {
            status: self.status(),
            groups: groups.map_or_else(|| shard.statuses(), some),
            counters: self.parts.shard.counters(),
            latencies: Arc::clone(self.parts.shard.latencies()),
            port: self.port_status(),
            storage: Arc::clone(self.parts.durability.stats()),
        }
    }

    /// All groups together: they share their databases.
    fn data_bytes(&self, reply: oneshot::Sender<u64>) {
        match self.parts.options.data.clone() {
            Data::Memory => {
                let _ = reply.send(0);
            }
            // If it is refused its caller hears it from the reply, which is dropped with it.
            Data::Folder(folder) => {
                let _ = self.parts.background.run(move || {
                    let _ = reply.send(folder_bytes(&folder));
                });
            }
        }
    }

    fn snapshot(&mut self, group: GroupId, reply: oneshot::Sender<Result<Index, GroupError>>) {
        match self.parts.shard.take_snapshot(group) {
            Ok(()) => self.waiting.snapshots.push((group, reply)),
            Err(Rejection::NoSuchGroup) => drop(reply.send(Err(GroupError::NoSuchGroup(group)))),
            Err(Rejection::GroupFailed(reason)) => {
                drop(reply.send(Err(GroupError::Failed { group, reason })))
            }
            Err(other) => {
                drop(reply.send(Err(GroupError::Failed { group, reason: other.to_string() })))
            }
        }
    }

    /// Tells everybody who asked for a snapshot of the group what became of it.
    pub(super) fn snapshot_over(&mut self, group: GroupId, outcome: &Result<Index, GroupError>) {
        for (_, reply) in self.waiting.snapshots.extract_if(.., |(other, _)| *other == group) {
            let _ = reply.send(outcome.clone());
        }
    }

    fn shutdown(&mut self, deadline: Duration, reply: oneshot::Sender<()>) {
        let now = self.now();
        let at = now.plus(deadline.as_millis().try_into().unwrap_or(u64::MAX));
        self.parts.port.leave();
        self.parts.shard.end(now, PASSING_ON_MAX.min(deadline / 2));
        let ending = self.ending.get_or_insert(Ending { deadline: at, replies: Vec::new() });
        ending.deadline = ending.deadline.min(at);
        ending.replies.push(reply);
    }
}

/// A node that stops passes its groups on for this long at most, and for half of its time.
const PASSING_ON_MAX: Duration = Duration::from_secs(3);

/// Files come and go while they are counted, so one that cannot be looked at counts nothing.
fn folder_bytes(folder: &Path) -> u64 {
    let entries = fs::list(folder).unwrap_or_default().into_iter();
    let sizes = entries.map(|path| match fs::kind(&path) {
        Ok(Kind::File(bytes)) => bytes,
        Ok(Kind::Directory) if fs::read_link(&path).is_err() => folder_bytes(&path),
        _ => 0,
    });
    sizes.sum()
}

fn peer_status(
    peer: &roadstead_net::port::PeerStatus,
    introductions: &Introductions,
) -> PeerStatus {
    let is_connected = matches!(peer.state, LinkState::Connected { .. });
    let mut reason = peer.last_error.clone().filter(|_| !is_connected);
    let (state, header_version) = match peer.state {
        LinkState::Connected { version: Version::Extended } if !introductions.is_up(peer.node) => {
            reason = Some("this node's disk has not stored the peer's start yet".to_owned());
            (PeerState::Connecting, None)
        }
        LinkState::Connected { version: Version::Extended } => (PeerState::Connected, Some(1)),
        LinkState::Connected { version: Version::Legacy } => (PeerState::Connected, Some(0)),
        LinkState::Connecting | LinkState::Waiting => (PeerState::Connecting, None),
        LinkState::Refused => (PeerState::Refused, None),
    };
    PeerStatus { id: peer.node.0, addr: peer.address.clone(), state, header_version, reason }
}

#[cfg(test)]
mod tests;

//! One node: a shard, a real applier, and logs in memory. A test can hold up the disk and the
//! applier.

use super::{
    NODES,
    group::{GROUP, Kind},
    opening, options,
};
use crate::{
    Input, Lifecycle, LogRead, Millis, Outputs, Shard, options::ShardOptions, pbft::seal::Seal,
    signing::check::Check,
};
use roadstead_applier::{Applier, Job};
use roadstead_base::{
    keys::{Keyring, SecretKey},
    settings::Limits,
};
use roadstead_spec::{
    Index, NodeId,
    raft::{Config, HardState, Run},
};
use roadstead_store::{
    Backlog, GroupRecord, Kept, Local, Protocol, Submission,
    entry::{Entry, EntryKind},
    memory::MemoryEngine,
    submission::Write,
};
use std::{collections::BTreeMap, mem::take, sync::Arc, time::Duration};

type Log = BTreeMap<Index, Entry>;

pub(super) struct Host {
    pub(super) shard: Shard,
    pub(super) seal: Seal,
    pub(super) inbox: Vec<Input>,
    pub(super) applier: Applier,
    /// The applier's database.
    pub(super) state: MemoryEngine,
    /// That of the first group, which alone survives a restart.
    pub(super) log: Log,
    other_logs: BTreeMap<Local, Log>,
    pub(super) disk_stalls: bool,
    /// How long a sync takes, and how much longer for each write in it.
    pub(super) sync_ms: u64,
    pub(super) write_us: u64,
    /// What the sync under way holds, and until when.
    syncing: (Vec<Submission>, Millis),
    pub(super) applier_stalls: bool,
    /// What the shard has lent, and for how many milliseconds such checks gather.
    pub(super) checks: Vec<Check>,
    pub(super) checks_ms: u64,
    /// The process does nothing at all.
    pub(super) is_paused: bool,
    pub(super) backlog: Backlog,
    pub(super) lifecycle: Vec<Lifecycle>,
    /// What was asked of the applier and of the log reader, as `Debug` prints it.
    asked: Vec<String>,
    record: GroupRecord,
    /// What the disk has beside the log.
    hard: HardState,
    kept: Kept,
    submissions: Vec<Submission>,
    jobs: Vec<Job>,
}

impl Host {
    pub(super) fn new(kind: Kind, node: NodeId, members: &[NodeId], limits: Limits) -> Self {
        let key = |node: NodeId| SecretKey::from_bytes([node.0 as u8; 32]);
        // Three members of Raft sign nothing, but a signer needs four.
        let signers = Vec::from_iter((1..=members.len().max(4) as u32).map(NodeId));
        let nodes = signers.iter().map(|node| (*node, key(*node).public())).collect();
        let keys = Arc::new(Keyring::new(1, key(node), nodes));
        let protocol = if kind == Kind::Pbft { Protocol::Pbft } else { Protocol::Raft };
        let record =
            GroupRecord { group: GROUP, members: members.to_vec(), protocol, ..opening(1).record };
        let state = MemoryEngine::new();
        let mut host = Self {
            seal: Seal::new(&keys, node, &GroupRecord { members: signers, ..record.clone() })
                .unwrap(),
            shard: Shard::new(
                ShardOptions { limits, keys: Some(keys), ..options(node) },
                node.0.into(),
            ),
            record,
            hard: HardState::default(),
            kept: Kept::default(),
            inbox: Vec::new(),
            applier: Applier::new(Arc::new(state.clone())).reading_chunks_once(),
            state,
            log: Log::new(),
            other_logs: BTreeMap::new(),
            disk_stalls: false,
            sync_ms: 0,
            write_us: 0,
            syncing: Default::default(),
            applier_stalls: false,
            checks: Vec::new(),
            checks_ms: 1,
            is_paused: false,
            backlog: Backlog::Light,
            lifecycle: Vec::new(),
            asked: Vec::new(),
            submissions: Vec::new(),
            jobs: Vec::new(),
        };
        host.open(Millis(0));
        host
    }

    /// One of [`NODES`], with Raft groups from 1 on.
    pub(super) fn with_groups(node: NodeId, groups: i32, seed: u64) -> Self {
        let mut shard = Shard::new(options(node), seed);
        (1..=groups).for_each(|group| shard.open(Millis(0), opening(group)).unwrap());
        Self { shard, ..Self::new(Kind::Raft, node, &NODES, Limits::default()) }
    }

    /// A new shard on the same disk, whose log must never have been compacted.
    pub(super) fn restart(&mut self, now: Millis) {
        self.restart_as(now, self.shard.ctx.options.boot + 1, 0);
    }

    pub(super) fn restart_as(&mut self, now: Millis, boot: u64, seed: u64) {
        self.shard = Shard::new(ShardOptions { boot, ..self.shard.ctx.options.clone() }, seed);
        (self.inbox, self.submissions, self.jobs, self.syncing) = Default::default();
        self.open(now);
    }

    /// A copy of the log database. Like every restart here, it drops the openings.
    pub(super) fn copy_disk(&self) -> (HardState, Log) {
        (self.hard, self.log.clone())
    }

    /// For the next start.
    pub(super) fn restore_disk(&mut self, copy: (HardState, Log)) {
        (self.hard, self.log) = copy;
        self.lose_state();
    }

    /// For the next start, as with `--replaces`.
    pub(super) fn replace_disk(&mut self) {
        (self.log, self.kept) = Default::default();
        self.hard = HardState::default().forgotten();
        self.lose_state();
    }

    /// The state is synced apart from the log, so a crash may take what was applied.
    pub(super) fn lose_state(&mut self) {
        self.state = MemoryEngine::new();
        self.applier = Applier::new(Arc::new(self.state.clone()));
    }

    fn has_group(&self) -> bool {
        self.record.members.contains(&self.seal.seat().node)
            || self.kept.members.is_some()
            || self.hard != HardState::default()
    }

    fn open(&mut self, now: Millis) {
        if !self.has_group() {
            return; // not invited yet
        }
        let mut open = opening(1);
        open.record = self.record.clone();
        let disk = open.recovered.as_mut().unwrap();
        (disk.hard, disk.last) = (self.hard, Index(self.log.len() as u64));
        disk.runs =
            self.log.iter().map(|(first, it)| Run { term: it.term, first: *first }).collect();
        disk.runs.dedup_by_key(|run| run.term);
        let configs = self.log.iter().filter(|(_, it)| {
            it.kind == EntryKind::Config && self.record.protocol == Protocol::Raft
        });
        disk.configs =
            configs.map(|(at, it)| (*at, Config::from_payload(&it.payload).unwrap())).collect();
        let entries = self.log.values().skip(self.kept.since.0 as usize).cloned().collect();
        disk.kept = Kept { entries, ..self.kept.clone() };
        self.shard.open(now, open).unwrap();
    }

    /// How often a job or a read of the log with this name was asked for.
    pub(super) fn asked(&self, name: &str) -> usize {
        self.asked.iter().filter(|asked| asked.contains(name)).count()
    }

    /// A turn of each part that has a reason for one. Returns what leaves the node.
    pub(super) fn turn(&mut self, now: Millis) -> Outputs {
        let mut out = Outputs::default();
        if self.is_paused {
            return out;
        }
        if !self.inbox.is_empty() || self.shard.next_deadline() <= now {
            out = self.shard.turn(now, self.backlog, &mut self.inbox);
        }
        self.asked.extend(out.jobs.iter().map(|job| format!("{job:?}")));
        self.asked.extend(out.log_reads.iter().map(|read| format!("{read:?}")));
        for event in &out.lifecycle {
            if let Lifecycle::Joins(joining) = event
                && self.kept.members.is_none()
            {
                let log = joining.clone().plan(&mut Default::default()).unwrap().1.log.unwrap();
                (self.hard, self.kept) = (log.hard, log.kept);
                self.open(now);
            }
            if let Lifecycle::Invited(_, _, invitation) = event
                && !self.has_group()
            {
                self.hard = self.hard.invited(invitation.floor);
                self.open(now);
            }
        }
        self.lifecycle.append(&mut out.lifecycle);
        self.submissions.append(&mut out.submissions);
        self.jobs.append(&mut out.jobs);
        self.checks.append(&mut out.checks);
        if !self.checks.is_empty() && now.0.is_multiple_of(self.checks_ms) {
            self.inbox.push(Input::Checked(self.checks.drain(..).map(Check::run).collect()));
        }
        if !self.disk_stalls {
            self.begin_sync(now);
            if self.syncing.1 <= now {
                take(&mut self.syncing.0).into_iter().for_each(|submission| self.write(submission));
            }
        }
        out.log_reads.drain(..).for_each(|read| self.read(read));
        if !self.applier_stalls {
            self.apply(Duration::from_millis(now.0));
        }
        out
    }

    /// Gives the disk all waiting writes, unless it is busy.
    pub(super) fn begin_sync(&mut self, now: Millis) {
        if self.syncing.0.is_empty() {
            let ms = self.sync_ms + self.write_us * self.submissions.len() as u64 / 1_000;
            self.syncing = (take(&mut self.submissions), now.plus(ms));
        }
    }

    fn log_of(&mut self, local: Local) -> &mut Log {
        if local == self.record.local {
            &mut self.log
        } else {
            self.other_logs.entry(local).or_default()
        }
    }

    fn write(&mut self, submission: Submission) {
        self.inbox.push(Input::Durable(vec![submission.completion()]));
        let local = submission.local;
        match submission.write {
            Write::Persist { hard, truncate_from, append } => {
                self.hard = hard.filter(|_| local == self.record.local).unwrap_or(self.hard);
                if let Some(from) = truncate_from {
                    self.log_of(local).split_off(&from);
                }
                if let Some(mut append) = append {
                    roadstead_store::entry::detach(&mut append.entries);
                    self.log_of(local).extend((append.first.0..).map(Index).zip(append.entries));
                }
            }
            Write::Install { at, keep_suffix, .. } => {
                self.log_of(local).retain(|index, _| keep_suffix && *index > at.index)
            }
            Write::Compact { through } => self.log_of(local).retain(|index, _| *index > through),
            Write::Keep { record, since } => {
                (self.kept.record, self.kept.since) = (Some(record), since)
            }
            Write::KeepMembers(members) => self.kept.members = Some(members),
            Write::Registry(_) => {}
        }
    }

    fn read(&mut self, read: LogRead) {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        let log = &*self.log_of(read.key.local);
        let from = (read.from.0..).map_while(|index| log.get(&Index(index)));
        for entry in from.take(read.entries_max) {
            bytes += entry.payload.len();
            if entries.is_empty() || bytes <= read.bytes_max {
                entries.push(entry.clone());
            }
        }
        self.inbox.push(Input::LogRead { read, entries: Ok(entries) });
    }

    fn apply(&mut self, now: Duration) {
        if self.jobs.is_empty() && self.applier.background_due().is_none_or(|due| due > now) {
            return;
        }
        self.inbox.push(Input::Done(self.applier.turn(now, &mut self.jobs).unwrap()));
        while let Some(ticket) = self.applier.sync_wanted() {
            self.inbox.push(Input::Done(self.applier.synced(&ticket.sync().unwrap())));
        }
    }
}

impl Shard {
    pub(super) fn is_quiet(&self) -> bool {
        crate::shutdown::is_quiet(&self.ctx, &self.groups)
    }
}

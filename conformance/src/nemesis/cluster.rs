//! All nodes of a run and the wires between them; faults are put on and taken off here.

use super::{
    Failed, Options,
    fault::{Fault, Way},
    ground::Ground,
    large::Large,
    leads::Leads,
    losses::Losses,
    members::Members,
    names::NameServer,
    process::{self, Common, Node, RESERVE_BYTES},
    regroup::Regroup,
    relay::Relay,
    target::Target,
    tenants,
};
use crate::liar::Liar;
use rustix::process::Signal;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

/// What logs may grow by before they reach the reserve: two large values, in log and state.
const LAST_ROOM_BYTES: u64 = 4 << 20;

pub(super) struct Cluster {
    pub(super) nodes: Vec<Node>,
    pub(super) targets: Vec<Target>,
    ground: Ground,
    relay: Relay,
    pub(super) names: NameServer,
    cut: BTreeSet<Way>,
    regroup: Regroup,
    leads: Leads,
    pub(super) members: Members,
    pub(super) losses: Losses,
    /// Those of the clients, and the catalog.
    pub(super) groups: Vec<i32>,
    liar: Option<(u32, Arc<Mutex<Liar>>)>,
    pub(super) large: Large,
    /// Nodes whose disk ran full since they were started last: such a node may end, for its
    /// operator to make room.
    ran_full: BTreeSet<u32>,
}

impl Cluster {
    /// Makes the ground, and starts the nodes on it.
    pub(super) async fn start(options: &Options, large: Large) -> Result<Self, Failed> {
        let ids = 1..=options.nodes;
        let common = Common {
            program: &options.program,
            folder: &options.folder,
            ground: options.ground,
            nodes: options.nodes,
            groups: &options.groups,
            protocol: options.protocol,
            founder: options.founder.then_some(1),
            beside_pbft: options.beside_pbft,
            liar: options.liar(),
            has_tls: options.certificates.is_some(),
            by_name: options.faults.contains(&super::Kind::Names),
            // Its look at a file for every reading of the clock costs time, so only those have it
            // who need it.
            fake_time: options
                .faults
                .contains(&super::Kind::Clock)
                .then(process::fake_time)
                .flatten(),
        };
        let mut nodes =
            ids.clone().map(|id| Node::new(id, &common)).collect::<Result<Vec<Node>, Failed>>()?;
        let data: Vec<_> = nodes.iter().map(|node| (node.id, node.data())).collect();
        options.ground.build(&data.iter().map(|(id, path)| (*id, path.as_path())).collect())?;
        let pairs = ids
            .clone()
            .flat_map(|from| ids.clone().map(move |to| (from, to)))
            .filter(|(from, to)| from != to);
        let faces = pairs.map(|way| (way, options.ground.face(way))).collect();
        let addresses = ids.map(|id| (id, options.ground.node(id))).collect::<BTreeMap<_, _>>();
        let liar = nodes.iter().find(|node| Some(node.id) == options.liar());
        let liar = liar.map(|node| node.liar(options.seed, Vec::new())).transpose()?;
        let liar = liar.map(|liar| (liar.node.0, Arc::new(Mutex::new(liar))));
        let relay = Relay::start(&faces, &addresses, liar.clone())
            .await
            .map_err(Failed::io("the relay between the nodes"))?;
        let names = NameServer::default();
        if common.by_name {
            names.start(&options.folder).await?;
        }
        nodes.iter_mut().try_for_each(Node::start)?;
        let loses_data = options.faults.iter().any(|kind| kind.loses_data());
        let must_meet = options.targets().into_iter().filter(|_| loses_data);
        Ok(Self {
            nodes,
            targets: options.targets(),
            ground: options.ground,
            relay,
            names,
            cut: BTreeSet::new(),
            regroup: Regroup::default(),
            leads: Leads::default(),
            members: Members::new(options, loses_data),
            losses: Losses::new(must_meet.collect()),
            groups: options.replicated(),
            liar,
            large,
            ran_full: BTreeSet::new(),
        })
    }

    /// Creates the tenants, and has the liar lie in their groups, too.
    pub(super) async fn add_tenants(&self, options: &Options) -> Result<(), Failed> {
        tenants::create(options).await.map_err(Failed::NeverServed)?;
        let Some((node, liar)) = &self.liar else { return Ok(()) };
        let node = &self.nodes[*node as usize - 1];
        let founded = tenants::as_founded(options, node.config()?.cluster.0).await;
        let informed = node.liar(options.seed, founded.map_err(Failed::io("the catalog"))?)?;
        *liar.lock().unwrap_or_else(PoisonError::into_inner) = informed;
        Ok(())
    }

    /// What happens when a fault begins.
    pub(super) async fn apply(&mut self, fault: &Fault) -> Result<(), Failed> {
        match fault {
            Fault::Kill(id) => self.node(*id).kill(),
            Fault::Pause(id) => self.node(*id).signal(Signal::STOP),
            Fault::SlowDisk(id, longer) | Fault::CrawlingDisk(id, longer) => {
                self.node(*id).slow_disk(*longer)?;
            }
            Fault::StalledDisk(id) => self.node(*id).stall_disk()?,
            Fault::AllDisksSlow(longer) => {
                self.nodes.iter().try_for_each(|node| node.slow_disk(*longer))?;
            }
            Fault::FullDisk { node, entirely } => {
                self.ran_full.insert(*node);
                self.node(*node).fill_disk(if *entirely { 0 } else { RESERVE_BYTES / 4 }).await?;
            }
            Fault::LogGrowth => {
                for node in &self.nodes {
                    node.fill_disk(RESERVE_BYTES + LAST_ROOM_BYTES).await?;
                }
                self.large.begin();
            }
            Fault::Names => {
                self.names.hang(true);
                self.relay.reset();
            }
            Fault::Clock(id, ahead) => self.node(*id).set_clock(*ahead)?,
            Fault::Reset => self.relay.reset(),
            Fault::Silent => self.relay.silence(),
            Fault::Regroup => self.regroup.begin(self.targets.clone()),
            Fault::Large => self.large.begin(),
            Fault::SlowLinks(mbit) => {
                self.relay.limit(Some(*mbit));
                self.large.begin();
            }
            Fault::Lead => self.leads.begin(self.targets.clone(), self.groups.clone()),
            Fault::Members(seed) => self.members.begin(*seed),
            Fault::Stop(id) => self.node(*id).ask_to_end(),
            Fault::OldCopy(id) => self.copy(*id).await?,
            Fault::Wipe(id) => self.wipe(*id).await?,
            Fault::Replace(id) => self.replace(*id).await?,
            Fault::Partition(_) | Fault::OneWay { .. } | Fault::Ring | Fault::Delay(_) => {}
        }
        Ok(())
    }

    /// What happens when it ends; and what is wrong, if that shows.
    pub(super) async fn undo(&mut self, fault: &Fault) -> Result<Option<String>, Failed> {
        match fault {
            Fault::Kill(id) => self.node(*id).start()?,
            Fault::Pause(id) => self.node(*id).signal(Signal::CONT),
            Fault::SlowDisk(id, _) => self.node(*id).slow_disk(Duration::ZERO)?,
            Fault::CrawlingDisk(id, _) | Fault::StalledDisk(id) => {
                self.node(*id).slow_disk(Duration::ZERO)?;
                self.losses.wait_for_disks();
            }
            Fault::AllDisksSlow(_) => {
                self.nodes.iter().try_for_each(|node| node.slow_disk(Duration::ZERO))?;
                self.losses.wait_for_disks();
            }
            Fault::FullDisk { node, .. } => self.node(*node).make_room(),
            Fault::LogGrowth => {
                self.large.end();
                self.nodes.iter().for_each(Node::make_room);
            }
            Fault::Names => self.names.hang(false),
            Fault::Clock(id, _) => self.node(*id).set_clock(0)?,
            Fault::Regroup => self.regroup.end(),
            Fault::Large => self.large.end(),
            Fault::SlowLinks(_) => {
                self.relay.limit(None);
                self.large.end();
            }
            Fault::Lead => self.leads.end(),
            Fault::Members(_) => self.members.end(),
            Fault::Stop(id) => {
                let node = self.node(*id);
                node.kill(); // it may have waited for a quorum until now
                node.start()?;
            }
            Fault::OldCopy(id) => return self.go_back(*id).await,
            Fault::Wipe(id) => self.replace(*id).await?,
            Fault::Reset
            | Fault::Replace(_)
            | Fault::Silent
            | Fault::Partition(_)
            | Fault::OneWay { .. }
            | Fault::Ring
            | Fault::Delay(_) => {}
        }
        Ok(None)
    }

    /// The network does what these faults say, and nothing else.
    pub(super) async fn set<'a>(
        &mut self,
        faults: impl Iterator<Item = &'a Fault> + Clone,
    ) -> Result<(), Failed> {
        let nodes = self.nodes.len() as u32;
        let cut: BTreeSet<Way> = faults.clone().flat_map(|fault| fault.cuts(nodes)).collect();
        let delays = faults
            .map(|fault| if let Fault::Delay(delay) = fault { *delay } else { Duration::ZERO });
        self.relay.delay(delays.max().unwrap_or_default());
        self.ground.cut(&self.cut, &cut)?;
        if self.ground == Ground::Loopback {
            self.relay.hold(cut.clone());
        }
        self.cut = cut;
        Ok(())
    }

    /// Starts nodes again that ended by themselves because their disk was full, as soon as there is
    /// room. Who ended for any other reason is a violation.
    pub(super) fn revive<'a>(
        &mut self,
        faults: impl Iterator<Item = &'a Fault> + Clone,
    ) -> Result<Vec<String>, Failed> {
        let mut violations = Vec::new();
        for node in &mut self.nodes {
            let id = node.id;
            let is_told = |fault: &Fault| matches!(fault, Fault::Stop(node) if *node == id);
            if let Some(status) = node.ended()
                && !self.ran_full.contains(&id)
                && !faults.clone().any(is_told)
            {
                violations.push(format!(
                    "node {} exited unexpectedly ({status}): {}",
                    node.id,
                    node.last_error()
                ));
            }
            let waits = |fault: &Fault| {
                matches!(
                    fault,
                    Fault::Kill(node) | Fault::Stop(node) | Fault::FullDisk { node, .. }
                        if *node == id
                )
            };
            if !node.runs() && !faults.clone().any(waits) {
                self.ran_full.remove(&id);
                node.start()?;
            }
        }
        Ok(violations)
    }

    pub(super) fn node(&mut self, id: u32) -> &mut Node {
        &mut self.nodes[id as usize - 1]
    }
}

//! Which kind of cluster a seed runs, and which faults it has beside the usual ones.

use super::{losses::Forgetting, plan::Plan};
use clap::{Args, ValueEnum};
use rand::{RngExt, SeedableRng, rngs::StdRng};
use roadstead::config::Protocol;
use std::fmt;

/// The options of `sim` that choose a plan. Those of Raft combine freely.
#[derive(Args, Clone, Debug, Default)]
pub struct Mix {
    /// Consensus protocol of the groups; default: raft
    #[arg(long, value_parser = protocol, conflicts_with_all = RAFT)]
    pub protocol: Option<Protocol>,
    /// PBFT groups in which two instances run with one member's identity
    #[arg(long, conflicts_with_all = RAFT, conflicts_with_all = ["protocol", "aimed"])]
    pub twins: bool,
    /// pbft groups whose members and keys change; with --twins, with --lose, or alone
    #[arg(long, conflicts_with_all = ["protocol", "members", "founder", "beside_pbft", "vary"])]
    pub epochs: bool,
    /// Raft groups whose members change
    #[arg(long)]
    pub members: bool,
    /// Raft groups that start on node 1 alone and then add members
    #[arg(long)]
    pub founder: bool,
    /// A PBFT group in addition to the Raft groups, on the same nodes
    #[arg(long)]
    pub beside_pbft: bool,
    /// gRPC clients of etcd's API, with watches, leases and users
    #[arg(long, conflicts_with_all = EXCUSED)]
    pub etcd: bool,
    /// Programs with their own state machines, a native client, backups and restores
    #[arg(long, conflicts_with_all = EXCUSED)]
    pub library: bool,
    /// An operator saves groups under load, and restores them as new groups, in place and offline
    #[arg(long, conflicts_with_all = EXCUSED)]
    #[arg(conflicts_with_all = ["etcd", "library", "admin", "controller"])]
    #[arg(conflicts_with_all = ["members", "founder", "bounds"])]
    pub restore: bool,
    /// An operator inspects and moves groups, and runs drills with time bounds afterwards
    #[arg(long, conflicts_with_all = EXCUSED)]
    #[arg(conflicts_with_all = ["etcd", "library", "members", "founder", "bounds"])]
    pub admin: bool,
    /// Five nodes with a catalog, whose controller must reach what an operator asks for
    #[arg(long, conflicts_with_all = WITHOUT_CATALOG, conflicts_with_all = ["etcd", "beside_pbft"])]
    pub controller: bool,
    /// Tenants use the same keys, while an operator suspends, restores, deletes and replaces them
    #[arg(long, conflicts_with_all = WITHOUT_CATALOG, conflicts_with = "controller")]
    pub tenants: bool,
    /// The tenants are archived in a store that fails, delays and loses replies
    #[arg(long, requires = "tenants")]
    pub archive: bool,
    /// Faults triggered by a request, a transfer, a log read or a batch of disk writes
    #[arg(long)]
    pub aimed: bool,
    /// Nodes lose their data directories in these ways
    #[arg(long, value_delimiter = ',')]
    pub lose: Vec<Forgetting>,
    /// Only a quorum heals, and the faults of the other nodes are permanent
    #[arg(long)]
    pub liveness: bool,
    /// Outages come one at a time, and recovery must meet bounds on time and bytes
    #[arg(long, conflicts_with_all = RAFT)]
    #[arg(conflicts_with_all = ["twins", "epochs", "etcd", "library", "aimed", "liveness", "vary"])]
    pub bounds: bool,
    /// Choose the options above randomly for each seed; --lose limits the kinds of data loss
    #[arg(
        long,
        conflicts_with_all = ["protocol", "twins", "members", "founder", "beside_pbft", "aimed"]
    )]
    pub vary: bool,
}

/// Options for Raft groups alone.
const RAFT: [&str; 4] = ["members", "founder", "beside_pbft", "lose"];

/// Options under which clients cannot rely on every node.
const EXCUSED: [&str; 6] = ["protocol", "twins", "epochs", "lose", "liveness", "vary"];

/// Options of runs without a catalog. Most change or rely on members that a controller would choose.
const WITHOUT_CATALOG: [&str; 9] =
    ["protocol", "twins", "epochs", "members", "founder", "library", "admin", "bounds", "vary"];

/// Reads `--protocol`.
///
/// # Errors
/// When the word names none.
pub fn protocol(word: &str) -> Result<Protocol, String> {
    Protocol::parse(word).ok_or_else(|| format!("{word:?}: write {}", Protocol::ALLOWED))
}

impl Mix {
    /// What a seed runs with these options.
    pub fn plan(&self, seed: u64) -> Plan {
        let mix = self.of(seed);
        let mut plan = match mix.protocol {
            _ if mix.twins => Plan::twins(seed),
            // The node that loses data is the faulty one.
            _ if mix.epochs && !mix.lose.is_empty() => Plan { liar: None, ..Plan::pbft(seed) },
            _ if mix.epochs => Plan::pbft(seed),
            Some(Protocol::Pbft) => Plan::pbft(seed),
            Some(Protocol::Raft) | None => Plan::new(seed),
        };
        if mix.epochs {
            plan.add_epochs();
        }
        (plan.has_etcd_clients, plan.has_programs) = (mix.etcd, mix.library);
        if mix.etcd || mix.library {
            plan.make_room_for_workloads();
        }
        if mix.restore {
            plan.make_room_for_workloads();
            plan.groups.truncate(1);
            plan.think *= 4;
            (plan.has_etcd_clients, plan.has_restores) = (true, true);
        }
        if mix.admin {
            plan.keep_all_nodes();
            (plan.has_admin, plan.clients) = (true, 2);
        }
        if mix.controller {
            plan.add_controller();
        }
        if mix.tenants {
            plan.add_tenants();
            plan.has_archive = mix.archive;
        }
        if mix.beside_pbft {
            plan.add_pbft_group();
        }
        if mix.aimed {
            plan.add_aims();
        }
        if !mix.bounds {
            plan.add_habits();
        }
        if mix.etcd {
            plan.adapt_to_etcd();
        }
        if mix.tenants {
            plan.adapt_to_tenants();
        }
        if mix.members {
            plan.add_changes();
        }
        if mix.founder {
            plan.begin_with_founder();
        }
        if !mix.lose.is_empty() {
            plan.add_losses(&mix.lose);
        }
        if mix.bounds {
            plan.add_bounds();
        }
        if mix.liveness {
            plan.add_liveness();
        }
        plan.faults.sort_by_key(|fault| fault.at);
        plan
    }

    /// The options of one seed: with `vary`, those that it draws.
    #[must_use]
    pub fn of(&self, seed: u64) -> Self {
        if !self.vary {
            return self.clone();
        }
        let mut rng = StdRng::seed_from_u64(seed ^ 0x0076_6172);
        let (aimed, kind) = (rng.random_bool(0.5), rng.random_range(0..20));
        let base = Self { liveness: self.liveness || seed % 7 < 2, ..Self::default() };
        let is_limited = self.liveness || !self.lose.is_empty();
        let lose = match kind {
            _ if is_limited && rng.random_ratio(1, 3) => return self.with_catalog(&mut rng),
            _ if !self.lose.is_empty() => self.lose.clone(),
            _ if seed % 11 == 1 && !self.liveness => {
                let protocol = (kind < 4).then_some(Protocol::Pbft);
                return Self { bounds: true, protocol, ..Self::default() };
            }
            _ if !self.liveness && rng.random_bool(0.7) => return self.workload(&mut rng),
            0 => return Self { twins: true, epochs: aimed, ..base },
            1..4 => return Self { protocol: Some(Protocol::Pbft), aimed, ..base },
            18.. => {
                let lose = if rng.random() { Forgetting::value_variants() } else { &[] };
                return Self { epochs: true, aimed, lose: lose.to_vec(), ..base };
            }
            4..11 => Forgetting::value_variants().to_vec(),
            _ => Vec::new(),
        };
        let [members, founder, beside_pbft] = [0.3, 0.3, 0.2].map(|part| rng.random_bool(part));
        Self { members, founder, beside_pbft, aimed, lose, ..base }
    }

    /// Most servers have a catalog and tenants, as those that users start.
    fn workload(&self, rng: &mut StdRng) -> Self {
        let [beside_pbft, aimed] = [0.2, 0.2].map(|part| rng.random_bool(part));
        let base = Self { beside_pbft, aimed, ..Self::default() };
        match rng.random_range(0..25) {
            0..4 => Self { library: true, ..base },
            4..6 => Self { admin: true, ..base },
            6..8 => Self { etcd: true, ..base },
            8 => Self { restore: true, ..base },
            9..14 => Self { tenants: true, etcd: true, ..base },
            14..17 => Self { tenants: true, restore: true, ..base },
            _ => self.with_catalog(rng),
        }
    }

    /// The controller places all groups of these workloads on three nodes or more, so they also
    /// survive a lost disk or a permanent fault.
    fn with_catalog(&self, rng: &mut StdRng) -> Self {
        let [tenants, beside_pbft, aimed, liveness, loses] =
            [0.75, 0.2, 0.3, 0.3, 0.4].map(|part| rng.random_bool(part));
        let lose =
            if loses && self.lose.is_empty() { Forgetting::value_variants() } else { &self.lose };
        Self {
            tenants,
            controller: !tenants,
            beside_pbft: beside_pbft && tenants,
            aimed,
            lose: lose.to_vec(),
            liveness: liveness || self.liveness,
            archive: tenants && rng.random(),
            ..Self::default()
        }
    }
}

/// As on the command line, each option behind a space.
impl fmt::Display for Mix {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if let Some(protocol) = self.protocol {
            write!(f, " --protocol {}", protocol.name())?;
        }
        let flags = [
            (self.twins, "twins"),
            (self.epochs, "epochs"),
            (self.members, "members"),
            (self.founder, "founder"),
            (self.beside_pbft, "beside-pbft"),
            (self.etcd, "etcd"),
            (self.library, "library"),
            (self.restore, "restore"),
            (self.admin, "admin"),
            (self.controller, "controller"),
            (self.tenants, "tenants"),
            (self.archive, "archive"),
            (self.aimed, "aimed"),
            (self.liveness, "liveness"),
            (self.bounds, "bounds"),
            (self.vary, "vary"),
        ];
        flags
            .iter()
            .filter(|(is_on, _)| *is_on)
            .try_for_each(|(_, name)| write!(f, " --{name}"))?;
        let ways = self.lose.iter().filter_map(ValueEnum::to_possible_value);
        let ways: Vec<String> = ways.map(|way| way.get_name().to_owned()).collect();
        if ways.is_empty() { Ok(()) } else { write!(f, " --lose {}", ways.join(",")) }
    }
}

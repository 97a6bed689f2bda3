//! Everything that can be searched, by name.
//!
//! A model registers itself with one function, which [`Catalog::all`] calls:
//!
//! ```text
//! pub fn register(catalog: &mut Catalog) {
//!     let raft = catalog
//!         .world("raft", "members, disks that lose what they did not sync, a network, clients");
//!     raft.search("raft-quick", Tier::Quick, "3 members, 2 terms, 1 request", Raft::new(QUICK))
//!         .golden(97_111, 40);
//!     let plan = Plan::steps(1, 100_000_000).length(300);
//!     raft.walks("raft-swarm", Tier::Ci, "5 members, 6 terms", Raft::new(WIDE), plan);
//!     let mechanism = "commits an entry of an older term by counting";
//!     raft.mutant("B-C01", mechanism, "logcabin/logcabin#44", &["I-R4", "I-R5"])
//!         .breadth("3 members, 4 terms", Raft::new(DEEP).with(C01), Limits::states(1_000_000))
//!         .walks("5 members", Raft::new(WIDE).with(C01), Plan::steps(1, 50_000_000))
//!         .script("figure 8", Raft::new(DEEP).with(C01), &[Action::Timeout(0), ..]);
//!     raft.coverage(coverage);
//! }
//! ```

mod entry;
mod mutant;

pub use entry::{Configuration, CoverageRow, Golden, ModelEntry, Swarm, Tier};
pub use mutant::{Hunt, Mutant, Way};

/// What registers a model.
type Register = fn(&mut Catalog);

/// Every model of this crate.
const MODELS: &[Register] = &[
    crate::raft::register,
    crate::dispatcher::register,
    crate::negotiation::register,
    crate::storage::register,
    crate::composed::register,
    crate::pbft::register,
    crate::watch::register,
    crate::lease::register,
    crate::checkpoint::register,
    crate::catch_up::register,
    crate::epochs::register,
    crate::epoch_start::register,
    crate::invitations::register,
    crate::sessions::register,
    crate::clients::register,
    crate::database::register,
    crate::nuraft::register,
    crate::histories::register,
    crate::joining::register,
    crate::watermarks::register,
    crate::archive::register,
    crate::quiet::register,
    crate::controller::register,
    crate::tenants::register,
];

/// All models with their configurations, walks and mutants.
#[derive(Default)]
pub struct Catalog {
    /// The models, in the order in which they are shown.
    pub models: Vec<ModelEntry>,
}

impl Catalog {
    /// Every model of this crate.
    pub fn all() -> Self {
        let mut catalog = Self::default();
        MODELS.iter().for_each(|register| register(&mut catalog));
        catalog
    }

    /// Adds a model.
    pub fn model(&mut self, name: &'static str, summary: &'static str) -> &mut ModelEntry {
        self.models.push(ModelEntry::new(name, summary));
        self.models.last_mut().expect("it was just added")
    }

    /// Every exhaustive configuration.
    pub fn configurations(&self) -> impl Iterator<Item = &Configuration> {
        self.models.iter().flat_map(|model| &model.configurations)
    }

    /// Every random one.
    pub fn swarms(&self) -> impl Iterator<Item = &Swarm> {
        self.models.iter().flat_map(|model| &model.swarms)
    }

    /// Every mutant.
    pub fn mutants(&self) -> impl Iterator<Item = &Mutant> {
        self.models.iter().flat_map(|model| &model.mutants)
    }

    /// A model's entry.
    pub fn entry(&self, model: &str) -> Option<&ModelEntry> {
        self.models.iter().find(|entry| entry.name == model)
    }

    /// A mutant.
    pub fn mutant(&self, id: &str) -> Option<&Mutant> {
        self.mutants().find(|mutant| mutant.id == id)
    }
}

//! A counterexample for readers, and as a file.

use std::sync::Arc;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::{
    catalog::Catalog,
    engine::{Counterexample, Search},
};

/// Where a counterexample was found.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Origin {
    /// The model.
    pub model: String,
    /// The configuration or swarm; of a mutant, the bounds of its hunt.
    pub configuration: String,
    /// The mutant.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mutant: Option<String>,
    /// The number of the mutant's hunt.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hunt: Option<usize>,
}

impl Origin {
    /// The model that it names, as it is today.
    pub fn system<'a>(&self, catalog: &'a Catalog) -> Option<&'a Arc<dyn Search>> {
        if let Some(mutant) = &self.mutant {
            let hunts = &catalog.mutant(mutant)?.hunts;
            // Hunts may have been put into another order since.
            let same = hunts.iter().find(|hunt| hunt.bounds == self.configuration);
            return same.or_else(|| hunts.get(self.hunt?)).map(|hunt| &hunt.system);
        }
        let named = |name: &str| name == self.configuration;
        let configuration =
            catalog.configurations().find(|one| named(one.name)).map(|one| &one.system);
        configuration
            .or_else(|| catalog.swarms().find(|one| named(one.name)).map(|one| &one.system))
    }

    /// The name of its file.
    pub fn file_name(&self) -> String {
        format!("{}.json", self.mutant.as_ref().unwrap_or(&self.configuration))
    }

    /// The origin in words.
    pub fn describe(&self) -> String {
        match &self.mutant {
            Some(mutant) => {
                format!("mutant {mutant} of model {} ({})", self.model, self.configuration)
            }
            None => format!("{} of model {}", self.configuration, self.model),
        }
    }
}

/// A counterexample as a file: enough to take its actions again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// Where it was found.
    #[serde(flatten)]
    pub origin: Origin,
    /// The invariant that broke.
    pub invariant: String,
    /// The values that broke it.
    pub values: String,
    /// What happened, for readers of the file; a replay prints it anew.
    pub trace: Vec<String>,
    /// The actions.
    pub actions: Value,
}

impl Saved {
    /// What is to be kept of a counterexample.
    pub fn new(origin: Origin, found: &Counterexample) -> Self {
        let Counterexample { invariant, values, actions, trace, .. } = found;
        Self {
            origin,
            invariant: (*invariant).to_owned(),
            values: values.clone(),
            trace: trace.clone(),
            actions: actions.clone(),
        }
    }
}

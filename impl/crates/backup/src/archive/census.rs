//! What the archiver learns from its node: which groups exist, and their data.

use super::Subject;
use crate::{CatalogCopy, Export, Manifest};
use roadstead_api::catalog::Head;
use roadstead_kv::journal::Position;
use roadstead_spec::archive::Mark;
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// What the archiver needs of its node.
pub trait Cluster: 'static {
    /// The current catalog. `None` without its quorum.
    fn catalog(&self) -> impl Future<Output = Option<CatalogCopy>>;
    /// Whether the catalog says that a group has been purged or removed.
    fn has_ended(&self, group: i32, generation: u64) -> bool;
    /// Takes a view of a group that has all acknowledged writes.
    fn open(&self, group: &Listed, span: Span) -> impl Future<Output = Result<Opened, String>>;
    /// Has a tenant's leader put the time into its journal.
    fn date(&self, group: i32) -> impl Future<Output = ()>;
}

/// What to export of a group.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub enum Span {
    /// All its data.
    Base,
    /// A tenant's changes after a mark, up to another or to the present. Empty if some are gone.
    Changes(Mark, Option<Mark>),
}

/// A view of a group.
#[derive(Debug)]
pub struct Opened {
    /// The data of the [`Span`].
    pub export: Export,
    /// The default for a group other than a tenant's.
    pub position: Position,
    /// Whether clients have ever written to it.
    pub is_used: bool,
}

/// The groups to archive, at one time.
#[derive(Debug, Default)]
pub struct Census {
    /// Unix time in seconds, before any node was asked.
    pub time: u64,
    /// The groups.
    pub groups: Vec<Listed>,
    /// What other nodes have that the archive lacks.
    pub manifest: Manifest,
    /// The version of this node's copy of the catalog.
    pub head: Option<Head>,
    /// Whether tenants keep journals.
    pub has_journals: bool,
}

/// One group of a [`Census`].
#[derive(Clone, Debug)]
pub struct Listed {
    /// Its directory.
    pub subject: Subject,
    /// The nodes to read it from, in order.
    pub hosts: Vec<u32>,
    /// Its incarnation and the highest applied index, if a node claims to lead it.
    pub applied: Option<(u64, u64)>,
}

/// Which groups a round looks at.
#[derive(Debug)]
pub enum Round {
    /// All.
    Full,
    /// The urgent ones, and these.
    Partial(BTreeSet<i32>),
}

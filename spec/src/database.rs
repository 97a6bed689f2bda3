//! A state machine with a database of its own: where a member resumes after a start, and how far
//! its log may be compacted.
//!
//! Such a member has three stores, which a crash may leave at different points: the log, the
//! database, and the host's *image*. An image is a whole state that the database is still to get: a
//! snapshot that was received, or a backup that is being restored.
//!
//! I-H1: after any crash, [`resume`] names a store that holds the state of some entry between the
//! log's base and its end.

use crate::Index;

/// What a member finds when it opens its group.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Found {
    /// The last entry that the database has applied.
    pub database: Index,
    /// The last entry that the host has recorded with an image; 0 if it never had one. The record
    /// stays when the image is deleted.
    pub image: Index,
    /// The entry behind which the log begins.
    pub log_base: Index,
    /// The last entry of the log.
    pub log_last: Index,
}

/// Where a member resumes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Resume {
    /// With the database. An image that is left may be deleted, once the database is synced.
    Database,
    /// With the image, which replaces the database's content.
    Image,
    /// Nowhere: the database lacks entries that the log has dropped.
    Behind,
    /// Nowhere: the database has applied entries that the log lacks.
    Ahead,
}

/// The newer of database and image counts, if the log continues it.
pub fn resume(found: Found) -> Resume {
    let Found { database, image, log_base, log_last } = found;
    match database.max(image) {
        newest if newest > log_last => Resume::Ahead,
        newest if newest < log_base => Resume::Behind,
        _ if image > database => Resume::Image,
        _ => Resume::Database,
    }
}

/// Through where the log may be compacted once the host's store is synced. `synced` is what the
/// database had applied at its last sync. While a restore has closed the group, the host stores what
/// is `applied`.
pub fn durable<T>(is_closed: bool, applied: T, synced: T) -> T {
    if is_closed { applied } else { synced }
}

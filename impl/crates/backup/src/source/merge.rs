//! Combines several partial backups into one source.

use super::{Format, Part, Source};
use crate::{Error, Manifest};
use std::collections::BTreeMap;

/// How far the clocks of two nodes may differ before the order of their backups counts.
const SKEW_SECONDS: u64 = 60;

impl Source {
    /// Takes the newest copy of each group. The order of `sources` does not matter, so a restore
    /// can be resumed with the files in any order.
    ///
    /// # Errors
    /// If the files are from different clusters, or hold different histories of one group. The
    /// error names the files.
    pub fn merge(mut sources: Vec<Self>) -> Result<Self, Error> {
        if sources.len() < 2 {
            return sources
                .pop()
                .ok_or_else(|| Error::Unfit("no backup file was specified".to_owned()));
        }
        sources.sort_by(|a, b| a.files[0].name().cmp(b.files[0].name()));
        check_files(&sources)?;
        let mut all = sources.remove(0);
        for Self { files, parts, cluster, manifest, remarks, .. } in sources {
            let first = all.files.len();
            let moved = |it: Part| Part { place: (first + it.place.0, it.place.1), ..it };
            all.parts.extend(parts.into_iter().map(moved));
            all.files.extend(files);
            all.cluster = all.cluster.or(cluster);
            all.manifest = all.manifest.into_iter().chain(manifest).reduce(Manifest::union);
            all.remarks.extend(remarks);
        }
        let mut by_age = Vec::from_iter(&all.parts);
        by_age.sort_by_key(|it| it.saved.as_ref().map(|(it, _)| (it.applied, it.saved_at)));
        let mut newest = BTreeMap::new();
        for part in by_age.into_iter().rev() {
            let chosen = *newest.entry(part.group).or_insert(part);
            if let Some(what) = conflict(part, chosen) {
                let [a, b] = [part, chosen].map(|it| &all.files[it.place.0]);
                return Err(Error::Unfit(format!(
                    "{a} and {b} hold different {what} of group {}; leave one of them out, or \
                     restore them one by one with --group",
                    part.group
                )));
            }
        }
        all.parts = newest.into_values().cloned().collect();
        all.parts.sort_by_key(|it| it.place);
        Ok(all.summarized())
    }
}

fn check_files(sources: &[Source]) -> Result<(), Error> {
    if let Some(other) = sources.iter().find(|it| it.format != Format::Backup) {
        return Err(Error::Unfit(format!(
            "{} was not written by `roadstead backup save` and does not record its source \
             cluster, so it cannot be combined with other files; restore it separately",
            other.files[0]
        )));
    }
    let mut known = sources.iter().filter(|it| it.cluster.is_some());
    match known.next().and_then(|a| Some((a, known.find(|b| b.cluster != a.cluster)?))) {
        None => Ok(()),
        Some((a, b)) => Err(Error::Unfit(format!(
            "{} and {} are backups of different clusters; leave one of them out",
            a.files[0], b.files[0]
        ))),
    }
}

/// Why `newer`, which has applied at least as much, does not descend from `older`.
fn conflict(older: &Part, newer: &Part) -> Option<&'static str> {
    let ((old, old_totals), (new, new_totals)) = (older.saved.as_ref()?, newer.saved.as_ref()?);
    let provenances = older.provenance.as_ref().zip(newer.provenance.as_ref());
    if (old.generation, &old.service, &old.origin) != (new.generation, &new.service, &new.origin)
        || provenances.is_some_and(|(a, b)| a.incarnation != b.incarnation)
    {
        return Some("incarnations");
    }
    // A cluster that is bootstrapped again has the same incarnations, but its logs start over.
    let skew = if old.node == new.node { 0 } else { SKEW_SECONDS };
    let may_lag = old.node != new.node && older.provenance.as_ref().is_some_and(|it| it.is_stale);
    let has_gone_back = !may_lag && old.saved_at > new.saved_at.saturating_add(skew);
    // The snapshots of an embedder's database may differ for the same state.
    let differs = old.applied == new.applied && older.has_keys() && old_totals != new_totals;
    (has_gone_back || differs).then_some("histories")
}

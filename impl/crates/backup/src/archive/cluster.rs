//! Reads an archive as a whole: the newest point of every group, as one backup.

use super::{Archive, Listing, Point, Subject, state::scan};
use crate::{
    Error, Manifest, Source, damaged,
    file::{Record, Writer},
};
use roadstead_spec::archive::Content;
use serde::{Deserialize, Serialize};
use std::io::{self, Write};

/// What an object of [`Subject::Cluster`] holds, as JSON in [`Record::Manifest`]s.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct Contents {
    /// The directory of each group that existed.
    pub(super) subjects: Vec<String>,
    pub(super) manifest: Manifest,
}

impl Contents {
    pub(super) fn write_to(&self, mut to: Writer<&mut dyn Write>) -> io::Result<()> {
        to.json(self)?;
        to.finish().map(drop)
    }
}

impl Archive {
    fn contents(&self) -> Result<(Contents, Vec<Subject>), Error> {
        let point = self.folder(&Subject::Cluster).list()?.newest().ok_or_else(|| {
            Error::Unfit(
                "there is no archive here; `roadstead backup list` shows those in a directory"
                    .to_owned(),
            )
        })?;
        let mut contents = None::<Contents>;
        point.folder.read(&point.path, |_, records| {
            let mut json = Vec::new();
            while let Some(Record::Manifest(piece)) = records.record()? {
                json.extend_from_slice(&piece);
            }
            contents = serde_json::from_slice(&json).ok();
            contents.as_ref().map(drop).ok_or_else(|| damaged("the manifest cannot be decoded"))
        })?;
        let contents = contents.ok_or(Error::Cut)?;
        let subjects = contents.subjects.iter().filter_map(|it| Subject::parse(it)).collect();
        Ok((contents, subjects))
    }

    /// A group that is damaged or absent is a gap, so that it keeps no other from being restored.
    pub(crate) fn to_source(&self) -> Result<Source, Error> {
        let (Contents { mut manifest, .. }, subjects) = self.contents()?;
        let newest = self.survey(&subjects, |it| (it.newest(), it.missing(None)))?;
        let spool = self.0.temporary()?;
        let mut writer = Writer::new(spool.clone())?;
        for (subject, (point, missing)) in subjects.iter().zip(newest) {
            let (label, id) = (subject.label(), subject.group().map_or(0, |it| it.0));
            let copied = match point {
                Some(point) if subject.tenant().is_some() => {
                    point.state(&[]).and_then(|it| it.write_to(&mut writer))
                }
                Some(point) => point.copy_to(&mut writer),
                None => Err(damaged("the archive has no base of it")),
            };
            match (copied, missing) {
                (Ok(()), None) => {}
                (Ok(()), Some(why)) => {
                    writer
                        .record(&Record::Gap(format!("{label} lacks its last changes: {why}")))?;
                }
                (Err(error), _) if error.is_damage() => {
                    manifest.failed.insert(id, format!("{label} is missing ({error})"));
                }
                (Err(error), _) => return Err(error),
            }
        }
        writer.finish_with(&manifest)?;
        let mut source = Source::open_backup(self.0.spooled(spool))?;
        source.is_archive = true;
        Ok(source)
    }

    /// Checks that no group lacks an object, and reads all objects of up to `count` tenants. It restores
    /// those to their newest base in two ways, from that base and from the changes before it, and
    /// compares the digests. Returns those that had both.
    pub fn verify(&self, count: usize) -> Result<Vec<Subject>, Error> {
        let mut subjects = self.contents()?.1;
        let missing = self.survey(&subjects, |it| it.all_missing())?.concat();
        if !missing.is_empty() {
            return Err(Error::Unfit(missing.join("; ")));
        }
        subjects.retain(|it| it.tenant().is_some());
        let first = roadstead_env::random::seed() as usize % subjects.len().max(1);
        subjects.rotate_left(first);
        let mut compared = Vec::new();
        for subject in subjects.into_iter().take(count) {
            let listing = self.folder(&subject).list()?;
            let objects = listing.named(listing.chain().timeline());
            listing.folder.read(&objects, |_, records| scan(records, |_, _| Ok(())).map(drop))?;
            let Some([changes, base]) = listing.two_ways() else { continue };
            if changes.state(&[])?.digest()? != base.state(&[])?.digest()? {
                let why = damaged("the changes before this base lead to other data");
                return Err(why.at(&base.folder.0.join(&base.path[0].1)));
            }
            compared.push(subject);
        }
        Ok(compared)
    }
}

impl Listing {
    fn two_ways(&self) -> Option<[Point; 2]> {
        let timeline = self.chain().timeline();
        let pair = timeline.array_windows().rfind(|pair: &&[usize; 2]| {
            let [before, base] = pair.map(|at| self.objects[at]);
            before.to == base.to && matches!(before.content, Content::Changes { .. })
        })?;
        Some(pair.map(|at| self.point(at, None)))
    }
}

impl Point {
    /// Writes the base of a group other than a tenant's as a backup file.
    pub fn to_backup<W: Write>(&self, to: W) -> Result<W, Error> {
        let mut writer = Writer::new(to)?;
        self.copy_to(&mut writer)?;
        Ok(writer.finish()?)
    }

    /// Adds the base of a group that has no changes to a backup.
    fn copy_to(&self, to: &mut Writer<impl Write>) -> Result<(), Error> {
        let mut has_begun = false;
        let copied = self.folder.read(&self.path, |_, records| {
            while let Some(record) = records.record()? {
                has_begun = matches!(record, Record::Group(_) | Record::Items(_));
                to.record(&record)?;
            }
            Ok(())
        });
        if has_begun {
            to.record(&Record::Abandoned)?;
        }
        copied
    }
}

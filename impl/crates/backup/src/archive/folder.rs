//! The objects of one subject. Each is a [backup file](crate::file) in an LZ4 frame.

use super::{cipher, name, or_none, overlapped};
use crate::{
    Destination, Error, Location, damaged,
    file::{Reader, Writer},
};
use lz4_flex::frame::{FrameDecoder, FrameEncoder};
use roadstead_env::fs::{self, File};
use roadstead_spec::archive::{Chain, Content, Goal, Nearest, Object};
use std::io::{self, BufReader, BufWriter, Read, Write};

/// The directory of one subject. All methods block.
#[derive(Clone, Debug)]
pub struct Folder(pub(super) Location);

/// The objects in a [`Folder`] at one time.
#[derive(Clone, Debug)]
pub struct Listing {
    pub(super) folder: Folder,
    /// In ascending order.
    pub objects: Vec<Object>,
    /// The name and size of each.
    pub(super) files: Vec<(String, u64)>,
    /// Files that are being written, or that a crash has left.
    pub(super) unfinished: Vec<(Object, String)>,
}

/// A state that the archive can restore.
#[derive(Clone, Debug)]
pub struct Point {
    pub(super) folder: Folder,
    /// A base and the changes after it, with their names.
    pub(super) path: Vec<(Object, String)>,
    /// Where to stop in the last object.
    pub(super) goal: Option<Goal>,
}

pub(super) type Records = Reader<Box<dyn Read>>;

impl Folder {
    /// Ignores files of other names.
    pub fn list(&self) -> Result<Listing, Error> {
        let (mut found, mut unfinished) = (Vec::new(), Vec::new());
        for entry in or_none(self.0.list()).map_err(|it| Error::Io(it).at(&self.0))? {
            let part = entry.name.strip_suffix(".part");
            match name::parse(part.unwrap_or(&entry.name)).map_err(|it| it.at(&self.0))? {
                Some(object) if part.is_some() => unfinished.push((object, entry.name)),
                Some(object) => found.push((object, (entry.name, entry.bytes))),
                None => {}
            }
        }
        found.sort();
        let (objects, files) = found.into_iter().unzip();
        Ok(Listing { folder: self.clone(), objects, files, unfinished })
    }

    /// Adds an object, which appears whole or not at all, and returns its name and size. The inner
    /// error is that of `fill`.
    pub(super) fn write(
        &self,
        object: &Object,
        recipients: &[String],
        fill: impl FnOnce(Writer<&mut dyn Write>) -> io::Result<Result<(), String>>,
    ) -> Result<Result<(String, u64), String>, Error> {
        let name = name::of(object, !recipients.is_empty());
        let write = || {
            self.create()?;
            let mut file = BufWriter::new(Destination::create(self.0.join(&name))?);
            let compress = |to: &mut dyn Write| {
                let mut frame = FrameEncoder::new(to);
                let filled = fill(Writer::new(&mut frame as &mut dyn Write)?)?;
                frame.finish().map(|_| filled).map_err(io::Error::from)
            };
            let filled = match recipients {
                [] => compress(&mut file)?,
                _ => cipher::encrypt(recipients, &mut file, compress)?,
            };
            let mut destination = file.into_inner().map_err(io::IntoInnerError::into_error)?;
            let bytes = io::Seek::stream_position(&mut destination)?;
            match filled {
                Ok(()) => destination.keep().map(|()| Ok((name.clone(), bytes))),
                Err(why) => Ok(Err(why)),
            }
        };
        write().map_err(|error| Error::Io(error).at(&self.0))
    }

    /// Its name and that of the archive must survive a power cut too.
    fn create(&self) -> io::Result<()> {
        let Some(path) = self.0.as_path() else { return Ok(()) };
        if !fs::exists(path)? {
            fs::create_private_dir(path)?;
            path.ancestors().skip(1).take(2).try_for_each(fs::sync_dir)?;
        }
        Ok(())
    }

    pub(super) fn remove<'a>(&self, names: impl Iterator<Item = &'a str>) -> Result<(), Error> {
        let remove = |file: Location| match file.remove() {
            Err(error) if error.kind() != io::ErrorKind::NotFound => {
                Err(Error::Io(error).at(&file))
            }
            _ => Ok(()),
        };
        overlapped(&self.0, names.map(|it| self.0.join(it)), remove).collect()
    }

    /// Passes the records of each object to `read`, in order. An error names the object.
    pub(super) fn read(
        &self,
        objects: &[(Object, String)],
        mut read: impl FnMut(&Object, &mut Records) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let open = |file: Location| file.open().map_err(|error| Error::Io(error).at(&file));
        let files = overlapped(&self.0, objects.iter().map(|it| self.0.join(&it.1)), open);
        for ((object, name), file) in objects.iter().zip(files) {
            let decoded = decode(file?, name).and_then(|mut it| read(object, &mut it));
            decoded.map_err(|error| error.at(&self.0.join(name)))?;
        }
        Ok(())
    }
}

fn decode(file: File, name: &str) -> Result<Records, Error> {
    let file = BufReader::new(file);
    let plain =
        if name.ends_with(name::ENCRYPTED) { cipher::decrypt(file)? } else { Box::new(file) };
    let records = Reader::new(Box::new(Decoded(FrameDecoder::new(plain))) as Box<dyn Read>);
    records
        .map_err(|it| if matches!(it, Error::Foreign) { damaged("it holds no backup") } else { it })
}

/// Marks the errors of the decoders, as opposed to those of the disk, as invalid data.
struct Decoded<R>(R);

impl<R: Read> Read for Decoded<R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.0.read(buffer).map_err(|error| match error.raw_os_error() {
            None if error.kind() != io::ErrorKind::UnexpectedEof => {
                io::Error::new(io::ErrorKind::InvalidData, error)
            }
            _ => error,
        })
    }
}

impl Listing {
    /// How its objects depend on each other.
    pub fn chain(&self) -> Chain<'_> {
        Chain::new(&self.objects)
    }

    /// The size of all objects.
    pub fn bytes(&self) -> u64 {
        self.files.iter().map(|it| it.1).sum()
    }

    pub(super) fn named(&self, positions: Vec<usize>) -> Vec<(Object, String)> {
        positions.into_iter().map(|at| (self.objects[at], self.files[at].0.clone())).collect()
    }

    pub(super) fn point(&self, at: usize, goal: Option<Goal>) -> Point {
        Point { folder: self.folder.clone(), path: self.named(self.chain().path(at)), goal }
    }

    /// The newest restorable state.
    pub fn newest(&self) -> Option<Point> {
        self.chain().newest().map(|at| self.point(at, None))
    }

    /// The state at a goal. The newest is known to be current `until` then.
    pub fn find(&self, goal: Goal, until: u64) -> Result<Point, Nearest> {
        self.chain().find(goal, until).map(|at| self.point(at, Some(goal)))
    }

    /// Why changes that have the goal, or else the last changes, cannot be restored.
    pub fn missing(&self, goal: Option<Goal>) -> Option<String> {
        let has_goal = |&[before, base]: &[usize; 2]| {
            let [before, base] = [before, base].map(|at| self.objects[at]);
            match goal {
                Some(Goal::Time(time)) => (before.saved_at..base.saved_at).contains(&time),
                Some(Goal::Revision(it)) => (before.to.revision..base.to.revision).contains(&it),
                None => false,
            }
        };
        let at_break = || self.chain().breaks().into_iter().find(has_goal);
        self.missing_link(goal).or_else(|| at_break().map(|[_, base]| self.lost_before(base)))
    }

    /// All objects that are missing between the oldest and the newest.
    pub fn all_missing(&self) -> Vec<String> {
        let breaks = self.chain().breaks().into_iter().map(|[_, base]| self.lost_before(base));
        breaks.chain(self.missing_link(None)).collect()
    }

    fn lost_before(&self, base: usize) -> String {
        format!("an object before {} is missing", self.folder.0.join(&self.files[base].0))
    }

    fn missing_link(&self, goal: Option<Goal>) -> Option<String> {
        let chain = self.chain();
        let has_goal = |it: &Object| match goal {
            Some(Goal::Time(time)) => it.times().contains(&time),
            Some(Goal::Revision(revision)) => it.revisions().contains(&(revision as u64)),
            None => true,
        };
        let mut at =
            self.objects.iter().rposition(|it| it.content != Content::End && has_goal(it))?;
        while let Content::Changes { from } = self.objects[at].content
            && !chain.is_restorable(at)
        {
            let Some(before) = self.objects[..at].iter().position(|it| it.to == from) else {
                return Some(format!(
                    "the object before {} is missing (the one that ends at revision {})",
                    self.folder.0.join(&self.files[at].0),
                    from.revision
                ));
            };
            at = before;
        }
        None
    }

    /// Deletes all objects, the marker of the end last.
    pub fn erase(&self) -> Result<(), Error> {
        let names = self.unfinished.iter().map(|it| &it.1).chain(self.files.iter().map(|it| &it.0));
        self.folder.remove(names.map(String::as_str))?;
        match self.folder.0.as_path() {
            Some(path) if fs::list(path).is_ok_and(|it| it.is_empty()) => {
                fs::remove_dir_all(path).map_err(|error| Error::Io(error).at(&self.folder.0))
            }
            _ => Ok(()),
        }
    }
}

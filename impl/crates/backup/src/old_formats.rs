//! Reads the files that only releases up to 0.3 wrote. Format 1 of a [backup](crate::file) needs
//! nothing here, since it only lacks some records.

mod keys;
mod state;
#[cfg(feature = "etcd")]
mod stored_plan;

use crate::{
    Error, Format, Location,
    source::{Sink, Wanted},
};

/// Checks all of a file that begins with `start`. Returns its format, and the ids of its groups.
pub(super) fn open(file: &Location, start: &[u8]) -> Result<(Format, Vec<i32>), Error> {
    if start.starts_with(state::MAGIC) {
        state::read(file, &mut |_, _| Ok(()))?;
        return Ok((Format::State, vec![state::group(file)]));
    }
    Ok((Format::Keys, keys::groups(file)?))
}

/// Goes through a file of the format that [`open`] has returned.
pub(super) fn read(
    format: Format,
    file: &Location,
    wanted: &Wanted,
    sink: Sink<'_>,
) -> Result<(), Error> {
    if format == Format::State { state::read(file, sink) } else { keys::read(file, wanted, sink) }
}

//! Reads files that were extended in advance.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "fjall's files are never simulated"
)]

use rustix::{
    fs::{SeekFrom, seek},
    io::Errno,
};
use std::{fs::File, io, os::unix::fs::FileExt, path::Path};

/// The file's contents, except for trailing zeros that the file system has not allocated.
pub(super) fn read_without_trailing_hole(path: &Path) -> io::Result<Vec<u8>> {
    let file = File::open(path)?;
    let length = end_of_data(&file).unwrap_or(file.metadata()?.len());
    let mut bytes = vec![0; usize::try_from(length).map_err(io::Error::other)?];
    file.read_exact_at(&mut bytes, 0)?;
    Ok(bytes)
}

/// `None` if the file system does not report holes.
fn end_of_data(file: &File) -> Option<u64> {
    let mut end = 0;
    loop {
        match seek(file, SeekFrom::Data(end)) {
            Ok(data) => end = seek(file, SeekFrom::Hole(data)).ok().filter(|hole| *hole > end)?,
            Err(Errno::NXIO) => return Some(end),
            Err(_) => return None,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LENGTH: u64 = 16 << 20;

    #[test]
    fn only_trailing_zeros_are_omitted() {
        for offsets in [&[][..], &[0], &[0, LENGTH / 2], &[LENGTH / 2], &[5, LENGTH - 1]] {
            let named = tempfile::NamedTempFile::new().unwrap();
            let file = named.as_file();
            file.set_len(LENGTH).unwrap();
            let reports_holes = seek(file, SeekFrom::Hole(0)) == Ok(0);
            offsets.iter().for_each(|offset| file.write_all_at(b"x", *offset).unwrap());

            let read = read_without_trailing_hole(named.path()).unwrap();
            assert!(std::fs::read(named.path()).unwrap().starts_with(&read), "{offsets:?}");
            let written = offsets.last().map_or(0, |offset| offset + 1);
            let most = if reports_holes { written + LENGTH / 4 } else { LENGTH };
            assert!((written..=most).contains(&(read.len() as u64)), "{offsets:?}");
        }
    }
}

//! Damage that no crash explains.

use super::{Coverage, Result, in_process, model::History, recover, segment_files};
use crate::sim::disk::{Disk, SECTOR_BYTES};
use rand::{RngExt, rngs::StdRng, seq::IndexedRandom};
use roadstead_env::fs;
use roadstead_store::segments;

/// Damages the disk of a store that was closed. The store must refuse it, or be unaffected.
pub(super) fn check(
    disk: &Disk,
    history: &History,
    coverage: &mut Coverage,
    rng: &mut StdRng,
) -> Result<()> {
    let (what, excused) = in_process(disk, rng, inflict)?;
    match recover(disk, rng)?.map(|found| history.locate(&found, excused)) {
        Err(_) => coverage.refused += 1,
        Ok(Ok(position)) if position < history.acknowledged => coverage.left_to_witness += 1,
        Ok(Ok(_)) => coverage.harmless += 1,
        Ok(Err(why)) => return Err(format!("I-S4: the store opens with {what} ({why})").into()),
    }
    Ok(())
}

/// Returns a description, and the number of damaged records at the very end of the log.
fn inflict(rng: &mut StdRng) -> Result<(String, usize)> {
    let files = segment_files()?;
    let mut any = || files.choose(rng).ok_or("there is no segment");
    let (path, other, newest) = (any()?, any()?, &files[files.len() - 1]);
    let path = if rng.random_ratio(1, 3) { newest } else { path };
    let (intact, records) = (fs::read(path)?, segments::records(path).unwrap_or_default());
    // Half of the damage hits the file's header or a record's.
    let at = match records.choose(rng) {
        _ if rng.random_ratio(1, 8) => rng.random_range(0..64),
        Some(record) if rng.random() => record.end + rng.random_range(0..32),
        Some(record) => rng.random_range(record.clone()),
        None => rng.random(),
    };
    let (at, mut bytes) = (at as usize % intact.len().max(1), intact.clone());
    let sector = bytes.iter_mut().skip(at - at % SECTOR_BYTES).take(SECTOR_BYTES);
    let what = match rng.random_range(0..10) {
        0 => {
            fs::remove_file(path)?;
            return Ok((format!("{} missing", path.display()), 0));
        }
        1 => {
            fs::write(path, fs::read(other)?)?;
            return Ok((format!("{} copied over {}", other.display(), path.display()), 0));
        }
        2 => {
            sector.for_each(|byte| *byte = 0);
            "a zeroed sector"
        }
        3 => {
            let from = rng.random_range(0..=intact.len() / SECTOR_BYTES) * SECTOR_BYTES;
            sector.zip(&intact[from..]).for_each(|(to, from)| *to = *from);
            "a misdirected sector"
        }
        4 => {
            bytes.truncate(at);
            "a truncation"
        }
        5 => {
            bytes.truncate(records.choose(rng).map_or(0, |it| it.start as usize));
            "a truncation between records"
        }
        _ => {
            bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= 1 << rng.random_range(0..8));
            "a flipped bit"
        }
    };
    fs::write(path, &bytes)?;
    let tail = records.iter().rev().map(|it| it.start as usize..it.end as usize);
    let torn =
        tail.take_while(|it| path == newest && bytes.get(it.clone()) != intact.get(it.clone()));
    let first = bytes.iter().zip(&intact).take_while(|(one, other)| one == other).count();
    Ok((format!("{what} at byte {first} of {}", path.display()), torn.count()))
}

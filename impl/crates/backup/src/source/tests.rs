use super::*;
use crate::{Export, file::Writer};
use roadstead_base::restore::Origin;
use std::io::{Cursor, Write};
use tempfile::NamedTempFile;

/// A group whose only value is its applied index.
fn export(node: u32, group: i32, applied: u8) -> Export {
    let header = Header {
        group,
        generation: 1,
        service: KV.to_owned(),
        protocol: "raft".to_owned(),
        members: vec![1, 2],
        origin: Origin { incarnation: 9, genesis: String::new() },
        node,
        applied: applied.into(),
        saved_at: 1_000,
    };
    let items = [Ok(("key".into(), vec![applied].into()))];
    Export::of_items(header, items.into_iter()).with_provenance(Some(Provenance::new(7, 9, false)))
}

fn file(exports: impl IntoIterator<Item = Export>, manifest: &Manifest) -> NamedTempFile {
    let mut writer = Writer::new(NamedTempFile::new().unwrap()).unwrap();
    exports.into_iter().for_each(|it| _ = writer.group(it).unwrap().unwrap());
    writer.finish_with(manifest).unwrap()
}

fn merge(files: &[&NamedTempFile]) -> Result<Source, Error> {
    Source::merge(files.iter().map(|it| Source::open(it.path(), true)).collect::<Result<_, _>>()?)
}

fn values(source: &Source) -> BTreeMap<i32, u8> {
    let mut values = BTreeMap::new();
    for (index, part) in source.parts.iter().enumerate() {
        let mut visit = |_, value: Bytes| {
            assert_eq!(values.insert(part.group, value[0]), None);
            Ok(())
        };
        source.scan(index, &mut visit).unwrap();
    }
    values
}

#[test]
fn partial_files_complete_each_other_with_the_newest_copy_of_each_group() {
    let manifest = |node, elsewhere| Manifest {
        surveyed: [node].into(),
        silent: [3 - node].into(),
        elsewhere: [elsewhere].into(),
        ..Manifest::default()
    };
    let a = file([export(1, 1, 5), export(1, 2, 8), export(1, 3, 1)], &manifest(1, 4));
    let b = file([export(2, 1, 6), export(2, 2, 7), export(2, 4, 2)], &manifest(2, 3));
    let gaps = merge(&[&a, &a]).unwrap().gaps;
    assert!(gaps[0].ends_with("host: 4") && gaps[1].starts_with("node 2"), "{gaps:?}");
    let selection = file([export(2, 4, 2)], &Manifest::of_selection());
    assert_eq!(merge(&[&a, &selection]).unwrap().gaps, gaps[1..]);

    let both = merge(&[&a, &b]).unwrap();
    assert_eq!(values(&both), [(1, 6), (2, 8), (3, 1), (4, 2)].into());
    assert!(both.gaps.is_empty() && !both.is_selection, "{both:?}");
}

#[test]
fn files_of_different_clusters_incarnations_or_histories_are_refused() {
    let first = file([export(1, 1, 5)], &Manifest::default());
    let with = |change: fn(&mut Export)| {
        let mut other = export(2, 1, 4);
        change(&mut other);
        merge(&[&first, &file([other], &Manifest::default())]).map_err(|it| it.to_string())
    };
    for (merged, why) in [
        (with(|it| it.provenance = Some(Provenance::new(8, 9, false))), "different clusters"),
        (with(|it| it.provenance = Some(Provenance::new(7, 8, false))), "different incarnations"),
        (with(|it| (it.provenance, it.header.generation) = (None, 2)), "different incarnations"),
        (with(|it| it.header.saved_at = 2_000), "different histories"),
        (with(|it| it.header.applied = 5), "different histories"),
    ] {
        assert!(merged.unwrap_err().contains(why), "{why}");
    }
    let lagging = with(|it| {
        (it.provenance, it.header.saved_at) = (Some(Provenance::new(7, 9, true)), 2_000);
    });
    assert_eq!(lagging.unwrap().parts[0].saved.as_ref().unwrap().0.applied, 5);
}

#[test]
fn a_manifest_may_span_records() {
    let manifest = Manifest { elsewhere: (0..60_000).collect(), ..Manifest::default() };
    let source = merge(&[&file([], &manifest)]).unwrap();
    assert!(source.manifest() == Some(&manifest) && source.gaps[0].ends_with("and 59980 more"));
}

#[test]
fn an_interrupted_transfer_is_never_taken_for_a_whole_group() {
    let mut stream = Vec::new();
    Writer::new(&mut stream).unwrap().group(export(1, 1, 5)).unwrap().unwrap();
    for length in 0..=stream.len() {
        let received = Export::receive(Cursor::new(stream[..length].to_vec()));
        let scanned = received.and_then(|it| it.scan(&mut |_, _| Ok(())).unwrap());
        assert_eq!(scanned.is_ok(), length == stream.len());
    }
}

#[test]
fn a_state_that_release_0_3_has_set_aside_is_read() {
    let mut file = NamedTempFile::with_prefix("group-5.1.state").unwrap();
    file.write_all(b"roadstead state 1\n\x04\0\0\0text\x02\0\0\0a").unwrap();
    assert!(matches!(merge(&[&file]), Err(Error::Cut)));
    file.write_all(b"b").unwrap();
    assert_eq!(values(&merge(&[&file]).unwrap()), [(5, b'a')].into());
}

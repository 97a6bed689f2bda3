use super::{
    super::tests::{override_tables, without_threads},
    *,
};

#[test]
fn pacing_stops_when_flushes_or_compactions_are_behind() {
    let (_dir, shared) = without_threads();
    for (sealed, runs, paces) in [(0, 0, true), (1, 16, true), (2, 0, false), (0, 17, false)] {
        override_tables(&shared, |it| it.new_runs = runs);
        let sealed = Vec::from_iter((0..sealed).map(|_| Arc::default()));
        shared.hooks.set_backlog(&Layers { sealed, ..Layers::clone(&shared.layers()) });
        let mut pacer = Pacer::new(Arc::clone(&shared.hooks));
        (0..2).for_each(|_| pacer.step(STEP_BYTES).unwrap());
        assert_eq!(pacer.steps, usize::from(paces));
    }
}

#[test]
fn a_step_follows_each_mebibyte_of_keys_and_values() {
    let dir = tempfile::tempdir().unwrap();
    let mut pacer = Pacer::new(Arc::new(Hooks::new(dir.path().into())));
    for written in 0..3000 {
        pacer.step(1024 - KEY_BYTES).unwrap();
        assert_eq!(pacer.steps, written / 1024);
    }
    assert!(pacer.hooks.sync_blob_directory().is_err(), "the directory is missing");
}

#[test]
fn the_newest_files_are_synced_when_they_have_grown_by_half_a_step() {
    const HALF: u64 = 512 << 10;
    let dir = tempfile::tempdir().unwrap();
    let mut pacer = Pacer::new(Arc::new(Hooks::new(dir.path().into())));
    pacer.step(STEP_BYTES).unwrap();
    // Returns the synced sizes: tables before blob files, and the newest first.
    let mut step = |sizes: &[(&str, u64)]| {
        for (name, size) in sizes {
            let path = dir.path().join(name);
            std::fs::create_dir_all(path.parent().unwrap()).unwrap();
            File::create(path).unwrap().set_len(*size).unwrap();
        }
        pacer.step(STEP_BYTES).unwrap();
        Vec::from_iter(pacer.files.iter().map(|it| it.1))
    };
    assert_eq!(
        step(&[("tables/8", 8), ("tables/9", 9), ("tables/10", 10), ("blobs/2", 2)]),
        [10, 9, 2]
    );
    assert_eq!(step(&[("tables/10", HALF + 9), ("blobs/2", HALF + 2)]), [10, 9, HALF + 2]);
    std::fs::remove_file(dir.path().join("blobs/2")).unwrap();
    assert_eq!(step(&[("tables/11", 11)]), [10, 9, HALF + 2]);
    assert_eq!(step(&[]), [10, 9, HALF + 2]);
    assert_eq!(step(&[]), [11, 10], "every fourth step lists the files");
}

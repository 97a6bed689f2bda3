//! The backup files of releases 0.2 and 0.3.

use roadstead_kv::*;
use roadstead_spec::GroupId;
use sha2::{Digest, Sha256};
use std::{fs, path::Path};

fn read(bytes: &[u8]) -> Result<Vec<(GroupId, ExportResponse)>, BackupError> {
    let path = Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("kv-{}", std::process::id()));
    fs::write(&path, bytes).unwrap();
    let pages = BackupReader::open(&path)
        .and_then(|mut reader| std::iter::from_fn(|| reader.page().transpose()).collect());
    fs::remove_file(path).unwrap();
    pages
}

#[test]
fn only_an_intact_file_is_read() {
    let pages = [(0, 1), (0x0102_0304, 700)].map(|(group, leases)| {
        let page = ExportResponse { leases: vec![(1, 2); leases], ..ExportResponse::default() };
        (GroupId::new(group).unwrap(), page)
    });
    let mut writer = BackupWriter::default();
    let mut file = writer.begin().to_vec();
    for (group, page) in &pages {
        let answer = Response::encode(&Ok(Response::Export(page.clone())));
        file.extend([writer.page(*group, &answer), answer].concat());
    }
    file.extend(writer.end());
    assert_eq!(file[3 * 512..], Sha256::digest(&file[..3 * 512])[..]);
    assert_eq!(read(&file).unwrap(), pages);

    assert!(matches!(read(&file[1..]), Err(BackupError::Foreign)));
    for at in [20, 512 + 32, file.len() - 1] {
        assert!(matches!(read(&file[..at]), Err(BackupError::Damaged)), "{at}");
        let mut corrupt = file.clone();
        corrupt[at] ^= 1;
        assert!(matches!(read(&corrupt), Err(BackupError::Damaged)), "{at}");
    }
}

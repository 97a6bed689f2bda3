//! Writes `impl/proto/src/generated` from the `.proto` files, so that building Roadstead needs neither
//! `protoc` nor a compiler for them.
//!
//! ```sh
//! cargo run --manifest-path impl/proto/generate/Cargo.toml     # writes the files
//! cargo test --manifest-path impl/proto/generate/Cargo.toml    # compares them
//! ```
#![forbid(unsafe_code)]

use prost::Message as _;
use std::{error::Error, fs, path::Path};

const FILES: [&str; 4] = [
    "etcd/api/etcdserverpb/rpc.proto",
    "etcd/server/etcdserver/api/v3election/v3electionpb/v3election.proto",
    "etcd/server/etcdserver/api/v3lock/v3lockpb/v3lock.proto",
    "grpc/health/v1/health.proto",
];
const SOURCES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../proto");
const GENERATED: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../src/generated");

fn main() -> Result<(), Box<dyn Error>> {
    generate(Path::new(GENERATED))
}

fn generate(folder: &Path) -> Result<(), Box<dyn Error>> {
    let files = protox::compile(FILES, [SOURCES])?;
    let mut described = files.clone();
    // Comments and places are for people.
    described.file.iter_mut().for_each(|file| file.source_code_info = None);
    fs::write(folder.join("descriptors.bin"), described.encode_to_vec())?;
    tonic_prost_build::configure()
        .out_dir(folder)
        // Keys and values stay in the buffer that they came in.
        .bytes(".")
        // A server implements what it serves; the rest answers Unimplemented.
        .generate_default_stubs(true)
        .server_mod_attribute(".", "#[cfg(feature = \"server\")]")
        .client_mod_attribute(".", "#[cfg(feature = \"client\")]")
        .compile_fds(files)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{collections::BTreeMap, ffi::OsString};

    fn read(folder: &Path) -> BTreeMap<OsString, Vec<u8>> {
        let files = fs::read_dir(folder).unwrap().map(Result::unwrap);
        files.map(|file| (file.file_name(), fs::read(file.path()).unwrap())).collect()
    }

    #[test]
    fn generated_code_matches_the_proto_files() {
        let folder = tempfile::tempdir().unwrap();
        generate(folder.path()).unwrap();
        let (expected, found) = (read(folder.path()), read(Path::new(GENERATED)));
        assert_eq!(Vec::from_iter(found.keys()), Vec::from_iter(expected.keys()));
        for (name, text) in &expected {
            assert!(
                found[name] == *text,
                "{name:?} differs from the .proto files; write it anew with \
                 `cargo run --manifest-path impl/proto/generate/Cargo.toml`"
            );
        }
    }
}

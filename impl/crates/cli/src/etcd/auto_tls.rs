//! `--auto-tls` and `--peer-auto-tls`: self-signed certificates, in the files where etcd keeps them.

use super::{
    flags::{FlagError, Flags},
    node, url,
};
use roadstead_net::tls::authority::{is_host, is_usable, self_signed};
use std::{
    collections::BTreeSet,
    fs::{DirBuilder, OpenOptions},
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
};

/// A restart replaces a certificate that expires within this many days, which is when the log
/// starts to warn about it.
const RENEWAL_DAYS: u32 = 7;

/// The generated certificate and key for clients, or with the prefix `peer-` for peers. As in etcd,
/// explicit files take precedence.
pub(super) fn files(flags: &Flags, prefix: &str) -> Result<Option<[PathBuf; 2]>, FlagError> {
    let has = |name| flags.text(&format!("{prefix}{name}")).is_some();
    let is_used =
        flags.is_set(&format!("{prefix}auto-tls"))? && !has("cert-file") && !has("key-file");
    let dir = node::data_dir(flags).join("fixtures").join(if prefix.is_empty() {
        "client"
    } else {
        "peer"
    });
    Ok(is_used.then(|| ["cert.pem", "key.pem"].map(|name| dir.join(name))))
}

/// Creates the certificates that are missing or no longer usable. Others are kept, because clients
/// may have been told to trust them.
pub(super) fn generate(flags: &Flags) -> Result<(), FlagError> {
    for (prefix, urls) in [
        (
            "",
            "listen-client-urls listen-client-http-urls listen-metrics-urls advertise-client-urls",
        ),
        ("peer-", "listen-peer-urls"),
    ] {
        let Some([cert, key]) = files(flags, prefix)? else { continue };
        let years = flags.parsed(
            "self-signed-cert-validity",
            "a number of years from 1 to 1000",
            |it| it.parse::<i32>().ok().filter(|years| (1..=1000).contains(years)),
        )?;
        let hosts = urls.split(' ').flat_map(|flag| url::hosts(&flags.list(flag)));
        let hosts = Vec::from_iter(BTreeSet::from_iter(hosts.filter(|it| is_host(it))));
        if is_usable(&cert, &key, &hosts, RENEWAL_DAYS) {
            continue;
        }
        let refuse = |why: String| flags.refuse(&format!("{prefix}auto-tls"), &why);
        let signed =
            self_signed(&hosts, 365 * years.unwrap_or(1)).map_err(|it| refuse(it.to_string()))?;
        // A crash in between leaves an unusable pair, which the next start replaces.
        for (file, pem, mode) in [(&key, signed.key, 0o600), (&cert, signed.cert, 0o644)] {
            write(file, &pem, mode)
                .map_err(|error| refuse(format!("{}: {error}", file.display())))?;
        }
        tracing::info!(file = %cert.display(), "generated a self-signed certificate");
    }
    Ok(())
}

fn write(path: &Path, pem: &str, mode: u32) -> io::Result<()> {
    if let Some(dir) = path.parent() {
        DirBuilder::new().recursive(true).mode(0o700).create(dir)?;
    }
    let mut file =
        OpenOptions::new().write(true).create(true).truncate(true).mode(mode).open(path)?;
    file.write_all(pem.as_bytes())?;
    file.sync_all()
}

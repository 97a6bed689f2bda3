//! Lets commands use the certificates of a `roadstead dev --tls` in the current directory.
//!
//! The supervisor lists its endpoints in a file, and locks that file while it runs. A directory
//! left by an earlier run therefore has no effect, even if the supervisor was killed.

use roadstead_base::{input, settings::HostPort};
use roadstead_net::tls::{ClientTls, TlsError, authority::files};
use std::{
    fs::{File, TryLockError},
    io::{self, Write},
    path::{Path, PathBuf},
};

/// The default directory of the cluster.
pub const DIR: &str = "roadstead-dev";
/// Its subdirectory with the certificates.
pub const TLS: &str = "tls";
const ENDPOINTS: &str = "endpoints";

/// Offers the certificates in `tls` for these endpoints, until the returned file is dropped.
pub fn announce(tls: &Path, endpoints: &[HostPort]) -> io::Result<File> {
    let mut file = File::create(tls.join(ENDPOINTS))?;
    endpoints.iter().try_for_each(|it| writeln!(file, "{it}"))?;
    file.try_lock().map(|()| file).map_err(io::Error::from)
}

/// The operator's TLS settings, from the certificates in `tls`.
pub fn client(tls: &Path) -> Result<ClientTls, TlsError> {
    let (cert, key) = files(tls, "client");
    ClientTls::load(&files(tls, "ca").0, Some((&cert, &key)))
}

/// The directory with the certificates, if `nodes` lead to a cluster that has announced them.
pub(crate) fn certificates(nodes: &[HostPort]) -> Option<PathBuf> {
    // Files that happen to be in the current directory must not vouch for other machines.
    if !nodes.iter().all(|it| matches!(it.host.as_str(), "127.0.0.1" | "localhost")) {
        return None;
    }
    let tls = Path::new(DIR).join(TLS);
    let file = File::open(tls.join(ENDPOINTS)).ok()?;
    let is_running = matches!(file.try_lock_shared(), Err(TryLockError::WouldBlock));
    let announced = input::text(file).ok().filter(|_| is_running)?;
    let mut announced = announced.lines().filter_map(|it| it.parse::<HostPort>().ok());
    announced.any(|it| nodes.iter().any(|node| node.port == it.port)).then_some(tls)
}

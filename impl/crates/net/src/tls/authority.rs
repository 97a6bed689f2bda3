//! A certificate authority for trials and tests: `roadstead certs init`, `roadstead dev --tls`.
//!
//! The CA's key is stored next to the certificates, and the CA issues no revocation lists. In
//! production, use your own CA to sign certificates with the same names.

#![expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    reason = "a running node never makes certificates"
)]

use super::{
    certificate::{Named, is_valid_for, read_chain},
    credentials::Credentials,
    options::{DOMAIN, Policy, Role, TlsOptions, node_name},
    pinned::{ISSUER, URI_PREFIX},
};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, Error, ExtendedKeyUsagePurpose, IsCa, Issuer,
    KeyPair, KeyUsagePurpose, PKCS_ECDSA_P256_SHA256, SanType, date_time_ymd,
};
use roadstead_base::input;
use roadstead_env::clock::unix_time;
use roadstead_spec::{NodeId, tenant::TenantName};
use rustls::pki_types::ServerName;
use std::{
    fmt, fs,
    io::{self, Write},
    os::unix::fs::{DirBuilderExt, OpenOptionsExt},
    path::{Path, PathBuf},
    time::Duration,
};

const DAY: Duration = Duration::from_secs(24 * 3600);
/// How long the authority itself is valid.
const AUTHORITY_DAYS: i32 = 3650;

/// A certificate authority (CA).
pub struct Authority {
    issuer: Issuer<'static, KeyPair>,
    /// Its own certificate, as PEM.
    cert: String,
}

impl fmt::Debug for Authority {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Authority(..)")
    }
}

/// A certificate and its private key, as PEM.
pub struct Signed {
    /// The certificate, which is public.
    pub cert: String,
    /// The private key, which must be kept secret.
    pub key: String,
}

impl Signed {
    /// Writes the [`files`] for `name`, and returns the certificate's path. Never overwrites a
    /// file.
    ///
    /// # Errors
    /// Fails if a file already exists or cannot be written.
    pub fn save(&self, dir: &Path, name: &str) -> Result<PathBuf, InitError> {
        let (cert, key) = files(dir, name);
        if let Some(file) = [&cert, &key].into_iter().find(|file| file.exists()) {
            return Err(InitError::Exists(file.clone()));
        }
        write(&key, &self.key, 0o600)?;
        write(&cert, &self.cert, 0o644).map(|()| cert)
    }
}

impl fmt::Debug for Signed {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Signed").field("cert", &self.cert).finish_non_exhaustive()
    }
}

impl Authority {
    /// Creates a CA with a new key.
    ///
    /// # Errors
    /// Fails if the system's random number generator is unavailable.
    pub fn new() -> Result<Self, Error> {
        let key = new_key()?;
        let params = own_params(&key)?;
        Ok(Self { cert: params.self_signed(&key)?.pem(), issuer: Issuer::new(params, key) })
    }

    /// Loads the CA that [`init`] wrote to a directory.
    ///
    /// # Errors
    /// Fails if the CA's files cannot be read, or were not created by [`init`].
    pub fn load(dir: &Path) -> Result<Self, InitError> {
        let (cert_file, key_file) = files(dir, "ca");
        let unfit = |file: &Path, source| InitError::Write { file: file.to_owned(), source };
        let read = |file| input::read_text(file).map_err(|error| unfit(file, error));
        let (cert, key) = (read(&cert_file)?, read(&key_file)?);
        let named = read_chain("ca", &cert_file)
            .ok()
            .and_then(|chain| Named::by(chain.first()?).ok()?.common_name);
        let key = KeyPair::from_pem(&key).ok().filter(|key| named == Some(own_name(key)));
        let other = "this CA was not created by `roadstead certs init`, or its key does not match; issue \
             the certificate with the tool that created the CA";
        let key = key.ok_or_else(|| unfit(&cert_file, io::Error::other(other)))?;
        Ok(Self { cert, issuer: Issuer::new(own_params(&key)?, key) })
    }

    /// Returns the CA's own certificate and key.
    pub fn own(&self) -> Signed {
        Signed { cert: self.cert.clone(), key: self.issuer.key().serialize_pem() }
    }

    /// Issues a node certificate for the given DNS names and IP addresses, valid for `days` days.
    /// If `days` is negative, the certificate expired that many days ago.
    ///
    /// # Errors
    /// Fails if a host is neither a DNS name nor an IP address.
    pub fn node(&self, node: NodeId, hosts: &[String], days: i32) -> Result<Signed, Error> {
        let mut names = vec![node_name(node, DOMAIN)];
        names.extend_from_slice(hosts);
        self.sign(
            params(&format!("node-{node}"), &names, days)?,
            // Nodes dial each other.
            &[ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth],
        )
    }

    /// Issues a client certificate with this Common Name, valid for `days` days.
    ///
    /// # Errors
    /// Fails if the system's random number generator is unavailable.
    pub fn client(&self, name: &str, days: i32) -> Result<Signed, Error> {
        self.sign(params(name, &[], days)?, &[ExtendedKeyUsagePurpose::ClientAuth])
    }

    /// Issues a [tenant certificate](super::TenantCertificate) for `user`, valid for `days` days.
    ///
    /// # Errors
    /// Fails if the system's random number generator is unavailable.
    pub fn tenant(&self, name: &TenantName, user: &str, days: i32) -> Result<Signed, Error> {
        self.tenants(std::slice::from_ref(name), user, days)
    }

    fn tenants(&self, names: &[TenantName], user: &str, days: i32) -> Result<Signed, Error> {
        let mut params = params(user, &[], days)?;
        for name in names {
            params.subject_alt_names.push(SanType::URI(format!("{URI_PREFIX}{name}").try_into()?));
        }
        self.sign(params, &[ExtendedKeyUsagePurpose::ClientAuth])
    }

    fn sign(
        &self,
        mut params: CertificateParams,
        uses: &[ExtendedKeyUsagePurpose],
    ) -> Result<Signed, Error> {
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = uses.to_vec();
        params.use_authority_key_identifier_extension = true;
        let key = new_key()?;
        let cert = params.signed_by(&key, &self.issuer)?;
        Ok(Signed { cert: cert.pem(), key: key.serialize_pem() })
    }
}

/// Like [`Authority::tenant`], but signed by a key that is then discarded. Nodes recognize a tenant
/// certificate by its fingerprint, so it needs no CA.
///
/// # Errors
/// Fails if the system's random number generator is unavailable.
pub fn tenant(name: &TenantName, user: &str, days: i32) -> Result<Signed, Error> {
    tenants(std::slice::from_ref(name), user, days)
}

/// The same for several tenants.
///
/// # Errors
/// Fails if the system's random number generator is unavailable.
pub fn tenants(names: &[TenantName], user: &str, days: i32) -> Result<Signed, Error> {
    let issuer = Issuer::new(params(ISSUER, &[], days)?, new_key()?);
    Authority { issuer, cert: String::new() }.tenants(names, user, days)
}

/// A self-signed server certificate for these names and IP addresses.
pub fn self_signed(hosts: &[String], days: i32) -> Result<Signed, Error> {
    let (key, mut params) = (new_key()?, params("Roadstead self-signed", hosts, days)?);
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    Ok(Signed { cert: params.self_signed(&key)?.pem(), key: key.serialize_pem() })
}

/// Whether `cert` and `key` belong together, name all `hosts`, and are valid for `days` more days.
pub fn is_usable(cert: &Path, key: &Path, hosts: &[String], days: u32) -> bool {
    let policy = Policy { role: Role::Server { names_users: false }, ..Policy::default() };
    Credentials::load(&TlsOptions::new(cert, key, ""), NodeId(1), &policy).is_ok_and(|it| {
        it.not_after > unix_time() + DAY * days
            && hosts.iter().all(|host| is_valid_for(&it.leaf, host))
    })
}

/// Whether a certificate can be valid for this name or IP address.
pub fn is_host(host: &str) -> bool {
    ServerName::try_from(host).is_ok()
}

/// Two authorities need two names: a certificate names its authority, and whoever knows only another
/// one of that name takes it for forged.
fn own_name(key: &KeyPair) -> String {
    let id = key.public_key_raw().iter().rev().take(4).map(|byte| format!("{byte:02x}"));
    format!("Roadstead test authority {}", String::from_iter(id))
}

fn own_params(key: &KeyPair) -> Result<CertificateParams, Error> {
    let mut params = params(&own_name(key), &[], AUTHORITY_DAYS)?;
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    Ok(params)
}

/// P-256: a node signs with it in each handshake, and with rcgen's default, P-384, that takes it
/// many times as long.
fn new_key() -> Result<KeyPair, Error> {
    KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256)
}

fn params(common_name: &str, names: &[String], days: i32) -> Result<CertificateParams, Error> {
    let mut params = CertificateParams::new(names)?;
    params.distinguished_name = rcgen::DistinguishedName::new();
    params.distinguished_name.push(DnType::CommonName, common_name);
    let now = unix_time();
    let span = DAY * days.unsigned_abs();
    let end = if days < 0 { now.saturating_sub(span) } else { now + span };
    let epoch = date_time_ymd(1970, 1, 1);
    // A day earlier: clocks differ.
    params.not_before = epoch + now.min(end).saturating_sub(DAY);
    params.not_after = epoch + end;
    Ok(params)
}

/// The certificates that [`init`] generates.
#[derive(Clone, Debug)]
pub struct Plan {
    /// The number of nodes. Their ids start at 1.
    pub nodes: u32,
    /// The DNS names and IP addresses that clients connect to. Every node certificate lists all of
    /// them.
    pub hosts: Vec<String>,
    /// Common Name of the client.
    pub client: String,
    /// Days that the certificates are valid.
    pub days: i32,
}

/// An error in generating, saving or loading certificates. Some files may have been written.
#[derive(Debug, thiserror::Error)]
pub enum InitError {
    /// A file already exists.
    #[error(
        "{} already exists, so nothing was written; choose another directory, or delete the \
         existing files",
        .0.display()
    )]
    Exists(PathBuf),
    /// A certificate could not be generated.
    #[error("failed to generate a certificate: {0}; each host must be a DNS name or an IP address")]
    Certificate(#[from] Error),
    /// A file cannot be written, or read.
    #[error("{}: {source}", file.display())]
    Write {
        /// The path of the file.
        file: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
}

/// Returns the paths of the certificate and the key for `name`, such as `node-1`.
pub fn files(dir: &Path, name: &str) -> (PathBuf, PathBuf) {
    (dir.join(format!("{name}.pem")), dir.join(format!("{name}-key.pem")))
}

/// Generates a CA (`ca`), node certificates (`node-1` and so on) and a client certificate
/// (`client`), and returns their paths. Key files are readable only by their owner. Never
/// overwrites a file.
///
/// # Errors
/// See [`InitError`].
pub fn init(dir: &Path, plan: &Plan) -> Result<Vec<PathBuf>, InitError> {
    let authority = Authority::new()?;
    let mut made = vec![("ca".to_owned(), authority.own())];
    for node in 1..=plan.nodes {
        let signed = authority.node(NodeId(node), &plan.hosts, plan.days)?;
        made.push((format!("node-{node}"), signed));
    }
    made.push(("client".to_owned(), authority.client(&plan.client, plan.days)?));
    let taken = made.iter().map(|(name, _)| files(dir, name));
    if let Some(file) = taken.flat_map(|(cert, key)| [cert, key]).find(|file| file.exists()) {
        return Err(InitError::Exists(file));
    }
    let private = fs::DirBuilder::new().recursive(true).mode(0o700).create(dir);
    private.map_err(|source| InitError::Write { file: dir.to_owned(), source })?;
    made.iter().map(|(name, signed)| signed.save(dir, name)).collect()
}

fn write(file: &Path, text: &str, mode: u32) -> Result<(), InitError> {
    let opened = fs::OpenOptions::new().write(true).create_new(true).mode(mode).open(file);
    opened
        .and_then(|mut opened| opened.write_all(text.as_bytes()))
        .map_err(|source| InitError::Write { file: file.to_owned(), source })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn keys_are_private_and_nothing_is_overwritten() {
        let dir = tempfile::tempdir().unwrap();
        let dir = dir.path().join("tls");
        let hosts = vec!["localhost".to_owned(), "::1".to_owned()];
        let plan = Plan { nodes: 2, hosts, client: "ada".to_owned(), days: 1 };
        let made = init(&dir, &plan).unwrap();
        let names = ["ca", "node-1", "node-2", "client"];
        assert_eq!(made, names.map(|name| files(&dir, name).0));
        for name in names {
            let mode = fs::metadata(files(&dir, name).1).unwrap().permissions().mode();
            assert_eq!(mode & 0o777, 0o600, "{name}");
        }
        fs::remove_file(&made[0]).unwrap();
        let before = fs::read(&made[1]).unwrap();
        let refused = init(&dir, &plan).unwrap_err().to_string();
        assert!(refused.contains("ca-key.pem already exists"), "{refused}");
        assert!(!made[0].exists() && fs::read(&made[1]).unwrap() == before);
        let wrong = Plan { hosts: vec!["ümlaut".to_owned()], ..plan };
        assert!(matches!(init(&dir.join("other"), &wrong), Err(InitError::Certificate(_))));
    }
}

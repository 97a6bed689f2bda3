//! Reads certificates and keys as people save and paste them.

use crate::failure::Failure;
use roadstead_base::input;
use roadstead_net::tls::TenantCertificate;
use roadstead_spec::{cluster::Certificate, tenant::TenantName};
use std::{
    fs::File,
    io::{self, Read},
    path::Path,
};

/// Several times the size of a system's CA bundle.
const FILE_BYTES_MAX: u64 = 4 << 20;

/// The certificates in a file. Everything else, such as a private key, is left out.
pub(super) fn certificates(file: &Path) -> Result<String, Failure> {
    let pem = blocks(file, "CERTIFICATE")?;
    if pem.is_empty() {
        return Err(invalid(
            file,
            "the file contains no complete PEM certificate; `openssl x509 -inform der -in FILE` \
             converts one from DER",
        ));
    }
    Ok(pem)
}

/// The blocks with this label, without indentation. The file `-` is standard input.
pub(super) fn blocks(file: &Path, label: &str) -> Result<String, Failure> {
    let text = if file == "-" { read(io::stdin()) } else { File::open(file).and_then(read) };
    let text = text.map_err(|error| invalid(file, error))?;
    let [begin, end] = ["BEGIN", "END"].map(|word| format!("-----{word} {label}-----"));
    let mut pem = String::new();
    for (body, _) in text.split(&begin).skip(1).filter_map(|rest| rest.split_once(&end)) {
        let lines = [&*begin].into_iter().chain(body.split_whitespace()).chain([&*end]);
        pem.extend(lines.flat_map(|line| [line, "\n"]));
    }
    Ok(pem)
}

/// What the catalog records about the first certificate in a file, which must name `tenant`.
pub(super) fn describe(file: &Path, tenant: &TenantName) -> Result<Certificate, Failure> {
    let parsed = parse(file, tenant)?;
    let mut certificate = Certificate::new(parsed.fingerprint);
    certificate.user = Some(parsed.user);
    certificate.expires_at = Some(parsed.not_after.as_secs());
    Ok(certificate)
}

/// The tenants that it names beside `tenant`, sorted.
pub(super) fn other_tenants(file: &Path, tenant: &TenantName) -> Result<Vec<TenantName>, Failure> {
    Ok(parse(file, tenant)?.tenants.into_iter().filter(|it| it != tenant).collect())
}

fn parse(file: &Path, tenant: &TenantName) -> Result<TenantCertificate, Failure> {
    let parsed = TenantCertificate::from_pem(certificates(file)?.as_bytes());
    let parsed = parsed.map_err(|error| invalid(file, error))?;
    if !parsed.tenants.contains(tenant) {
        let named = Vec::from_iter(parsed.tenants.iter().map(TenantName::as_str)).join(" and ");
        return Err(invalid(file, format!("the certificate is for tenant {named}, not {tenant}")));
    }
    Ok(parsed)
}

/// Like [`describe`], for a certificate that is to be registered.
pub(super) fn describe_unexpired(file: &Path, tenant: &TenantName) -> Result<Certificate, Failure> {
    let certificate = describe(file, tenant)?;
    if has_expired(&certificate) {
        return Err(invalid(file, "the certificate has expired; have its CA issue a new one"));
    }
    Ok(certificate)
}

pub(super) fn has_expired(certificate: &Certificate) -> bool {
    certificate.expires_at.is_some_and(|it| it < roadstead_env::clock::unix_time().as_secs())
}

fn read(from: impl Read) -> io::Result<String> {
    let mut bytes = Vec::new();
    if from.take(FILE_BYTES_MAX + 1).read_to_end(&mut bytes)? as u64 > FILE_BYTES_MAX {
        return Err(io::ErrorKind::FileTooLarge.into());
    }
    // A comment outside the blocks may have any encoding.
    Ok(input::text(&bytes[..]).unwrap_or_else(|_| String::from_utf8_lossy(&bytes).into_owned()))
}

fn invalid(file: &Path, why: impl std::fmt::Display) -> Failure {
    Failure::Usage(format!("{}: {why}", file.display()))
}

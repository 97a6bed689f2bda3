//! Which chains a revocation list rejects.

use super::{Chain, Variant::Plain};
use crate::tls::{
    TlsError,
    constraints::parse,
    credentials::Credentials,
    revocation::{self, Revoked},
};
use rcgen::{
    CertificateParams, CertificateRevocationList, CertificateRevocationListParams, DnType, Issuer,
    KeyIdMethod, KeyPair, RevokedCertParams, date_time_ymd,
};
use rustls::pki_types::{CertificateDer, pem::PemObject};

/// An outdated list of `issuer` with the serial number of `certificate`.
fn list(issuer: &str, certificate: &[u8]) -> CertificateRevocationList {
    let mut ca = CertificateParams::default();
    ca.distinguished_name.push(DnType::CommonName, issuer);
    let entry = RevokedCertParams {
        serial_number: parse(certificate).unwrap().serial_number.as_bytes().to_vec().into(),
        revocation_time: date_time_ymd(2001, 1, 1),
        reason_code: None,
        invalidity_date: None,
    };
    let params = CertificateRevocationListParams {
        this_update: date_time_ymd(2001, 1, 1),
        next_update: date_time_ymd(2002, 1, 1),
        crl_number: 1.into(),
        issuing_distribution_point: None,
        revoked_certs: vec![entry],
        key_identifier_method: KeyIdMethod::Sha256,
    };
    params.signed_by(&Issuer::new(ca, KeyPair::generate().unwrap())).unwrap()
}

fn load(content: &[u8]) -> Result<Revoked, TlsError> {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, content).unwrap();
    Revoked::load(file.path())
}

fn rejects(content: &[u8], presented: &[CertificateDer<'_>], node: &Credentials) -> bool {
    load(content)
        .unwrap()
        .check(&revocation::Chain::new(presented, &node.verifier).unwrap())
        .is_err()
}

#[test]
fn a_list_revokes_leaves_and_intermediates() {
    let chain = Chain::new(&[Plain; 3]);
    let presented = Vec::from_iter(CertificateDer::pem_slice_iter(chain.cert.as_bytes()).flatten());
    let (node, leaf, intermediate) = (chain.trusting(&chain.root), &presented[0], &presented[1]);
    for (issuer, serial_of, expected) in [
        ("root 1", leaf, true),
        ("root 0", intermediate, true),
        ("not in the CA file", leaf, true),
        // Two CAs may issue the same serial number.
        ("root 0", leaf, false),
        ("root 1", intermediate, false),
    ] {
        assert_eq!(rejects(list(issuer, serial_of).der(), &presented, &node), expected, "{issuer}");
    }
    // A client need not present an intermediate that the CA file has.
    assert!(rejects(
        list("root 0", intermediate).der(),
        &presented[..1],
        &chain.trusting(&chain.cert)
    ));
}

#[test]
fn a_file_is_read_completely_or_not_at_all() {
    let chain = Chain::new(&[Plain; 2]);
    let node = chain.trusting(&chain.root);
    let lists = [list("other", &node.verifier.roots()[0]), list("root 0", &node.leaf)];
    let pem = lists.each_ref().map(|it| it.pem().unwrap()).concat();
    let windows = format!("\u{feff}{}", pem.replace('\n', "\r\n"));
    assert!(rejects(windows.as_bytes(), std::slice::from_ref(&node.leaf), &node));

    let (pem, der) = (pem.as_bytes(), &lists[0].der()[..]);
    for damaged in [
        &[][..],
        &pem[1..],
        &pem[..pem.len() - 40],
        &der[..der.len() - 1],
        &der.repeat(2),
        chain.root.as_bytes(),
    ] {
        assert!(load(damaged).unwrap_err().to_string().contains("not a complete"));
    }
}

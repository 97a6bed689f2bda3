//! Tests on generated certificate chains.

mod reference;
mod replacement;
mod revocation;
mod verification;

use super::{Policy, Role, TlsOptions, credentials::Credentials};
use rcgen::{
    BasicConstraints, CertificateParams, CustomExtension, DnType, ExtendedKeyUsagePurpose,
    GeneralSubtree, IsCa, Issuer, KeyPair, KeyUsagePurpose, NameConstraints, date_time_ymd,
};
use roadstead_spec::NodeId;
use std::fs;
use tempfile::TempDir;

const HOST: &str = "127.0.0.1";
const NODE_NAME: &str = "node-1.roadstead.internal";

/// How a certificate differs from an unconstrained, valid one.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Variant {
    Plain,
    Expired,
    /// Valid from the year 3001.
    NotYetValid,
    NotCa,
    NoBasicConstraints,
    PathLen(u8),
    CertSign,
    NoCertSign,
    ClientOnly,
    ServerOnly,
    UnknownCritical,
    Permits(&'static str),
    Excludes(&'static str),
    /// Has no IP address among its names.
    OtherHost,
}

impl Variant {
    fn apply(self, params: &mut CertificateParams) {
        let subtree = |name: &str| vec![GeneralSubtree::DnsName(name.to_owned())];
        let constraints = |permitted_subtrees, excluded_subtrees| {
            Some(NameConstraints { permitted_subtrees, excluded_subtrees })
        };
        match self {
            Self::Plain => {}
            Self::Expired => params.not_after = date_time_ymd(2001, 1, 1),
            Self::NotYetValid => params.not_before = date_time_ymd(3001, 1, 1),
            Self::NotCa => params.is_ca = IsCa::ExplicitNoCa,
            Self::NoBasicConstraints => params.is_ca = IsCa::NoCa,
            Self::PathLen(limit) => params.is_ca = IsCa::Ca(BasicConstraints::Constrained(limit)),
            Self::CertSign => params.key_usages = vec![KeyUsagePurpose::KeyCertSign],
            Self::NoCertSign => params.key_usages = vec![KeyUsagePurpose::DigitalSignature],
            Self::ClientOnly => {
                params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth]
            }
            Self::ServerOnly => {
                params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]
            }
            Self::UnknownCritical => {
                let mut extension = CustomExtension::from_oid_content(&[1, 2, 3, 4], vec![5, 0]);
                extension.set_criticality(true);
                params.custom_extensions.push(extension);
            }
            Self::Permits(name) => params.name_constraints = constraints(subtree(name), vec![]),
            Self::Excludes(name) => params.name_constraints = constraints(vec![], subtree(name)),
            Self::OtherHost => params.subject_alt_names.truncate(1),
        }
    }
}

/// A root and the chain below it, in PEM.
pub(super) struct Chain {
    pub(super) root: String,
    /// The leaf, then the intermediates.
    pub(super) cert: String,
    pub(super) key: String,
}

impl Chain {
    /// `variants` go from the root to the leaf. A single one is a self-signed leaf.
    pub(super) fn new(variants: &[Variant]) -> Self {
        Self::with_root("root", &KeyPair::generate().unwrap(), variants)
    }

    fn with_root(name: &str, root_key: &KeyPair, variants: &[Variant]) -> Self {
        let (mut certificates, mut issuer) = (Vec::new(), None::<Issuer<'_, KeyPair>>);
        for (level, variant) in variants.iter().enumerate() {
            let mut params = CertificateParams::new([NODE_NAME, HOST].map(String::from)).unwrap();
            params.distinguished_name = rcgen::DistinguishedName::new();
            params.distinguished_name.push(DnType::CommonName, format!("{name} {level}"));
            if level + 1 < variants.len() {
                params.subject_alt_names.clear();
                params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            }
            variant.apply(&mut params);
            let key = match level {
                0 => KeyPair::from_pem(&root_key.serialize_pem()).unwrap(),
                _ => KeyPair::generate().unwrap(),
            };
            let signed = match &issuer {
                Some(issuer) => params.signed_by(&key, issuer),
                None => params.self_signed(&key),
            };
            certificates.insert(0, signed.unwrap().pem());
            issuer = Some(Issuer::new(params, key));
        }
        let root = certificates.pop().unwrap();
        let cert = if certificates.is_empty() { root.clone() } else { certificates.concat() };
        Self { root, cert, key: issuer.unwrap().key().serialize_pem() }
    }

    /// Writes `cert.pem`, `key.pem`, and `trusted` as `ca.pem`.
    pub(super) fn write(&self, dir: &TempDir, trusted: &str) -> TlsOptions {
        let [cert, key, ca] = ["cert.pem", "key.pem", "ca.pem"].map(|it| dir.path().join(it));
        for (file, text) in [(&cert, &*self.cert), (&key, &*self.key), (&ca, trusted)] {
            fs::write(file, text).unwrap();
        }
        TlsOptions::new(cert, key, ca)
    }

    /// Loads the chain as a peer's, which is not verified against its own CA file.
    fn trusting(&self, trusted: &str) -> Credentials {
        let (dir, policy) =
            (TempDir::new().unwrap(), Policy { role: Role::Peer, ..Policy::default() });
        Credentials::load(&self.write(&dir, trusted), NodeId(1), &policy).unwrap()
    }
}

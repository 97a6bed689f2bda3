//! When a node's certificates end.

use std::time::Duration;

/// Ends of validity, since 1970.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The first one in the node's chain.
    pub own: Duration,
    /// Of the authority that has signed that chain, if the node trusts it.
    pub authority: Option<Duration>,
}

#[cfg(feature = "tls")]
impl Expiry {
    /// An authority may be there several times while it is renewed; its last end counts.
    pub(super) fn of(
        chain: &[rustls::pki_types::CertificateDer<'_>],
        authorities: &[rustls::pki_types::CertificateDer<'_>],
    ) -> Self {
        use x509_cert::{Certificate, TbsCertificate, der::Decode};
        let read = |all: &[rustls::pki_types::CertificateDer<'_>]| {
            let readable = all.iter().filter_map(|it| Certificate::from_der(it).ok());
            Vec::from_iter(readable.map(|it| it.tbs_certificate))
        };
        let end = |it: &TbsCertificate| it.validity.not_after.to_unix_duration();
        let (chain, authorities) = (read(chain), read(authorities));
        let has_signed = |it: &&TbsCertificate| chain.iter().any(|own| own.issuer == it.subject);
        Self {
            own: chain.iter().map(end).min().unwrap_or_default(),
            authority: authorities.iter().filter(has_signed).map(end).max(),
        }
    }
}

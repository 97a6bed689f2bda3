//! Checks a node's files as the other end of a connection would today.

use super::{
    certificate::malformed,
    constraints::Purpose,
    credentials::Credentials,
    error::TlsError,
    options::{Policy, TlsOptions},
    revocation::{Chain, Revoked},
    session::cause,
};
use roadstead_base::close::CloseReason;
use roadstead_env::clock::unix_time;
use roadstead_spec::NodeId;
use rustls::{CertificateError, pki_types::UnixTime};

/// Checks more than a start does: a node starts with an expired or revoked certificate, and waits for
/// new files.
///
/// # Errors
/// Fails if the node would not start with these files, or if its peers would reject them now.
pub fn check_usable(options: &TlsOptions, node: NodeId, policy: &Policy) -> Result<(), TlsError> {
    let Credentials { leaf, intermediates, verifier, valid_until, .. } =
        Credentials::load(options, node, policy)?;
    let rejected = |why: String| {
        malformed("cert", &options.cert, format!("other nodes will reject this certificate: {why}"))
    };
    let now = UnixTime::since_unix_epoch(unix_time());
    verifier.verify(&leaf, &intermediates, Purpose::Server, now).map_err(|error| {
        rejected(match error {
            CertificateError::Expired | CertificateError::ExpiredContext { .. } => format!(
                "it or its CA expired at {valid_until}; see \
                 docs/operate/tls.md#replace-certificates"
            ),
            error => cause(&error),
        })
    })?;
    let Some(revoked) = policy.crl.as_deref().map(Revoked::load).transpose()? else {
        return Ok(());
    };
    Chain::new(&[vec![leaf], intermediates].concat(), &verifier)
        .and_then(|chain| revoked.check(&chain))
        .map_err(|why| match why {
            CloseReason::InvalidCertificate(why) => rejected(format!("{why}; issue a new one")),
            why => rejected(why.to_string()),
        })
}

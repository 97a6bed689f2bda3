//! Trusts the certificates of a PEM file in addition to the system's.

use super::error::invalid;
use roadstead_base::input;
use rustls::{
    CertificateError, ClientConfig, DigitallySignedStruct, Error, SignatureScheme,
    client::{
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
        verify_server_name,
    },
    crypto::CryptoProvider,
    pki_types::{CertificateDer, ServerName, UnixTime, pem::PemObject},
    server::ParsedCertificate,
};
use rustls_platform_verifier::Verifier;
use std::{io, path::Path, sync::Arc};
use x509_cert::{Certificate, der::Decode};

pub(super) fn config(file: &Path, provider: Arc<CryptoProvider>) -> io::Result<ClientConfig> {
    let shown = file.display();
    let text = input::read_text(file)
        .map_err(|error| invalid(format!("cannot read the PEM file {shown}: {error}")))?;
    let listed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let listed = listed.ok().filter(|it| !it.is_empty());
    let listed =
        listed.ok_or_else(|| invalid(format!("{shown} contains no certificate in PEM format")))?;
    let chains = Verifier::new_with_extra_roots(listed.clone(), provider.clone())
        .map_err(|error| invalid(format!("cannot use the certificates in {shown}: {error}")))?;
    let trust = Arc::new(Trust { listed, chains });
    let builder = ClientConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions().map_err(io::Error::other)?;
    Ok(builder.dangerous().with_custom_certificate_verifier(trust).with_no_client_auth())
}

/// Also accepts a server whose own certificate is in the file. `openssl req -x509` marks those as
/// CAs, and rustls refuses a CA's certificate for a server.
#[derive(Debug)]
struct Trust {
    listed: Vec<CertificateDer<'static>>,
    chains: Verifier,
}

impl ServerCertVerifier for Trust {
    fn verify_server_cert(
        &self,
        leaf: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        if !self.listed.iter().any(|it| it == leaf) {
            return self.chains.verify_server_cert(leaf, intermediates, name, ocsp, now);
        }
        verify_server_name(&ParsedCertificate::try_from(leaf)?, name)?;
        let parsed = Certificate::from_der(leaf).map_err(|_| CertificateError::BadEncoding)?;
        let validity = parsed.tbs_certificate.validity;
        if now.as_secs() < validity.not_before.to_unix_duration().as_secs() {
            Err(CertificateError::NotValidYet.into())
        } else if now.as_secs() > validity.not_after.to_unix_duration().as_secs() {
            Err(CertificateError::Expired.into())
        } else {
            Ok(ServerCertVerified::assertion())
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls12_signature(message, leaf, signature)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        leaf: &CertificateDer<'_>,
        signature: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.chains.verify_tls13_signature(message, leaf, signature)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.chains.supported_verify_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{BasicConstraints, CertificateParams, IsCa, KeyPair, date_time_ymd};
    use std::time::Duration;

    fn self_signed() -> CertificateDer<'static> {
        let mut params = CertificateParams::new(["store.test".to_owned()]).unwrap();
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        (params.not_before, params.not_after) =
            (date_time_ymd(2000, 1, 1), date_time_ymd(2010, 1, 1));
        params.self_signed(&KeyPair::generate().unwrap()).unwrap().der().clone()
    }

    #[test]
    fn a_listed_certificate_serves_its_own_name_while_it_is_valid() {
        #[allow(deprecated, reason = "ring is the only provider in this build")]
        let provider = Arc::new(rustls::crypto::ring::default_provider());
        let (own, other) = (self_signed(), self_signed());
        let chains = Verifier::new_with_extra_roots([own.clone()], provider).unwrap();
        let trust = Trust { listed: vec![own.clone()], chains };
        let accepts = |leaf, name: &str, year: u64| {
            let now = UnixTime::since_unix_epoch(Duration::from_secs((year - 1970) * 31_557_600));
            trust.verify_server_cert(leaf, &[], &name.try_into().unwrap(), &[], now).is_ok()
        };
        assert!(accepts(&own, "store.test", 2005));
        assert!(!accepts(&other, "store.test", 2005) && !accepts(&own, "other.test", 2005));
        assert!(!accepts(&own, "store.test", 1999) && !accepts(&own, "store.test", 2011));
    }
}

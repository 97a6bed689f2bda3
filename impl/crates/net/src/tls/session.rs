//! Adapts rustls sessions to the port, and translates their errors into the port's.

use crate::port::Cipher;
use roadstead_base::close::CloseReason;
use rustls::{AlertDescription, CertificateError, Connection, Error};
use std::io::{self, BufRead, ErrorKind, IoSlice, Read, Write};

impl Cipher for Connection {
    fn receive(&mut self, from: &mut dyn Read) -> io::Result<()> {
        let read = self.read_tls(from);
        // Even if nothing came: a session that has failed says so again, instead of waiting for
        // more.
        self.process_new_packets().map_err(|error| io::Error::other(reason_of(&error)))?;
        read.map(drop)
    }

    fn plain(&mut self) -> io::Result<&[u8]> {
        match self.reader().into_first_chunk() {
            // The other end closed without saying so in TLS. Frames and HTTP messages say
            // themselves where they end, so nobody can cut them short.
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(&[]),
            shown => shown,
        }
    }

    fn consume(&mut self, count: usize) {
        self.reader().consume(count);
    }

    fn encrypt(&mut self, bytes: &[IoSlice<'_>]) -> io::Result<usize> {
        self.writer().write_vectored(bytes)
    }

    fn holds_bytes(&self) -> bool {
        self.wants_write()
    }

    fn send(&mut self, to: &mut dyn Write) -> io::Result<()> {
        self.write_tls(to).map(drop)
    }

    fn finish(&mut self) {
        self.send_close_notify();
    }
}

/// Why a handshake or a session failed.
pub(super) fn reason_of(error: &Error) -> CloseReason {
    match error {
        Error::InvalidCertificate(
            why @ (CertificateError::Expired | CertificateError::ExpiredContext { .. }),
        ) => CloseReason::ExpiredCertificate(cause(why)),
        Error::InvalidCertificate(CertificateError::NotValidForNameContext {
            expected,
            presented,
        }) => CloseReason::OtherCertificate {
            expected: expected.to_str().into_owned(),
            found: names(presented),
        },
        Error::InvalidCertificate(why) => CloseReason::InvalidCertificate(cause(why)),
        Error::PeerIncompatible(why) => CloseReason::TlsFailed(format!(
            "no TLS version or cipher suite in common with the remote end ({why:?}); nodes accept \
             TLS 1.3, and from clients also TLS 1.2 with ECDHE and AES-GCM or ChaCha20 \
             (docs/operate/tls.md)"
        )),
        // What a port without TLS answers, or one that takes no version or cipher of ours.
        Error::AlertReceived(
            AlertDescription::HandshakeFailure | AlertDescription::ProtocolVersion,
        ) => CloseReason::TlsRefused,
        Error::AlertReceived(alert) if is_about_certificate(*alert) => {
            CloseReason::OwnCertificate(format!("{alert:?}"))
        }
        other => CloseReason::TlsFailed(other.to_string()),
    }
}

/// The keys that certificates may have.
const KEYS: &str = "RSA of at least 2,048 bits, Ed25519, or ECDSA on P-256, P-384 or P-521";

/// What is wrong with a certificate, and what to do.
pub(super) fn cause(error: &CertificateError) -> String {
    use CertificateError as Why;
    match error {
        Why::UnknownIssuer => format!(
            "{error}; check that the certificate was signed by a trusted CA (`[tls] ca` on a \
             node, --cacert on a client)"
        ),
        Why::BadSignature => format!(
            "{error}; the certificate was modified, was signed by another CA of the same name or \
             with an RSA key of fewer than 2,048 bits, or was presented without its private key"
        ),
        Why::UnsupportedSignatureAlgorithmContext { .. } => format!(
            "the certificate or an intermediate CA uses an unsupported signature algorithm, such \
             as SHA-1; sign with SHA-256, SHA-384 or SHA-512, and use {KEYS}"
        ),
        Why::UnsupportedSignatureAlgorithmForPublicKeyContext { .. } => {
            format!("the certificate or a CA has a key type that is not supported; use {KEYS}")
        }
        Why::Expired | Why::ExpiredContext { .. } => {
            format!("{error}; also check the validity periods of the CA certificates")
        }
        Why::NotValidYet | Why::NotValidYetContext { .. } => {
            format!("{error}; compare the clocks of the machines")
        }
        Why::InvalidPurpose | Why::InvalidPurposeContext { .. } => format!(
            "{error}; the extended key usage must allow client authentication, and for a node \
             also server authentication"
        ),
        Why::Other(other) => match other.0.downcast_ref::<webpki::Error>() {
            Some(webpki::Error::CaUsedAsEndEntity) => {
                "the certificate is marked `CA:true`, which is allowed only for client \
                 certificates"
                    .to_owned()
            }
            Some(webpki::Error::UnsupportedCertVersion) => {
                "the certificate or an intermediate CA is not X.509 version 3; only client \
                 certificates may be version 1"
                    .to_owned()
            }
            _ => other.to_string(),
        },
        _ => error.to_string(),
    }
}

/// The names of a certificate, for a person.
pub(super) fn names(names: &[String]) -> String {
    if names.is_empty() { "no names".to_owned() } else { names.join(", ") }
}

const fn is_about_certificate(alert: AlertDescription) -> bool {
    matches!(
        alert,
        AlertDescription::BadCertificate
            | AlertDescription::UnsupportedCertificate
            | AlertDescription::CertificateRevoked
            | AlertDescription::CertificateExpired
            | AlertDescription::CertificateUnknown
            | AlertDescription::UnknownCA
            // Its signature is wrong: another authority of the same name made it.
            | AlertDescription::DecryptError
            | AlertDescription::AccessDenied
            | AlertDescription::CertificateRequired
    )
}

#[cfg(all(test, feature = "authority"))]
mod tests {
    use super::*;
    use crate::tls::{
        Tenancy, TlsOptions,
        authority::{Authority, files},
        credentials::Credentials,
    };
    use roadstead_spec::NodeId;
    use rustls::{ClientConnection, ServerConnection, pki_types::ServerName};
    use std::fs;

    /// A node's session with itself: who dialled, and who was dialled.
    fn ends() -> (Connection, Connection) {
        let dir = tempfile::tempdir().unwrap();
        let ((cert, key), (ca, _)) = (files(dir.path(), "node"), files(dir.path(), "ca"));
        let authority = Authority::new().unwrap();
        let signed = authority.node(NodeId(1), &[], 1).unwrap();
        fs::write(&ca, authority.own().cert).unwrap();
        fs::write(&cert, signed.cert).unwrap();
        fs::write(&key, signed.key).unwrap();
        let options = TlsOptions::new(cert, key, ca);
        let name = ServerName::try_from(options.node_name(NodeId(1))).unwrap();
        let node = Credentials::load(&options, NodeId(1), &Default::default()).unwrap();
        let (server, client) = (node.server(Tenancy::Impossible, &[]), node.client);
        let mut client = Connection::from(ClientConnection::new(client, name).unwrap());
        let mut server = Connection::from(ServerConnection::new(server).unwrap());
        while client.is_handshaking() || server.is_handshaking() {
            receive_all(&mut server, &sent(&mut client));
            receive_all(&mut client, &sent(&mut server));
        }
        (client, server)
    }

    fn sent(from: &mut Connection) -> Vec<u8> {
        let mut bytes = Vec::new();
        while from.holds_bytes() {
            from.send(&mut bytes).unwrap();
        }
        bytes
    }

    fn receive_all(to: &mut Connection, mut bytes: &[u8]) {
        while !bytes.is_empty() {
            to.receive(&mut bytes).unwrap();
        }
    }

    /// A socket on which nothing more comes.
    struct Silence;

    impl Read for Silence {
        fn read(&mut self, _: &mut [u8]) -> io::Result<usize> {
            Err(ErrorKind::WouldBlock.into())
        }
    }

    #[test]
    fn what_is_written_is_read_until_the_end() {
        let (mut client, mut server) = ends();
        assert_eq!(client.encrypt(&[IoSlice::new(b"he"), IoSlice::new(b"llo")]).unwrap(), 5);
        receive_all(&mut server, &sent(&mut client));
        assert_eq!(server.plain().unwrap(), b"hello");
        server.consume(5);
        assert_eq!(server.plain().unwrap_err().kind(), ErrorKind::WouldBlock);
        client.finish();
        receive_all(&mut server, &sent(&mut client));
        assert_eq!(server.plain().unwrap(), b"");
    }

    /// Goal: nobody waits for a session that has failed. Method: a bit of a record changes on its
    /// way; whoever missed the error hears it again, though nothing more comes.
    #[test]
    fn a_session_that_has_failed_says_so_again() {
        let (mut client, mut server) = ends();
        client.encrypt(&[IoSlice::new(b"hello")]).unwrap();
        let mut record = sent(&mut client);
        *record.last_mut().unwrap() ^= 1;
        for from in [&mut &record[..] as &mut dyn Read, &mut Silence] {
            let reason = CloseReason::from(server.receive(from).unwrap_err());
            assert!(matches!(reason, CloseReason::TlsFailed(_)), "{reason:?}");
        }
        assert!(server.holds_bytes(), "the other end is told");
    }
}

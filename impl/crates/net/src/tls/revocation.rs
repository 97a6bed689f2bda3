//! Certificate revocation lists (CRLs).
//!
//! The file is the operator's deny list, and is trusted like the CA file. As in etcd, a list's
//! signature and dates are not checked, so a late renewal does not take the cluster down. It is
//! reloaded separately from the certificates, so that a failed renewal never delays a revocation.

use super::{certificate::malformed, error::TlsError, verifier::Verifier};
use crate::port::Cipher;
use roadstead_base::{close::CloseReason, input};
use roadstead_env::{Worker, fs, worker::Repeating};
use rustls::{
    Connection,
    pki_types::{CertificateDer, CertificateRevocationListDer, pem::PemObject},
};
use std::{
    collections::BTreeSet,
    io::{self, IoSlice, Read, Write},
    path::Path,
    sync::Arc,
    time::Duration,
};
use tokio::sync::watch;
use x509_cert::{
    Certificate,
    crl::RevokedCert,
    der::{
        self, Decode, TagNumber,
        asn1::{AnyRef, BitStringRef, ContextSpecific},
    },
    ext::Extensions,
    name::Name,
    serial_number::SerialNumber,
    spki::AlgorithmIdentifierRef,
    time::Time,
};

const POLL_INTERVAL: Duration = Duration::from_secs(1);

/// What a CRL identifies a certificate by, and its subject.
#[derive(Debug)]
pub(super) struct CertificateId {
    issuer: Name,
    serial: SerialNumber,
    subject: Name,
}

impl CertificateId {
    pub(super) fn of(certificate: &[u8]) -> der::Result<Self> {
        let fields = Certificate::from_der(certificate)?.tbs_certificate;
        Ok(Self { issuer: fields.issuer, serial: fields.serial_number, subject: fields.subject })
    }
}

/// The certificates that the other end presented, leaf first, and those of the CA file.
#[derive(Debug)]
pub(super) struct Chain {
    presented: Vec<CertificateId>,
    roots: Arc<[CertificateId]>,
}

impl Chain {
    pub(super) fn new(
        presented: &[CertificateDer<'_>],
        verifier: &Verifier,
    ) -> Result<Self, CloseReason> {
        let presented: der::Result<_> = presented.iter().map(|it| CertificateId::of(it)).collect();
        let presented =
            presented.map_err(|error| CloseReason::InvalidCertificate(error.to_string()))?;
        Ok(Self { presented, roots: Arc::clone(&verifier.root_ids) })
    }

    /// The presented certificates, and all their issuers in the CA file.
    fn with_issuers(&self) -> Vec<&CertificateId> {
        let (mut found, mut rest) = (Vec::from_iter(&self.presented), Vec::from_iter(&*self.roots));
        while let Some(next) =
            rest.iter().position(|ca| found.iter().any(|it| it.issuer == ca.subject))
        {
            found.push(rest.swap_remove(next));
        }
        found
    }
}

#[derive(Debug)]
struct List {
    issuer: Name,
    serials: BTreeSet<Vec<u8>>,
}

impl List {
    /// `CertificateList`, RFC 5280 §5.1. Both webpki and `x509_cert` reject version 1, which
    /// `openssl ca -gencrl` writes unless it is given a CRL number.
    fn parse(bytes: &[u8]) -> der::Result<Self> {
        let signed = AnyRef::from_der(bytes)?.sequence(|parts| {
            let signed = AnyRef::decode(parts)?;
            let _signature = (AlgorithmIdentifierRef::decode(parts)?, BitStringRef::decode(parts)?);
            Ok(signed)
        })?;
        signed.sequence(|fields| {
            let _version = Option::<u8>::decode(fields)?;
            let _algorithm = AlgorithmIdentifierRef::decode(fields)?;
            let issuer = Name::decode(fields)?;
            let _updates = (Time::decode(fields)?, Option::<Time>::decode(fields)?);
            let entries = Option::<Vec<RevokedCert>>::decode(fields)?.unwrap_or_default();
            ContextSpecific::<Extensions>::decode_explicit(fields, TagNumber::N0)?;
            Ok(Self {
                issuer,
                serials: entries
                    .into_iter()
                    .map(|it| it.serial_number.as_bytes().to_vec())
                    .collect(),
            })
        })
    }

    fn find<'a>(&self, chain: &'a Chain) -> Option<&'a CertificateId> {
        let is_listed = |it: &&CertificateId| self.serials.contains(it.serial.as_bytes());
        // Serial numbers are unique only per issuer. etcd ignores the issuer, though, so a list
        // that names no CA of ours must still lock out the holders of its serial numbers.
        let is_foreign = chain.roots.iter().all(|root| root.subject != self.issuer);
        let issued = chain.with_issuers().into_iter().filter(|it| it.issuer == self.issuer);
        issued.chain(chain.presented.first().filter(|_| is_foreign)).find(is_listed)
    }
}

/// The content of a CRL file: one list in DER, or any number in PEM.
#[derive(Debug)]
pub(super) struct Revoked(Vec<List>);

impl Revoked {
    pub(super) fn load(file: &Path) -> Result<Self, TlsError> {
        Self::parse(file, &read(file)?)
    }

    fn parse(file: &Path, bytes: &[u8]) -> Result<Self, TlsError> {
        if let Ok(list) = List::parse(bytes) {
            return Ok(Self(vec![list]));
        }
        let text = input::text(bytes).map_or_else(|_| bytes.to_vec(), String::into_bytes);
        let lists = CertificateRevocationListDer::pem_slice_iter(&text);
        let lists: Option<Vec<_>> = lists.map(|it| List::parse(&it.ok()?).ok()).collect();
        // The PEM reader skips a block whose first line is damaged.
        let blocks = String::from_utf8_lossy(&text).matches("END X509 CRL").count();
        lists.filter(|it| !it.is_empty() && it.len() == blocks).map(Self).ok_or_else(|| {
            let why = "not a complete certificate revocation list in PEM or DER; check it with \
                       `openssl crl -in FILE`";
            malformed("crl", file, why)
        })
    }

    pub(super) fn check(&self, chain: &Chain) -> Result<(), CloseReason> {
        self.0.iter().find_map(|list| list.find(chain)).map_or(Ok(()), |found| {
            let (subject, serial) =
                (found.subject.to_string(), hex::encode(found.serial.as_bytes()));
            Err(CloseReason::InvalidCertificate(format!(
                "{subject:?} (serial {serial}) is revoked"
            )))
        })
    }
}

fn read(file: &Path) -> Result<Vec<u8>, TlsError> {
    fs::read(file).map_err(|source| TlsError::Unreadable {
        key: "crl",
        file: file.to_owned(),
        source,
    })
}

/// A CRL file, which is reloaded until this is dropped.
#[derive(Debug)]
pub(super) struct Revocations {
    current: watch::Receiver<Revoked>,
    _reloading: Repeating,
}

impl Revocations {
    pub(super) fn watch(file: &Path) -> Result<Self, TlsError> {
        let (bytes, file) = (read(file)?, file.to_owned());
        let (sender, current) = watch::channel(Revoked::parse(&file, &bytes)?);
        let (mut last, mut is_handled) = (Ok(bytes), true);
        let poll = move || {
            let content = read(&file).map_err(|error| error.to_string());
            if content != last {
                // It may be half written, so wait until two polls agree.
                (last, is_handled) = (content, false);
            } else if !std::mem::replace(&mut is_handled, true) {
                match content.and_then(|it| Revoked::parse(&file, &it).map_err(|it| it.to_string()))
                {
                    Ok(revoked) => {
                        sender.send_replace(revoked);
                        tracing::info!(file = %file.display(), "reloaded the revocation list");
                    }
                    Err(error) => {
                        tracing::error!(%error, "failed to reload the CRL; keeping the previous revocation list")
                    }
                }
            }
            POLL_INTERVAL
        };
        let (_reloading, _) = Worker::repeat("certificates", poll).map_err(TlsError::Thread)?;
        Ok(Self { current, _reloading })
    }

    /// Rejects a session whose certificate is revoked. The result fails once that happens later.
    pub(super) fn guard(
        &self,
        session: Box<Connection>,
        verifier: &Verifier,
    ) -> Result<Box<dyn Cipher>, CloseReason> {
        let Some(presented) = session.peer_certificates() else { return Ok(session) };
        let (chain, mut revoked) = (Chain::new(presented, verifier)?, self.current.clone());
        revoked.borrow_and_update().check(&chain)?;
        Ok(Box::new(Guarded { session, chain, revoked, verdict: Ok(()) }))
    }
}

/// Peer links and watches last for months, so a check at the handshake is not enough.
#[derive(Debug)]
struct Guarded {
    session: Box<Connection>,
    chain: Chain,
    revoked: watch::Receiver<Revoked>,
    verdict: Result<(), CloseReason>,
}

impl Guarded {
    fn checked(&mut self) -> io::Result<&mut Connection> {
        if self.verdict.is_ok() && self.revoked.has_changed().unwrap_or(false) {
            self.verdict = self.revoked.borrow_and_update().check(&self.chain);
        }
        self.verdict.clone().map_err(io::Error::other)?;
        Ok(&mut self.session)
    }
}

impl Cipher for Guarded {
    fn receive(&mut self, from: &mut dyn Read) -> io::Result<()> {
        self.session.receive(from)
    }

    fn plain(&mut self) -> io::Result<&[u8]> {
        self.checked()?.plain()
    }

    fn consume(&mut self, count: usize) {
        self.session.consume(count);
    }

    fn encrypt(&mut self, bytes: &[IoSlice<'_>]) -> io::Result<usize> {
        self.checked()?.encrypt(bytes)
    }

    fn holds_bytes(&self) -> bool {
        self.session.holds_bytes()
    }

    fn send(&mut self, to: &mut dyn Write) -> io::Result<()> {
        self.session.send(to)
    }

    fn finish(&mut self) {
        self.session.finish();
    }
}

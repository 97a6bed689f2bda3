//! The certificate and key in a tenant's directory.
//!
//! A new key is first stored in `.pending.pem`, then registered, and only then published as
//! `client.pem` and `client-key.pem`. So a command that was killed resumes with the same key. And a
//! published certificate is never registered again: if the tenant lacks it, it has been revoked, or
//! belongs to an earlier tenant of that name.

use super::{
    api::Tenants,
    directory::{Directory, READABLE, SECRET},
    pem,
};
use crate::{admin::Method, failure::Failure};
use roadstead_api::{
    tenants::{TenantInfo, TenantResponse},
    types::ErrorCode,
};
use roadstead_net::tls::{ClientTls, authority};
use roadstead_spec::{
    cluster::{Certificate, TenantSettings},
    tenant::{TenantName, TenantState},
};

pub(super) const CERT: &str = "client.pem";
pub(super) const KEY: &str = "client-key.pem";
/// The certificate that the last rotation has replaced.
pub(super) const PREVIOUS_CERT: &str = "previous.pem";
const PREVIOUS_KEY: &str = "previous-key.pem";
const PENDING: &str = ".pending.pem";

/// The user that has all permissions in a tenant.
pub(super) const ROOT: &str = "root";

pub(super) struct Credentials<'a> {
    pub(super) tenants: &'a Tenants,
    pub(super) name: &'a TenantName,
    /// Further tenants that the certificate is for, sorted.
    pub(super) others: &'a [TenantName],
    pub(super) dir: &'a Directory,
    /// How long a new certificate is valid.
    pub(super) days: i32,
}

impl Credentials<'_> {
    /// Sends a request, after which the directory has a certificate that the tenant accepts.
    pub(super) async fn ensure(
        &self,
        user: &str,
        method: Method,
        settings: TenantSettings,
    ) -> Result<TenantResponse, Failure> {
        if !self.dir.has(CERT) {
            // The key is published first.
            if self.dir.has(KEY)
                && !(self.dir.has(PENDING) && self.dir.read(KEY)? == self.pending_key()?)
            {
                return Err(self.in_use("a private key without a certificate"));
            }
            return self.register(user, method, settings).await;
        }
        let published = self.describe_for(CERT, user)?;
        self.check_accepted(self.tenants.find(self.name).await?.as_ref(), &published)?;
        for other in self.others {
            self.check_accepted(self.tenants.find(other).await?.as_ref(), &published)?;
        }
        self.check_key()?;
        let response = self.tenants.send(method, self.name, &settings).await?;
        self.check_accepted(response.tenant.as_ref(), &published)?;
        if self.is_pending(&published)? {
            self.dir.remove(PENDING)?;
        }
        Ok(response)
    }

    /// Replaces the certificate and key. The old ones stay valid, under other file names.
    pub(super) async fn rotate(&self) -> Result<TenantResponse, Failure> {
        let published = self.describe(CERT)?;
        let user = published.user.as_deref().unwrap_or(ROOT);
        if self.is_pending(&published)? {
            return self.ensure(user, Method::PATCH, TenantSettings::default()).await;
        }
        if !self.dir.has(PENDING) {
            let previous = self.dir.has(PREVIOUS_CERT).then(|| self.describe(PREVIOUS_CERT));
            let previous = previous.transpose()?.filter(|it| *it != published);
            for name in self.names() {
                let tenant = self.tenants.get(name).await?;
                // Whoever holds a revoked certificate may still be able to read this directory.
                if !pem::has_expired(&published) {
                    self.check_accepted(Some(&tenant), &published)?;
                }
                if previous.as_ref().is_some_and(|it| accepts(&tenant, it)) {
                    return Err(Failure::refused(format!(
                        "the certificate from before the last rotation is still valid; first run \
                         `{}`",
                        self.revoke_previous_command()
                    )));
                }
            }
            self.dir.write(PREVIOUS_KEY, &self.dir.read(KEY)?, SECRET)?;
            self.dir.write(PREVIOUS_CERT, &self.dir.read(CERT)?, READABLE)?;
        }
        self.register(user, Method::PATCH, TenantSettings::default()).await
    }

    /// The command that completes a rotation.
    pub(super) fn revoke_previous_command(&self) -> String {
        let file = crate::shell::quoted(&self.dir.file(PREVIOUS_CERT));
        let revoke = |name| format!("roadstead tenant cert revoke {name} {file}");
        Vec::from_iter(self.names().map(revoke)).join(" && ")
    }

    fn names(&self) -> impl Iterator<Item = &TenantName> {
        [self.name].into_iter().chain(self.others)
    }

    async fn register(
        &self,
        user: &str,
        method: Method,
        mut settings: TenantSettings,
    ) -> Result<TenantResponse, Failure> {
        let is_new = !self.dir.has(PENDING) || pem::has_expired(&self.describe(PENDING)?);
        if is_new {
            let names = Vec::from_iter(self.names().cloned());
            let issued = authority::tenants(&names, user, self.days).map_err(Failure::refused)?;
            self.dir.write(PENDING, (issued.cert + &issued.key).as_bytes(), SECRET)?;
        }
        settings.certificates.push(self.describe_for(PENDING, user)?);
        let response = self.tenants.send(method, self.name, &settings).await;
        if is_new && response.as_ref().is_err_and(has_changed_nothing) {
            self.dir.remove(PENDING)?;
        }
        let response = response?;
        for other in self.others {
            self.tenants.send(Method::PATCH, other, &settings).await?;
        }
        self.dir.write(KEY, &self.pending_key()?, SECRET)?;
        self.dir.write(CERT, pem::certificates(&self.dir.file(PENDING))?.as_bytes(), READABLE)?;
        self.dir.remove(PENDING)?;
        Ok(response)
    }

    fn pending_key(&self) -> Result<Vec<u8>, Failure> {
        pem::blocks(&self.dir.file(PENDING), "PRIVATE KEY").map(String::into_bytes)
    }

    fn is_pending(&self, certificate: &Certificate) -> Result<bool, Failure> {
        Ok(self.dir.has(PENDING) && self.describe(PENDING)? == *certificate)
    }

    fn describe(&self, file: &str) -> Result<Certificate, Failure> {
        pem::describe(&self.dir.file(file), self.name)
    }

    fn describe_for(&self, file: &str, user: &str) -> Result<Certificate, Failure> {
        let certificate = self.describe(file)?;
        if pem::other_tenants(&self.dir.file(file), self.name)? != self.others {
            return Err(self.in_use("a certificate for a different set of tenants"));
        }
        match certificate.user.as_deref() {
            Some(other) if other != user => {
                Err(self.in_use(&format!("a certificate of user {other:?}")))
            }
            _ => Ok(certificate),
        }
    }

    fn check_accepted(&self, tenant: Option<&TenantInfo>, it: &Certificate) -> Result<(), Failure> {
        if pem::has_expired(it) {
            Err(self
                .in_use("an expired certificate, which `roadstead tenant cert rotate` replaces"))
        } else if tenant.is_some_and(|tenant| accepts(tenant, it)) {
            Ok(())
        } else {
            Err(self.in_use(
                "a certificate that was revoked, or is from a deleted tenant or another cluster",
            ))
        }
    }

    /// Checks that the published key is there, and belongs to the certificate.
    fn check_key(&self) -> Result<(), Failure> {
        let Some(ca) = self.tenants.endpoints.ca_file() else { return Ok(()) };
        let loaded = ClientTls::load(&ca, Some((&self.dir.file(CERT), &self.dir.file(KEY))));
        loaded.map(drop).map_err(Failure::refused)
    }

    fn in_use(&self, content: &str) -> Failure {
        Failure::refused(format!(
            "{} holds {content}; write new credentials to another directory, or delete this one",
            self.dir.path().display()
        ))
    }
}

fn accepts(tenant: &TenantInfo, certificate: &Certificate) -> bool {
    tenant.state != TenantState::Deleted
        && !pem::has_expired(certificate)
        && tenant.certificates.iter().any(|it| it.fingerprint == certificate.fingerprint)
}

fn has_changed_nothing(failure: &Failure) -> bool {
    use ErrorCode::{AlreadyRegistered, BadRequest, Forbidden, NotFound, Removed};
    matches!(failure, Failure::Failed(body)
        if [AlreadyRegistered, BadRequest, Forbidden, NotFound, Removed].contains(&body.code))
}

//! Checks each HTTP request against [the access table](roadstead_net::access) before its handler.

mod browser;
mod tenant;
mod users;

pub(super) use self::{browser::share_with, users::Users};

use self::users::{Identity, Standing};
use axum::http::{Extensions, HeaderMap, HeaderValue, Method, Request, Version, header};
use base64::{Engine, prelude::BASE64_STANDARD};
use roadstead_base::{api_types::ErrorCode, settings::Token};
use roadstead_config::Browsers;
use roadstead_http::{
    catalog::Insider, error::ApiError, health::Terse, hosts::Hosts, refusal::Refusal,
    routes::group_id,
};
use roadstead_net::{
    access::{Credentials, METHODS, ROUTES, Rule},
    port::Terms,
    tls::{Demands, Proof, Protection, Selectors},
};
use roadstead_node::Handle;
use roadstead_spec::{GroupId, NodeId, cluster::Operator, tenant::TENANT};
use std::{net::SocketAddr, sync::Arc};

/// The common names that need no entry in the catalog to count as an operator's: that of the
/// certificate which comes with a new CA, and root's.
const OPERATOR_NAMES: [&str; 2] = ["client", roadstead_kv::ROOT];

/// Where a connection comes from, and what it has proven.
#[derive(Debug)]
pub(super) struct Remote {
    pub(super) address: SocketAddr,
    pub(super) proof: Proof,
    pub(super) selectors: Selectors,
    /// Of the address that it came to.
    pub(super) terms: Terms,
}

impl Remote {
    fn is_loopback(&self) -> bool {
        self.address.ip().to_canonical().is_loopback()
    }
}

/// What a node asks of callers.
pub(super) struct Access {
    pub(super) node: NodeId,
    pub(super) token: Option<Token>,
    pub(super) browsers: Browsers,
    pub(super) users: Arc<Users>,
    pub(super) handle: Handle,
    pub(super) hosts: Arc<Hosts>,
}

/// A request's row in the access table.
struct Row<'a> {
    /// The pattern of a route, or the path of a gRPC method.
    path: &'static str,
    rule: Rule,
    /// What the request has in the place of `{id}`.
    id: Option<&'a str>,
}

/// What a caller shows for a request that needs credentials.
pub(super) struct Claim {
    rule: Rule,
    /// The group that the path names.
    group: Option<GroupId>,
    identity: Identity,
    /// The admin token, or a node's certificate.
    is_admin: bool,
    /// What the token or the connection proves, for the audit log.
    proven: String,
    /// It shows something that other members of a PBFT group lack. They have certificates of
    /// nodes, and can set root's password.
    is_owner: bool,
    /// From this machine, to a node that asks for no TLS or accepts no certificates.
    is_near: bool,
    has_certificate: bool,
    /// The catalog lists the certificate, or it has one of [`OPERATOR_NAMES`].
    has_operator_certificate: bool,
    /// The certificate names the user `root`.
    has_root_certificate: bool,
    /// The address asks for TLS.
    needs_tls: bool,
    /// Over loopback, for a name that is not this node's: a web page can have its own name resolve
    /// to 127.0.0.1.
    is_rebound: bool,
    is_browser: bool,
    /// The cluster has tenants, or the request is about them or replaces the catalog.
    needs_insider: bool,
}

impl Claim {
    /// Whether it shows something that neither a tenant nor an application has. The root role does
    /// not count: whoever reaches an open default group can take it.
    const fn is_insider(&self) -> bool {
        self.is_admin || self.has_operator_certificate || self.is_near
    }

    /// The status holds no data, so monitoring needs no operator's certificate.
    const fn may_see_status(&self) -> bool {
        self.is_insider() || self.has_certificate
    }
}

impl Access {
    /// The `Origin` of a page from elsewhere that the configuration allows; `None` if the request
    /// comes from no page, or from one of this node.
    pub(super) fn page<B>(
        &self,
        remote: &Remote,
        request: &Request<B>,
    ) -> Result<Option<HeaderValue>, Refusal> {
        browser::page(&self.browsers, remote.proof.protection, request)
    }

    /// Finds the request's row, and checks its connection. If the request needs credentials, the
    /// result must also pass [`Self::authorize`]. A probe may get the extension [`Terse`].
    pub(super) fn admit<B>(
        &self,
        remote: &Remote,
        request: &mut Request<B>,
        is_grpc: bool,
    ) -> Result<Option<Box<Claim>>, Refusal> {
        let Row { path, rule, id } = self.row(remote, request, is_grpc)?;
        let Demands { admin, clients, .. } = remote.terms.demands;
        let (admin, clients) = (("admin", admin), ("clients", clients));
        let (key, demanded) = match rule {
            Rule::Probe => {
                if self.handle.internal().has_tenants()
                    && !self.claim(rule, None, remote, request).may_see_status()
                {
                    request.extensions_mut().insert(Terse);
                }
                return Ok(None);
            }
            Rule::Status | Rule::Operator | Rule::Owner => admin,
            Rule::Log | Rule::Backup if admin.1 >= clients.1 => admin,
            Rule::Log
            | Rule::Backup
            | Rule::Members
            | Rule::Client
            | Rule::User
            | Rule::Keys
            | Rule::Root => clients,
        };
        let given = remote.proof.protection;
        if given < demanded {
            return Err(Refusal::Unprotected { key, given });
        }
        if rule == Rule::Status {
            let claim = self.claim(rule, None, remote, request);
            return Ok((claim.needs_insider && !claim.may_see_status()).then(|| Box::new(claim)));
        }
        if !matches!(rule, Rule::Log | Rule::Operator | Rule::Owner | Rule::Backup | Rule::Members)
        {
            return Ok(None);
        }
        // Also what a handler would decode to a number: both must mean the same group.
        let group = id.filter(|_| path.starts_with("/v1/groups/"));
        let group = group.map(group_id).transpose().map_err(Refusal::Malformed)?;
        Ok(Some(Box::new(self.claim(rule, group, remote, request))))
    }

    /// The request's row, if its address serves it.
    fn row<'a, B>(
        &self,
        remote: &Remote,
        request: &'a Request<B>,
        is_grpc: bool,
    ) -> Result<Row<'a>, Refusal> {
        let path = request.uri().path();
        let row = if is_grpc { method(path)? } else { route(request.method(), path)? };
        match self.closed_by_flags(remote, request, row.rule, is_grpc) {
            Some(why) => Err(Refusal::Malformed(ApiError::new(ErrorCode::Forbidden, why))),
            None => Ok(row),
        }
    }

    /// Why etcd's flags close this address to the request.
    fn closed_by_flags<B>(
        &self,
        remote: &Remote,
        request: &Request<B>,
        rule: Rule,
        is_grpc: bool,
    ) -> Option<&'static str> {
        let terms = remote.terms;
        let is_gateway =
            !is_grpc && (rule == Rule::Keys || request.uri().path().starts_with("/v3/"));
        // A web page can send gRPC's content type, but not plain-text HTTP/2.
        let needs_host = terms.checks_host
            && remote.proof.protection == Protection::Plain
            && !(is_grpc && request.version() == Version::HTTP_2);
        let is_status = matches!(rule, Rule::Probe | Rule::Status)
            || (terms.is_http_only && request.uri().path() == "/version");
        if terms.is_for_status && !is_status {
            Some("this address does not serve client requests; use one of --listen-client-urls")
        } else if terms.is_http_only && is_grpc {
            Some("this address does not serve gRPC; use one of --listen-client-urls")
        } else if terms.refuses_gateway && is_gateway {
            Some(
                "the JSON gateway is disabled on this address by --enable-grpc-gateway or \
                 --listen-client-http-urls; use gRPC",
            )
        } else if needs_host && !browser::names_listed_host(&self.browsers, request) {
            Some("the request's host is not in --host-whitelist")
        } else {
            None
        }
    }

    /// A web page is not the operator, though it may use his machine and his certificate: for it
    /// only headers count, unless it just reads the status, as the console does.
    fn claim<B>(
        &self,
        rule: Rule,
        group: Option<GroupId>,
        remote: &Remote,
        request: &Request<B>,
    ) -> Claim {
        let (headers, nothing) = (request.headers(), Proof::default());
        let is_page = rule != Rule::Status && headers.contains_key(header::ORIGIN);
        let proof = if is_page { &nothing } else { &remote.proof };
        let bearer = headers
            .get(header::AUTHORIZATION)
            .and_then(|it| it.as_bytes().strip_prefix(b"Bearer "));
        let identity = identity(headers);
        let token = match &identity {
            // A browser's login dialog has no other field for it.
            Some(Identity::Password(it)) if rule == Rule::Status => Some(it.password.as_bytes()),
            _ => bearer,
        };
        let has_token = self.token.as_ref().zip(token).is_some_and(|(own, it)| own.matches(it));
        let is_rebound = remote.is_loopback()
            && !remote.terms.is_unix
            && !browser::is_for_this_node(&self.browsers, remote.proof.protection, request);
        let certificate = || proof.client.clone().map(Identity::Certificate);
        let needs_tls = remote.terms.demands.admin > Protection::Plain;
        let is_local = remote.is_loopback() && !is_rebound && !is_page;
        let is_client =
            proof.nodes.is_empty() && (is_local || proof.protection == Protection::Certificate);
        let proven = match (proof.nodes.first(), &proof.client) {
            (Some(node), _) => format!("node {node}"),
            (_, Some(client)) => format!("certificate {client}"),
            _ if has_token => "admin token".to_owned(),
            _ => "anonymous".to_owned(),
        };
        // Nobody may lock themselves out by creating the first tenant.
        let is_about_tenants =
            request.uri().path().starts_with("/v1/tenants") && self.handle.has_catalog();
        // A restored catalog could list any operator for the tenants to come.
        let restores_catalog = rule == Rule::Backup
            && request.method() == Method::POST
            && self.handle.internal().with_catalog(|it| Some(it.head.lineage.group) == group)
                == Some(true);
        let name = proof.client.as_ref().map(ToString::to_string);
        Claim {
            needs_insider: is_about_tenants
                || restores_catalog
                || self.handle.internal().has_tenants(),
            proven,
            rule,
            needs_tls,
            group,
            is_browser: rule == Rule::Status && browser::is_browser(headers),
            identity: identity.or_else(certificate).unwrap_or(Identity::Nobody),
            is_admin: has_token || !proof.nodes.is_empty(),
            is_owner: has_token
                || proof.nodes.contains(&self.node)
                || (is_client && self.token.is_none()),
            is_near: is_local && (!needs_tls || remote.terms.trusts_loopback),
            has_certificate: proof.protection == Protection::Certificate,
            is_rebound,
            has_operator_certificate: name.as_deref().is_some_and(|name| {
                OPERATOR_NAMES.contains(&name)
                    || self.users.listed(name) == Some(Operator::Certificate)
            }),
            has_root_certificate: name.as_deref() == Some(roadstead_kv::ROOT),
        }
    }

    /// Whether the caller is an operator; for the log, also whether its data is open to all. Returns
    /// its name for the audit log. The request may get the extension [`Insider`].
    pub(super) async fn authorize(
        &self,
        claim: &Claim,
        extensions: &mut Extensions,
    ) -> Result<String, Refusal> {
        if claim.rule == Rule::Owner && !claim.is_owner {
            return Err(Refusal::NotOwner);
        }
        if claim.is_insider() {
            extensions.insert(Insider);
        }
        if claim.is_admin {
            return Ok(claim.proven.clone());
        }
        let named =
            |kind| format!("{kind} {}", self.users.name(&claim.identity).unwrap_or_default());
        // Any member of a PBFT group can add an operator, so that must not help to approve.
        if claim.rule != Rule::Owner && self.users.is_operator(&claim.identity).await? {
            extensions.insert(Insider);
            return Ok(named("operator"));
        }
        let is_tenant_log = self.is_tenant_log(claim).await;
        if !claim.is_insider() && (claim.needs_insider || is_tenant_log) {
            return Err(Refusal::Stranger { is_browser: claim.is_browser });
        }
        let (deciding, cluster) = self.users.of_cluster(&claim.identity).await;
        // A group that no key is routed to may have users of its own. They guard that group, and
        // give no rights on the node.
        let own = match (&cluster, claim.group.filter(|group| Some(*group) != deciding)) {
            (Standing::Root, _) => return Ok(named("user")),
            (Standing::Off | Standing::Unknown, Some(group)) => {
                match self.users.of_group(group, &claim.identity).await {
                    Some(Standing::Unknown) if matches!(cluster, Standing::Off) => {
                        self.users.of_closed_group(group, &claim.identity).await
                    }
                    own => own.unwrap_or(Standing::Off),
                }
            }
            _ => Standing::Off,
        };
        let is_known = match (cluster, own) {
            (Standing::Refused(why), _) | (_, Standing::Refused(why)) => {
                return Err(match why {
                    Refusal::NotRoot(why) if claim.rule == Rule::Owner => {
                        Refusal::OwnerNotRoot(why)
                    }
                    why => why,
                });
            }
            (_, Standing::Root) if claim.rule == Rule::Log => return Ok(named("user")),
            (Standing::Unknown, _) | (_, Standing::Unknown) => false,
            _ => true,
        };
        // While authentication is enabled, `root` exists and has the root role. While it is disabled,
        // any certificate is enough unless there is a token. So lost users do not lock root out.
        if !is_known
            && claim.has_root_certificate
            && (self.token.is_none() || self.users.is_known_enabled())
        {
            return Ok(claim.proven.clone());
        }
        match claim {
            Claim { rule: Rule::Log, is_rebound: true, .. } => Err(Refusal::ForeignHost),
            Claim { rule: Rule::Log, .. } if is_known && !is_tenant_log => Ok(claim.proven.clone()),
            _ if self.token.is_some() => Err(Refusal::NoToken),
            Claim { is_near: true, .. } => Ok(claim.proven.clone()),
            _ if !is_known => Err(Refusal::UsersUnknown),
            Claim { has_certificate: true, .. } => Ok(claim.proven.clone()),
            Claim { needs_tls: true, .. } => Err(Refusal::NoCertificate),
            Claim { is_rebound: true, .. } => Err(Refusal::ForeignHost),
            _ => Err(Refusal::NotNear),
        }
    }

    /// Unlike other logs, a tenant's is not open to all while the cluster has no users.
    async fn is_tenant_log(&self, claim: &Claim) -> bool {
        let Some(group) = claim.group.filter(|_| claim.rule == Rule::Log) else { return false };
        self.handle.group(group).await.is_some_and(|it| it.service == TENANT)
    }
}

fn method(path: &str) -> Result<Row<'static>, Refusal> {
    let row = METHODS.iter().find(|(known, _)| *known == path);
    row.map(|&(path, rule)| Row { path, rule, id: None })
        .ok_or_else(|| Refusal::NoGrpcMethod(path.to_owned()))
}

fn route<'a>(asked: &Method, path: &'a str) -> Result<Row<'a>, Refusal> {
    #[cfg(feature = "etcd")]
    if let Some(path) = path.strip_prefix(roadstead_etcd::JSON_PREFIX) {
        if asked != Method::POST {
            return Err(Refusal::OtherMethod("POST".to_owned()));
        }
        return method(&roadstead_etcd::method_of(path).ok_or(Refusal::NoPath)?);
    }
    let asked = if asked == Method::HEAD { "GET" } else { asked.as_str() };
    let mut others = Vec::new();
    for (method, pattern, rule) in ROUTES {
        let found = match pattern.split_once("{id}") {
            None => (*pattern == path).then_some(None),
            Some((before, behind)) => {
                let id = path.strip_prefix(before).and_then(|it| it.strip_suffix(behind));
                id.filter(|id| !id.is_empty() && !id.contains('/')).map(Some)
            }
        };
        match found {
            Some(id) if *method == asked => return Ok(Row { path: pattern, rule: *rule, id }),
            Some(_) => others.push(if *method == "GET" { "GET,HEAD" } else { *method }),
            None => {}
        }
    }
    Err(if others.is_empty() { Refusal::NoPath } else { Refusal::OtherMethod(others.join(",")) })
}

/// The user that the headers name, in the order in which etcd's interface reads them.
fn identity(headers: &HeaderMap) -> Option<Identity> {
    let keys = ["token", "grpc-metadata-token", "authorization", "grpc-metadata-authorization"];
    let text = keys.iter().find_map(|key| headers.get(*key)?.to_str().ok())?;
    let token = || Identity::Token(text.trim_start_matches("Bearer ").to_owned());
    Some(basic(text).map_or_else(token, Identity::Password))
}

/// Source: RFC 7617.
fn basic(authorization: &str) -> Option<Credentials> {
    let bytes = BASE64_STANDARD.decode(authorization.strip_prefix("Basic ")?).ok()?;
    let (user, password) = str::from_utf8(&bytes).ok()?.split_once(':')?;
    Some(Credentials { user: user.to_owned(), password: password.to_owned() })
}

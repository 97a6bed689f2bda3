//! Checks each HTTP request before its handler: finds its row in
//! [the access table](roadstead_net::access), and asks [the rule](roadstead_spec::access).

mod browser;
mod claim;
mod tenant;
mod users;

pub(super) use self::{
    browser::{share_with, spare_dialog},
    claim::Shown,
    users::Users,
};

use self::claim::Claim;
use axum::http::{HeaderValue, Method, Request, Version, header};
use roadstead_api::types::ErrorCode;
use roadstead_base::settings::Token;
use roadstead_config::Browsers;
use roadstead_http::{
    error::ApiError, health::Terse, hosts::Hosts, refusal::Refusal, routes::group_id,
};
use roadstead_net::{
    access::{METHODS, ROUTES, Rule},
    port::Terms,
    tls::{Proof, Protection, Selectors},
};
use roadstead_node::Handle;
use roadstead_spec::{
    GroupId,
    access::{Action, Caller},
};
use std::{net::SocketAddr, sync::Arc};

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

/// What a request needs before its handler may run.
pub(super) enum Admission {
    /// Nothing more. It may be a client's request to this group.
    Granted(Option<GroupId>),
    /// It must pass [`Access::authorize`].
    Claimed(Box<Claim>),
}

/// What a node asks of callers.
pub(super) struct Access {
    pub(super) default_group: Option<GroupId>,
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

    /// Finds the request's row, and checks what needs no waiting. A probe may get the extension
    /// [`Terse`].
    pub(super) fn admit<B>(
        &self,
        remote: &Remote,
        request: &mut Request<B>,
        is_grpc: bool,
    ) -> Result<Admission, Refusal> {
        let Row { path, rule, id } = self.row(remote, request, is_grpc)?;
        let given = remote.proof.protection;
        if let Some((key, demanded)) = rule.demand(remote.terms.demands)
            && given < demanded
        {
            return Err(Refusal::Unprotected { key, given });
        }
        // Also what a handler would decode to a number: both must mean the same group.
        let named = id.filter(|_| path.starts_with("/v1/groups/"));
        let named = named.map(group_id).transpose().map_err(Refusal::Malformed)?;
        let node = self.handle.internal();
        let claim = |action, group| self.claim((action, group), remote, request);
        let claim = match rule.action() {
            None => {
                #[cfg(feature = "etcd")]
                let named =
                    named.or_else(|| roadstead_etcd::named_group(request.headers(), is_grpc));
                let group = named.or(self.default_group);
                // A web page gets nothing from its browser's certificate.
                let caller = || match request.headers().contains_key(header::ORIGIN) {
                    true => Caller::ANONYMOUS,
                    false => node.caller(&remote.proof, false),
                };
                if node.may_use(group, caller).is_ok() {
                    return Ok(Admission::Granted(group));
                }
                claim(node.use_of(group), group)
            }
            Some(Action::Probe) => {
                if rule == Rule::Probe && self.decide(&claim(Action::Status, None)).is_err() {
                    request.extensions_mut().insert(Terse);
                }
                return Ok(Admission::Granted(None));
            }
            // A restored catalog could list any operator for the tenants to come.
            Some(_)
                if rule == Rule::Backup
                    && request.method() == Method::POST
                    && node.with_catalog(|it| Some(it.head.lineage.group) == named)
                        == Some(true) =>
            {
                claim(Action::Entrust, None)
            }
            Some(action) => claim(action, None),
        };
        if claim.action == Action::Status && self.decide(&claim).is_ok() {
            return Ok(Admission::Granted(None));
        }
        Ok(Admission::Claimed(Box::new(claim)))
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

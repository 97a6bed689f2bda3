//! Describes the admin API's changes and exports for the [audit log](roadstead_http::audit).

use super::Answering;
use axum::{
    body::{Body, to_bytes},
    http::{Method, Request},
    response::{IntoResponse, Response},
};
use roadstead_http::audit::{Auditor, Done, DryRun, Entry};
use roadstead_spec::GroupId;

/// A request in progress.
pub(super) struct Change {
    entry: Entry,
    /// The catalog records requests to it itself.
    is_for_catalog: bool,
    /// An operator saves a group. Clients' exports could displace the catalog's other entries.
    is_backup: bool,
}

/// Whether a request downloads a group's data, or the catalog's.
pub(super) fn is_export<B>(request: &Request<B>) -> bool {
    request.method() == Method::GET
        && request.uri().path().rsplit_once('/').is_some_and(|(path, last)| {
            (path == "/v1/catalog" || path.starts_with("/v1/groups/"))
                && matches!(last, "backup" | "export" | "log")
        })
}

/// Logs the outcome of a request.
pub(super) fn ended(change: Option<Change>, answering: Answering) -> Answering {
    let Some(change) = change else { return answering };
    Box::pin(
        async move { Ok(change.end(answering.await?.into_response()).await.map(super::Body::new)) },
    )
}

impl Change {
    /// `None` if a request neither changes nor exports anything. etcd's API logs its own calls.
    pub(super) fn begin<B>(auditor: &Auditor, caller: &str, request: &Request<B>) -> Option<Self> {
        let (method, path) = (request.method(), request.uri().path());
        // The order that begins a restore is audited, and fixes its steps by their hashes.
        let is_exempt = path.ends_with("/digest") || path.ends_with("/restore/steps");
        let is_change = !method.is_safe() && path.starts_with("/v1/") && !is_exempt;
        if !is_change && !is_export(request) {
            return None;
        }
        let group = path.strip_prefix("/v1/groups/").and_then(|it| it.split('/').next());
        let group = group.and_then(|id| GroupId::new(id.parse().ok()?)).map(|it| auditor.group(it));
        let is_backup = group.is_some() && !is_change && path.ends_with("/backup");
        let change = match group {
            Some(group) if !is_change => format!("export {group}: {method} {path}"),
            Some(group) if path.contains("/restore") => format!("restore {group}"),
            _ => format!("{method} {path}"),
        };
        Some(Self {
            entry: auditor.begin(caller, change),
            is_for_catalog: is_change
                && !path.starts_with("/v1/catalog")
                && !path.starts_with("/v1/tenants"),
            is_backup,
        })
    }

    /// The response says what has changed. Unlike the request, it is small and holds no user data.
    async fn end(self, response: Response) -> Response {
        let (head, mut body) = response.into_parts();
        if !head.status.is_success() {
            self.entry.log(&head.status.to_string());
        } else if head.extensions.get::<DryRun>().is_some() {
            self.entry.log("dry run");
        } else if self.is_backup {
            self.entry.record_backup();
        } else if !self.is_for_catalog {
            self.entry.log("ok");
        } else if let Some(Done(done)) = head.extensions.get() {
            self.entry.record(&format!("to {done}"));
        } else {
            let json = to_bytes(body, usize::MAX).await.unwrap_or_default();
            self.entry.record(&String::from_utf8_lossy(&json));
            body = Body::from(json);
        }
        Response::from_parts(head, body)
    }
}

//! Describes the admin API's changes for the [audit log](roadstead_http::audit).

use axum::{
    body::{Body, to_bytes},
    http::Request,
    response::Response,
};
use roadstead_http::audit::{Auditor, DryRun, Entry};

/// A change in progress.
pub(super) struct Change {
    entry: Entry,
    /// The catalog records requests to it itself.
    is_recorded: bool,
}

impl Change {
    /// `None` if an operator's request changes nothing. etcd's API logs its own calls.
    pub(super) fn begin<B>(auditor: &Auditor, caller: &str, request: &Request<B>) -> Option<Self> {
        let (method, path) = (request.method(), request.uri().path());
        // The order that begins a restore is audited, and fixes its steps by their hashes.
        let is_exempt = path.ends_with("/digest") || path.ends_with("/restore/steps");
        (!method.is_safe() && path.starts_with("/v1/") && !is_exempt).then(|| Self {
            entry: auditor.begin(caller, format!("{method} {path}")),
            is_recorded: path.starts_with("/v1/catalog") || path.starts_with("/v1/tenants"),
        })
    }

    /// The response says what has changed. Unlike the request, it is small and holds no user data.
    pub(super) async fn end(self, response: Response) -> Response {
        let (head, mut body) = response.into_parts();
        if !head.status.is_success() {
            self.entry.log(&head.status.to_string());
        } else if head.extensions.get::<DryRun>().is_some() {
            self.entry.log("dry run");
        } else if self.is_recorded {
            self.entry.log("ok");
        } else {
            let json = to_bytes(body, usize::MAX).await.unwrap_or_default();
            self.entry.record(&String::from_utf8_lossy(&json));
            body = Body::from(json);
        }
        Response::from_parts(head, body)
    }
}

//! Serves the console's files at `/ui`. They are part of the program, so the console needs no
//! network. It reads `GET /v1/cluster`, and changes nothing. The files say nothing about the
//! cluster and need no credentials, so that the page can ask for them.

use super::refusal::Refusal;
use axum::{
    Router,
    extract::Path,
    http::header,
    response::{IntoResponse, Redirect, Response},
    routing::get,
};

macro_rules! joined {
    ($($name:literal),+ $(,)?) => { concat!($(include_str!(concat!("files/", $name)), "\n"),+) };
}

/// In the order in which they run. Each request of its own would delay the first view.
const SCRIPTS: &str = joined![
    "format.js",
    "uPlot.iife.min.js",
    "address.js",
    "dom.js",
    "login.js",
    "known.js",
    "place.js",
    "poll.js",
    "samples.js",
    "search.js",
    "scales.js",
    "heatmap.js",
    "plots.js",
    "summary.js",
    "nodes.js",
    "repairs.js",
    "transfers.js",
    "tenants.js",
    "events.js",
    "groups.js",
    "group.js",
    "main.js",
];

const FILES: &[(&str, &str)] = &[
    ("index.html", joined!["index.html"]),
    ("console.css", joined!["console.css"]),
    ("theme.css", joined!["theme.css"]),
    ("uPlot.min.css", joined!["uPlot.min.css"]),
    ("theme.js", joined!["theme.js"]),
    ("console.js", SCRIPTS),
];

/// Whatever a name or an error text holds, the page runs and loads only these files.
const POLICY: &str = "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; \
                      img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'";

pub(super) fn router<S: Clone + Send + Sync + 'static>() -> Router<S> {
    Router::new()
        // Relative, like all addresses in the page, so that a proxy may put a path before them.
        .route("/ui", get(async || Redirect::temporary("ui/")))
        .route("/ui/", get(async || file("index.html")))
        .route("/ui/{id}", get(async |Path(name): Path<String>| file(&name)))
}

fn file(name: &str) -> Response {
    let Some((_, text)) = FILES.iter().find(|(known, _)| *known == name) else {
        return Refusal::NoPath.into_response();
    };
    let content_type = match name.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        _ => "text/javascript; charset=utf-8",
    };
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        // The files change with an upgrade, and keep their names.
        (header::CACHE_CONTROL, "no-cache"),
    ];
    (headers, *text).into_response()
}

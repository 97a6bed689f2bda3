//! Negotiates the exposition format, and converts OpenMetrics to Prometheus' text format.

use axum::http::{HeaderMap, header};
use std::collections::BTreeSet;

/// An exposition format. The samples are the same in both.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Format {
    Text,
    OpenMetrics,
}

impl Format {
    /// OpenMetrics if the request prefers it. As in etcd, everybody else gets the text format.
    pub(super) fn accepted(headers: &HeaderMap) -> Self {
        let lists = headers.get_all(header::ACCEPT).iter().filter_map(|it| it.to_str().ok());
        let mut best = (Self::Text, 0.0);
        for range in lists.flat_map(|list| list.split(',')).map(str::to_ascii_lowercase) {
            let mut parts = range.split(';').map(str::trim);
            let format = match parts.next() {
                Some("application/openmetrics-text") => Self::OpenMetrics,
                Some("text/plain" | "text/*" | "*/*") => Self::Text,
                _ => continue,
            };
            let weight = parts.find_map(|it| it.strip_prefix("q=")?.parse().ok()).unwrap_or(1_f32);
            if weight > best.1 {
                best = (format, weight);
            }
        }
        best.0
    }

    pub(super) const fn content_type(self) -> &'static str {
        match self {
            Self::Text => "text/plain; version=0.0.4; charset=utf-8",
            Self::OpenMetrics => "application/openmetrics-text; version=1.0.0; charset=utf-8",
        }
    }

    /// Converts a page of OpenMetrics, the only text that the encoder writes.
    pub(super) fn convert(self, page: String) -> String {
        match self {
            Self::Text => to_text(&page),
            Self::OpenMetrics => page,
        }
    }
}

/// The text format names a counter with its `_total`, and calls the type `unknown` `untyped`. It
/// reads `# EOF` as a comment.
fn to_text(page: &str) -> String {
    let types = page.lines().filter_map(|line| line.strip_prefix("# TYPE "));
    let counters = BTreeSet::from_iter(types.filter_map(|it| it.strip_suffix(" counter")));
    let mut text = String::with_capacity(page.len());
    for line in page.lines() {
        let metadata = ["# HELP ", "# TYPE "]
            .into_iter()
            .find_map(|keyword| Some((keyword, line.strip_prefix(keyword)?.split_once(' ')?)));
        match metadata {
            Some((keyword, (name, rest))) if counters.contains(name) => {
                text.extend([keyword, name, "_total ", rest]);
            }
            Some((keyword @ "# TYPE ", (name, "unknown"))) => {
                text.extend([keyword, name, " untyped"])
            }
            _ => text.push_str(line),
        }
        text.push('\n');
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn openmetrics_is_served_only_where_it_is_preferred() {
        assert_eq!(Format::accepted(&HeaderMap::new()), Format::Text);
        for (accept, expected) in [
            ("*/*", Format::Text),
            ("application/json", Format::Text),
            ("application/openmetrics-text;q=0", Format::Text),
            ("application/openmetrics-text;q=0.2, text/plain;version=0.0.4", Format::Text),
            ("*/*;q=0.1, Application/OpenMetrics-Text; version=1.0.0; q=0.5", Format::OpenMetrics),
        ] {
            let headers = HeaderMap::from_iter([(header::ACCEPT, accept.parse().unwrap())]);
            assert_eq!(Format::accepted(&headers), expected, "{accept}");
        }
    }

    #[test]
    fn the_text_format_differs_only_in_metadata() {
        assert_eq!(
            to_text("# HELP a An a.\n# TYPE a counter\na_total 1\n# TYPE b unknown\nb 2\n"),
            "# HELP a_total An a.\n# TYPE a_total counter\na_total 1\n# TYPE b untyped\nb 2\n"
        );
    }
}

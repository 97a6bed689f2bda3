//! The parameters of a query string, for handlers that accept repeated names.

use axum::{extract::Query, http::Uri};

/// Decoded names and values, in their order.
pub(super) struct Parameters<'a> {
    text: &'a str,
    pairs: Vec<(String, String)>,
}

impl<'a> Parameters<'a> {
    pub(super) fn of(uri: &'a Uri) -> Self {
        // Every query decodes to pairs of strings.
        let Query(pairs) = Query::try_from_uri(uri).unwrap_or_default();
        Self { text: uri.query().unwrap_or_default(), pairs }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&str, &str)> {
        self.pairs.iter().map(|(name, value)| (name.as_str(), value.as_str()))
    }

    /// The first value of a name. `name=` has an empty value and `name` has none, although both
    /// decode to the same pair.
    pub(super) fn value(&self, name: &str) -> Option<&str> {
        let has_empty = || format!("&{}&", self.text).contains(&format!("&{name}=&"));
        self.iter().find(|it| it.0 == name && (!it.1.is_empty() || has_empty())).map(|it| it.1)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_first_value_is_decoded() {
        for (uri, expected) in [
            ("/", None),
            ("/?groups", None),
            ("/?subgroups=&groups", None),
            ("/?groups=", Some("")),
            ("/?groups&groups=1&groups=2", Some("1")),
            ("/?x=%ff&&groups=%61ll", Some("all")),
        ] {
            assert_eq!(Parameters::of(&Uri::from_static(uri)).value("groups"), expected, "{uri}");
        }
    }
}

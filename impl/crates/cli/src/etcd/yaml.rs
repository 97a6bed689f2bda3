//! Builds a YAML document as go-yaml v2 does, which etcd uses.
//!
//! `yaml_rust2`'s own loader follows YAML 1.2: it has no merge keys, and rejects duplicate keys. In
//! go-yaml the last assignment to a key wins, and a merge is such an assignment.

use std::{collections::BTreeMap, rc::Rc, str::Chars};
use yaml_rust2::{
    Event, Yaml,
    parser::{Parser, Tag},
    scanner::{ScanError, TScalarStyle},
};

/// Bounds the recursion. etcd's settings have three levels.
const DEPTH_MAX: usize = 64;

pub(super) type Mapping = BTreeMap<String, Node>;

/// Aliases share their node, so nested ones do not multiply its size.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Node {
    Null,
    /// The key `<<`.
    Merge,
    Scalar(String),
    Sequence(Rc<[Self]>),
    Mapping(Rc<Mapping>),
}

#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error("invalid YAML: {0}")]
    Syntax(#[from] ScanError),
    #[error("line {line}: {why}")]
    Unsupported { line: usize, why: &'static str },
    #[error(
        "etcd ignores all but the first YAML document; remove the others, or the `---` before them"
    )]
    SeveralDocuments,
}

pub(super) fn parse(text: &str) -> Result<Node, Error> {
    let mut loader = Loader { parser: Parser::new_from_str(text), anchors: BTreeMap::new() };
    let first = loader.next(0)?.unwrap_or(Node::Null);
    while let Some(document) = loader.next(0)? {
        if document != Node::Null {
            return Err(Error::SeveralDocuments);
        }
    }
    Ok(first)
}

struct Loader<'a> {
    parser: Parser<Chars<'a>>,
    anchors: BTreeMap<usize, Node>,
}

impl Loader<'_> {
    /// `None` at the end of the enclosing collection, or of the text.
    fn next(&mut self, depth: usize) -> Result<Option<Node>, Error> {
        let (event, mark) = self.parser.next_token()?;
        let at_line = |why| Error::Unsupported { line: mark.line(), why };
        let (node, anchor) = match event {
            _ if depth > DEPTH_MAX => return Err(at_line("the YAML nesting is too deep")),
            Event::Nothing | Event::StreamStart | Event::DocumentStart | Event::DocumentEnd => {
                return self.next(depth);
            }
            Event::StreamEnd | Event::SequenceEnd | Event::MappingEnd => return Ok(None),
            Event::Alias(anchor) => {
                let node = self.anchors.get(&anchor).cloned();
                (node.ok_or_else(|| at_line("a YAML anchor contains itself"))?, anchor)
            }
            Event::Scalar(text, style, anchor, tag) => {
                (scalar(text, style, tag.as_ref()).map_err(at_line)?, anchor)
            }
            Event::SequenceStart(anchor, _) => {
                let items = std::iter::from_fn(|| self.next(depth + 1).transpose());
                (Node::Sequence(items.collect::<Result<_, _>>()?), anchor)
            }
            Event::MappingStart(anchor, _) => {
                let mut mapping = Mapping::new();
                while let Some(key) = self.next(depth + 1)? {
                    let value = self.next(depth + 1)?.unwrap_or(Node::Null);
                    assign(&mut mapping, key, value).map_err(at_line)?;
                }
                (Node::Mapping(mapping.into()), anchor)
            }
        };
        self.anchors.insert(anchor, node.clone());
        Ok(Some(node))
    }
}

fn scalar(text: String, style: TScalarStyle, tag: Option<&Tag>) -> Result<Node, &'static str> {
    match (tag.map(|it| &*it.suffix), &*text) {
        (None, _) if style != TScalarStyle::Plain => Ok(Node::Scalar(text)),
        (None | Some("merge"), "<<") => Ok(Node::Merge),
        (None | Some("null"), "" | "~" | "null" | "Null" | "NULL") => Ok(Node::Null),
        (None, _) => Ok(Node::Scalar(match Yaml::from_str(&text) {
            Yaml::Integer(decimal) => integer(&text).unwrap_or(decimal.into()).to_string(),
            Yaml::Boolean(value) => value.to_string(),
            _ => text,
        })),
        (Some("str" | "bool" | "int" | "float"), _) => Ok(Node::Scalar(text)),
        (Some(_), _) => Err("this YAML tag is not supported; write the value without it"),
    }
}

fn assign(mapping: &mut Mapping, key: Node, value: Node) -> Result<(), &'static str> {
    let sources = match (key, value) {
        (Node::Scalar(key), value) => {
            mapping.insert(key, value);
            return Ok(());
        }
        (Node::Merge, Node::Sequence(sources)) => sources,
        (Node::Merge, source) => [source].into(),
        _ => return Err("a key must be a string"),
    };
    // The first source has precedence.
    for source in sources.iter().rev() {
        let Node::Mapping(source) = source else {
            return Err("`<<` takes a mapping, or a list of mappings");
        };
        mapping.extend(Mapping::clone(source));
    }
    Ok(())
}

/// A whole number as Go or YAML 1.1 writes it: `1_000`, `0x3e8`, `01750`, `1e3`.
pub(super) fn integer(text: &str) -> Option<i128> {
    let text = text.replace('_', "").to_lowercase();
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let digits = text.strip_prefix(['-', '+']).unwrap_or(&text);
    let exact = [("0x", 16), ("0b", 2), ("0o", 8), ("0", 8), ("", 10)]
        .into_iter()
        .find_map(|(prefix, radix)| u64::from_str_radix(digits.strip_prefix(prefix)?, radix).ok());
    let float = || text.parse::<f64>().ok().filter(|it| it.fract() == 0.0).map(|it| it as i128);
    exact.map(|it| sign * i128::from(it)).or_else(float)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn merges_and_duplicate_keys_resolve_as_in_go() {
        for (text, expected) in [
            ("{a: &a {x: 1}, b: {<<: *a}}", "{a: {x: 1}, b: {x: 1}}"),
            ("{<<: {x: 1}, x: 2}", "x: 2"),
            ("{x: 2, <<: {x: 1}}", "x: 1"),
            ("<<: [{x: 1}, {x: 2, z: 3}]", "{x: 1, z: 3}"),
            ("{<<: {<<: {x: 1}}, !!merge <<: {z: 3}}", "{x: 1, z: 3}"),
            ("---\nx: 1\nx: 010\nz: NULL\n---\n", "x: 8\nz:"),
        ] {
            assert_eq!(parse(text).unwrap(), parse(expected).unwrap(), "{text}");
        }
        assert_ne!(parse("'<<': {x: 1}").unwrap(), parse("x: 1").unwrap());
    }

    #[test]
    fn ambiguous_yaml_is_rejected() {
        for (text, error) in [
            ("<<: 1", "takes a mapping"),
            ("a: &a [*a]", "contains itself"),
            ("a: !!binary YQ==", "tag"),
            ("a: 1\n---\na: 2", "first YAML document"),
            (&"- ".repeat(100), "too deep"),
        ] {
            assert!(parse(text).unwrap_err().to_string().contains(error), "{text}");
        }
    }

    #[test]
    fn integers_have_the_forms_of_go() {
        for text in ["1000", "+1_000", "0x3E8", "01750", "0o1750", "0b1111101000", "1.0e+03"] {
            assert_eq!(integer(text), Some(1000), "{text}");
        }
        assert_eq!(
            ["-1", "0", "1.5", "inf", "8GB"].map(integer),
            [Some(-1), Some(0), None, None, None]
        );
    }
}

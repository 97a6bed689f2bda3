//! Hands the merged TOML to serde. Unlike the deserializer of `toml`, it takes every value in
//! quotes as well, which is how a variable gives it, and its errors are typed.

use crate::schema::{EXPECTED, File, KEYS, LISTS, keys_of};
use roadstead_base::{
    input,
    settings::{Invalid, Problem},
};
use serde::de::{
    self, Deserialize, Deserializer, Error, Expected, IntoDeserializer, Unexpected, Visitor,
    value::{MapDeserializer, SeqDeserializer},
};
use std::{fmt::Display, time::Duration};
use toml::de::DeValue;

/// The key of an error is a path such as `group.0.members`.
pub(super) fn deserialize(top: &DeValue<'_>) -> Result<File, Invalid> {
    let entry = || Entry { path: String::new(), value: top, written: 0 };
    File::deserialize(entry()).map_err(|it| entry().explain(it))
}

/// What serde reports. It is `Explained` once the entry that it is about has seen it.
#[derive(Debug, thiserror::Error)]
#[error("{self:?}")]
enum Refusal {
    Type { allowed: String },
    Value { allowed: String },
    Key { key: String, allowed: String },
    Explained(Invalid),
}

impl Error for Refusal {
    fn custom<T: Display>(allowed: T) -> Self {
        Self::Type { allowed: allowed.to_string() }
    }

    fn invalid_value(_: Unexpected<'_>, allowed: &dyn Expected) -> Self {
        Self::Value { allowed: allowed.to_string() }
    }

    fn unknown_field(key: &str, keys: &'static [&'static str]) -> Self {
        let mut allowed =
            Vec::from_iter(keys.iter().copied().filter(|it| *it != "route")).join(", ");
        let tables = KEYS.iter().map(|it| it.0).filter(|it| keys_of(it).contains(&key));
        // In TOML, a key that is appended to a file belongs to its last table.
        if keys_of("").contains(&key) && KEYS.iter().all(|(table, _)| *table != key) {
            allowed += &format!("; `{key}` goes at the top of the file, before the first table");
        } else if let [table] = Vec::from_iter(tables)[..]
            && !table.is_empty()
        {
            allowed += &format!("; `{key}` belongs in the table `{table}`");
        }
        Self::Key { key: key.to_owned(), allowed }
    }
}

struct Entry<'a> {
    path: String,
    value: &'a DeValue<'a>,
    /// The length of a key's value in the file.
    written: usize,
}

impl Entry<'_> {
    fn key(&self) -> &str {
        self.path.rsplit('.').next().unwrap_or_default()
    }

    fn path_of(&self, key: impl Display) -> String {
        if self.path.is_empty() { key.to_string() } else { format!("{}.{key}", self.path) }
    }

    /// A key's number stands for its digits, unless TOML has dropped an underscore or a prefix.
    fn text(&self) -> Option<&str> {
        let digits = self.value.as_integer().map(|it| it.as_str());
        self.value.as_str().or(digits.filter(|it| it.len() == self.written))
    }

    /// What the schema says that this key, or its list, takes.
    fn expected(&self) -> Option<&'static str> {
        let mut names = self.path.rsplit('.').filter(|it| it.parse::<usize>().is_err());
        let (key, table) = (names.next()?, names.next().unwrap_or_default());
        EXPECTED.iter().find(|it| (it.0, it.1) == (table, key)).map(|it| it.2)
    }

    fn explain(&self, refusal: Refusal) -> Invalid {
        let (kind, value) = match self.value {
            DeValue::String(text) => ("the string ", format!("{text:?}")),
            DeValue::Integer(number) => ("the number ", number.to_string()),
            DeValue::Float(number) => ("the number ", number.to_string()),
            DeValue::Boolean(value) => ("", value.to_string()),
            DeValue::Datetime(value) => ("the date ", value.to_string()),
            DeValue::Array(_) => ("a list", String::new()),
            DeValue::Table(_) => ("a table", String::new()),
        };
        let problem = match refusal {
            Refusal::Type { allowed } => {
                let allowed =
                    self.expected().map_or(allowed, |it| format!("{it}; text needs quotes"));
                Problem::WrongType { found: format!("{kind}{value}"), allowed }
            }
            Refusal::Value { allowed } => Problem::OutOfRange { value, allowed },
            Refusal::Key { key, allowed } => {
                return Invalid::new(self.path_of(key), Problem::UnknownKey { allowed });
            }
            Refusal::Explained(invalid) => return invalid,
        };
        Invalid::new(&self.path, problem)
    }

    /// `visited` is `None` if the value is not of the `allowed` type.
    fn finish<T>(&self, visited: Option<Result<T, Refusal>>, allowed: &str) -> Result<T, Refusal> {
        let result = visited.unwrap_or_else(|| Err(Refusal::custom(allowed)));
        result.map_err(|it| Refusal::Explained(self.explain(it)))
    }
}

impl<'de> Deserializer<'de> for Entry<'_> {
    type Error = Refusal;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        self.finish(self.text().map(|it| visitor.visit_str(it)), "a string in quotes")
    }

    fn deserialize_bool<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        let value =
            self.value.as_bool().or_else(|| self.text()?.trim().to_lowercase().parse().ok());
        self.finish(value.map(|it| visitor.visit_bool(it)), "true or false")
    }

    /// In quotes, it may have any unit of the kind that the key ends with.
    fn deserialize_u64<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        let mut allowed = (&visitor as &dyn Expected).to_string();
        let visited = match self.value {
            DeValue::Integer(it) => Some(match u64::from_str_radix(it.as_str(), it.radix()) {
                Ok(number) => visitor.visit_u64(number),
                Err(_) => Err(Refusal::Value { allowed: allowed.clone() }),
            }),
            DeValue::String(text) => {
                let fits = |it: &&str| quantity(self.key(), it).is_some();
                if let Some(example) = ["64MiB", "2m"].into_iter().find(fits) {
                    allowed += &format!(", or one with a unit, such as {example:?}");
                }
                quantity(self.key(), text).map(|it| visitor.visit_u64(it))
            }
            _ => None,
        };
        self.finish(visited, &allowed)
    }

    fn deserialize_enum<V: Visitor<'de>>(
        self,
        _: &'static str,
        words: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Refusal> {
        let mut allowed = format!("\"{}\"", words.join("\", \""));
        if let Some(comma) = allowed.rfind(',') {
            allowed.replace_range(comma..=comma, " or");
        }
        let visited = self.text().map(|text| {
            let word = de::value::StringDeserializer::new(text.trim().to_lowercase());
            visitor
                .visit_enum(word)
                .map_err(|_: Refusal| Refusal::Value { allowed: allowed.clone() })
        });
        self.finish(visited, &allowed)
    }

    /// A list of anything but tables may be one string with commas.
    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        let has_tables = LISTS.contains(&self.key());
        let items: Vec<_> = match self.value {
            DeValue::Array(items) => items.iter().map(|it| it.get_ref().clone()).collect(),
            DeValue::String(text) if !has_tables => {
                input::list(text).map(|it| DeValue::String(it.into())).collect()
            }
            _ if has_tables => return self.finish(None, &format!("tables [[{}]]", self.path)),
            _ => return self.finish(None, "a list, or one string with commas"),
        };
        let entries = items.iter().zip(0..).map(|(value, at)| Entry {
            path: self.path_of(at),
            value,
            written: 0,
        });
        visitor.visit_seq(SeqDeserializer::new(entries))
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &'static str,
        keys: &'static [&'static str],
        visitor: V,
    ) -> Result<V::Value, Refusal> {
        let visited = self.value.as_table().map(|table| {
            // Unknown keys first, and otherwise from the top of the file.
            let mut entries = Vec::from_iter(table.iter());
            entries.sort_by_key(|(key, _)| (keys.contains(&&**key.get_ref()), key.span().start));
            visitor.visit_map(MapDeserializer::new(entries.into_iter().map(|(key, value)| {
                let key: &str = key.get_ref();
                let (path, written) = (self.path_of(key), value.span().len());
                (key, Entry { path, value: value.get_ref(), written })
            })))
        });
        self.finish(visited, "a table")
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        visitor.visit_some(self)
    }

    fn deserialize_ignored_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Refusal> {
        visitor.visit_unit()
    }

    serde::forward_to_deserialize_any! {
        i8 i16 i32 i64 u8 u16 u32 f32 f64 char str string bytes byte_buf unit unit_struct
        newtype_struct tuple tuple_struct map identifier
    }
}

impl IntoDeserializer<'_, Refusal> for Entry<'_> {
    type Deserializer = Self;

    fn into_deserializer(self) -> Self {
        self
    }
}

/// A text in the unit that ends the key's name. A time must be a whole number of that unit.
fn quantity(key: &str, text: &str) -> Option<u64> {
    if let Ok(number) = text.trim().parse() {
        return Some(number);
    }
    let unit = match key.trim_end_matches("_per_second").rsplit('_').next()? {
        "bytes" => return input::size(text),
        "ms" => Duration::from_millis(1),
        "seconds" => Duration::from_secs(1),
        "minutes" => Duration::from_secs(60),
        _ => return None,
    };
    let (time, unit) = (input::duration(text, unit)?.as_nanos(), unit.as_nanos());
    u64::try_from(time / unit).ok().filter(|_| time % unit == 0)
}

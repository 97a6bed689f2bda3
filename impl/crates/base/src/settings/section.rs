//! Reads one table of a TOML file. Every key is looked up by name and type; an unknown key is an
//! error.

use std::{
    fmt::Display,
    path::{Path, PathBuf},
    time::Duration,
};

use toml::{
    Spanned,
    de::{DeTable, DeValue},
};

use super::error::{ConfigError, Invalid, Problem};
use crate::input;

/// The file that is being read: turns byte positions into lines.
#[derive(Clone, Copy)]
pub struct Source<'s> {
    /// As errors name it.
    pub file: &'s Path,
    /// Its content.
    pub text: &'s str,
    /// Variables that set keys, each with the position behind `text` at which its value begins.
    pub variables: &'s [(usize, String)],
}

impl Source<'_> {
    /// The file or variable of a byte position, and its line from 1.
    fn place(&self, position: usize) -> (PathBuf, usize) {
        if let Some((_, name)) = self.variables.iter().rfind(|(start, _)| *start <= position) {
            return (format!("${name}").into(), 1);
        }
        let before = self.text.bytes().take(position);
        (self.file.to_owned(), 1 + before.filter(|&byte| byte == b'\n').count())
    }

    /// An error of the parser, with its line.
    pub fn syntax(&self, error: &toml::de::Error) -> ConfigError {
        let (file, line) = self.place(error.span().map_or(0, |span| span.start));
        let mut message = error.message().to_owned();
        // What a web page or a word processor puts in the place of a space or a quote.
        let is_odd =
            |it: &char| "\u{a0}\u{200b}\u{feff}\u{2018}\u{2019}\u{201c}\u{201d}".contains(*it);
        let written = self.text.lines().nth(line.saturating_sub(1)).filter(|_| file == self.file);
        if let Some(odd) = written.and_then(|it| it.chars().find(is_odd)) {
            message += &format!(
                "; the line contains the non-ASCII character U+{:04X}: retype the line with plain \
                 spaces and quotes",
                u32::from(odd)
            );
        }
        ConfigError::Syntax { file, line, message }
    }

    fn invalid(&self, position: usize, key: String, problem: Problem) -> ConfigError {
        let (file, line) = self.place(position);
        ConfigError::Invalid { file, line, invalid: Invalid { key, problem } }
    }
}

/// One table and the keys that it may have.
pub struct Section<'s> {
    source: Source<'s>,
    /// How errors call it: empty for the top, `timers.`, `group 3: `.
    label: String,
    start: usize,
    table: Option<&'s DeTable<'s>>,
}

impl<'s> Section<'s> {
    /// A table; unknown keys are refused here, before any key is read.
    pub fn new(
        source: Source<'s>,
        label: String,
        table: &'s DeTable<'s>,
        start: usize,
        keys: &[&str],
    ) -> Result<Self, ConfigError> {
        let unknown = table
            .keys()
            .filter(|key| !keys.contains(&key.get_ref().as_ref()))
            .min_by_key(|key| key.span().start);
        if let Some(key) = unknown {
            let allowed = keys.join(", ");
            return Err(source.invalid(
                key.span().start,
                format!("{label}{}", key.get_ref()),
                Problem::UnknownKey { allowed },
            ));
        }
        Ok(Self { source, label, start, table: Some(table) })
    }

    /// The table under `key`; an absent one reads as empty.
    pub fn table(&self, key: &str, keys: &[&str]) -> Result<Self, ConfigError> {
        let label = format!("{key}.");
        let Some((start, value)) = self.entry(key) else {
            return Ok(Self { source: self.source, label, start: self.start, table: None });
        };
        match value.get_ref() {
            DeValue::Table(table) => Self::new(self.source, label, table, start, keys),
            other => Err(self.wrong_type(key, start, other, &format!("a table [{key}]"))),
        }
    }

    /// Whether the file has this table.
    pub const fn is_there(&self) -> bool {
        self.table.is_some()
    }

    /// The tables under `[[key]]`, in file order, with labels that count from 1; an absent array is
    /// empty.
    pub fn tables(&self, key: &str, keys: &[&str]) -> Result<Vec<Self>, ConfigError> {
        let Some((start, value)) = self.entry(key) else { return Ok(Vec::new()) };
        let wanted = format!("tables [[{key}]]");
        let DeValue::Array(items) = value.get_ref() else {
            return Err(self.wrong_type(key, start, value.get_ref(), &wanted));
        };
        let mut sections = Vec::with_capacity(items.len());
        for (place, item) in items.iter().enumerate() {
            let DeValue::Table(table) = item.get_ref() else {
                return Err(self.wrong_type(key, item.span().start, item.get_ref(), &wanted));
            };
            sections.push(Self::new(
                self.source,
                format!("[[{key}]] {}: ", place + 1),
                table,
                item.span().start,
                keys,
            )?);
        }
        Ok(sections)
    }

    /// How errors call this table from now on.
    pub fn relabel(&mut self, label: String) {
        self.label = label;
    }

    /// A whole number within `min..=max`. It may stand in quotes, and then have any unit of the
    /// kind that the key ends with.
    pub fn integer(&self, key: &str, min: u64, max: u64) -> Result<Option<u64>, ConfigError> {
        let Some((start, value)) = self.entry(key) else { return Ok(None) };
        let mut allowed = format!("a whole number, {min} to {max}");
        if let DeValue::String(text) = value.get_ref()
            && quantity(key, text).is_none()
            && let Some(example) = ["64MiB", "2m"].iter().find(|it| quantity(key, it).is_some())
        {
            allowed += &format!(", or one with a unit, such as {example:?}");
        }
        self.number(key, (start, value.get_ref()), min..=max, &allowed).map(Some)
    }

    fn number(
        &self,
        key: &str,
        (position, value): (usize, &DeValue<'_>),
        range: std::ops::RangeInclusive<u64>,
        allowed: &str,
    ) -> Result<u64, ConfigError> {
        let (number, value) = match value {
            DeValue::Integer(it) => {
                (u64::from_str_radix(it.as_str(), it.radix()).ok(), it.to_string())
            }
            DeValue::String(text) if let Some(it) = quantity(key, text) => {
                (Some(it), format!("{text:?}"))
            }
            other => return Err(self.wrong_type(key, position, other, allowed)),
        };
        let refusal =
            || self.refuse(key, Problem::OutOfRange { value, allowed: allowed.to_owned() });
        number.filter(|it| range.contains(it)).ok_or_else(refusal)
    }

    /// The place that a path means; a relative one begins at the file's folder. An empty one is
    /// absent.
    pub fn path(&self, key: &str, allowed: &str) -> Result<Option<PathBuf>, ConfigError> {
        let Some(text) = self.string(key, allowed)?.filter(|it| !it.trim().is_empty()) else {
            return Ok(None);
        };
        let path = input::path(self.source.file.parent().unwrap_or(Path::new("")), text);
        let refusal =
            |rule| self.refuse(key, Problem::Conflict { value: format!("{text:?}"), rule });
        path.map(Some).map_err(refusal)
    }

    /// A string; a decimal number stands for its digits.
    pub fn string(&self, key: &str, allowed: &str) -> Result<Option<&'s str>, ConfigError> {
        let Some((start, value)) = self.entry(key) else { return Ok(None) };
        match value.get_ref() {
            DeValue::String(text) => Ok(Some(text.as_ref())),
            DeValue::Integer(number) if number.radix() == 10 => Ok(Some(number.as_str())),
            other => Err(self.wrong_type(key, start, other, allowed)),
        }
    }

    /// A boolean, which a variable gives as a word. It is false unless it is set.
    pub fn boolean(&self, key: &str) -> Result<bool, ConfigError> {
        if let Some(DeValue::Boolean(value)) = self.entry(key).map(|(_, it)| it.get_ref()) {
            return Ok(*value);
        }
        Ok(self.parsed(key, "true or false", |it| it.parse::<bool>().ok())?.unwrap_or(false))
    }

    /// A word that `parse` understands, as it is or in lower case.
    pub fn parsed<T>(
        &self,
        key: &str,
        allowed: &str,
        parse: impl Fn(&str) -> Option<T>,
    ) -> Result<Option<T>, ConfigError> {
        let Some(text) = self.string(key, allowed)? else { return Ok(None) };
        match parse(text.trim()).or_else(|| parse(&text.trim().to_lowercase())) {
            Some(value) => Ok(Some(value)),
            None => Err(self.refuse(
                key,
                Problem::OutOfRange { value: format!("{text:?}"), allowed: allowed.to_owned() },
            )),
        }
    }

    /// A list of strings, or one string with commas; empty if the key is absent.
    pub fn strings(&self, key: &str, allowed: &str) -> Result<Vec<&'s str>, ConfigError> {
        let Some((start, value)) = self.entry(key) else { return Ok(Vec::new()) };
        let items = match value.get_ref() {
            DeValue::Array(items) => items,
            DeValue::String(text) => return Ok(input::list(text).collect()),
            other => return Err(self.wrong_type(key, start, other, allowed)),
        };
        let string = |item: &'s Spanned<DeValue<'s>>| match item.get_ref() {
            DeValue::String(text) => Ok(text.as_ref()),
            other => Err(self.wrong_type(key, item.span().start, other, allowed)),
        };
        items.iter().map(string).collect()
    }

    /// A list of whole numbers within `min..=max`, or one string with commas.
    pub fn integers(&self, key: &str, min: u64, max: u64) -> Result<Option<Vec<u64>>, ConfigError> {
        let Some((start, value)) = self.entry(key) else { return Ok(None) };
        let allowed = format!("a list of whole numbers, {min} to {max}");
        let number = |at, item: &DeValue<'_>| self.number(key, (at, item), min..=max, &allowed);
        let numbers: Result<_, _> = match value.get_ref() {
            DeValue::Array(items) => {
                items.iter().map(|it| number(it.span().start, it.get_ref())).collect()
            }
            DeValue::String(text) => {
                input::list(text).map(|it| number(start, &DeValue::String(it.into()))).collect()
            }
            other => Err(self.wrong_type(key, start, other, &allowed)),
        };
        numbers.map(Some)
    }

    /// The value, or an error that shows a line which would be right.
    pub fn required<T>(
        &self,
        key: &str,
        example: impl Display,
        value: Option<T>,
    ) -> Result<T, ConfigError> {
        value.ok_or_else(|| {
            self.refuse(
                key,
                Problem::Missing { allowed: format!("for example: {key} = {example}") },
            )
        })
    }

    /// An error at this key's line, or at the table's line when the key is absent.
    pub fn refuse(&self, key: &str, problem: Problem) -> ConfigError {
        let position = self.entry(key).map_or(self.start, |(start, _)| start);
        self.source.invalid(position, format!("{}{key}", self.label), problem)
    }

    /// Whether the key is set.
    pub fn has(&self, key: &str) -> bool {
        self.entry(key).is_some()
    }

    /// The key's position and value.
    fn entry(&self, key: &str) -> Option<(usize, &'s Spanned<DeValue<'s>>)> {
        let (name, value) = self.table?.iter().find(|(name, _)| name.get_ref() == key)?;
        Some((name.span().start, value))
    }

    fn wrong_type(
        &self,
        key: &str,
        position: usize,
        found: &DeValue<'_>,
        allowed: &str,
    ) -> ConfigError {
        let found = match found {
            DeValue::String(text) => format!("the string {text:?}"),
            DeValue::Integer(number) => format!("the number {number}"),
            DeValue::Float(number) => format!("the number {number}"),
            DeValue::Boolean(value) => format!("{value}"),
            DeValue::Datetime(value) => format!("the date {value}"),
            DeValue::Array(_) => "a list".to_owned(),
            DeValue::Table(_) => "a table".to_owned(),
        };
        self.source.invalid(
            position,
            format!("{}{key}", self.label),
            Problem::WrongType { found, allowed: allowed.to_owned() },
        )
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

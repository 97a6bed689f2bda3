//! The layers of a configuration. Flags override variables, those the file, and that the cluster.

use crate::{
    entry,
    environment::{Overrides, merge},
    join::{self, Admission},
    node::NodeConfig,
    schema::File,
};
use roadstead_base::{
    input,
    settings::{ConfigError, Invalid, Problem},
};
use std::path::{Path, PathBuf};
use toml::de::{DeTable, DeValue};

/// A configuration that is read, but not checked yet.
#[derive(Debug)]
pub struct Sources {
    file: PathBuf,
    text: String,
    /// Each layer overrides those before it.
    layers: Vec<Overrides>,
}

impl Sources {
    pub(super) fn of_text(file: &Path, text: String) -> Self {
        Self { file: file.to_owned(), text, layers: Vec::new() }
    }

    /// Reads the file, if there is one.
    pub fn read(
        file: Option<&Path>,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        let mut sources = Self::of_text(file.unwrap_or(Path::new("(no --config)")), String::new());
        if let Some(file) = file {
            sources.text = input::read_text(file)
                .map_err(|source| ConfigError::Unreadable { file: file.to_owned(), source })?;
        }
        sources.layers.push(Overrides::new(sources.end(), variables)?);
        Ok(sources)
    }

    /// Sets a key such as `listen.addr`. Errors name the flag.
    pub fn set(&mut self, flag: &str, key: &str, value: &str) {
        let mut layer = Overrides::behind(self.end());
        layer.push(flag, key, value);
        self.layers.push(layer);
    }

    fn end(&self) -> usize {
        self.layers.last().map_or(self.text.len(), |it| it.text.len())
    }

    /// Checks it. With `join` but no admission, the node and the cluster may be placeholders.
    pub fn load(&self, admission: Option<&Admission>) -> Result<NodeConfig, ConfigError> {
        let mut defaults = Overrides::behind(self.end());
        let join = self.merged(&Overrides::default(), |file, _| {
            let Some(join) = join::read(file)? else { return Ok(None) };
            for (key, value) in join.defaults(file, admission)? {
                defaults.push("--join", key, &value);
            }
            Ok(Some(join))
        })?;
        let config =
            self.merged(&defaults, |file, folder| NodeConfig::read(file, folder, admission))?;
        Ok(NodeConfig { join, ..config })
    }

    /// Checks it for a program that ignores `join`, and so needs every required key.
    pub(super) fn load_alone(mut self) -> Result<NodeConfig, ConfigError> {
        self.set("--join", "join", "[]");
        self.merged(&Overrides::default(), |file, folder| NodeConfig::read(file, folder, None))
    }

    fn merged<T>(
        &self,
        defaults: &Overrides,
        read: impl FnOnce(&File, &Path) -> Result<T, Invalid>,
    ) -> Result<T, ConfigError> {
        let mut table = DeTable::new();
        let layers = self.layers.iter().map(|it| &it.text);
        for text in [&defaults.text, &self.text].into_iter().chain(layers) {
            let layer = DeTable::parse(text).map_err(|it| self.syntax(defaults, &it))?;
            merge(&mut table, layer.into_inner());
        }
        let (top, folder) = (DeValue::Table(table), self.file.parent().unwrap_or(Path::new("")));
        entry::deserialize(&top).and_then(|file| read(&file, folder)).map_err(|mut invalid| {
            let (file, line) = self.place(defaults, position(&top, &invalid.key).unwrap_or(0));
            invalid.key = name_in_list(&top, &invalid).unwrap_or(invalid.key);
            // An item of a list of values is known by its line.
            if let Some((list, place)) = invalid.key.rsplit_once('.')
                && place.parse::<usize>().is_ok()
                && !matches!(invalid.problem, Problem::UnknownKey { .. })
            {
                invalid.key = list.to_owned();
            }
            ConfigError::Invalid { file, line, invalid }
        })
    }

    /// The file, variable or flag of a byte position, and its line from 1.
    fn place(&self, defaults: &Overrides, position: usize) -> (PathBuf, usize) {
        let mut names = self.layers.iter().chain([defaults]).flat_map(|it| &it.variables);
        if let Some((_, name)) = names.rfind(|(start, _)| *start <= position) {
            return (name.into(), 1);
        }
        let before = self.text.bytes().take(position);
        (self.file.clone(), 1 + before.filter(|&byte| byte == b'\n').count())
    }

    fn syntax(&self, defaults: &Overrides, error: &toml::de::Error) -> ConfigError {
        let (file, line) = self.place(defaults, error.span().map_or(0, |span| span.start));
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
}

/// Where the key at `path` is written, or else the table that lacks it.
fn position(value: &DeValue<'_>, path: &str) -> Option<usize> {
    // An unknown key may itself contain dots.
    let (first, rest) =
        path.split_once('.').filter(|_| value.get(path).is_none()).unwrap_or((path, ""));
    let (span, inner) = match value {
        DeValue::Array(items) => {
            items.get(first.parse::<usize>().ok()?).map(|it| (it.span(), it))?
        }
        _ => value.as_table()?.get_key_value(first).map(|(key, it)| (key.span(), it))?,
    };
    position(inner.get_ref(), rest).or(Some(span.start))
}

/// Calls a `[[peer]]` or a `[[group]]` by its id, or else by its place from 1.
fn name_in_list(top: &DeValue<'_>, invalid: &Invalid) -> Option<String> {
    let (list, rest) = invalid.key.split_once('.')?;
    let (place, key) = rest.split_once('.')?;
    let place: usize = place.parse().ok()?;
    let id = top.get(list)?.get_ref().get(place)?.get_ref().get("id").and_then(|it| {
        let id = it.get_ref().as_integer()?;
        i32::from_str_radix(id.as_str(), id.radix()).ok().filter(|id| *id >= 0)
    });
    Some(match id.filter(|_| !matches!(invalid.problem, Problem::UnknownKey { .. })) {
        Some(id) => format!("{list} {id}: {key}"),
        None => format!("[[{list}]] {}: {key}", place + 1),
    })
}

impl NodeConfig {
    /// Reads and validates a configuration file.
    pub fn load(file: &Path) -> Result<Self, ConfigError> {
        Sources::read(Some(file), [])?.load_alone()
    }

    /// Parses and validates configuration text. `file` is used in error messages, and relative
    /// paths are resolved against its directory.
    pub fn parse(file: &Path, text: &str) -> Result<Self, ConfigError> {
        Sources::of_text(file, text.to_owned()).load_alone()
    }
}

//! The layers of a configuration. Flags override variables, those the file, and that the cluster.

use crate::{
    environment::{Overrides, merge},
    join::{self, Admission},
    network::read_peers,
    node::NodeConfig,
    schema::{keys_of, note_misplaced_key},
};
use roadstead_base::{
    input,
    settings::{
        ConfigError,
        section::{Section, Source},
    },
};
use std::path::{Path, PathBuf};
use toml::de::DeTable;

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
        layer.push(flag.to_owned(), key, value);
        self.layers.push(layer);
    }

    fn end(&self) -> usize {
        self.layers.last().map_or(self.text.len(), |it| it.text.len())
    }

    /// Checks it. With `join` but no admission, the node and the cluster may be placeholders.
    pub fn load(&self, admission: Option<&Admission>) -> Result<NodeConfig, ConfigError> {
        let mut defaults = Overrides::behind(self.end());
        let join = self.merged(&Overrides::default(), |top, table| {
            let Some(join) = join::read(top, table.contains_key("tls"))? else { return Ok(None) };
            let listed = read_peers(top, true)?.0;
            let own = join::read_advertise(top)?.or_else(|| listed.get(&join.node?).cloned());
            for (key, value) in join.defaults(table, own, admission) {
                defaults.push("--join".to_owned(), key, &value);
            }
            Ok(Some(join))
        })?;
        let config = self.merged(&defaults, |top, _| NodeConfig::read(top, admission))?;
        Ok(NodeConfig { join, ..config })
    }

    /// Checks it for a program that does not join, and so needs every required key.
    pub(super) fn load_alone(&self) -> Result<NodeConfig, ConfigError> {
        self.merged(&Overrides::default(), |top, _| NodeConfig::read(top, None))
    }

    fn merged<T>(
        &self,
        defaults: &Overrides,
        read: impl FnOnce(&Section<'_>, &DeTable<'_>) -> Result<T, ConfigError>,
    ) -> Result<T, ConfigError> {
        let names = self.layers.iter().chain([defaults]).flat_map(|it| it.variables.clone());
        let source =
            Source { file: &self.file, text: &self.text, variables: &Vec::from_iter(names) };
        let mut table = DeTable::new();
        let layers = self.layers.iter().map(|it| &it.text);
        for text in [&defaults.text, &self.text].into_iter().chain(layers) {
            merge(&mut table, DeTable::parse(text).map_err(|it| source.syntax(&it))?.into_inner());
        }
        let top = Section::new(source, String::new(), &table, 0, &keys_of(""));
        top.and_then(|top| read(&top, &table)).map_err(note_misplaced_key).map_err(name_flag)
    }
}

/// [`Source`] takes every name for that of a variable.
fn name_flag(mut error: ConfigError) -> ConfigError {
    if let ConfigError::Invalid { file, .. } = &mut error
        && let Some(flag) = file.to_str().and_then(|it| it.strip_prefix("$--"))
    {
        *file = format!("--{flag}").into();
    }
    error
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

//! Keys that variables set: `ROADSTEAD_CONFIG_LISTEN_ADDR` is `addr` under `[listen]`. So one file
//! serves all nodes. The variables of the commands, such as `ROADSTEAD_KEY`, mean other things.

use crate::schema::{KEYS, LISTS, keys_of};
use roadstead_base::settings::{ConfigError, Invalid, Problem};
use toml::de::{DeTable, DeValue};

const PREFIX: &str = "ROADSTEAD_CONFIG_";

/// The variables as a TOML text. Its keys begin behind the end of the file, so a position says
/// where a value came from.
#[derive(Debug, Default)]
pub(super) struct Overrides {
    pub(super) text: String,
    pub(super) variables: Vec<(usize, String)>,
}

impl Overrides {
    /// An empty variable is not set.
    pub(super) fn new(
        file_bytes: usize,
        variables: impl IntoIterator<Item = (String, String)>,
    ) -> Result<Self, ConfigError> {
        let mut all = Self::behind(file_bytes);
        for (name, value) in variables {
            let value = value.trim();
            let Some(rest) = name.strip_prefix(PREFIX).filter(|_| !value.is_empty()) else {
                continue;
            };
            let key = keys().find(|key| key.replace('.', "_").eq_ignore_ascii_case(rest));
            let key = key.ok_or_else(|| unknown(&name, rest))?;
            all.push(&name, &key, value);
        }
        Ok(all)
    }

    /// An empty one, whose positions follow this one.
    pub(super) fn behind(position: usize) -> Self {
        Self { text: " ".repeat(position) + "\n", variables: Vec::new() }
    }

    /// `name` is that of a variable or a flag.
    pub(super) fn push(&mut self, name: &str, key: &str, value: &str) {
        // `[::1]:7400` begins as a list does, too.
        let is_list = value.starts_with('[') && (value.ends_with(']') || LISTS.contains(&key));
        let value = if is_list { value.to_owned() } else { toml::Value::from(value).to_string() };
        let name = if name.starts_with("--") { name.to_owned() } else { format!("${name}") };
        self.variables.push((self.text.len(), name));
        self.text += &format!("{key} = {value}\n");
    }
}

/// All keys that have a variable, with a dot behind their table. One variable sets all tables of
/// a list.
fn keys() -> impl Iterator<Item = String> {
    keys_of("").into_iter().flat_map(|top| {
        if LISTS.contains(&top) || KEYS.iter().all(|(table, _)| *table != top) {
            return vec![top.to_owned()];
        }
        keys_of(top).into_iter().map(|key| format!("{top}.{key}")).collect()
    })
}

fn unknown(name: &str, rest: &str) -> ConfigError {
    let rest = rest.to_lowercase();
    let table = KEYS.iter().map(|(table, _)| *table).find(|it| rest.starts_with(&format!("{it}_")));
    let problem = Problem::UnknownKey { allowed: keys_of(table.unwrap_or_default()).join(", ") };
    ConfigError::Invalid {
        file: format!("${name}").into(),
        line: 1,
        invalid: Invalid::new(rest, problem),
    }
}

/// Puts the keys of `over` in the place of those of `table`.
pub(super) fn merge<'a>(table: &mut DeTable<'a>, over: DeTable<'a>) {
    for (key, value) in over {
        match (table.get_mut(&key).map(|it| it.get_mut()), value.get_ref()) {
            (Some(DeValue::Table(inner)), DeValue::Table(over)) => merge(inner, over.clone()),
            _ => {
                // An insertion alone would keep the old key, and with it the old position.
                table.remove(&key);
                table.insert(key, value);
            }
        }
    }
}

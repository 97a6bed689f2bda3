//! Reads etcd's settings from flags, `ETCD_*` variables and its configuration file.

use super::known::{Fate, fate};
use roadstead_base::input;
use std::{collections::BTreeMap, path::Path};
use yaml_rust2::{Yaml, YamlLoader};

/// The settings that have a meaning here. An empty one is not set.
#[derive(Debug, Default)]
pub(super) struct Flags {
    /// By the flag's name: the value, and how the user has named the setting.
    values: BTreeMap<String, (String, String)>,
    /// The other settings, as the user has named them.
    pub(super) unused: Vec<String>,
    /// Variables and keys that etcd does not know either.
    pub(super) unknown: Vec<String>,
    /// The configuration file, if the settings are from one.
    file: Option<String>,
}

/// A flag's name, its value, and how the user has named it.
type Setting = (String, String, String);

impl Flags {
    /// A flag goes before its variable. As in etcd, a file takes the place of both.
    pub(super) fn read(
        arguments: &[String],
        variables: impl Iterator<Item = (String, String)>,
    ) -> Result<Self, String> {
        let of_variable = |(name, value): (String, String)| {
            Some((name.strip_prefix("ETCD_")?.to_lowercase().replace('_', "-"), value, name))
        };
        let mut settings = Vec::from_iter(variables.filter_map(of_variable));
        settings.extend(of_arguments(arguments)?);
        let file = settings.iter().rfind(|(flag, ..)| flag == "config-file").map(|it| it.1.clone());
        let mut flags = Self::default();
        if let Some(file) = file.filter(|file| !file.is_empty()) {
            let (own, replaced): (Vec<_>, Vec<_>) =
                settings.into_iter().partition(|it| ["config-file", "replaces"].contains(&&*it.0));
            flags
                .unused
                .extend(replaced.iter().map(|(.., named)| format!("{named} (the file counts)")));
            settings = of_file(Path::new(&file)).map_err(|why| format!("{file}: {why}"))?;
            settings.extend(own);
            flags.file = Some(file);
        }
        let last = BTreeMap::from_iter(
            settings
                .into_iter()
                .map(|(flag, value, named)| (flag, (value.trim().to_owned(), named))),
        );
        for (flag, (value, named)) in last.into_iter().filter(|(_, (value, _))| !value.is_empty()) {
            match fate(&flag) {
                Some(Fate::Used) => drop(flags.values.insert(flag, (value, named))),
                Some(Fate::Refused { default, .. })
                    if value == default || boolean(&value) == Some(false) => {}
                Some(Fate::Refused { why, .. }) => return Err(format!("{named}: {why}")),
                Some(Fate::Unused) => flags.unused.push(named),
                // etcd, too, starts with them.
                None => flags.unknown.push(named),
            }
        }
        Ok(flags)
    }

    pub(super) fn text(&self, flag: &str) -> Option<&str> {
        self.values.get(flag).map(|(value, _)| value.as_str())
    }

    pub(super) fn list(&self, flag: &str) -> Vec<String> {
        self.text(flag).into_iter().flat_map(input::list).map(str::to_owned).collect()
    }

    /// What `parse` makes of a setting; an error says what is `allowed`.
    pub(super) fn parsed<T>(
        &self,
        flag: &str,
        allowed: &str,
        parse: impl FnOnce(&str) -> Option<T>,
    ) -> Result<Option<T>, String> {
        let parsed = |value| {
            parse(value).ok_or_else(|| self.refuse(flag, &format!("{value:?} is not {allowed}")))
        };
        self.text(flag).map(parsed).transpose()
    }

    pub(super) fn is_set(&self, flag: &str) -> Result<bool, String> {
        Ok(self.parsed(flag, "true or false", boolean)?.unwrap_or(false))
    }

    /// An error that names the setting as the user has.
    pub(super) fn refuse(&self, flag: &str, why: &str) -> String {
        match (self.values.get(flag), &self.file) {
            (Some((_, named)), _) => format!("{named}: {why}"),
            (None, Some(file)) => format!("what stands for --{flag} in {file}: {why}"),
            (None, None) => format!("--{flag}: {why}"),
        }
    }
}

/// Source: Go's `strconv.ParseBool`, and YAML 1.1, which etcd's file is read as.
fn boolean(text: &str) -> Option<bool> {
    match &*text.to_lowercase() {
        "1" | "t" | "true" | "yes" | "on" => Some(true),
        "0" | "f" | "false" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// `-flag`, `--flag=value` and `--flag value`.
fn of_arguments(arguments: &[String]) -> Result<Vec<Setting>, String> {
    let (mut arguments, mut settings) = (arguments.iter().peekable(), Vec::new());
    while let Some(argument) = arguments.next() {
        let written = argument.trim().strip_prefix('-').map(|it| it.trim_start_matches('-'));
        let written = written
            .ok_or_else(|| format!("{argument:?} is no flag; a list has commas and no spaces"))?;
        let is_value = |next: &&String| !next.starts_with('-') || next.parse::<i64>().is_ok();
        let (flag, value) = written.split_once('=').unwrap_or_else(|| {
            (written, arguments.next_if(is_value).map_or(SWITCH, String::as_str))
        });
        if fate(flag).is_none() {
            return Err(format!("--{flag}: etcd 3.4 to 3.6 have no such flag; check its spelling"));
        }
        if value == SWITCH && fate(flag) == Some(Fate::Used) && !flag.ends_with("cert-auth") {
            return Err(format!("--{flag} needs a value"));
        }
        settings.push((
            flag.to_owned(),
            if value == SWITCH { "true" } else { value }.to_owned(),
            format!("--{flag}"),
        ));
    }
    Ok(settings)
}

/// Stands for the value of a flag that has none. No argument can be this.
const SWITCH: &str = "\0";

fn of_file(file: &Path) -> Result<Vec<Setting>, String> {
    let text = input::read_text(file).map_err(|error| error.to_string())?;
    let documents =
        YamlLoader::load_from_str(&text).map_err(|error| format!("it is no YAML: {error}"))?;
    let mut settings = Vec::new();
    for document in documents.iter().filter(|it| !it.is_null()) {
        for (key, value) in entries(document)? {
            let prefix = match &*key {
                "client-transport-security" => "",
                "peer-transport-security" => "peer-",
                _ => {
                    settings.push((
                        key.clone(),
                        scalar(value),
                        format!("{key} in {}", file.display()),
                    ));
                    continue;
                }
            };
            for (inner, value) in if value.is_null() { Vec::new() } else { entries(value)? } {
                let flag = match (prefix, &*inner) {
                    ("", "allowed-hostname") => "client-cert-allowed-hostname".to_owned(),
                    (_, "allowed-cn" | "allowed-hostname") => format!("{prefix}cert-{inner}"),
                    _ => format!("{prefix}{inner}"),
                };
                settings.push((
                    flag,
                    scalar(value),
                    format!("{key}.{inner} in {}", file.display()),
                ));
            }
        }
    }
    // The file has nanoseconds where a flag has a unit.
    for (_, value, _) in settings
        .iter_mut()
        .filter(|it| it.0.ends_with("notify-interval") && it.1.parse::<u64>().is_ok())
    {
        value.push_str("ns");
    }
    Ok(settings)
}

fn entries(mapping: &Yaml) -> Result<Vec<(String, &Yaml)>, String> {
    let mapping = mapping.as_hash().ok_or(
        "it must have lines such as `name: a`; a file with `ETCD_NAME=a` is one for \
                systemd's EnvironmentFile=",
    )?;
    Ok(mapping.iter().map(|(key, value)| (scalar(key), value)).collect())
}

/// As a flag would have it.
fn scalar(value: &Yaml) -> String {
    match value {
        Yaml::String(text) | Yaml::Real(text) => text.clone(),
        Yaml::Integer(number) => number.to_string(),
        Yaml::Boolean(is) => is.to_string(),
        Yaml::Array(items) => Vec::from_iter(items.iter().map(scalar)).join(","),
        Yaml::Hash(_) => "{…}".to_owned(),
        Yaml::Alias(_) | Yaml::Null | Yaml::BadValue => String::new(),
    }
}

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::etcd) fn read(
        arguments: &str,
        variables: &[(&str, &str)],
    ) -> Result<Flags, String> {
        let arguments = Vec::from_iter(arguments.split_whitespace().map(str::to_owned));
        Flags::read(
            &arguments,
            variables.iter().map(|(name, value)| (name.to_string(), value.to_string())),
        )
    }

    #[test]
    fn flags_have_the_forms_of_go_and_go_before_variables() {
        let variables = [
            ("ETCD_NAME", "v"),
            ("ETCD_DATA_DIR", "d"),
            ("ETCD_PORT", "1"),
            ("ETCD_ENABLE_V2", "true"),
        ];
        let flags = read(
            "-name a --client-cert-auth --quota-backend-bytes -1 --snapshot-count=5 \
                  --enable-v2=false",
            &variables,
        )
        .unwrap();
        assert_eq!(
            ["name", "data-dir", "quota-backend-bytes"].map(|it| flags.text(it).unwrap()),
            ["a", "d", "-1"]
        );
        assert_eq!(flags.is_set("client-cert-auth"), Ok(true));
        assert_eq!([flags.unused, flags.unknown], [["--snapshot-count"], ["ETCD_PORT"]]);
    }

    #[test]
    fn slips_and_promises_that_are_not_kept_are_refused_by_name() {
        for (arguments, said) in [
            ("--nmae a", "no such flag"),
            ("--name", "needs a value"),
            ("--name=a b", "no flag"),
            ("--auto-tls", "--auto-tls: no cert"),
        ] {
            assert!(read(arguments, &[]).unwrap_err().contains(said), "{arguments}");
        }
        assert!(
            read("", &[("ETCD_ENABLE_V2", "true")]).unwrap_err().starts_with("ETCD_ENABLE_V2: ")
        );
    }

    #[test]
    fn a_file_takes_the_place_of_flags() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("etcd.yml");
        let text = "\u{feff}name: 7\r\nwal-dir:\r\nproxy: off\r\ncipher-suites: [A, \
                    B]\r\npeer-transport-security:\r\n  cert-file: c\r\n  allowed-cn: n\r\n  \
                    auto-tls: false\r\n";
        std::fs::write(&file, text).unwrap();
        let flags = read(&format!("--name a --config-file {}", file.display()), &[]).unwrap();
        let texts = ["name", "cipher-suites", "peer-cert-file", "peer-cert-allowed-cn"]
            .map(|it| flags.text(it).unwrap());
        assert_eq!(texts, ["7", "A,B", "c", "n"]);
        assert_eq!(flags.unused, ["--name (the file counts)"]);
    }
}

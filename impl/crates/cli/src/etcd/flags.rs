//! Reads etcd's settings from flags, `ETCD_*` variables and its configuration file.

use super::{
    file,
    known::{Fate, boolean_default, fate, is_for_security, is_integer},
    yaml,
};
use roadstead_base::input;
use roadstead_net::port::BindAddress;
use std::{collections::BTreeMap, path::Path};

/// Why the settings cannot be used.
#[derive(Debug, thiserror::Error)]
pub(super) enum FlagError {
    /// `named` is the setting as the user has written it.
    #[error("{named}: {why}")]
    Refused { named: String, why: String },
    #[error("{file}: {source}")]
    File { file: String, source: file::Error },
    #[error("{0:?} is not a flag; separate list items with commas, without spaces")]
    NotFlag(String),
    #[error("--{0}: etcd 3.4 to 3.6 have no such flag; check its spelling")]
    Unknown(String),
    #[error("--{0} needs a value")]
    NoValue(String),
    #[error("{0} appears in two --listen-*-urls flags; each needs a port of its own")]
    SharedAddress(BindAddress),
}

/// The settings that have a meaning here. An empty one is not set.
#[derive(Debug, Default)]
pub(super) struct Flags {
    /// By the flag's name.
    values: BTreeMap<String, Setting>,
    /// The other settings, as the user has named them.
    pub(super) unused: Vec<String>,
    /// Variables and keys that etcd does not know either.
    pub(super) unknown: Vec<String>,
    /// The configuration file, if the settings are from one.
    file: Option<String>,
}

/// A flag, a variable, or a key of the file.
#[derive(Debug)]
pub(super) struct Setting {
    pub(super) flag: String,
    pub(super) value: String,
    /// The value as a list. An item of a YAML list may contain commas.
    pub(super) items: Vec<String>,
    /// How the user has named it.
    pub(super) named: String,
}

impl Setting {
    pub(super) fn new(flag: String, value: &str, named: String) -> Self {
        let value = value.trim();
        let canonical = if is_integer(&flag) {
            yaml::integer(value).map(|it| it.to_string())
        } else {
            boolean_default(&flag).and(boolean(value)).map(|it| it.to_string())
        };
        let value = canonical.unwrap_or_else(|| value.to_owned());
        let items =
            value.split(',').filter(|_| !value.is_empty()).map(|it| it.trim().to_owned()).collect();
        Self { flag, value, items, named }
    }

    /// An empty `auth-token` has a meaning in etcd.
    fn is_empty(&self) -> bool {
        self.items.is_empty() && self.flag != "auth-token"
    }

    /// Whether access could be wider without it.
    fn restricts(&self) -> bool {
        let is_default = match &*self.flag {
            "cors" | "host-whitelist" => self.value == "*",
            "auth-token" => self.value == "simple",
            "tls-min-version" => self.value == "TLS1.2",
            flag => boolean_default(flag).is_some_and(|it| Some(it) == boolean(&self.value)),
        };
        is_for_security(&self.flag) && !self.is_empty() && !is_default
    }
}

impl Flags {
    /// A flag goes before its variable. As in etcd, a file takes the place of both. Neither rule
    /// may drop a security setting.
    pub(super) fn read(
        arguments: &[String],
        variables: impl Iterator<Item = (String, String)>,
    ) -> Result<Self, FlagError> {
        let of_variable = |(name, value): (String, String)| {
            let flag = name.strip_prefix("ETCD_")?.to_lowercase().replace('_', "-");
            (!value.is_empty()).then(|| Setting::new(flag, &value, name))
        };
        let mut settings = Vec::from_iter(variables.filter_map(of_variable));
        settings.extend(of_arguments(arguments)?);
        let file = settings.iter().rfind(|it| it.flag == "config-file").map(|it| it.value.clone());
        let (mut flags, mut overridden) = (Self::default(), Vec::new());
        if let Some(file) = file.filter(|file| !file.is_empty()) {
            let own: Vec<_>;
            (own, overridden) = settings
                .into_iter()
                .partition(|it| ["config-file", "replaces"].contains(&&*it.flag));
            flags.unused.extend(
                overridden.iter().map(|it| format!("{} (overridden by --config-file)", it.named)),
            );
            settings = file::read(Path::new(&file))
                .map_err(|source| FlagError::File { file: file.clone(), source })?;
            settings.extend(own);
            flags.file = Some(file);
        }
        let mut last = BTreeMap::new();
        for setting in settings {
            // Repeating a flag is the usual way to override it.
            let named = setting.named.clone();
            overridden
                .extend(last.insert(setting.flag.clone(), setting).filter(|it| it.named != named));
        }
        for lost in overridden.iter().filter(|it| it.restricts()) {
            let why = match last.get(&lost.flag) {
                Some(kept) if kept.value == lost.value => continue,
                Some(kept) => format!("{} sets a different value; remove one of them", kept.named),
                None => "this setting would be ignored when --config-file is used; move it into the file"
                    .to_owned(),
            };
            return Err(FlagError::Refused { named: lost.named.clone(), why });
        }
        for (flag, setting) in last.into_iter().filter(|(_, it)| !it.is_empty()) {
            let is_off = boolean(&setting.value) == Some(false) && !setting.restricts();
            match fate(&flag) {
                Some(Fate::Used) => drop(flags.values.insert(flag, setting)),
                Some(Fate::Refused { default, .. }) if setting.value == default || is_off => {}
                Some(Fate::Refused { why, .. }) => {
                    return Err(FlagError::Refused { named: setting.named, why: why.to_owned() });
                }
                Some(Fate::Unused) => flags.unused.push(setting.named),
                // etcd, too, starts with them.
                None => flags.unknown.push(setting.named),
            }
        }
        Ok(flags)
    }

    pub(super) fn text(&self, flag: &str) -> Option<&str> {
        self.values.get(flag).map(|it| it.value.as_str())
    }

    pub(super) fn restricts(&self, flag: &str) -> bool {
        self.values.get(flag).is_some_and(Setting::restricts)
    }

    /// Names that may contain spaces. Empty only if the flag is not set, since that allows all.
    pub(super) fn allow_list(&self, flag: &str) -> Result<Vec<String>, FlagError> {
        let names = self.items(flag);
        if names.is_empty() && self.values.contains_key(flag) {
            return Err(self.refuse(flag, "the list is empty; add a name, or remove the setting"));
        }
        Ok(names)
    }

    /// The items of a list, which may contain spaces.
    pub(super) fn items(&self, flag: &str) -> Vec<String> {
        let items = self.values.get(flag).into_iter().flat_map(|it| &it.items);
        items.filter(|it| !it.trim().is_empty()).cloned().collect()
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
    ) -> Result<Option<T>, FlagError> {
        let parsed = |value| {
            parse(value).ok_or_else(|| self.refuse(flag, &format!("{value:?} is not {allowed}")))
        };
        self.text(flag).map(parsed).transpose()
    }

    /// A setting that must be one of these words.
    pub(super) fn word(&self, flag: &str, words: &[&str]) -> Result<Option<&str>, FlagError> {
        self.parsed(flag, &words.join(" or "), |it| words.contains(&it).then_some(()))?;
        Ok(self.text(flag))
    }

    pub(super) fn is_set(&self, flag: &str) -> Result<bool, FlagError> {
        Ok(self.boolean(flag)?.unwrap_or(false))
    }

    pub(super) fn boolean(&self, flag: &str) -> Result<Option<bool>, FlagError> {
        self.parsed(flag, "true or false", boolean)
    }

    /// An error that names the setting as the user has.
    pub(super) fn refuse(&self, flag: &str, why: &str) -> FlagError {
        let named = match (self.values.get(flag), &self.file) {
            (Some(setting), _) => setting.named.clone(),
            (None, Some(file)) => format!("the setting for --{flag} in {file}"),
            (None, None) => format!("--{flag}"),
        };
        FlagError::Refused { named, why: why.to_owned() }
    }
}

/// Source: Go's `strconv.ParseBool`, and YAML 1.1, which etcd's file is read as.
fn boolean(text: &str) -> Option<bool> {
    match &*text.to_lowercase() {
        "1" | "t" | "true" | "y" | "yes" | "on" => Some(true),
        "0" | "f" | "false" | "n" | "no" | "off" => Some(false),
        _ => None,
    }
}

/// `-flag`, `--flag=value` and `--flag value`.
fn of_arguments(arguments: &[String]) -> Result<Vec<Setting>, FlagError> {
    let (mut arguments, mut settings) = (arguments.iter().peekable(), Vec::new());
    while let Some(argument) = arguments.next() {
        let written = argument.trim().strip_prefix('-').map(|it| it.trim_start_matches('-'));
        let written = written.ok_or_else(|| FlagError::NotFlag(argument.clone()))?;
        let is_value = |next: &&String| !next.starts_with('-') || next.parse::<i64>().is_ok();
        let (flag, value) = written.split_once('=').unwrap_or_else(|| {
            (written, arguments.next_if(is_value).map_or(SWITCH, String::as_str))
        });
        if fate(flag).is_none() {
            return Err(FlagError::Unknown(flag.to_owned()));
        }
        if value == SWITCH && fate(flag) == Some(Fate::Used) && boolean_default(flag).is_none() {
            return Err(FlagError::NoValue(flag.to_owned()));
        }
        settings.push(Setting::new(
            flag.to_owned(),
            if value == SWITCH { "true" } else { value },
            format!("--{flag}"),
        ));
    }
    Ok(settings)
}

/// Stands for the value of a flag that has none. No argument can be this.
const SWITCH: &str = "\0";

#[cfg(test)]
pub(super) mod tests {
    use super::*;

    pub(in crate::etcd) fn read(
        arguments: &str,
        variables: &[(&str, &str)],
    ) -> Result<Flags, FlagError> {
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
        assert!(flags.is_set("client-cert-auth").unwrap());
        assert_eq!([flags.unused, flags.unknown], [["--snapshot-count"], ["ETCD_PORT"]]);
    }

    #[test]
    fn slips_and_promises_that_are_not_kept_are_refused_by_name() {
        for (arguments, said) in [
            ("--nmae a", "no such flag"),
            ("--name", "needs a value"),
            ("--name=a b", "not a flag"),
            ("--proxy on", "--proxy: proxy mode is not supported"),
        ] {
            assert!(read(arguments, &[]).unwrap_err().to_string().contains(said), "{arguments}");
        }
        assert!(
            read("", &[("ETCD_ENABLE_V2", "true")])
                .unwrap_err()
                .to_string()
                .starts_with("ETCD_ENABLE_V2: ")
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
        assert_eq!(flags.unused, ["--name (overridden by --config-file)"]);
    }

    fn read_file(text: &str, arguments: &str) -> Result<Flags, FlagError> {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, text).unwrap();
        read(&format!("--config-file {} {arguments}", file.path().display()), &[])
    }

    #[test]
    fn a_file_means_what_it_means_to_etcd() {
        let text = "x: &x {Client-Cert-Auth: Y, allowed-cn: ['Shop, Inc.', a b], name: a}\n\
                CLIENT-TRANSPORT-SECURITY: {<<: *x}\n\
                quota-backend-bytes: 8.589934592e+09\n\
                watch-progress-notify-interval: 5e9\n\
                data-dir: 1e3";
        let flags = read_file(text, "--client-cert-auth").unwrap();
        assert!(flags.is_set("client-cert-auth").unwrap());
        assert_eq!(flags.allow_list("client-cert-allowed-cn").unwrap(), ["Shop, Inc.", "a b"]);
        assert_eq!(
            ["quota-backend-bytes", "watch-progress-notify-interval", "data-dir", "name"]
                .map(|it| flags.text(it)),
            [Some("8589934592"), Some("5000000000ns"), Some("1e3"), None]
        );
    }

    #[test]
    fn a_security_setting_is_never_dropped() {
        let section = "client-transport-security";
        for (text, arguments, error) in [
            ("name: a", "--client-cert-auth", "move it into the file"),
            ("name: a", "--enable-grpc-gateway=false", "move it into the file"),
            ("ClientTLSInfo: {CRLFile: a}", "", "internal fields"),
            ("discovery-config: {endpoints: [a]}", "", "discovery is not supported"),
            (&format!("{section}: {{crl-file: n}}"), "--client-crl-file m", "a different value"),
            ("name: a", "--peer-crl-file n", "move it into the file"),
            ("name: a", "--auto-tls", "move it into the file"),
            (
                &format!("{section}: {{trusted-ca-file: a}}\ntrusted-ca-file: ''"),
                "",
                "a different value",
            ),
        ] {
            assert!(
                read_file(text, arguments).unwrap_err().to_string().contains(error),
                "{text} {arguments}"
            );
        }
        let variable = [("ETCD_CLIENT_CERT_AUTH", "1")];
        assert!(
            read("--client-cert-auth=false", &variable)
                .unwrap_err()
                .to_string()
                .contains("a different value")
        );
        assert!(read("--client-cert-auth", &variable).is_ok());
        assert!(read_file("name: a", "--client-cert-auth=false --cors *").is_ok());
    }
}

//! Translates etcd's settings for TLS and authentication. Each takes effect, or stops the start.

use super::flags::Flags;
use roadstead_base::{input, settings::HostPort};
use roadstead_kv::jwt::Jwt;
use roadstead_net::tls::{Policy, Role, TlsOptions};
use std::{collections::BTreeMap, time::Duration};

/// etcd's default for JWTs.
const TOKEN_TTL: Duration = Duration::from_secs(300);

/// The certificates for clients, or with the prefix `peer-` those for peers. As in etcd, a CA file
/// alone makes the other end's certificate mandatory.
pub(super) fn tls(flags: &Flags, prefix: &str) -> Result<(TlsOptions, Policy), String> {
    let (is_peer, flag) = (!prefix.is_empty(), |name: &str| format!("{prefix}{name}"));
    let file = |name| {
        flags.text(&flag(name)).ok_or_else(|| flags.refuse(&flag(name), "an https:// URL needs it"))
    };
    let (side, advertised) = if is_peer {
        ("peer", "initial-advertise-peer-urls")
    } else {
        ("client", "advertise-client-urls")
    };
    let names_users = flags.is_set(&flag("client-cert-auth"))?;
    let common_names = flags.allow_list(&format!("{side}-cert-allowed-cn"))?;
    let hosts = flags.allow_list(&format!("{side}-cert-allowed-hostname"))?;
    let ca = match flags.text(&flag("trusted-ca-file")) {
        None if is_peer || names_users || !common_names.is_empty() || !hosts.is_empty() => {
            let why =
                format!("name the CA of {side} certificates; those of the system are not trusted");
            return Err(flags.refuse(&flag("trusted-ca-file"), &why));
        }
        ca => ca.unwrap_or_default(),
    };
    let version = |flag| {
        flags.parsed(flag, "TLS1.2 or TLS1.3", |it| {
            ["TLS1.2", "TLS1.3"].into_iter().find(|known| *known == it)
        })
    };
    let only_13 = version("tls-min-version")? == Some("TLS1.3");
    let only_12 = version("tls-max-version")? == Some("TLS1.2");
    if only_12 && only_13 {
        return Err(flags.refuse("tls-max-version", "it is below the minimum version"));
    }
    if only_12 && is_peer {
        tracing::warn!(
            "{}",
            flags.refuse("tls-max-version", "applies to clients; peers use TLS 1.3")
        );
    }
    let host = |url: &String| Some(input::url(url).0.parse::<HostPort>().ok()?.host);
    let policy = Policy {
        role: if is_peer { Role::Peer } else { Role::Server { names_users } },
        common_names,
        hosts: hosts.iter().flat_map(|it| it.split_whitespace()).map(String::from).collect(),
        suites: if only_13 {
            Some(Vec::new())
        } else {
            flags.text("cipher-suites").map(|_| flags.list("cipher-suites"))
        },
        refuses_tls13: only_12 && !is_peer,
        advertised_hosts: flags.list(advertised).iter().filter_map(host).collect(),
    };
    Ok((TlsOptions::new(file("cert-file")?, file("key-file")?, ca), policy))
}

/// Whether `--host-whitelist` excludes any host.
pub(super) fn checks_host(flags: &Flags) -> Result<bool, String> {
    let hosts = flags.allow_list("host-whitelist")?;
    Ok(!hosts.is_empty() && hosts.iter().all(|it| it != "*"))
}

/// As in etcd, a cost outside bcrypt's range means the default.
pub(super) fn bcrypt_cost(flags: &Flags) -> Result<Option<u32>, String> {
    let cost = flags.parsed("bcrypt-cost", "a number", |it| it.parse::<u32>().ok())?;
    if cost.is_some_and(|it| !(4..=31).contains(&it)) {
        tracing::warn!(
            "{}",
            flags.refuse("bcrypt-cost", "not between 4 and 31; using the default")
        );
        return Ok(None);
    }
    Ok(cost)
}

/// `simple`, or `jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m`.
pub(super) fn jwt(flags: &Flags) -> Result<Option<Jwt>, String> {
    let (parts, refuse) = (flags.list("auth-token"), |why: &str| flags.refuse("auth-token", why));
    let has_ttl = flags.text("auth-token-ttl").is_some();
    match parts.first().map(String::as_str) {
        None if flags.text("auth-token").is_some() => {
            return Err(refuse(
                "an empty value disables password logins in etcd. For that, write \
                 jwt,pub-key=FILE,sign-method=RS256 without a priv-key; otherwise write simple",
            ));
        }
        None | Some("simple") if has_ttl => {
            return Err(flags.refuse(
                "auth-token-ttl",
                "simple tokens do not expire here. Remove this setting, and for tokens that expire \
                 set auth-token to jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=5m",
            ));
        }
        None | Some("simple") => return Ok(None),
        Some("jwt") => {}
        Some(_) => return Err(refuse("write simple, or jwt and its options")),
    }
    if has_ttl {
        tracing::warn!(
            "{}",
            flags.refuse("auth-token-ttl", "JWTs use ttl= of auth-token, as in etcd")
        );
    }
    let mut options = BTreeMap::new();
    for part in &parts[1..] {
        let is_known = |name| ["pub-key", "priv-key", "sign-method", "ttl"].contains(&name);
        match part.split_once('=') {
            Some((name, value)) if is_known(name) && !options.contains_key(name) => {
                options.insert(name, value)
            }
            _ => {
                return Err(refuse(&format!(
                    "{part:?}: give pub-key=, priv-key=, sign-method= and ttl= at most once each"
                )));
            }
        };
    }
    let option = |name: &str| options.get(name).copied();
    let pem = |name| {
        option(name)
            .map(|file| {
                input::read_text(file.as_ref()).map_err(|error| refuse(&format!("{file}: {error}")))
            })
            .transpose()
    };
    let (public, private) =
        (pem("pub-key")?.ok_or_else(|| refuse("add pub-key=FILE"))?, pem("priv-key")?);
    let ttl =
        option("ttl").map_or(Some(TOKEN_TTL), |it| input::duration(it, Duration::from_secs(1)));
    let (method, ttl) =
        (option("sign-method").unwrap_or_default(), ttl.ok_or_else(|| refuse("ttl is no time"))?);
    Jwt::new(method, public.as_bytes(), private.as_deref().map(str::as_bytes), ttl)
        .map(Some)
        .map_err(|why| refuse(&why.to_string()))
}

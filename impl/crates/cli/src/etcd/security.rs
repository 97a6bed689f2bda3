//! Translates etcd's settings for TLS and authentication. Each takes effect, or stops the start.

use super::{
    auto_tls,
    flags::{FlagError, Flags},
    url,
};
use roadstead_base::input;
use roadstead_kv::jwt::{ALGORITHMS, Jwt, JwtError};
use roadstead_net::tls::{Policy, Role, TlsOptions};
use std::{collections::BTreeMap, fs, path::PathBuf, time::Duration};

/// etcd's default for JWTs.
const TOKEN_TTL: Duration = Duration::from_secs(300);

/// The certificates for clients, or with the prefix `peer-` those for peers. As in etcd, a CA file
/// alone makes the other end's certificate mandatory.
pub(super) fn tls(flags: &Flags, prefix: &str) -> Result<(TlsOptions, Policy), FlagError> {
    let (is_peer, flag) = (!prefix.is_empty(), |name: &str| format!("{prefix}{name}"));
    let file = |name| {
        let why = format!("an https:// or unixs:// URL requires this flag or --{prefix}auto-tls");
        flags.text(&flag(name)).map(PathBuf::from).ok_or_else(|| flags.refuse(&flag(name), &why))
    };
    let generated = auto_tls::files(flags, prefix)?;
    let (side, advertised) = if is_peer {
        ("peer", "initial-advertise-peer-urls")
    } else {
        ("client", "advertise-client-urls")
    };
    let names_users = flags.is_set(&flag("client-cert-auth"))?;
    let common_names = flags.allow_list(&format!("{side}-cert-allowed-cn"))?;
    let hosts = flags.allow_list(&format!("{side}-cert-allowed-hostname"))?;
    let crl = flags.text(&format!("{side}-crl-file")).map(PathBuf::from);
    let needs_ca = names_users || !common_names.is_empty() || !hosts.is_empty() || crl.is_some();
    let role = match (is_peer, &generated) {
        (false, _) => Role::Server { names_users },
        (true, None) => Role::Peer,
        (true, Some(_)) => Role::UnverifiedPeer,
    };
    let ca = match flags.text(&flag("trusted-ca-file")) {
        // etcd silently drops these settings.
        ca if role == Role::UnverifiedPeer && (needs_ca || ca.is_some()) => {
            return Err(flags.refuse(
                "peer-auto-tls",
                "generated certificates cannot be verified. Set --peer-cert-file and \
                 --peer-key-file, or remove --peer-client-cert-auth, --peer-trusted-ca-file, \
                 --peer-crl-file and --peer-cert-allowed-*",
            ));
        }
        None if role == Role::Peer || needs_ca => {
            let why = format!(
                "specify the CA that signs {side} certificates; the system's trust store is \
                     not used"
            );
            return Err(flags.refuse(&flag("trusted-ca-file"), &why));
        }
        ca => ca.unwrap_or_default(),
    };
    let version = |flag| flags.word(flag, &["TLS1.2", "TLS1.3"]);
    let only_13 = version("tls-min-version")? == Some("TLS1.3");
    let only_12 = version("tls-max-version")? == Some("TLS1.2");
    if only_12 && only_13 {
        return Err(flags.refuse("tls-max-version", "must not be lower than --tls-min-version"));
    }
    if only_12 && is_peer {
        tracing::warn!(
            "{}",
            flags.refuse("tls-max-version", "applies only to clients; peers use TLS 1.3")
        );
    }
    let policy = Policy {
        role,
        common_names,
        hosts: hosts.iter().flat_map(|it| it.split_whitespace()).map(String::from).collect(),
        suites: if only_13 {
            Some(Vec::new())
        } else {
            flags.text("cipher-suites").map(|_| flags.list("cipher-suites"))
        },
        refuses_tls13: only_12 && !is_peer,
        advertised_hosts: url::hosts(&flags.list(advertised)),
        crl,
        client_identity: if is_peer { client_identity(flags)? } else { None },
    };
    let [cert, key] = match generated {
        Some(files) => files,
        None => [file("cert-file")?, file("key-file")?],
    };
    Ok((TlsOptions::new(cert, key, ca), policy))
}

fn client_identity(flags: &Flags) -> Result<Option<(PathBuf, PathBuf)>, FlagError> {
    let (cert, key) = ("peer-client-cert-file", "peer-client-key-file");
    match (flags.text(cert), flags.text(key)) {
        (Some(cert), Some(key)) => Ok(Some((cert.into(), key.into()))),
        (Some(_), None) => Err(flags.refuse(cert, &format!("requires --{key}"))),
        (None, Some(_)) => Err(flags.refuse(key, &format!("requires --{cert}"))),
        (None, None) => Ok(None),
    }
}

/// Refuses the first of `settings` that is in effect. For a side none of whose URLs uses TLS.
pub(super) fn refuse_without_tls(
    flags: &Flags,
    settings: &[&str],
    urls: &str,
) -> Result<(), FlagError> {
    let why =
        format!("this setting cannot be used without TLS; use https:// in --{urls}, or remove it");
    settings.iter().find(|it| flags.restricts(it)).map_or(Ok(()), |it| Err(flags.refuse(it, &why)))
}

/// Whether `--host-whitelist` excludes any host.
pub(super) fn checks_host(flags: &Flags) -> Result<bool, FlagError> {
    let hosts = flags.allow_list("host-whitelist")?;
    Ok(!hosts.is_empty() && hosts.iter().all(|it| it != "*"))
}

/// As in etcd, a cost outside bcrypt's range means the default.
pub(super) fn bcrypt_cost(flags: &Flags) -> Result<Option<u32>, FlagError> {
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

pub(super) fn token_ttl(flags: &Flags) -> Result<Option<Duration>, FlagError> {
    let seconds = flags.parsed("auth-token-ttl", "a number of seconds", |it| it.parse().ok())?;
    // As in etcd, 0 means the default.
    Ok(seconds.filter(|it| *it > 0).map(Duration::from_secs))
}

/// Empty for no tokens, `simple`, or `jwt,pub-key=FILE,priv-key=FILE,sign-method=RS256,ttl=10m`.
pub(super) fn jwt(flags: &Flags) -> Result<Option<Jwt>, FlagError> {
    let (parts, refuse) = (flags.items("auth-token"), |why: &str| flags.refuse("auth-token", why));
    let has_ttl = flags.text("auth-token-ttl").is_some();
    match parts.first().map(String::as_str) {
        None if flags.text("auth-token").is_some() => return Ok(Some(Jwt::disabled())),
        None | Some("simple") => {
            if parts.len() > 1 {
                tracing::warn!("{}", refuse("as in etcd, simple tokens take no options"));
            }
            return Ok(None);
        }
        Some("jwt") => {}
        Some(_) => return Err(refuse("expected `simple`, or `jwt` with its options")),
    }
    if has_ttl {
        tracing::warn!(
            "{}",
            flags.refuse(
                "auth-token-ttl",
                "ignored for JWTs, which use the ttl= option of --auth-token, as in etcd"
            )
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
    options.retain(|_, value| !value.is_empty());
    jwt_of(&options).map(Some).map_err(|why| refuse(&why))
}

fn jwt_of(options: &BTreeMap<&str, &str>) -> Result<Jwt, String> {
    let method = options.get("sign-method").copied().unwrap_or_default();
    let is_symmetric = Jwt::is_symmetric(method);
    let key = |name| {
        let Some(file) = options.get(name) else { return Ok(None) };
        // Every byte of a shared secret counts, including a final newline.
        let content = if is_symmetric {
            fs::read(file)
        } else {
            input::read_text(file.as_ref()).map(String::into_bytes)
        };
        content.map(Some).map_err(|error| format!("{file}: {error}"))
    };
    let (public, private) = (key("pub-key")?, key("priv-key")?);
    let ttl = options
        .get("ttl")
        .map_or(Some(TOKEN_TTL), |it| input::duration(it, Duration::from_secs(1)));
    let ttl = ttl.ok_or("ttl must be a duration such as 5m")?;
    Jwt::with_keys(method, public.as_deref(), private.as_deref(), ttl).map_err(
        |error| match error {
            JwtError::Algorithm => {
                format!("sign-method must be one of HS256, HS384, HS512, {ALGORITHMS}")
            }
            _ if is_symmetric => format!("{method} needs priv-key=FILE with the shared secret"),
            JwtError::PublicKey if public.is_none() => {
                "add priv-key=FILE or pub-key=FILE".to_owned()
            }
            JwtError::PublicKey => format!("pub-key: {error}"),
            _ => format!("priv-key: {error}"),
        },
    )
}

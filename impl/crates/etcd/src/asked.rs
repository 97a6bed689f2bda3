//! Parses a request's gRPC metadata: the target group, the timeout, whether a leader is required,
//! and the caller's token. The user of a certificate comes from the [`Connection`] instead,
//! because a client can write any metadata.

use super::connection::Connection;
use axum::http::{HeaderMap, HeaderName, HeaderValue};
use roadstead_env::rt::time::Instant;
use roadstead_kv::{Asker, Tokens, jwt::Jwt};
use roadstead_node::router::{Scope, Target};
use roadstead_spec::GroupId;
use std::{sync::Arc, time::Duration};
use tonic::Status;

/// Names the group that is to serve a request.
pub(super) const GROUP_KEY: &str = "roadstead-group";
/// gRPC's own: how long the client waits.
const TIMEOUT_KEY: &str = "grpc-timeout";
/// etcd's `WithRequireLeader`: with `true` a request fails at once while there is no leader.
const REQUIRE_LEADER_KEY: &str = "hasleader";

/// The first value of each key that counts, found in one pass.
#[derive(Default)]
struct Values<'a> {
    group: Option<&'a HeaderValue>,
    timeout: Option<&'a HeaderValue>,
    require_leader: Option<&'a HeaderValue>,
    /// What a user got for its password, in gRPC and in JSON. Source: etcd's
    /// `rpctypes/metadatafields.go`.
    tokens: [Option<&'a HeaderValue>; 2],
    /// A grpc-gateway in front of the node shows its own certificate for all its callers. Source:
    /// etcd's `AuthInfoFromTLS`.
    gateway: Option<&'a HeaderValue>,
}

impl<'a> Values<'a> {
    fn of(headers: &'a HeaderMap) -> Self {
        let mut values = Self::default();
        for (name, value) in headers {
            let first = match name.as_str() {
                GROUP_KEY => &mut values.group,
                TIMEOUT_KEY => &mut values.timeout,
                REQUIRE_LEADER_KEY => &mut values.require_leader,
                "token" => &mut values.tokens[0],
                "authorization" => &mut values.tokens[1],
                "grpcgateway-accept" => &mut values.gateway,
                _ => continue,
            };
            first.get_or_insert(value);
        }
        values
    }
}

/// What a node allows requests, whatever their metadata says.
#[derive(Debug)]
pub(super) struct Policy {
    /// How long a request may wait for its outcome.
    pub(super) timeout: Duration,
    /// Keys of tokens.
    pub(super) jwt: Option<Jwt>,
    /// The group of the requests that name none.
    pub(super) default_group: Option<GroupId>,
    pub(super) tokens: Arc<Tokens>,
    /// Whether [`GROUP_KEY`] is accepted.
    pub(super) may_name_group: bool,
}

impl Policy {
    /// The keys for the JWTs of a group, or of the default group.
    pub(super) fn jwt_of(&self, group: Option<GroupId>) -> Option<Jwt> {
        self.jwt.as_ref().map(|it| it.for_group(group, self.default_group))
    }
}

/// The metadata that counts.
#[derive(Clone, Debug)]
pub(super) struct Asked {
    /// Serves the request, if named.
    pub(super) group: Option<GroupId>,
    /// For one request to a group: the client's timeout, but at most the node's.
    pub(super) timeout: Duration,
    /// The client's deadline, for all requests of the call together.
    pub(super) deadline: Option<Instant>,
    /// Whether to wait for a leader.
    pub(super) require_leader: bool,
    /// Which replicas may serve it.
    pub(super) scope: Scope,
    /// On whose behalf; `None`: nobody says.
    pub(super) asker: Option<Arc<Asker>>,
    /// The accounts that the answer is charged to; `None`: a new one.
    pub(super) connection: Option<Connection>,
}

impl Asked {
    /// Reads the metadata of a client's request, which its connection answers for.
    pub(super) fn of<T>(request: &tonic::Request<T>, policy: &Policy) -> Result<Self, Status> {
        let connection = request.extensions().get().cloned();
        Self::of_headers(request.metadata().as_ref(), connection, policy, Instant::now())
    }

    /// The same for a request that tonic has not decoded. The deadline counts from `arrived`.
    pub(super) fn of_headers(
        headers: &HeaderMap,
        connection: Option<Connection>,
        policy: &Policy,
        arrived: Instant,
    ) -> Result<Self, Status> {
        let client = connection.as_ref().and_then(|it| it.client.as_ref()).map(|it| &*it.0);
        let asked = Self::parse(headers, client, policy, arrived)?;
        Ok(Self { connection, ..asked })
    }

    /// The same, with each answer charged to a new account instead of the connection's.
    pub(super) fn unshared(self) -> Self {
        Self { connection: None, ..self }
    }

    /// A deadline that is malformed counts as none, as gRPC demands no more; a group that is
    /// malformed is refused.
    fn parse(
        headers: &HeaderMap,
        client: Option<&str>,
        policy: &Policy,
        arrived: Instant,
    ) -> Result<Self, Status> {
        let Values { group, timeout, require_leader, tokens, gateway } = Values::of(headers);
        let token = tokens.into_iter().find_map(|token| token?.to_str().ok());
        let client = || client.filter(|_| gateway.is_none()).map(str::to_owned);
        let group = group.map(|value| {
            if !policy.may_name_group {
                return Err(Status::permission_denied(format!(
                    "roadstead: a tenant cannot select a group; remove {GROUP_KEY} from the \
                     request metadata"
                )));
            }
            parse_group(value).ok_or_else(|| {
                Status::invalid_argument(format!(
                    "roadstead: {GROUP_KEY}: {value:?} is not a valid group id; expected an \
                     integer from 0 to 2147483647"
                ))
            })
        });
        let group = group.transpose()?;
        let asker = token.map(|token| policy.tokens.asker(policy.jwt_of(group).as_ref(), token));
        let timeout = timeout.and_then(|value| duration(value.as_bytes()));
        Ok(Self {
            group,
            timeout: timeout.map_or(policy.timeout, |timeout| timeout.min(policy.timeout)),
            require_leader: require_leader.is_some_and(|value| value == "true"),
            deadline: timeout.and_then(|timeout| arrived.checked_add(timeout)),
            scope: Scope::Proxy,
            asker: asker.or_else(|| client().map(Asker::Certificate)).map(Arc::new),
            connection: None,
        })
    }

    /// What this node asks for itself, and waits for as long as it takes to answer.
    pub(super) fn by_this_node() -> Self {
        let (group, timeout) = (None, Duration::from_secs(5));
        let asker = Some(Arc::new(Asker::Node));
        Self {
            group,
            timeout,
            require_leader: true,
            deadline: None,
            scope: Scope::Members,
            asker,
            connection: None,
        }
    }

    /// How long the next request to a group may take.
    pub(super) fn left(&self) -> Duration {
        self.deadline.map_or(self.timeout, |deadline| left(deadline).min(self.timeout))
    }

    /// Where the router is to take the next request.
    pub(super) fn target(&self, group: GroupId) -> Target {
        let mut target = Target::new(group, self.left());
        target.scope = self.scope;
        target.as_node = matches!(self.asker.as_deref(), Some(Asker::Node));
        target.waits_for_leader = !self.require_leader;
        target
    }

    /// The same, waiting so long at most, and not for a leader.
    pub(super) fn within(&self, timeout: Duration) -> Self {
        Self { timeout: timeout.min(self.timeout), require_leader: true, ..self.clone() }
    }

    /// The same, asked by this node for itself: users need no permission for what it tells them.
    pub(super) fn by_node(&self) -> Self {
        Self { asker: Some(Arc::new(Asker::Node)), ..self.clone() }
    }
}

fn parse_group(value: &HeaderValue) -> Option<GroupId> {
    GroupId::new(value.to_str().ok()?.parse().ok()?)
}

/// The group that a call of gRPC or of the JSON gateway names. Its handler refuses one that is
/// malformed.
pub fn named_group(headers: &HeaderMap, is_grpc: bool) -> Option<GroupId> {
    if is_grpc {
        return parse_group(headers.get(GROUP_KEY)?);
    }
    parse_group(headers.iter().find(|(name, _)| metadata_key(name) == GROUP_KEY)?.1)
}

/// `Grpc-Metadata-X` is how grpc-gateway's clients say X.
pub(super) fn metadata_key(header: &HeaderName) -> &str {
    header.as_str().strip_prefix("grpc-metadata-").unwrap_or(header.as_str())
}

/// The time until a deadline.
pub(super) fn left(deadline: Instant) -> Duration {
    deadline.saturating_duration_since(Instant::now())
}

/// How long the client waits for a call, if it says so.
pub(super) fn client_timeout(headers: &HeaderMap) -> Option<Duration> {
    duration(headers.get(TIMEOUT_KEY)?.as_bytes())
}

/// One to eight digits and a unit. Source: gRPC over HTTP/2, "Timeout".
fn duration(text: &[u8]) -> Option<Duration> {
    let (unit, digits) = text.split_last()?;
    if !(1..=8).contains(&digits.len()) || !digits.iter().all(u8::is_ascii_digit) {
        return None;
    }
    let number = digits.iter().fold(0, |number, digit| number * 10 + u64::from(digit - b'0'));
    match unit {
        b'H' => Some(Duration::from_secs(number * 3600)),
        b'M' => Some(Duration::from_secs(number * 60)),
        b'S' => Some(Duration::from_secs(number)),
        b'm' => Some(Duration::from_millis(number)),
        b'u' => Some(Duration::from_micros(number)),
        b'n' => Some(Duration::from_nanos(number)),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Goal: a client is who its certificate says, and not who it says itself.
    #[test]
    fn only_the_certificate_names_the_client() {
        let asker = |client: Option<&str>, token: Option<&str>| {
            let mut headers = HeaderMap::new();
            headers.insert("roadstead-client", "726f6f74".parse().unwrap());
            if let Some(token) = token {
                headers.insert("token", token.parse().unwrap());
            }
            Asked::parse(&headers, client, &policy(), Instant::now())
                .unwrap()
                .asker
                .map(|asker| Asker::clone(&asker))
        };
        assert_eq!(asker(None, None), None);
        assert_eq!(asker(Some("ann"), None), Some(Asker::Certificate("ann".to_owned())));
        assert_eq!(asker(Some("ann"), Some("a.1.b")), Some(Asker::Token("a.1.b".to_owned())));
    }

    const MAX: Duration = Duration::from_secs(5);

    fn policy() -> Policy {
        let (jwt, default_group, tokens) = Default::default();
        Policy { timeout: MAX, jwt, default_group, tokens, may_name_group: true }
    }

    fn read(pairs: &[(&'static str, &'static str)]) -> Result<Asked, Status> {
        let mut metadata = HeaderMap::new();
        pairs.iter().for_each(|(key, value)| drop(metadata.insert(*key, value.parse().unwrap())));
        Asked::parse(&metadata, None, &policy(), Instant::now())
    }

    #[test]
    fn metadata_is_read() {
        for (pairs, expected) in [(&[][..], false), (&[("hasleader", "true")], true)] {
            let Asked { group, timeout, require_leader, asker, .. } = read(pairs).unwrap();
            assert_eq!((group, timeout, require_leader, asker), (None, MAX, expected, None));
        }
        for key in ["token", "authorization"] {
            let asker = read(&[(key, "a.1.b")]).unwrap().asker;
            assert_eq!(asker.as_deref(), Some(&Asker::Token("a.1.b".to_owned())));
        }
        assert_eq!(read(&[("roadstead-group", "7")]).unwrap().group, GroupId::new(7));
        for bad in ["", "x", "-1", "2147483648", "7 8"] {
            let refused = read(&[("roadstead-group", bad)]).unwrap_err();
            assert!(refused.message().contains("integer from 0 to 2147483647"), "{refused}");
        }
        for (text, expected) in [
            ("1500m", 1500),
            ("2S", 2000),
            ("4999999u", 4999),
            ("9S", 5000),
            ("1H", 5000),
            ("7", 5000),
            ("123456789m", 5000),
        ] {
            assert_eq!(
                read(&[("grpc-timeout", text)]).unwrap().timeout.as_millis(),
                expected,
                "{text}"
            );
        }
    }
}

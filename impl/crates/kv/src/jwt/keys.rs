//! Signs and verifies JWTs. Source: etcd's `server/auth/jwt.go`.

use super::{JwtError, method::Method};
use crate::users::Asker;
use base64::{Engine, prelude::BASE64_URL_SAFE_NO_PAD as BASE64};
use roadstead_spec::{GroupId, tenant::TenantId};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::{fmt, ops::Range, sync::Arc, time::Duration};

/// Longer tokens are refused before they are parsed.
const TOKEN_BYTES_MAX: usize = 8 << 10;

/// The keys that sign and verify JWTs. Cheap to clone, and equal only to its clones.
#[derive(Clone)]
pub struct Jwt {
    keys: Arc<Keys>,
    scope: Scope,
}

/// Whose tokens a [`Jwt`] signs and accepts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Scope {
    /// Those of the default group, whatever its id.
    Cluster,
    Group {
        id: i32,
        is_default: bool,
    },
    Tenant(TenantId),
}

struct Keys {
    algorithm: String,
    /// `None` if tokens are disabled.
    method: Option<Method>,
    ttl: Duration,
}

#[derive(Serialize, Deserialize)]
struct Claims {
    #[serde(flatten)]
    subject: Subject,
    /// The group that has checked the password. etcd's tokens have none, and mean the default group.
    #[serde(skip_serializing_if = "Option::is_none")]
    roadstead_group: Option<i32>,
    /// Of users and roles, when the password was checked.
    revision: u64,
    /// Seconds since 1970.
    exp: u64,
    /// Without it, a token that was signed while the clock was a year ahead would last for a year.
    #[serde(skip_deserializing)]
    nbf: u64,
}

/// Only the default group's tokens have a `username`, so an etcd or an earlier release with the same
/// key rejects all others.
#[derive(Serialize, Deserialize)]
#[serde(untagged)]
enum Subject {
    Tenant { roadstead_tenant: TenantId, sub: String },
    Cluster { username: String },
    Group { sub: String },
}

/// How far a node's clock may be behind that of the node that signs a token.
const SKEW_SECONDS_MAX: u64 = 5 * 60;

impl Jwt {
    /// Loads PEM keys for one of [`super::ALGORITHMS`]. Issued tokens are valid for `ttl`. Without
    /// a private key, login is disabled and the node only verifies tokens issued elsewhere.
    ///
    /// # Errors
    /// Fails if the keys do not match the algorithm or each other.
    pub fn new(
        algorithm: &str,
        public: &[u8],
        private: Option<&[u8]>,
        ttl: Duration,
    ) -> Result<Self, JwtError> {
        if Self::is_symmetric(algorithm) {
            return Err(JwtError::Algorithm);
        }
        Self::with_keys(algorithm, Some(public), private, ttl)
    }

    /// Whether the algorithm has a shared secret in place of a key pair.
    pub fn is_symmetric(algorithm: &str) -> bool {
        matches!(algorithm, "HS256" | "HS384" | "HS512")
    }

    /// Issues no token, and accepts none.
    pub fn disabled() -> Self {
        let keys = Keys { algorithm: String::new(), method: None, ttl: Duration::ZERO };
        Self { keys: Arc::new(keys), scope: Scope::Cluster }
    }

    /// The same keys, for the tokens of one tenant and no others.
    #[must_use]
    pub fn for_tenant(&self, tenant: TenantId) -> Self {
        Self { keys: Arc::clone(&self.keys), scope: Scope::Tenant(tenant) }
    }

    /// The same keys, for the tokens of the `named` group, or else of the `default` group. A tenant
    /// has only one group, so its keys stay as they are.
    #[must_use]
    pub fn for_group(&self, named: Option<GroupId>, default: Option<GroupId>) -> Self {
        let scope = match (self.scope, named.or(default)) {
            (Scope::Tenant(_), _) | (_, None) => self.scope,
            (_, Some(it)) => Scope::Group { id: it.get(), is_default: Some(it) == default },
        };
        Self { keys: Arc::clone(&self.keys), scope }
    }

    /// Like [`Self::new`], but as in etcd either key suffices, and `private` may be a shared secret.
    pub fn with_keys(
        algorithm: &str,
        public: Option<&[u8]>,
        private: Option<&[u8]>,
        ttl: Duration,
    ) -> Result<Self, JwtError> {
        let method = Some(Method::new(algorithm, public, private)?);
        let keys = Arc::new(Keys { algorithm: algorithm.to_owned(), method, ttl });
        let jwt = Self { keys, scope: Scope::Cluster };
        if private.is_some() {
            let trial = jwt.sign_for(String::new(), 0, 0..u32::MAX.into());
            jwt.check(&trial.ok_or(JwtError::PrivateKey)?).ok_or(JwtError::NoPair)?;
        }
        Ok(jwt)
    }

    /// Issues a token for a user who authenticated at the given auth revision. Returns `None`
    /// without a private key.
    pub fn sign(&self, user: String, revision: u64) -> Option<String> {
        self.sign_at(user, revision, jsonwebtoken::get_current_timestamp())
    }

    fn sign_at(&self, user: String, revision: u64, now: u64) -> Option<String> {
        let from = now.saturating_sub(SKEW_SECONDS_MAX);
        self.sign_for(user, revision, from..now.saturating_add(self.keys.ttl.as_secs()))
    }

    fn sign_for(&self, username: String, revision: u64, valid: Range<u64>) -> Option<String> {
        let header = json!({ "typ": "JWT", "alg": self.keys.algorithm });
        let (subject, roadstead_group) = match self.scope {
            Scope::Cluster => (Subject::Cluster { username }, None),
            Scope::Group { id, is_default: true } => (Subject::Cluster { username }, Some(id)),
            Scope::Group { id, .. } => (Subject::Group { sub: username }, Some(id)),
            Scope::Tenant(id) => (Subject::Tenant { roadstead_tenant: id, sub: username }, None),
        };
        let claims =
            Claims { subject, roadstead_group, revision, exp: valid.end, nbf: valid.start };
        let message = format!("{}.{}", encode(&header)?, encode(&claims)?);
        let signature = self.keys.method.as_ref()?.sign(message.as_bytes())?;
        Some(format!("{message}.{signature}"))
    }

    /// Whose token it is, if it was signed with the key and has not expired.
    pub(super) fn check(&self, token: &str) -> Option<Asker> {
        let token = Some(token).filter(|token| token.len() <= TOKEN_BYTES_MAX)?;
        let (message, signature) = token.rsplit_once('.')?;
        // The configuration selects the algorithm; the token never does.
        if !self.keys.method.as_ref()?.verifies(message.as_bytes(), signature) {
            return None;
        }
        let (header, claims) = message.split_once('.')?;
        let (header, claims) = (decode(header)?, decode(claims)?);
        // Other issuers omit `nbf`, or give it a fraction.
        let not_before = claims.get("nbf").and_then(Value::as_f64).map_or(0, |it| it as u64);
        let Claims { subject, roadstead_group, revision, exp, .. } =
            serde_json::from_value(claims).ok()?;
        let (user, is_in_scope) = match (subject, self.scope) {
            (Subject::Cluster { username }, Scope::Cluster) => (username, true),
            (Subject::Cluster { username }, Scope::Group { id, is_default }) => {
                (username, roadstead_group.map_or(is_default, |it| it == id))
            }
            (Subject::Group { sub }, Scope::Group { id, .. }) => (sub, roadstead_group == Some(id)),
            (Subject::Tenant { roadstead_tenant, sub }, Scope::Tenant(id)) => {
                (sub, roadstead_tenant == id)
            }
            _ => return None,
        };
        // As in etcd, there is no leeway, and the audience is not checked.
        let is_valid = header.get("alg")?.as_str()? == self.keys.algorithm
            && is_in_scope
            && (not_before..=exp).contains(&jsonwebtoken::get_current_timestamp());
        is_valid.then_some(Asker::Jwt { user, revision })
    }
}

fn encode(part: &impl Serialize) -> Option<String> {
    Some(BASE64.encode(serde_json::to_vec(part).ok()?))
}

fn decode(part: &str) -> Option<Value> {
    serde_json::from_slice(&BASE64.decode(part).ok()?).ok()
}

impl fmt::Debug for Jwt {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Jwt").field(&self.keys.algorithm).finish_non_exhaustive()
    }
}

impl PartialEq for Jwt {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.keys, &other.keys) && self.scope == other.scope
    }
}

impl Eq for Jwt {}

#[cfg(test)]
mod tests {
    use super::*;
    use jsonwebtoken::{EncodingKey, Header};
    use rcgen::{KeyPair, PKCS_ECDSA_P256_SHA256, PKCS_ECDSA_P384_SHA384, PKCS_ED25519};

    fn keys(algorithm: &str, public: &KeyPair, private: &KeyPair) -> Result<Jwt, JwtError> {
        let (public, private) = (public.public_key_pem(), private.serialize_pem());
        Jwt::new(algorithm, public.as_bytes(), Some(private.as_bytes()), Duration::from_secs(300))
    }

    #[test]
    fn only_what_was_signed_and_has_not_expired_is_a_token() {
        let kinds = [
            ("ES256", &PKCS_ECDSA_P256_SHA256),
            ("ES384", &PKCS_ECDSA_P384_SHA384),
            ("EdDSA", &PKCS_ED25519),
        ];
        for (algorithm, kind) in kinds {
            let pairs = [(); 2].map(|()| KeyPair::generate_for(kind).unwrap());
            let [jwt, other] = pairs.each_ref().map(|it| keys(algorithm, it, it).unwrap());
            let token = jwt.sign("ann".to_owned(), 7).unwrap();
            assert_eq!(jwt.check(&token), Some(Asker::Jwt { user: "ann".to_owned(), revision: 7 }));

            let past = jsonwebtoken::get_current_timestamp() - 1;
            let subject = Subject::Cluster { username: "root".to_owned() };
            let claims = Claims {
                subject,
                roadstead_group: None,
                revision: 7,
                exp: u32::MAX.into(),
                nbf: 0,
            };
            let public_as_secret = EncodingKey::from_secret(pairs[0].public_key_raw());
            // `{"alg":"none"}`
            let unsigned = format!("eyJhbGciOiJub25lIn0.{}.", token.split('.').nth(1).unwrap());
            for refused in [
                other.sign("ann".to_owned(), 7).unwrap(),
                jwt.sign_for("ann".to_owned(), 7, 0..past).unwrap(),
                jwt.sign("a".repeat(TOKEN_BYTES_MAX), 7).unwrap(),
                jsonwebtoken::encode(&Header::default(), &claims, &public_as_secret).unwrap(),
                unsigned,
            ] {
                assert_eq!(jwt.check(&refused), None, "{refused}");
            }
        }
    }

    #[test]
    fn a_token_from_a_clock_that_was_far_ahead_is_refused() {
        let pair = KeyPair::generate_for(&PKCS_ED25519).unwrap();
        let (jwt, now) =
            (keys("EdDSA", &pair, &pair).unwrap(), jsonwebtoken::get_current_timestamp());
        let tokens = [60, 86_400].map(|ahead| jwt.sign_at("ann".to_owned(), 7, now + ahead));
        assert_eq!(tokens.map(|it| jwt.check(&it.unwrap()).is_some()), [true, false]);
    }

    #[test]
    fn keys_that_cannot_work_are_refused() {
        let [one, two] = [(); 2].map(|()| KeyPair::generate_for(&PKCS_ECDSA_P256_SHA256).unwrap());
        let edwards = KeyPair::generate_for(&PKCS_ED25519).unwrap();
        assert_eq!(keys("HS256", &one, &one), Err(JwtError::Algorithm));
        assert_eq!(keys("RS256", &one, &one), Err(JwtError::PublicKey));
        assert_eq!(keys("ES256", &one, &edwards), Err(JwtError::PrivateKey));
        assert_eq!(keys("ES384", &one, &one), Err(JwtError::PrivateKey));
        assert_eq!(keys("ES256", &one, &two), Err(JwtError::NoPair));
    }
}

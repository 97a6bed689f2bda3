//! What the caller of an HTTP request shows, and the checks of it that may have to wait.

use super::{
    Access, Remote, browser,
    users::{Identity, Standing},
};
use axum::http::{Extensions, HeaderMap, Request, header};
use base64::{Engine, prelude::BASE64_STANDARD};
use roadstead_http::{catalog::Rights, refusal::Refusal};
use roadstead_kv::AuthError;
use roadstead_net::{access::Credentials, tls::Proof};
use roadstead_spec::{
    GroupId,
    access::{Action, Caller, Cluster, Denial, Login, Mode, Role, decide},
};

/// A request, and what its caller shows.
pub(crate) struct Claim {
    pub(super) action: Action,
    /// The group that it uses.
    pub(crate) group: Option<GroupId>,
    proof: Proof,
    has_token: bool,
    is_local: bool,
    identity: Identity,
    /// Over loopback, for a name that is not this node's: a web page can have its own name resolve
    /// to 127.0.0.1.
    is_rebound: bool,
    is_browser: bool,
}

/// The credentials by which a request was admitted, to check them again while its stream lasts.
pub(crate) struct Shown {
    caller: Caller,
    /// The operator whose password it had.
    operator: Option<String>,
}

impl Shown {
    /// No more than its connection's certificate.
    pub(crate) const NOTHING: Self = Self { caller: Caller::ANONYMOUS, operator: None };
}

impl Claim {
    /// Whether it is an operator's request, rather than a client's.
    pub(crate) const fn is_administrative(&self) -> bool {
        !matches!(self.action, Action::Use(_))
    }

    /// Whether it is an operator's request, with credentials that the catalog may have revoked or
    /// listed since this node last heard from it. A node that joins retries by itself.
    fn depends_on_catalog(&self) -> bool {
        let has_credentials =
            !matches!(self.identity, Identity::Nobody) || !self.proof.nodes.is_empty();
        has_credentials
            && !(self.has_token || self.is_local)
            && !matches!(self.action, Action::Use(_) | Action::Join)
    }
}

impl Access {
    /// A web page is not the operator, though it may use his machine and his certificate: for it
    /// only headers count, unless it just reads the status, as the console does.
    pub(super) fn claim<B>(
        &self,
        (action, group): (Action, Option<GroupId>),
        remote: &Remote,
        request: &Request<B>,
    ) -> Claim {
        let (headers, is_status) = (request.headers(), action == Action::Status);
        let is_page = !is_status && headers.contains_key(header::ORIGIN);
        let proof = if is_page { Proof::default() } else { remote.proof.clone() };
        let identity = identity(headers);
        let token = match &identity {
            // A browser's login dialog has no other field for it.
            Some(Identity::Password(it)) if is_status => Some(it.password.as_bytes()),
            _ => headers
                .get(header::AUTHORIZATION)
                .and_then(|it| it.as_bytes().strip_prefix(b"Bearer ")),
        };
        let is_rebound = remote.is_loopback()
            && !remote.terms.is_unix
            && !browser::is_for_this_node(&self.browsers, remote.proof.protection, request);
        Claim {
            action,
            group,
            has_token: self.token.as_ref().zip(token).is_some_and(|(own, it)| own.matches(it)),
            is_local: remote.is_loopback()
                && remote.terms.trusts_local_callers()
                && !is_rebound
                && !is_page,
            identity: identity
                .or_else(|| proof.client.clone().map(Identity::Certificate))
                .unwrap_or(Identity::Nobody),
            proof,
            is_rebound,
            is_browser: is_status && browser::is_browser(headers),
        }
    }

    /// Without a look at any password or user.
    fn caller(&self, claim: &Claim) -> Caller {
        Caller {
            has_token: claim.has_token,
            ..self.handle.internal().caller(&claim.proof, claim.is_local)
        }
    }

    pub(super) fn decide(&self, claim: &Claim) -> Result<(), Denial> {
        decide(&self.caller(claim), claim.action, &self.handle.internal().cluster_access())
    }

    /// Whether a group that has admitted a request still would.
    pub(crate) fn still_admits(&self, proof: &Proof, group: GroupId, shown: &Shown) -> bool {
        let node = self.handle.internal();
        let caller = || {
            let Caller { certificate, role, .. } = node.caller(proof, false);
            let listed = shown.operator.as_deref().and_then(|it| node.operator(it));
            Caller { certificate, role: listed.as_ref().map(Role::of).or(role), ..shown.caller }
        };
        !node.may_use(Some(group), caller).is_err_and(|why| !why.is_uncertain())
    }

    /// Also returns the caller's name for the audit log, and gives the request the extension
    /// [`Rights`].
    pub(crate) async fn authorize(
        &self,
        claim: &Claim,
        extensions: &mut Extensions,
    ) -> Result<(Shown, String), Refusal> {
        let node = self.handle.internal();
        // Without the catalog's quorum the copy still admits, or nobody could repair the cluster.
        let is_stale = claim.depends_on_catalog() && !node.confirm_catalog().await;
        let mut examined = self.examine(claim).await;
        let is_current = match &examined {
            Err(Refusal::Access(Denial::NoCatalog)) => node.cluster().await_catalog().await,
            // The group may just have become public.
            Err(Refusal::Access(Denial::Private)) => node.cluster().refresh_catalog().await,
            _ => false,
        };
        if is_current {
            examined = self.examine(claim).await;
        }
        let (shown, name) = examined.map_err(|why| match why {
            Refusal::Access(Denial::Private) if !is_current => Refusal::Access(Denial::NoCatalog),
            Refusal::Access(why) if claim.is_browser && !why.is_uncertain() => {
                Refusal::Challenge(why)
            }
            Refusal::Access(Denial::NotListed | Denial::ReadOnly | Denial::NotMember)
                if is_stale =>
            {
                Refusal::Access(Denial::NoCatalog)
            }
            Refusal::Access(Denial::Anonymous) if claim.is_rebound => Refusal::ForeignHost,
            // An operator's password gets none of these.
            Refusal::Access(
                why @ (Denial::NotListed
                | Denial::Unidentified
                | Denial::NoToken
                | Denial::Anonymous),
            ) if matches!(claim.identity, Identity::Password(_)) => Refusal::WrongPassword(why),
            why => why,
        })?;
        let cluster = node.cluster_access();
        let closed = Cluster { mode: Mode::Closed, ..cluster };
        extensions.insert(Rights {
            entrust: decide(&shown.caller, Action::Entrust, &cluster),
            is_listed: decide(&shown.caller, Action::Administer, &closed).is_ok(),
        });
        Ok((shown, name))
    }

    /// Looks at the password and then at the users, each only if the request still needs it.
    async fn examine(&self, claim: &Claim) -> Result<(Shown, String), Refusal> {
        let (node, mut caller) = (self.handle.internal(), self.caller(claim));
        let action =
            if claim.is_administrative() { claim.action } else { node.use_of(claim.group) };
        let verdict = |caller: &Caller| decide(caller, action, &node.cluster_access());
        let named =
            |kind| format!("{kind} {}", self.users.name(&claim.identity).unwrap_or_default());
        let mut name = match (claim.proof.nodes.first(), &claim.proof.client) {
            (Some(node), _) => format!("node {node}"),
            (_, Some(client)) if caller.role.is_some() => format!("operator {client}"),
            (_, Some(client)) => format!("certificate {client}"),
            _ if claim.has_token => "admin token".to_owned(),
            _ => "anonymous".to_owned(),
        };
        let mut operator = None;
        if verdict(&caller).is_err()
            && let Identity::Password(given) = &claim.identity
            && let Some(listed) = self.users.operator(given).await?
        {
            (caller.role, name) = (Some(Role::of(&listed)), named("operator"));
            operator = Some(given.user.clone());
        }
        let mut not_root = AuthError::Denied;
        if verdict(&caller).is_err() && verdict(&Caller { login: Login::Root, ..caller }).is_ok() {
            caller.login = match self.users.of_default_group(&claim.identity).await {
                Standing::Off => Login::Disabled,
                Standing::Unknown => Login::Unknown,
                Standing::Busy => return Err(Refusal::Busy),
                Standing::Root => {
                    name = named("user");
                    Login::Root
                }
                Standing::NotRoot(why) => {
                    not_root = why;
                    Login::Other
                }
            };
        }
        match verdict(&caller) {
            Ok(()) => Ok((Shown { caller, operator }, name)),
            Err(Denial::NotRoot) => Err(Refusal::NotRoot(not_root)),
            Err(why) => Err(Refusal::Access(why)),
        }
    }
}

/// The user that the headers name, in the order in which etcd's interface reads them.
fn identity(headers: &HeaderMap) -> Option<Identity> {
    let keys = ["token", "grpc-metadata-token", "authorization", "grpc-metadata-authorization"];
    let text = keys.iter().find_map(|key| headers.get(*key)?.to_str().ok())?;
    let token = || Identity::Token(text.trim_start_matches("Bearer ").to_owned());
    Some(basic(text).map_or_else(token, Identity::Password))
}

/// Source: RFC 7617.
fn basic(authorization: &str) -> Option<Credentials> {
    let bytes = BASE64_STANDARD.decode(authorization.strip_prefix("Basic ")?).ok()?;
    let (user, password) = str::from_utf8(&bytes).ok()?.split_once(':')?;
    Some(Credentials { user: user.to_owned(), password: password.to_owned() })
}

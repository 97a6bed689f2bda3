//! Sends benchmark requests through the native client.

use std::{cell::RefCell, collections::BTreeMap, path::Path, time::Duration};

use roadstead_base::settings::HostPort;
use roadstead_client::{
    CallFailure, Client, ClientOptions, Consistency, KvClient, Rejected, ServiceClient, Unknown,
    VerifyingClient,
};
use roadstead_command::{endpoints::members, failure::Failure};
use roadstead_kv::{AuthError, KvError, PutRequest, RangeRequest};
use roadstead_net::{access::Credentials, tls::ClientTls};
use roadstead_spec::GroupId;

use super::{
    super::{options::ReadConsistency, workload::Workload},
    Ask, Failed, Request, Sessions,
};

/// A client of this project's own per connection; each finds the leaders by itself.
#[derive(Debug)]
pub(in super::super) struct NativeSessions {
    clients: Vec<Client>,
    groups: Vec<GroupId>,
    /// In the place of the clients, one for each group.
    verifying: Vec<VerifyingClient>,
    user: Option<Credentials>,
    /// By connection and group. Clones share a login, and checking a password is slow.
    logins: RefCell<BTreeMap<[u64; 2], KvClient>>,
}

impl NativeSessions {
    /// Nothing is connected before the first request.
    pub(in super::super) fn new(
        endpoints: &[HostPort],
        workload: &Workload,
        timeout: Duration,
        tls: Option<&ClientTls>,
        verify: Option<&Path>,
        user: Option<&Credentials>,
    ) -> Result<Self, Failure> {
        let endpoints = endpoints.iter().map(ToString::to_string);
        let options = ClientOptions { timeout, tls: tls.cloned(), ..ClientOptions::of(endpoints) };
        let clients = (0..workload.connections).map(|_| Client::new(options.clone())).collect();
        let ids = (workload.group.unwrap_or(1)..=i32::MAX).take(workload.groups as usize);
        let groups: Vec<_> = ids.filter_map(GroupId::new).collect();
        let verifying = verify.into_iter().cycle().zip(&groups).map(|(file, group)| {
            members(file, *group).map(|members| VerifyingClient::new(*group, members, &options))
        });
        Ok(Self {
            clients,
            verifying: verifying.collect::<Result<_, _>>()?,
            groups,
            user: user.cloned(),
            logins: RefCell::default(),
        })
    }

    /// Fails if the first `kv` group does not accept the credentials, or misses them. The run counts
    /// all other failures.
    pub(in super::super) async fn check_login(&self) -> Result<(), Failure> {
        let kv = self.session(0);
        let request = RangeRequest::key("bench");
        match kv.range(request, Consistency::Linearizable).await {
            // The user may still have permission for the keys of the run.
            Err(CallFailure::Refused(KvError::Auth(AuthError::Denied))) => Ok(()),
            Err(failure @ CallFailure::Refused(KvError::Auth(_))) => Err(failure.into()),
            _ => Ok(()),
        }
    }

    /// The client of this number, for any service.
    pub(super) fn client(&self, number: u64) -> ServiceClient {
        let client = &self.clients[(number % self.clients.len() as u64) as usize];
        let place = (number % self.groups.len() as u64) as usize;
        match self.verifying.get(place) {
            Some(group) => ServiceClient::Verified(group.clone()),
            None => ServiceClient::OneNode(client.group(self.groups[place])),
        }
    }
}

impl Sessions for NativeSessions {
    type Session = KvClient;

    fn session(&self, number: u64) -> KvClient {
        let kv = KvClient::from(self.client(number));
        let Some(Credentials { user, password }) = &self.user else { return kv };
        let place = [self.clients.len(), self.groups.len()].map(|count| number % count as u64);
        self.logins
            .borrow_mut()
            .entry(place)
            .or_insert_with(|| kv.with_user(user, password))
            .clone()
    }
}

impl Ask for KvClient {
    async fn ask(&self, request: Request) -> Result<(), Failed> {
        match request {
            Request::Put { key, value } => self.put(PutRequest::new(key, value)).await.map(|_| ()),
            Request::Get { key, consistency } => {
                let consistency = match consistency {
                    ReadConsistency::Linearizable => Consistency::Linearizable,
                    ReadConsistency::Serializable => Consistency::Stale,
                };
                self.range(RangeRequest::key(key), consistency).await.map(|_| ())
            }
        }
        .map_err(Failed::from)
    }
}

impl<E: std::error::Error> From<CallFailure<E>> for Failed {
    fn from(failure: CallFailure<E>) -> Self {
        let unknown = matches!(failure, CallFailure::Unknown(_));
        Self { kind: kind(&failure), unknown, text: failure.to_string() }
    }
}

fn kind<E>(failure: &CallFailure<E>) -> &'static str {
    match failure {
        CallFailure::Rejected(reason) => match reason {
            Rejected::TimedOut { .. } => "timed_out",
            Rejected::NoSuchGroup { .. } => "no_such_group",
            Rejected::TooLarge { .. } => "too_large",
            Rejected::AnswerTooLarge { .. } => "answer_too_large",
            Rejected::Malformed { .. } => "malformed",
            Rejected::DeadlineExceeded { .. } => "deadline_exceeded",
            Rejected::NoEndpoints => "no_endpoints",
            Rejected::NoSpace { .. } => "no_space",
            Rejected::PeerIsLegacy { .. } => "peer_is_legacy",
        },
        CallFailure::Unknown(why) => match why {
            Unknown::Node(_) => "unknown_node_does_not_know",
            Unknown::ConnectionLost(_) => "unknown_connection_lost",
            Unknown::AnswerLost(_) => "unknown_answer_lost",
            Unknown::Unverified(_) => "unknown_unverified",
            Unknown::TimedOut => "unknown_timed_out",
            Unknown::Malformed(_) => "unknown_malformed_answer",
        },
        CallFailure::Refused(_) => "refused",
        CallFailure::OtherService(_) => "other_service",
    }
}

//! The two servers, and one request to either.

mod reference;

pub(crate) use reference::Etcd;

use crate::{
    language::Sent,
    support::{connect, get, until},
};
use roadstead::service::kv::{ROOT, prefix_end};
use roadstead_proto::{
    authpb::{Permission, permission::Type},
    etcdserverpb::{
        self as pb, auth_client::AuthClient, kv_client::KvClient, lease_client::LeaseClient,
        maintenance_client::MaintenanceClient, response_op,
    },
    mvccpb,
};
use std::net::SocketAddr;
use tonic::{Request, Status, metadata::MetadataMap, transport::Channel};

/// May read and write the keys under [`PREFIX`].
const USER: &str = "ann";
const PREFIX: &str = "/orders/";
const PASSWORD: &str = "secret";

/// A client of the members of one of them.
pub(crate) struct Server {
    members: Vec<Channel>,
    /// The member that has acknowledged the last request. It shows all that has happened.
    last: Option<usize>,
    /// With them all keys are moved under [`PREFIX`].
    tokens: Option<Tokens>,
    /// How far the server's revisions are ahead of the script's.
    pub(crate) shift: i64,
    /// The newest revision, as the script counts.
    pub(crate) newest: i64,
}

struct Tokens {
    root: String,
    user: String,
}

impl Server {
    pub(crate) async fn connect(addresses: &[SocketAddr]) -> Self {
        let mut members = Vec::new();
        for address in addresses {
            members.push(connect(*address).await);
        }
        Self { members, last: None, tokens: None, shift: 0, newest: 1 }
    }

    /// Turns users on. From now on keys are [`USER`]'s, and root compacts.
    pub(crate) async fn turn_users_on(&mut self) {
        let mut auth = AuthClient::new(self.members[0].clone());
        for name in [ROOT, USER].map(str::to_owned) {
            let (user, role, password) = (name.clone(), name.clone(), PASSWORD.to_owned());
            let add = pb::AuthUserAddRequest { name: user.clone(), password, ..Default::default() };
            auth.user_add(add).await.unwrap();
            auth.role_add(pb::AuthRoleAddRequest { name }).await.unwrap();
            auth.user_grant_role(pb::AuthUserGrantRoleRequest { user, role }).await.unwrap();
        }
        let range_end = prefix_end(PREFIX.as_bytes());
        let perm = Permission { perm_type: Type::Readwrite as i32, key: PREFIX.into(), range_end };
        let grant = pb::AuthRoleGrantPermissionRequest { name: USER.to_owned(), perm: Some(perm) };
        auth.role_grant_permission(grant).await.unwrap();
        auth.auth_enable(pb::AuthEnableRequest {}).await.unwrap();
        let mut log_in = async |name: &str| {
            let (name, password) = (name.to_owned(), PASSWORD.to_owned());
            let answer = auth.authenticate(pb::AuthenticateRequest { name, password }).await;
            answer.unwrap().into_inner().token
        };
        self.tokens = Some(Tokens { root: log_in(ROOT).await, user: log_in(USER).await });
        // A member of etcd knows a token when it has applied the login.
        for member in 0..self.members.len() {
            until("all members to know the token", || async { self.catch_up(member).await.ok() })
                .await;
        }
    }

    /// Deletes everything; the scripts' revision 1 is the revision after that.
    pub(crate) async fn empty(&mut self) {
        let all = pb::DeleteRangeRequest {
            key: vec![0].into(),
            range_end: vec![0].into(),
            prev_kv: false,
        };
        (self.shift, self.newest) = (0, 0);
        self.try_ask(0, Sent::DeleteRange(all)).await.unwrap();
        (self.shift, self.newest) = (self.newest - 1, 1);
    }

    /// Sends a request to a member; their numbers wrap around. The answer is a text in which only
    /// what must be the same is left.
    pub(crate) async fn ask(&mut self, member: usize, request: Sent) -> String {
        let member = member % self.members.len();
        // What a member has not acknowledged itself, it need not show yet.
        if Some(member) != self.last && request.is_answered_locally() {
            self.catch_up(member).await.unwrap();
        }
        self.try_ask(member, request).await.unwrap_or_else(|status| refused(&status))
    }

    /// A linearizable read.
    async fn catch_up(&self, member: usize) -> Result<(), Status> {
        let read = get(&format!("{PREFIX}nothing"));
        let metadata = self.metadata(&Sent::Range(read.clone()));
        KvClient::new(self.members[member].clone()).range(with(metadata, read)).await.map(drop)
    }

    fn metadata(&self, request: &Sent) -> MetadataMap {
        let mut metadata = MetadataMap::new();
        let Some(tokens) = &self.tokens else { return metadata };
        let needs_root = matches!(request, Sent::Compact(_) | Sent::HashKv(_));
        let token = if needs_root { &tokens.root } else { &tokens.user };
        metadata.insert("token", token.parse().unwrap());
        metadata
    }

    async fn try_ask(&mut self, member: usize, mut request: Sent) -> Result<String, Status> {
        if self.tokens.is_some() {
            request.move_under(PREFIX);
        }
        let (channel, shift) = (self.members[member].clone(), self.shift);
        let metadata = self.metadata(&request);
        let mut kv = KvClient::new(channel.clone()).max_decoding_message_size(usize::MAX);
        let of_lease = |it| header(it, shift);
        let (header, text) = match request {
            Sent::Range(request) => {
                let answer = range(kv.range(with(metadata, request)).await?.into_inner(), shift);
                (answer.header, format!("{answer:?}"))
            }
            Sent::Put(request) => {
                let answer = put(kv.put(with(metadata, request)).await?.into_inner(), shift);
                (answer.header, format!("{answer:?}"))
            }
            Sent::DeleteRange(request) => {
                let answer = kv.delete_range(with(metadata, request)).await?.into_inner();
                let answer = delete_range(answer, shift);
                (answer.header, format!("{answer:?}"))
            }
            Sent::Txn(request) => {
                let answer = txn(kv.txn(with(metadata, request)).await?.into_inner(), shift);
                (answer.header, format!("{answer:?}"))
            }
            Sent::Compact(request) => {
                let answer = kv.compact(with(metadata, request)).await?.into_inner();
                let header = header(answer.header, shift);
                (header, format!("{header:?}"))
            }
            Sent::HashKv(request) => {
                let answer = MaintenanceClient::new(channel).hash_kv(with(metadata, request)).await;
                (None, format!("{:?}", hash(answer?.into_inner(), shift)))
            }
            Sent::Grant(request) => {
                let answer = LeaseClient::new(channel).lease_grant(with(metadata, request)).await;
                let pb::LeaseGrantResponse { header, id, ttl, error } = answer?.into_inner();
                (None, format!("{:?} {id} {ttl} {error}", of_lease(header)))
            }
            Sent::Revoke(request) => {
                let answer = LeaseClient::new(channel).lease_revoke(with(metadata, request)).await;
                (None, format!("{:?}", of_lease(answer?.into_inner().header)))
            }
        };
        self.last = Some(member);
        self.newest = self.newest.max(header.map_or(0, |header| header.revision));
        Ok(text)
    }
}

fn with<T>(metadata: MetadataMap, message: T) -> Request<T> {
    Request::from_parts(metadata, Default::default(), message)
}

fn refused(status: &Status) -> String {
    format!("! {:?} {}", status.code(), status.message())
}

/// What is hashed are stored bytes, which differ, and etcd 3.4 does not tell the revision.
fn hash(answer: pb::HashKvResponse, shift: i64) -> pb::HashKvResponse {
    let compact_revision = revision(answer.compact_revision, shift);
    pb::HashKvResponse {
        header: header(answer.header, shift),
        compact_revision,
        hash: u32::from(answer.hash != 0),
        hash_revision: 0,
    }
}

/// Revisions as the script counts them; ids and terms out, but whether there are any.
fn header(header: Option<pb::ResponseHeader>, shift: i64) -> Option<pb::ResponseHeader> {
    header.map(|header| pb::ResponseHeader {
        cluster_id: u64::from(header.cluster_id != 0),
        member_id: u64::from(header.member_id != 0),
        revision: revision(header.revision, shift),
        raft_term: u64::from(header.raft_term != 0),
    })
}

fn revision(revision: i64, shift: i64) -> i64 {
    if revision > 0 { revision - shift } else { revision }
}

fn key_value(kv: mvccpb::KeyValue, shift: i64) -> mvccpb::KeyValue {
    mvccpb::KeyValue {
        create_revision: revision(kv.create_revision, shift),
        mod_revision: revision(kv.mod_revision, shift),
        ..kv
    }
}

fn key_values(kvs: Vec<mvccpb::KeyValue>, shift: i64) -> Vec<mvccpb::KeyValue> {
    kvs.into_iter().map(|kv| key_value(kv, shift)).collect()
}

fn range(answer: pb::RangeResponse, shift: i64) -> pb::RangeResponse {
    pb::RangeResponse {
        header: header(answer.header, shift),
        kvs: key_values(answer.kvs, shift),
        ..answer
    }
}

fn put(answer: pb::PutResponse, shift: i64) -> pb::PutResponse {
    pb::PutResponse {
        header: header(answer.header, shift),
        prev_kv: answer.prev_kv.map(|kv| key_value(kv, shift)),
    }
}

fn delete_range(answer: pb::DeleteRangeResponse, shift: i64) -> pb::DeleteRangeResponse {
    let prev_kvs = key_values(answer.prev_kvs, shift);
    pb::DeleteRangeResponse {
        header: header(answer.header, shift),
        deleted: answer.deleted,
        prev_kvs,
    }
}

fn txn(answer: pb::TxnResponse, shift: i64) -> pb::TxnResponse {
    let operation = |op: pb::ResponseOp| {
        use response_op::Response;
        let response = op.response.map(|response| match response {
            Response::ResponseRange(answer) => Response::ResponseRange(range(answer, shift)),
            Response::ResponsePut(answer) => Response::ResponsePut(put(answer, shift)),
            Response::ResponseDeleteRange(answer) => {
                Response::ResponseDeleteRange(delete_range(answer, shift))
            }
            Response::ResponseTxn(answer) => Response::ResponseTxn(txn(answer, shift)),
        });
        pb::ResponseOp { response }
    };
    let responses = answer.responses.into_iter().map(operation).collect();
    pb::TxnResponse { header: header(answer.header, shift), succeeded: answer.succeeded, responses }
}

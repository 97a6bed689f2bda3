//! Enables authentication, and then grants and revokes a guest's access to one key after the other.

use super::{
    Etcd, ROOT, Space,
    connection::{Channel, PASSWORD, Session},
};
use crate::sim::{
    tally::Check,
    workload::{check, draw, retry, think},
};
use bytes::Bytes;
use roadstead_proto::{
    authpb::{Permission, permission::Type},
    etcdserverpb::{self as pb, auth_client::AuthClient, request_op::Request},
};
use tonic::Code;

const GUEST: &str = "guest";

/// Repeats a change until it has taken effect.
async fn ensure<T>(
    root: &mut Session,
    change: impl AsyncFn(AuthClient<Channel>) -> tonic::Result<tonic::Response<T>>,
) {
    retry(async || {
        let error = root.call(async |it| change(AuthClient::new(it)).await).await.err();
        // What an earlier attempt has added exists already.
        error.is_none_or(|it| it.code() == Code::FailedPrecondition).then_some(())
    })
    .await;
}

impl Etcd {
    pub(super) async fn administer(&self) {
        if draw(0..2) == 0 {
            return;
        }
        let root = &mut Session::new(ROOT, None);
        for name in [ROOT, GUEST] {
            let user = pb::AuthUserAddRequest {
                name: name.into(),
                password: PASSWORD.into(),
                ..Default::default()
            };
            let grant = pb::AuthUserGrantRoleRequest { user: name.into(), role: name.into() };
            ensure(root, async |mut it| it.user_add(user.clone()).await).await;
            ensure(root, async |mut it| {
                it.role_add(pb::AuthRoleAddRequest { name: name.into() }).await
            })
            .await;
            ensure(root, async |mut it| it.user_grant_role(grant.clone()).await).await;
        }
        ensure(root, async |mut it| it.auth_enable(pb::AuthEnableRequest {}).await).await;
        while think(500).await {
            // After a change with an unknown outcome, nothing can be expected of its key.
            let _ = self.grant_and_revoke(root, self.any_space()).await;
        }
    }

    async fn grant_and_revoke(&self, root: &mut Session, space: &Space) -> tonic::Result<()> {
        let (guest, key) = (&mut Session::new(GUEST, None), space.key(900_000 + self.unique()));
        let (perm_type, range_end) = (Type::Readwrite.into(), Bytes::new());
        let perm = Some(Permission { perm_type, key: key.clone(), range_end: Bytes::new() });
        let grant = pb::AuthRoleGrantPermissionRequest { name: GUEST.into(), perm };
        let revoke =
            pb::AuthRoleRevokePermissionRequest { role: GUEST.into(), key: key.clone(), range_end };
        self.visit(guest, space, &key, Code::Ok).await;
        root.call(async |it| AuthClient::new(it).role_grant_permission(grant).await).await?;
        self.visit(guest, space, &key, Code::PermissionDenied).await;
        root.call(async |it| AuthClient::new(it).role_revoke_permission(revoke).await).await?;
        self.visit(guest, space, &key, Code::Ok).await;
        Ok(())
    }

    async fn visit(&self, guest: &mut Session, space: &Space, key: &Bytes, wrong: Code) {
        let read =
            Request::RequestRange(pb::RangeRequest { key: key.clone(), ..Default::default() });
        let request = if draw(0..2) == 0 { read } else { self.put(key.clone(), 0) };
        let code = self.send(guest, space, request.clone()).await.err().unwrap_or(Code::Ok);
        if matches!(code, Code::Ok | Code::PermissionDenied) {
            check(Check::EtcdPermission, code != wrong, || {
                format!("{code:?} for a guest's {request:?}")
            });
        }
    }
}

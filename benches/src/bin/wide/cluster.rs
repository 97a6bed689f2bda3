//! The services `Cluster`, `Maintenance` and `Auth`, as far as a tenant may use them.

use crate::{
    Row,
    client::{Client, expect},
    kv::{KEYS, put},
};
use roadstead_benches::etcd::{Outcome, range};
use roadstead_proto::etcdserverpb::{
    self as pb, auth_client::AuthClient, cluster_client::ClusterClient,
    maintenance_client::MaintenanceClient,
};

const ROOT: &str = "root";

async fn list_members(client: Client, linearizable: bool) -> Outcome {
    let request = pb::MemberListRequest { linearizable };
    let found = ClusterClient::new(client.channel()).member_list(request).await?;
    expect(found.into_inner().members.is_empty(), false)
}

pub(crate) fn maintenance() -> Vec<Row> {
    let of = |client: Client| MaintenanceClient::new(client.channel());
    vec![
        Row::new("member list", async |c| list_members(c, false).await),
        Row::new("member list, linearizable", async |c| list_members(c, true).await),
        Row::new("Status", async move |c| {
            expect(of(c).status(pb::StatusRequest {}).await?.into_inner().leader > 0, true)
        }),
        Row::new("alarm list", async move |c| {
            expect(of(c).alarm(pb::AlarmRequest::default()).await?.into_inner().alarms.len(), 0)
        }),
        Row::new("HashKV", async move |c| {
            Ok(of(c).hash_kv(pb::HashKvRequest { revision: 0 }).await.map(drop)?)
        }),
        Row::new("snapshot", async move |c| {
            let (mut pieces, mut bytes) = (of(c).snapshot(pb::SnapshotRequest {}).await?, 0);
            while let Some(piece) = pieces.get_mut().message().await? {
                bytes += piece.blob.len();
            }
            expect(bytes > 1_000 * KEYS, true)
        }),
        Row::new("defragment", async move |c| {
            Ok(of(c).defragment(pb::DefragmentRequest {}).await.map(drop)?)
        }),
    ]
}

async fn add_root(client: Client) -> Outcome {
    let (mut auth, name) = (AuthClient::new(client.channel()), || ROOT.to_owned());
    auth.user_add(pb::AuthUserAddRequest { name: name(), password: name(), ..Default::default() })
        .await?;
    auth.role_add(pb::AuthRoleAddRequest { name: name() }).await?;
    auth.user_grant_role(pb::AuthUserGrantRoleRequest { user: name(), role: name() }).await?;
    Ok(())
}

async fn delete_root(client: Client) -> Outcome {
    let mut auth = AuthClient::new(client.channel());
    auth.user_delete(pb::AuthUserDeleteRequest { name: ROOT.into() }).await?;
    Ok(auth.role_delete(pb::AuthRoleDeleteRequest { role: ROOT.into() }).await.map(drop)?)
}

async fn log_in(client: Client) -> Outcome {
    let request = pb::AuthenticateRequest { name: ROOT.into(), password: ROOT.into() };
    let token = AuthClient::new(client.channel()).authenticate(request).await?.into_inner().token;
    client.token.replace(Some(token.parse()?));
    Ok(())
}

fn logged_in(row: Row) -> Row {
    let row = row.before(async |c| {
        add_root(c.clone()).await?;
        AuthClient::new(c.channel()).auth_enable(pb::AuthEnableRequest {}).await?;
        log_in(c).await
    });
    row.after(async |c| {
        AuthClient::new(c.channel()).auth_disable(c.with_token(pb::AuthDisableRequest {})).await?;
        c.token.take();
        delete_root(c).await
    })
}

pub(crate) fn users() -> Vec<Row> {
    vec![
        Row::new("auth: add and delete a user and a role", async |c| {
            add_root(c.clone()).await?;
            delete_root(c).await
        }),
        logged_in(Row::new("auth: log in", log_in)),
        logged_in(Row::new("auth: list users", async |c| {
            let request = c.with_token(pb::AuthUserListRequest {});
            let found = AuthClient::new(c.channel()).user_list(request).await?;
            expect(found.into_inner().users.len(), 1)
        })),
        logged_in(Row::new("auth: get with a token", async |c| {
            expect(c.kv().range(c.with_token(range("small", ""))).await?.into_inner().count, 1)
        })),
        logged_in(Row::new("auth: put with a token", async |c| {
            Ok(c.kv().put(c.with_token(put(&c, "small", 100))).await.map(drop)?)
        })),
    ]
}

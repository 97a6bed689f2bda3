//! Alarms that an operator raises.

use crate::protocols::on_both_protocols;
use crate::support::{Cluster, get, put, refusal, until};
use roadstead::config::Protocol;
use roadstead_proto::etcdserverpb::{
    self as pb, AlarmType, alarm_request::AlarmAction, maintenance_client::MaintenanceClient,
};

/// Goal: an alarm holds on all members, until it is disarmed.
async fn alarms_refuse_requests_until_they_are_disarmed(protocol: Protocol) {
    let mut cluster = Cluster::of(protocol).await;
    let (asked, other) = (cluster.ids()[0], cluster.ids()[1]);
    let mut maintenance = MaintenanceClient::new(cluster.channel(asked).await);
    let mut ask = async |action: AlarmAction, kind: AlarmType| {
        let request = pb::AlarmRequest { action: action.into(), member_id: 9, alarm: kind.into() };
        let alarms = maintenance.alarm(request).await.unwrap().into_inner().alarms;
        alarms.iter().map(|it| (it.member_id, it.alarm())).collect::<Vec<_>>()
    };
    let mut kv = cluster.kv(asked).await;
    let full = [(9, AlarmType::Nospace)];
    assert_eq!(ask(AlarmAction::Activate, AlarmType::Nospace).await, full);
    let refused = refusal(kv.put(put("a", "1")).await);
    assert_eq!(refused, "ResourceExhausted etcdserver: mvcc: database space exceeded");
    kv.range(get("a")).await.unwrap();
    assert_eq!(ask(AlarmAction::Get, AlarmType::None).await, full);
    assert_eq!(ask(AlarmAction::Get, AlarmType::Corrupt).await, []);
    assert_eq!(ask(AlarmAction::Deactivate, AlarmType::Nospace).await, full);
    assert_eq!(ask(AlarmAction::Deactivate, AlarmType::Nospace).await, []);
    kv.put(put("a", "1")).await.unwrap();

    ask(AlarmAction::Activate, AlarmType::Corrupt).await;
    let corrupt = "DataLoss etcdserver: corrupt cluster";
    assert_eq!(refusal(cluster.kv(other).await.range(get("a")).await), corrupt);
    cluster.stop_node(other).await;
    cluster.start_node(other).await;
    until("the alarm after a restart", || async {
        (refusal(cluster.kv(other).await.range(get("a")).await) == corrupt).then_some(())
    })
    .await;
    cluster.shutdown().await;
}

on_both_protocols! {
    alarms_refuse_requests_until_they_are_disarmed,
}

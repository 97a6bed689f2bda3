//! Raises the default group's `NOSPACE` alarm once it exceeds its storage quota.

use super::{alarms::Alarms, asked::Asked, groups::Groups, settings::Settings};
use roadstead_env::rt::time::sleep;
use roadstead_kv::{Alarm, AlarmRequest, NodeRequest, Request};
use roadstead_spec::GroupId;
use std::{sync::Arc, time::Duration};
use tonic::Status;

/// The quota can be exceeded by what is written in this time.
const INTERVAL: Duration = Duration::from_millis(500);

/// Starts the task. It ends with the node.
pub(super) fn start(groups: &Arc<Groups>, settings: Settings) {
    let Ok(group) = groups.default_group() else { return };
    let shared = Arc::downgrade(groups);
    roadstead_env::rt::spawn(async move {
        // So that an idle group is not queried.
        let mut checked = None;
        while let Some(groups) = shared.upgrade() {
            if let Some(quota) = settings.quota_bytes(&groups.handle)
                && let Ok(status) = groups.replicas().status(group).await
                && groups.leads(&status)
                && checked != Some((status.applied, quota))
                && check_quota(&groups, settings, group, quota).await.is_ok()
            {
                checked = Some((status.applied, quota));
            }
            drop(groups);
            sleep(INTERVAL).await;
        }
    });
}

/// As in etcd, the alarm stays until an operator ends it.
async fn check_quota(
    groups: &Groups,
    settings: Settings,
    group: GroupId,
    quota: u64,
) -> Result<(), Status> {
    let asked = &Asked::by_this_node();
    let bytes: u64 = groups.node_query(asked, group, &NodeRequest::Size, true).await?;
    if bytes <= quota || !Alarms::of(groups).all(asked).await.is_empty() {
        return Ok(());
    }
    let setting = match settings {
        Settings::Flags { .. } => "--quota-backend-bytes",
        Settings::Cluster => "the quota of `roadstead cluster set --quota`",
    };
    tracing::error!(
        bytes,
        quota,
        "alarm NOSPACE: keys and history exceed {setting}; compact the history (delete keys \
         first if needed), then run `etcdctl alarm disarm`"
    );
    let alarm = Request::Alarm(AlarmRequest::Activate(Alarm::NoSpace(groups.member_id())));
    groups.write(asked, group, &alarm).await.map(drop)
}

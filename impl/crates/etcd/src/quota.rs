//! Raises the default group's `NOSPACE` alarm once it exceeds its storage quota.

use super::{Etcd, asked::Asked};
use roadstead_kv::{Alarm, AlarmRequest, NodeRequest, Request};
use roadstead_rt::time::sleep;
use roadstead_spec::GroupId;
use std::{sync::Arc, time::Duration};
use tonic::Status;

/// The quota can be exceeded by what is written in this time.
const INTERVAL: Duration = Duration::from_millis(500);

/// Starts the task. It ends with the node.
pub(super) fn start(etcd: &Etcd) {
    let Ok(group) = etcd.0.default_group() else { return };
    let shared = Arc::downgrade(&etcd.0);
    roadstead_rt::spawn(async move {
        // So that an idle group is not queried.
        let mut checked = None;
        while let Some(etcd) = shared.upgrade().map(Etcd) {
            if let Some(quota) = etcd.quota_bytes()
                && let Ok(status) = etcd.0.status(group).await
                && etcd.leads(&status)
                && checked != Some((status.applied, quota))
                && etcd.check_quota(group, quota).await.is_ok()
            {
                checked = Some((status.applied, quota));
            }
            drop(etcd);
            sleep(INTERVAL).await;
        }
    });
}

impl Etcd {
    /// As in etcd, the alarm stays until an operator ends it.
    async fn check_quota(&self, group: GroupId, quota: u64) -> Result<(), Status> {
        let asked = &Asked::by_this_node();
        let bytes: u64 = self.0.node_query(asked, group, &NodeRequest::Size, true).await?;
        if bytes <= quota || !self.alarms(asked).await.is_empty() {
            return Ok(());
        }
        let setting = match self.0.published {
            Some(_) => "--quota-backend-bytes",
            None => "the quota of `roadstead cluster set --quota`",
        };
        tracing::error!(
            bytes,
            quota,
            "alarm NOSPACE: keys and history exceed {setting}; compact the history (delete keys \
             first if needed), then run `etcdctl alarm disarm`"
        );
        let alarm = Request::Alarm(AlarmRequest::Activate(Alarm::NoSpace(self.0.member_id)));
        self.0.write(asked, group, &alarm).await.map(drop)
    }
}

//! Raises and disarms alarms, and exceeds the quota.

use super::{
    Etcd,
    conditions::disk_was_full,
    connection::{Session, rpc},
    error::Error,
    pause, pick,
    requests::{delete, only, put, read},
};
use crate::sim::{
    tally::Check,
    workload::{check, now, retry, think},
};
use roadstead_proto::etcdserverpb::{
    self as pb, AlarmMember, AlarmType, alarm_request::AlarmAction, kv_client::KvClient,
    maintenance_client::MaintenanceClient,
};

/// More than a run with small values writes.
pub(super) const QUOTA_BYTES: usize = 100 << 10;

impl Session<'_> {
    pub(super) async fn alarm(
        &mut self,
        action: AlarmAction,
        alarm: AlarmMember,
    ) -> Result<Vec<AlarmMember>, Error> {
        let request = pb::AlarmRequest {
            action: action.into(),
            member_id: alarm.member_id,
            alarm: alarm.alarm,
        };
        Ok(rpc!(self, MaintenanceClient::alarm(request)).await?.alarms)
    }

    /// As `etcdctl alarm disarm` does.
    pub(super) async fn disarm(&mut self) -> Option<()> {
        if self.etcd.had_alarm.get() {
            for alarm in self.alarm(AlarmAction::Get, AlarmMember::default()).await.ok()? {
                self.alarm(AlarmAction::Deactivate, alarm).await.ok()?;
            }
        }
        Some(())
    }
}

impl Etcd {
    pub(super) async fn raise_alarms(&self) {
        // Whether no activation can still take effect.
        let (mut session, mut is_certain) = (self.session(), true);
        self.await_start().await;
        while think(3_000).await {
            let kind = pick(&[AlarmType::Nospace, AlarmType::Corrupt]);
            let alarm = AlarmMember { member_id: 100 + self.unique() as u64, alarm: kind.into() };
            self.had_alarm.set(true);
            match session.alarm(AlarmAction::Activate, alarm).await {
                Ok(raised) => {
                    check(Check::EtcdAlarm, raised == [alarm], || {
                        format!("{alarm:?} raises {raised:?}")
                    });
                    self.check_alarm(Some(alarm), is_certain).await;
                }
                Err(_) => is_certain = false,
            }
            retry(async || session.alarm(AlarmAction::Deactivate, alarm).await.ok()).await;
            self.check_alarm(None, is_certain).await;
        }
    }

    async fn check_alarm(&self, alarm: Option<AlarmMember>, is_only_one: bool) {
        let (mut session, space, begun) = (self.session(), &self.space, now());
        let expected = match alarm.unwrap_or_default().alarm() {
            AlarmType::None => [None; 2],
            AlarmType::Nospace => [Some(Error::NoSpace), None],
            AlarmType::Corrupt => [Some(Error::Corrupt); 2],
        };
        let key = space.key(0);
        let requests = [put(&key, self.value(), 0), pick(&[read(only(&key)), delete(only(&key))])];
        for (request, expected) in requests.into_iter().zip(expected) {
            let error = session.send(space, request).await.err();
            let is_alarm = matches!(error, Some(Error::NoSpace | Error::Corrupt));
            if error.is_none() || (is_alarm && is_only_one && !disk_was_full()) {
                check(Check::EtcdAlarm, error == expected, || format!("{error:?} with {alarm:?}"));
            }
        }
        if self.is_calm(begun) {
            // These read the local replicas.
            pause(300).await;
            if let Ok(listed) = session.alarm(AlarmAction::Get, AlarmMember::default()).await
                && let Ok(is_healthy) = session.is_healthy().await
                && self.is_calm(begun)
                && is_only_one
            {
                check(
                    Check::EtcdAlarm,
                    listed == alarm.as_slice() && is_healthy == alarm.is_none(),
                    || {
                        format!(
                            "with {alarm:?}, {listed:?} are listed, and healthy is {is_healthy}"
                        )
                    },
                );
            }
        }
    }

    /// Fills the default group until it refuses puts, and recovers as an operator would.
    pub(super) async fn exceed_quota(&self) {
        let (mut session, space) = (self.session(), &self.space);
        let (ballast, key) = (space.key("ballast"), space.key(0));
        self.had_alarm.set(true);
        retry(async || {
            let result = session.send(space, put(&ballast, vec![0; QUOTA_BYTES].into(), 0)).await;
            matches!(result, Ok(_) | Err(Error::NoSpace)).then_some(())
        })
        .await;
        retry(async || session.put(space, &key, 0).await.err().filter(|it| *it == Error::NoSpace))
            .await;
        retry(async || {
            let revision = session.send(space, delete(only(&ballast))).await.ok()?.0.revision;
            let request = pb::CompactionRequest { revision, physical: true };
            let _ = rpc!(session, KvClient::compact(request), Error::Compacted).await;
            session.disarm().await?;
            pause(600).await;
            session.put(space, &key, 0).await.ok()
        })
        .await;
    }
}

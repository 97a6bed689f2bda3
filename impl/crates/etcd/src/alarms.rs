//! Serves etcd's `Alarm` method. Alarms raised by an operator are replicated in the groups; this
//! node's own alarms last as long as their cause. A tenant sees only the alarms in its group.

use super::{
    asked::Asked,
    groups::{Answered, Groups},
    permission::{is_root, is_user},
};
use roadstead_api::types::Alarm as NodeAlarm;
use roadstead_kv as kv;
use roadstead_kv::{Alarm, AlarmRequest, Request};
use roadstead_proto::etcdserverpb::{self as pb, AlarmType, alarm_request::AlarmAction};
use std::collections::BTreeSet;
use tonic::{Code, Status};

/// The alarms that the clients of some groups see.
pub(super) struct Alarms<'a> {
    groups: &'a Groups,
}

impl<'a> Alarms<'a> {
    pub(super) const fn of(groups: &'a Groups) -> Self {
        Self { groups }
    }

    /// The method `Alarm`.
    pub(super) async fn serve(
        &self,
        asked: &Asked,
        request: pb::AlarmRequest,
    ) -> Result<pb::AlarmResponse, Status> {
        match request.action() {
            AlarmAction::Get => is_user(self.groups, asked).await?,
            AlarmAction::Activate | AlarmAction::Deactivate => is_root(self.groups, asked).await?,
        }
        let named = match request.alarm() {
            AlarmType::None => None,
            AlarmType::Nospace => Some(Alarm::NoSpace(request.member_id)),
            AlarmType::Corrupt => Some(Alarm::Corrupt(request.member_id)),
        };
        let mut alarms = match (request.action(), named) {
            (AlarmAction::Get, _) => self.all(asked).await,
            (_, None) => Vec::new(),
            (AlarmAction::Activate, Some(alarm)) => {
                self.change(asked, AlarmRequest::Activate(alarm)).await?
            }
            (AlarmAction::Deactivate, Some(alarm)) => {
                self.change(asked, AlarmRequest::Deactivate(alarm)).await?
            }
        };
        alarms.retain(|alarm| named.is_none() || alarm.alarm == request.alarm);
        let group = self.groups.group_of(asked)?;
        let (revision, from) = match self.groups.revision(asked, group, true).await {
            // The group may have stopped for one of them.
            Err(status) if status.code() == Code::Unavailable && !alarms.is_empty() => {
                (0, self.groups.answerer(group, 0))
            }
            answered => answered?,
        };
        Ok(pb::AlarmResponse { header: from.header(revision), alarms })
    }

    /// The alarms that this node knows of. It answers without a quorum, too.
    pub(super) async fn all(&self, asked: &Asked) -> Vec<pb::AlarmMember> {
        let known = self.node_alarms().await.into_iter().filter_map(|it| match &*it.kind {
            NodeAlarm::CORRUPT => Some(Alarm::Corrupt(it.node.into())),
            NodeAlarm::NO_SPACE => Some(Alarm::NoSpace(it.node.into())),
            _ => None,
        });
        self.alarms_with(asked, known.collect()).await
    }

    /// The names of those that make this node unhealthy. Another member's corruption does not: a
    /// load balancer would take all members out.
    pub(super) async fn own(&self, asked: &Asked) -> Vec<String> {
        let (mut names, mut of_etcd) = (Vec::new(), BTreeSet::new());
        let own = self.node_alarms().await.into_iter();
        for alarm in own.filter(|it| u64::from(it.node) == self.groups.member_id()) {
            match &*alarm.kind {
                // It is about the past: the member serves again.
                NodeAlarm::SET_ASIDE => {}
                NodeAlarm::NO_SPACE => of_etcd.extend([Alarm::NoSpace(self.groups.member_id())]),
                kind => names.push(kind.to_uppercase()),
            }
        }
        let others = self.alarms_with(asked, of_etcd).await.into_iter();
        names.extend(others.map(|alarm| alarm.alarm().as_str_name().to_owned()));
        names
    }

    async fn node_alarms(&self) -> Vec<NodeAlarm> {
        if self.groups.is_tenant() { Vec::new() } else { self.groups.handle.alarms().await }
    }

    /// These, and those that an operator has raised.
    async fn alarms_with(
        &self,
        asked: &Asked,
        mut alarms: BTreeSet<Alarm>,
    ) -> Vec<pb::AlarmMember> {
        let list = Request::Alarm(AlarmRequest::List);
        if let Ok(group) = self.groups.group_of(asked) {
            let answered = self.groups.query(&asked.by_node(), group, &list, true).await;
            alarms.extend(answered.and_then(listed).unwrap_or_default());
        }
        alarms.into_iter().map(described).collect()
    }

    async fn change(
        &self,
        asked: &Asked,
        request: AlarmRequest,
    ) -> Result<Vec<pb::AlarmMember>, Status> {
        let answered = self
            .groups
            .write(asked, self.groups.group_of(asked)?, &Request::Alarm(request))
            .await?;
        Ok(listed(answered)?.into_iter().map(described).collect())
    }
}

fn listed(answered: Answered) -> Result<Vec<Alarm>, Status> {
    match answered.response()? {
        kv::Response::Alarm(response) => Ok(response.alarms),
        _ => Err(answered.foreign()),
    }
}

fn described(alarm: Alarm) -> pb::AlarmMember {
    let (member_id, kind) = match alarm {
        Alarm::NoSpace(member) => (member, AlarmType::Nospace),
        Alarm::Corrupt(member) => (member, AlarmType::Corrupt),
    };
    pb::AlarmMember { member_id, alarm: kind.into() }
}

//! Lets the etcd API compare its routes with those of the peers, and raise the alarm `routes`. The
//! event loop does not interpret routes.

use super::survey::Question;
use crate::Internal;
use bytes::Bytes;
use roadstead_base::{
    api_types::Alarm,
    response::{Rejection, Response},
};
use roadstead_rt::time::Instant;
use roadstead_spec::NodeId;
use std::sync::{Mutex, MutexGuard, PoisonError};
use tokio::sync::Notify;

/// Written by the etcd API, and read by the event loop.
#[derive(Debug, Default)]
pub struct RouteBoard {
    posted: Mutex<Posted>,
    /// Notified when a peer connects. Its routes change only with a restart.
    pub linked: Notify,
}

#[derive(Debug, Default)]
struct Posted {
    /// Empty on a node without the etcd API.
    report: Bytes,
    alarm: Option<(Instant, String)>,
}

/// A peer's response to the survey of its routes.
#[derive(Debug)]
#[non_exhaustive]
pub enum PeerRoutes {
    /// What it has passed to [`RouteBoard::set_report`].
    Report(Bytes),
    /// It is not connected.
    NotAsked,
    /// No response came in time.
    Unanswered,
}

impl RouteBoard {
    fn lock(&self) -> MutexGuard<'_, Posted> {
        self.posted.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Sets what peers are told.
    pub fn set_report(&self, report: Bytes) {
        self.lock().report = report;
    }

    /// Raises, updates or ends the alarm, and logs each change.
    pub fn set_alarm(&self, reason: Option<String>) {
        let alarm = &mut self.lock().alarm;
        if alarm.as_ref().map(|(_, before)| before) == reason.as_ref() {
            return;
        }
        match &reason {
            Some(reason) => tracing::error!("alarm {}: {reason}", Alarm::ROUTES),
            None => tracing::info!(
                "the `routes` alarm is cleared: this node no longer rejects keys because of \
                 changed or conflicting key routes"
            ),
        }
        let since = alarm.as_ref().map_or_else(Instant::now, |(since, _)| *since);
        *alarm = reason.map(|reason| (since, reason));
    }

    pub(crate) fn report(&self) -> Bytes {
        self.lock().report.clone()
    }

    pub(crate) fn alarm(&self, node: NodeId) -> Option<Alarm> {
        let (since, reason) = self.lock().alarm.clone()?;
        let mut alarm = Alarm::new(Alarm::ROUTES, node.0);
        (alarm.seconds, alarm.reason) = (since.elapsed().as_secs_f64(), reason);
        Some(alarm)
    }
}

impl<'a> Internal<'a> {
    /// This node's routes, as the event loop reports them.
    pub fn route_board(self) -> &'a RouteBoard {
        &self.0.routes
    }

    /// Asks a peer for its routes.
    pub async fn peer_routes(self, peer: NodeId) -> PeerRoutes {
        match self.0.survey_peer(peer, Question::Routes).await {
            Response::Answered { answer, .. } => PeerRoutes::Report(answer),
            Response::Rejected(Rejection::NoSuchGroup) => PeerRoutes::NotAsked,
            _ => PeerRoutes::Unanswered,
        }
    }
}

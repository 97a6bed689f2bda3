//! Raises the alarm for stalled flushes.

use parking_lot::Mutex;
use roadstead_api::types::Alarm;
use roadstead_env::{
    Worker,
    engine::Engine,
    worker::{Joined, Repeating},
};
use roadstead_spec::NodeId;
use std::{io, sync::Arc, time::Duration};

/// A flush takes less than a second, but may have to wait for a compaction.
const FLUSH_WAIT_MAX: Duration = Duration::from_secs(30);
const LOOK_EVERY: Duration = Duration::from_secs(1);

/// Asks the databases how long data waits for its flush, which the event loop must not do. Dropping
/// it ends the thread, and frees the databases.
pub(crate) struct FlushWatch {
    alarm: Arc<Mutex<Option<Alarm>>>,
    _running: (Repeating, Joined),
}

impl FlushWatch {
    /// `databases`: that of the log, and that of the states.
    pub(crate) fn spawn(node: NodeId, databases: [Arc<dyn Engine>; 2]) -> io::Result<Self> {
        let (alarm, mut was_raised) = (Arc::new(Mutex::new(None)), false);
        let shown = Arc::clone(&alarm);
        let (stop, worker) = Worker::repeat("flushes", move || {
            let alarm = look(node, &databases);
            match &alarm {
                Some(Alarm { kind, reason, .. }) if !was_raised => {
                    tracing::error!(%node, "alarm {kind}: {reason}");
                }
                None if was_raised => {
                    tracing::info!(%node, "the databases are flushing to disk again")
                }
                _ => {}
            }
            was_raised = alarm.is_some();
            *shown.lock() = alarm;
            LOOK_EVERY
        })?;
        Ok(Self { alarm, _running: (stop, worker.joined()) })
    }

    pub(crate) fn alarm(&self) -> Option<Alarm> {
        self.alarm.lock().clone()
    }
}

fn look(node: NodeId, databases: &[Arc<dyn Engine>; 2]) -> Option<Alarm> {
    let waits = databases.iter().map(|database| database.flush_wait());
    let (waited, name) = waits.zip(["log", "state"]).max()?;
    let reason = format!(
        "the {name} database has not flushed for {} s; writes on this node will stall once its \
         write buffers are full; check the disk and the node's log, and restart the node if the \
         disk is healthy (no acknowledged writes are lost)",
        waited.as_secs()
    );
    let seconds = waited.checked_sub(FLUSH_WAIT_MAX)?.as_secs_f64();
    let mut alarm = Alarm::new(Alarm::FLUSH_STALLED, node.0);
    (alarm.seconds, alarm.reason) = (seconds, reason);
    Some(alarm)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::{assert_says, run, scripted, stepped, until};
    use bytes::Bytes;
    use roadstead_env::engine::{Batch, Durability, EngineError, Read, Space, Visit};
    use std::ops::Range;

    /// An empty database whose flush has waited for so many seconds.
    #[derive(Debug)]
    struct Stalled(u64);

    impl Read for Stalled {
        fn get(&self, _: Space, _: &[u8]) -> Result<Option<Bytes>, EngineError> {
            Ok(None)
        }

        fn scan(&self, _: Space, _: Range<&[u8]>, _: Visit<'_>) -> Result<(), EngineError> {
            Ok(())
        }

        fn scan_back(&self, _: Space, _: Range<&[u8]>, _: Visit<'_>) -> Result<(), EngineError> {
            Ok(())
        }
    }

    impl Engine for Stalled {
        fn commit(&self, _: Batch, _: Durability) -> Result<(), EngineError> {
            Ok(())
        }

        fn sync(&self) -> Result<(), EngineError> {
            Ok(())
        }

        fn flush_wait(&self) -> Duration {
            Duration::from_secs(self.0)
        }

        fn snapshot(&self) -> Box<dyn Read + Send + Sync> {
            Box::new(Self(0))
        }
    }

    #[test]
    fn a_stalled_flush_raises_an_alarm() {
        run(async {
            let databases =
                |waits: [u64; 2]| waits.map(|it| Arc::new(Stalled(it)) as Arc<dyn Engine>);
            assert!(look(NodeId(1), &databases([29, 0])).is_none());
            let stalled = databases([31, 42]);
            drop(FlushWatch::spawn(NodeId(1), stalled.clone()));
            assert_eq!(Arc::strong_count(&stalled[0]), 1);

            let mut node = stepped(&[]).await;
            node.data_dir.flushes = FlushWatch::spawn(NodeId(1), stalled).ok();
            let node = scripted(move |command| node.command(command));
            until(async || !node.alarms().await.is_empty()).await;
            let alarm = node.alarms().await.remove(0);
            assert_eq!(alarm.seconds, 12.0);
            assert_says(alarm.reason, "the state database has not flushed for 42 s");
        });
    }
}

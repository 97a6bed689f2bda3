//! Dumps a node's last trace records to a file when something is wrong with it, see
//! [`roadstead_shard::trace`].

use super::EventLoop;
use roadstead_applier::panic_text;
use roadstead_shard::trace::{Dump, Dumps};
use std::panic::{AssertUnwindSafe, catch_unwind, resume_unwind};

impl EventLoop {
    /// Does a part of the loop. A panic in it ends the node, but not before what led to it is in a
    /// file.
    ///
    /// Unwind safety: after a panic nothing of the loop is used but the records that are whole, and
    /// the unwinding goes on.
    pub(crate) fn guarded(&mut self, part: impl FnOnce(&mut Self)) {
        let Err(panic) = catch_unwind(AssertUnwindSafe(|| part(self))) else { return };
        let reason = format!("the node's thread panicked: {}", panic_text(&*panic));
        let (records, dump) = self.shard.last_records(reason);
        self.write_trace(&records);
        if let (Some(dumps), Some(dump)) = (&self.dumps, dump) {
            write(dumps, &dump); // here and now: the process may end with this thread
        }
        resume_unwind(panic)
    }

    /// A group has failed; the loop goes on, and does not wait for the disk.
    pub(crate) fn keep(&self, dump: Dump) {
        let Some(dumps) = self.dumps.clone() else { return };
        let reason = dump.reason.clone();
        if !self.readers.background.run_before_the_end(move || write(&dumps, &dump)) {
            tracing::error!(
                %reason,
                "skipped the diagnostic trace dump: the disk queue is full"
            );
        }
    }
}

fn write(dumps: &Dumps, dump: &Dump) {
    match dumps.write(dump) {
        Ok(path) => {
            tracing::error!(
                path = %path.display(),
                reason = %dump.reason,
                "wrote a diagnostic trace dump of recent events; keep the file for a bug report"
            )
        }
        Err(error) => {
            tracing::error!(%error, reason = %dump.reason, "failed to write the diagnostic trace dump")
        }
    }
}

//! The threads on which databases are called. Nothing can end a call that hangs, so a new thread
//! takes the place of its own.

use crate::background::{BackgroundJob, Returned, SLICE};
use roadstead_env::{
    Worker,
    channel::{self, Receiver, Sender},
};
use std::sync::Arc;

type Report = Arc<dyn Fn(Returned) + Send + Sync>;

/// They are started when they are needed, and end when this is dropped.
pub(crate) struct Threads {
    sender: Sender<BackgroundJob>,
    jobs: Receiver<BackgroundJob>,
    report: Report,
    started: usize,
}

impl Threads {
    pub(crate) fn new(report: impl Fn(Returned) + Send + Sync + 'static) -> Self {
        let (sender, jobs) = channel::unbounded();
        Self { sender, jobs, report: Arc::new(report), started: 0 }
    }

    /// `needed`: the jobs that run or wait, this one included, and all that were ever given up.
    pub(crate) fn run(&mut self, job: BackgroundJob, needed: usize) {
        if self.started < needed {
            let (jobs, report) = (self.jobs.clone(), Arc::clone(&self.report));
            match Worker::spawn("databases", move || work(jobs, &report)) {
                Ok(_) => self.started += 1,
                Err(error) => tracing::warn!(%error, "failed to spawn a database worker thread"),
            }
        }
        let _ = self.sender.send(job); // `jobs` keeps the receiver
    }
}

fn work(jobs: Receiver<BackgroundJob>, report: &Report) {
    for job in jobs {
        let (pulse, returned) = (job.pulse(), job.run(SLICE));
        if !pulse.is_some_and(|it| it.claim()) {
            return;
        }
        report(returned);
    }
}

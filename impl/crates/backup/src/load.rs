//! Loads a plan into its groups: closes all of them, then sends each the pieces that it lacks.
//! Every step may be repeated, by this process or by another one.

use super::{Error, Plan};
use bytes::Bytes;
use roadstead_base::restore::{Begin, Message, Progress};
use std::{sync::Arc, time::Duration};
use tokio::{
    sync::mpsc,
    time::{Instant, sleep},
};

/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(100);

/// Why a step has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// It may work later: a leader is missing, or an answer.
    #[error("{0}")]
    Transient(String),
    /// It will not.
    #[error("{0}")]
    Final(String),
    /// The caller is no operator, or a node runs a release without restores.
    #[error("{0}")]
    Unsupported(String),
}

/// The way to a group that is restored.
pub trait Target {
    /// Its id.
    fn group(&self) -> i32;
    /// Has the group's nodes propose the beginning, once.
    fn begin(&self, begin: &Begin) -> impl Future<Output = Result<Progress, Fault>>;
    /// Replicates a piece, and returns the answer.
    fn write(&self, piece: Bytes) -> impl Future<Output = Result<Progress, Fault>>;
}

/// Repeats a step while its faults are transient, for so long.
pub async fn persist<T>(
    time: Duration,
    mut step: impl AsyncFnMut() -> Result<T, Fault>,
) -> Result<T, Fault> {
    let begun = Instant::now();
    loop {
        match step().await {
            Err(Fault::Transient(_)) if begun.elapsed() < time => sleep(PAUSE).await,
            outcome => return outcome,
        }
    }
}

impl Plan {
    /// Closes the group of each part, unless `progress` says that this has happened. They are
    /// closed before any is loaded: users that come with the first would forbid the rest.
    pub async fn close(
        &self,
        targets: &[impl Target],
        progress: &mut [Progress],
        time: Duration,
    ) -> Result<(), Fault> {
        for ((target, progress), chain) in targets.iter().zip(progress).zip(&self.chains) {
            while matches!(progress, Progress::NotBegun | Progress::Clearing) {
                let begin = async || match target.begin(&chain.begin).await? {
                    Progress::NotBegun => Err(Fault::Transient(format!(
                        "group {}: too few members have begun the restore",
                        target.group()
                    ))),
                    further => Ok(further),
                };
                *progress = persist(time, begin).await?;
            }
            if *progress == Progress::InUse {
                return Err(Fault::Final(format!(
                    "group {} holds other data already; restore into a new group that nobody uses \
                     yet",
                    target.group()
                )));
            }
        }
        Ok(())
    }

    /// Sends the pieces to groups that are closed. Each may take `time`; `step` is called behind it.
    pub async fn load(
        self: &Arc<Self>,
        targets: &[impl Target],
        progress: &mut [Progress],
        time: Duration,
        mut step: impl FnMut(),
    ) -> Result<(), Fault> {
        let unread = |error: Error| Fault::Final(format!("the file cannot be read again: {error}"));
        let mut pieces = self.read_ahead().map_err(|error| unread(error.into()))?;
        let mut sent = vec![0; targets.len()];
        while let Some(piece) = pieces.recv().await {
            let (part, body) = piece.map_err(unread)?;
            let (chain, target, number) = (&self.chains[part], &targets[part], sent[part]);
            sent[part] += 1;
            if progress[part] == Progress::Loading(number) {
                let next = chain.next.get(number as usize).copied().unwrap_or_default();
                let piece = Message::Piece { id: chain.begin.id(), next, body }.encode();
                progress[part] = persist(time, async || target.write(piece.clone()).await).await?;
            }
            match progress[part] {
                Progress::Done | Progress::Changed => step(),
                Progress::Loading(has) if has > number => step(),
                Progress::Loading(_) => {
                    return Err(Fault::Final("the file has changed meanwhile".to_owned()));
                }
                _ => {
                    return Err(Fault::Final(format!(
                        "group {}: another restore has taken its place",
                        target.group()
                    )));
                }
            }
        }
        let is_whole = progress.iter().all(|it| matches!(it, Progress::Done | Progress::Changed));
        is_whole.then_some(()).ok_or_else(|| unread(Error::Cut))
    }

    /// The file is read on a thread, while the piece before is replicated.
    fn read_ahead(
        self: &Arc<Self>,
    ) -> std::io::Result<mpsc::Receiver<Result<(usize, Bytes), Error>>> {
        let (plan, (sender, pieces)) = (Arc::clone(self), mpsc::channel(2));
        std::thread::Builder::new().name("restore".to_owned()).spawn(move || {
            // Nobody hears this error: the receiver has gone.
            let mut emit =
                |part, body| sender.blocking_send(Ok((part, body))).map_err(|_| Error::Cut);
            if let Err(error) = plan.pieces(&mut emit) {
                let _ = sender.blocking_send(Err(error));
            }
        })?;
        Ok(pieces)
    }
}

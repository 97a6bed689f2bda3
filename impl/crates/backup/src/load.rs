//! Loads a plan into its groups: closes all of them, then sends each the pieces that it lacks.
//! Every step may be repeated, by this process or by another one.

use super::{Error, Plan};
use bytes::Bytes;
use futures_util::future::join_all;
use roadstead_base::restore::{Begin, Hash, Message, Progress};
use roadstead_env::{
    Worker,
    rt::{
        time::{Instant, sleep},
        worker::blocking_send,
    },
};
use std::{sync::Arc, time::Duration};
use tokio::sync::mpsc;

/// Time between two attempts.
const PAUSE: Duration = Duration::from_millis(100);
/// Pieces that are sent together, so that members apply one while the next is replicated.
const PIECES_AT_ONCE: usize = 4;

/// Why a step has failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Fault {
    /// It may work later: a leader is missing, or an answer.
    #[error("{0}")]
    Transient(String),
    /// It will not.
    #[error("{0}")]
    Final(String),
    /// The caller is no operator, or the group cannot be closed, as beside a NuRaft server.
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

/// Closes and clears an unused group.
pub(super) async fn close(
    target: &impl Target,
    begin: &Begin,
    progress: &mut Progress,
    time: Duration,
) -> Result<(), Fault> {
    let group = target.group();
    while matches!(progress, Progress::NotBegun | Progress::Clearing) {
        let begin = async || match target.begin(begin).await? {
            Progress::NotBegun => Err(Fault::Transient(format!(
                "group {group}: too few members have approved the restore; in a PBFT group, the \
                 operators of three members must run this command"
            ))),
            further => Ok(further),
        };
        *progress = persist(time, begin).await?;
    }
    if *progress == Progress::InUse {
        return Err(Fault::Final(format!(
            "group {group} already contains other data; `roadstead backup restore --in-place` \
             replaces it"
        )));
    }
    Ok(())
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
            close(target, &chain.begin, progress, time).await?;
        }
        Ok(())
    }

    /// Sends the pieces to groups that are closed. Each may take `time`; `step` is called behind it.
    pub async fn load(
        self: &Arc<Self>,
        targets: &[impl Target],
        progress: &mut [Progress],
        time: Duration,
        step: impl FnMut(),
    ) -> Result<(), Fault> {
        self.load_ending_with(None, targets, progress, time, step).await
    }

    /// The part `last` opens only when all others are open.
    pub(super) async fn load_ending_with(
        self: &Arc<Self>,
        last: Option<usize>,
        targets: &[impl Target],
        progress: &mut [Progress],
        time: Duration,
        mut step: impl FnMut(),
    ) -> Result<(), Fault> {
        let must_wait = |it: &Piece| {
            last == Some(it.part) && it.number + 1 == self.chains[it.part].next.len() as u64
        };
        let unread =
            |error: Error| Fault::Final(format!("failed to reread the backup file: {error}"));
        let mut pieces = self.read_ahead(last).map_err(|error| unread(error.into()))?;
        let mut read = Vec::new();
        while pieces.recv_many(&mut read, PIECES_AT_ONCE).await > 0 {
            let together = read.drain(..).collect::<Result<Vec<_>, _>>().map_err(unread)?;
            let answers = join_all(together.iter().map(async |piece| {
                let progress = progress[piece.part];
                if !piece.is_lacking(progress) || must_wait(piece) {
                    return Ok(progress);
                }
                targets[piece.part].write(piece.message.clone()).await
            }));
            for (piece, answer) in together.iter().zip(answers.await) {
                piece.finish(answer, &targets[piece.part], &mut progress[piece.part], time).await?;
                step();
            }
        }
        let is_whole = progress.iter().all(|it| matches!(it, Progress::Done | Progress::Changed));
        is_whole.then_some(()).ok_or_else(|| unread(Error::Cut))
    }

    /// The file is read on a thread, while the pieces before are replicated.
    fn read_ahead(
        self: &Arc<Self>,
        last: Option<usize>,
    ) -> std::io::Result<mpsc::Receiver<Result<Piece, Error>>> {
        let (plan, (sender, pieces)) = (Arc::clone(self), mpsc::channel(PIECES_AT_ONCE));
        Worker::spawn("restore", move || {
            // Nobody hears this error: the receiver has gone.
            let send = |piece| blocking_send(&sender, Ok(piece)).map_err(|_| Error::Cut);
            let ids = Vec::from_iter(plan.chains.iter().map(|it| it.begin.id()));
            let (mut counts, mut held) = (vec![0; plan.chains.len()], None);
            let read = plan.commands(&mut |part, message| {
                let piece = Piece { id: ids[part], part, number: counts[part], message };
                counts[part] += 1;
                if last == Some(part) && counts[part] == plan.chains[part].next.len() as u64 {
                    held = Some(piece);
                    return Ok(());
                }
                send(piece)
            });
            if let Err(error) = read.and_then(|()| held.map_or(Ok(()), send)) {
                let _ = blocking_send(&sender, Err(error));
            }
        })?;
        Ok(pieces)
    }
}

struct Piece {
    id: Hash,
    part: usize,
    /// How many of its part come before it.
    number: u64,
    message: Bytes,
}

impl Piece {
    const fn is_lacking(&self, progress: Progress) -> bool {
        matches!(progress, Progress::Loading(has) if has <= self.number)
    }

    /// On a slow link, an attempt that timed out is often still being replicated, and a copy would
    /// queue behind it and time out too. An empty piece changes nothing, and returns the progress.
    async fn resend(&self, target: &impl Target) -> Result<Progress, Fault> {
        let empty = Message::Piece { id: self.id, next: Hash::default(), body: Bytes::new() };
        match target.write(empty.encode()).await? {
            progress if self.is_lacking(progress) => target.write(self.message.clone()).await,
            progress => Ok(progress),
        }
    }

    /// Takes the answer to the first attempt, when the group has all pieces before. A piece that
    /// was lost, or that overtook one of those, is sent again.
    async fn finish(
        &self,
        answer: Result<Progress, Fault>,
        target: &impl Target,
        progress: &mut Progress,
        time: Duration,
    ) -> Result<(), Fault> {
        match answer {
            Ok(reached) if !self.is_lacking(reached) => *progress = reached,
            Ok(_) | Err(Fault::Transient(_)) => {}
            Err(fault) => return Err(fault),
        }
        if self.is_lacking(*progress) {
            *progress = persist(time, async || self.resend(target).await).await?;
        }
        match *progress {
            now if self.is_lacking(now) => {
                Err(Fault::Final("the backup file changed during the restore".to_owned()))
            }
            Progress::Loading(_) | Progress::Done | Progress::Changed => Ok(()),
            _ => Err(Fault::Final(format!(
                "group {}: this restore was superseded by another restore of the same group",
                target.group()
            ))),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Source,
        file::{Header, Record, Writer},
    };
    use roadstead_base::restore::{Origin, link};
    use sha2::{Digest, Sha256};
    use std::cell::Cell;

    /// A group that takes only the next piece of its chain. Of three writes, one is slow and one
    /// is lost.
    #[derive(Default)]
    struct Unordered {
        /// Large pieces take effect only after their requests have timed out.
        has_slow_link: bool,
        wanted: Cell<Hash>,
        has: Cell<u64>,
        writes: Cell<u64>,
    }

    impl Target for Unordered {
        fn group(&self) -> i32 {
            1
        }

        async fn begin(&self, begin: &Begin) -> Result<Progress, Fault> {
            self.wanted.set(begin.first);
            Ok(Progress::Loading(0))
        }

        async fn write(&self, piece: Bytes) -> Result<Progress, Fault> {
            match self.writes.replace(self.writes.get() + 1) % 3 {
                0 => tokio::task::yield_now().await,
                1 => {}
                _ => return Err(Fault::Transient("lost".to_owned())),
            }
            let Some(Message::Piece { next, body, .. }) = Message::decode(&piece) else {
                panic!("no piece")
            };
            if link(&Sha256::digest(&body).into(), &next) == self.wanted.get() {
                self.wanted.set(next);
                self.has.set(self.has.get() + 1);
            }
            if self.has_slow_link && body.len() > 1_000 {
                return Err(Fault::Transient("timed out".to_owned()));
            }
            let is_done = self.wanted.get() == [0; 32];
            Ok(if is_done { Progress::Done } else { Progress::Loading(self.has.get()) })
        }
    }

    #[tokio::test]
    async fn a_load_survives_pieces_that_are_lost_reordered_or_slow() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let mut writer = Writer::new(&file).unwrap();
        let header = Header {
            group: 1,
            generation: 1,
            service: "other".to_owned(),
            protocol: "raft".to_owned(),
            members: vec![1],
            origin: Origin { incarnation: 9, genesis: String::new() },
            node: 1,
            applied: 5,
            saved_at: 7,
        };
        writer.record(&Record::Group(header)).unwrap();
        for key in 0..9 {
            writer.item(&[key], &vec![key; 600_000]).unwrap();
        }
        writer.end_group().unwrap();
        writer.finish().unwrap();

        let plan = Arc::new(Plan::new(Source::open(file.path(), true).unwrap(), 0).unwrap());
        for has_slow_link in [false, true] {
            let group = [Unordered { has_slow_link, ..Unordered::default() }];
            let (mut progress, mut steps, time) =
                ([Progress::NotBegun], 0, Duration::from_secs(60));
            plan.close(&group, &mut progress, time).await.unwrap();
            plan.load(&group, &mut progress, time, || steps += 1).await.unwrap();
            assert_eq!((progress, group[0].has.get(), steps), ([Progress::Done], 10, 10));
        }
    }
}

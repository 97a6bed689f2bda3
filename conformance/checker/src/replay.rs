//! Reads the streams of all nodes side by side, in an order in which every message is sent before
//! it is received, and lets the checker hear them.

use crate::{
    checker::{Build, Checker, Seat, seat},
    files::{self, BootFile, Unreadable},
    gaps::{self, Gaps},
    print,
    stream::{End, Next, Place, Stream},
    verdict::{Broken, Figures, Rejection, Verdict},
};
use indicatif::ProgressBar;
use roadstead_spec::{
    NodeId,
    trace::{Fact, PbftFact, Record, What},
};
use std::{
    collections::{BTreeMap, HashMap, HashSet, VecDeque},
    iter::successors,
    path::Path,
    time::Instant,
};

/// Records of one node that are heard before it is another node's turn: what was sent and not
/// received yet stays few.
const BURST: usize = 256;
/// Records of a group that a verdict tells.
const TIMELINE_MAX: usize = 6;

/// How to replay.
#[derive(Debug, Default)]
pub struct Options {
    /// Shows how far it is, in bytes.
    pub progress: Option<ProgressBar>,
    /// The functions that replay a step.
    pub build: Build,
}

/// Checks the traces of a folder.
///
/// # Errors
/// When they cannot be read. That the run is rejected is no error: see [`Verdict`].
pub fn replay(folder: &Path, options: &Options) -> Result<Verdict, Unreadable> {
    let (run, notes) = files::scan(folder)?;
    let begun = Instant::now();
    if let Some(progress) = &options.progress {
        progress.set_length(files::record_bytes(&run));
    }
    let mut replay = Replay {
        checker: Checker::new(run.keys().copied().collect()).deciding(options.build),
        figures: Figures {
            nodes: run.len(),
            boots: run.values().map(Vec::len).sum(),
            ..Figures::default()
        },
        gaps: Gaps::new(run.clone()),
        streams: run.into_iter().map(|(node, boots)| Stream::new(node, boots)).collect(),
        recent: HashMap::new(),
        notes,
    };
    let rejection = replay.run(options)?;
    let Replay { checker, mut figures, mut notes, streams, gaps, recent } = replay;
    figures.groups = recent.keys().map(|(_, group, _)| group).collect::<HashSet<_>>().len();
    figures.bytes = streams.iter().map(|stream| stream.bytes_read).sum();
    figures.seconds = begun.elapsed().as_secs_f64();
    (figures.steps, figures.recoveries) = (checker.steps, checker.recoveries);
    (figures.unwitnessed, figures.translated) = (checker.unwitnessed, checker.translated);
    notes.extend(gaps.warnings());
    if streams.iter().any(is_running) {
        notes.push("nodes are still running: their newest records are not checked".into());
    }
    if let count @ 1.. = figures.translated {
        notes.push(format!("{count} messages with the legacy header are not matched with a send"));
    }
    if figures.steps == 0 && rejection.is_none() {
        notes.push("the trace has no steps to check".into());
    }
    Ok(Verdict {
        conforms: rejection.is_none(),
        rejection,
        figures,
        groups: recent.iter().filter(|(_, it)| it.steps > 0).map(|(seat, _)| seat.1).collect(),
        notes,
        coverage: checker.coverage,
    })
}

fn is_running(stream: &Stream) -> bool {
    stream.boots.last().is_some_and(BootFile::has_grown)
}

/// What a rejection reports about one replica.
#[derive(Default)]
struct Recent {
    /// Where its last records are.
    places: VecDeque<Place>,
    /// Its steps so far, over all boots.
    steps: u64,
}

struct Replay {
    checker: Checker,
    streams: Vec<Stream>,
    recent: HashMap<Seat, Recent>,
    gaps: Gaps,
    figures: Figures,
    notes: Vec<String>,
}

/// What a burst came to.
enum Burst {
    /// It heard something.
    Heard,
    /// The node's records are over, or the next one waits for another node's.
    Idle,
    /// A rule is broken.
    Rejected(Rejection),
}

impl Replay {
    fn run(&mut self, options: &Options) -> Result<Option<Rejection>, Unreadable> {
        loop {
            let mut heard = false;
            for number in 0..self.streams.len() {
                match self.burst(number)? {
                    Burst::Heard => heard = true,
                    Burst::Idle => {}
                    Burst::Rejected(rejection) => return Ok(Some(rejection)),
                }
            }
            if let Some(progress) = &options.progress {
                progress.set_position(self.streams.iter().map(|stream| stream.bytes_read).sum());
            }
            if !heard {
                return self.conclude();
            }
        }
    }

    fn burst(&mut self, number: usize) -> Result<Burst, Unreadable> {
        for count in 0..BURST {
            let Some(stream) = self.streams.get_mut(number) else { return Ok(Burst::Idle) };
            match stream.peek()? {
                None => return Ok(if count == 0 { Burst::Idle } else { Burst::Heard }),
                Some(Next::Record(_, record)) if !self.checker.is_ready(record) => {
                    return Ok(if count == 0 { Burst::Idle } else { Burst::Heard });
                }
                Some(_) => {}
            }
            let rejection = match stream.take() {
                None => None,
                Some(Next::Record(place, record)) => self.hear(number, place, record),
                Some(Next::Over(end)) => self.over(number, end),
            };
            if let Some(rejection) = rejection {
                return Ok(Burst::Rejected(rejection));
            }
        }
        Ok(Burst::Heard)
    }

    fn hear(&mut self, number: usize, place: Place, record: Record) -> Option<Rejection> {
        self.figures.records += 1;
        self.gaps.see(&record);
        self.remember(place, &record);
        let (node, seat, sequence) = (record.node, seat(&record), record.sequence);
        let recovers = matches!(
            record.what,
            What::Group { fact: Fact::Recovered { .. }, .. }
                | What::Pbft { fact: PbftFact::Recovered { .. }, .. }
        );
        let broken = self.checker.hear(record).err()?;
        let gap = self.gaps.before(node, place.boot as usize).filter(|_| recovers);
        Some(Rejection { gap, ..self.reject(number, place.boot, sequence, seat, broken) })
    }

    fn remember(&mut self, place: Place, record: &Record) {
        let Some(seat) = seat(record) else { return };
        let recent = self.recent.entry(seat).or_default();
        if recent.places.len() == TIMELINE_MAX {
            recent.places.pop_front();
        }
        recent.places.push_back(place);
        if let What::Group { fact: Fact::Stepped { .. }, .. }
        | What::Pbft { fact: PbftFact::Stepped { .. }, .. } = record.what
        {
            recent.steps += 1;
        }
    }

    fn over(&mut self, number: usize, end: End) -> Option<Rejection> {
        let stream = self.streams.get(number)?;
        let (node, place) = (stream.node, stream.over().checked_sub(1)?);
        let file = stream.boots.get(place)?;
        if place + 1 == stream.boots.len() && file.has_grown() {
            return None; // the boot goes on
        }
        self.gaps.file_ends(node, end);
        if end != End::InOrder {
            self.figures.killed += 1;
        }
        if let End::Torn(bytes) = end {
            self.notes.push(gaps::torn(&file.name(), bytes));
        }
        if let Err((seat, broken)) = self.checker.boot_over(node, matches!(end, End::Torn(_))) {
            let gap = self.gaps.at_end(node, place);
            return Some(Rejection { gap, ..self.reject_last(seat, broken)? });
        }
        let (boots, next) = (&stream.boots, stream.over());
        for copy in (next..boots.len())
            .filter(|copy| files::copied_behind(boots, *copy) == next.checked_sub(1))
        {
            self.checker.copy(node, copy);
        }
        if files::is_on_older_copy(boots, next) {
            self.checker.go_back(node, next);
        }
        None
    }

    fn finish(&self) -> Option<Rejection> {
        let (seat, broken) = self.checker.finish().err()?;
        self.reject_last(seat, broken)
    }

    /// Rejects what was the group's last record so far.
    fn reject_last(&self, seat: Seat, broken: Broken) -> Option<Rejection> {
        let number = self.streams.iter().position(|stream| stream.node == seat.0)?;
        let place = self.recent.get(&seat).and_then(|recent| recent.places.back()).copied()?;
        let sequence = self.streams.get(number)?.again(place).map_or(0, |record| record.sequence);
        Some(self.reject(number, place.boot, sequence, Some(seat), broken))
    }

    /// No stream can go on. Any that is not over waits for a message that was not sent so far.
    fn conclude(&mut self) -> Result<Option<Rejection>, Unreadable> {
        let mut stuck = BTreeMap::new();
        for (number, stream) in self.streams.iter_mut().enumerate() {
            if let Some(Next::Record(place, record)) = stream.peek()? {
                stuck.insert(record.node, (number, *place, record.clone()));
            }
        }
        // A node whose message is sent later only waits because its sender is stuck.
        let mut delayed = HashSet::new();
        for stream in &mut self.streams {
            while stream.peek()?.is_some() {
                let Some(Next::Record(_, later)) = stream.take() else { continue };
                let served =
                    stuck.iter().filter(|(_, (.., waits))| self.checker.sends(&later, waits));
                delayed.extend(served.map(|(node, _)| *node));
            }
        }
        let sender = |node: &NodeId| self.checker.waits_for(&stuck.get(node)?.2);
        let gap = |node: &NodeId| self.gaps.of_sender(*node, sender(node)?);
        // Following the senders leads to a node that waits for a finished one, or into a cycle.
        let cause = |node: &NodeId| {
            let chain =
                successors(Some(*node), |it| sender(it).filter(|it| stuck.contains_key(it)));
            chain.take(stuck.len() + 1).last()
        };
        // The files of running nodes end at slightly different moments.
        let is_early = |node: &NodeId| {
            let finished = sender(node).filter(|it| !stuck.contains_key(it));
            self.streams.iter().any(|it| Some(it.node) == finished && is_running(it))
        };
        let suspects = stuck.keys().filter(|node| !cause(node).is_some_and(|it| is_early(&it)));
        let blamed = suspects.min_by_key(|node| (gap(node).is_none(), delayed.contains(*node)));
        let Some(&node) = blamed else { return Ok(self.finish()) };
        let (gap, (number, place, record)) = (gap(&node), &stuck[&node]);
        self.remember(*place, record);
        let broken = Checker::nobody_sent(record);
        let rejection = self.reject(*number, place.boot, record.sequence, seat(record), broken);
        Ok(Some(Rejection { gap, ..rejection }))
    }

    fn reject(
        &self,
        number: usize,
        boot: u32,
        record: u64,
        seat: Option<Seat>,
        broken: Broken,
    ) -> Rejection {
        let Broken { rule, why } = broken;
        let stream = self.streams.get(number);
        let file = stream
            .and_then(|stream| stream.boots.get(boot as usize))
            .map_or(String::new(), BootFile::name);
        let recent = seat.and_then(|seat| self.recent.get(&seat));
        let places = recent.into_iter().flat_map(|recent| &recent.places);
        let timeline = places
            .filter_map(|place| stream?.again(*place))
            .map(|record| print::record(&record))
            .collect();
        let group = seat.map(|(_, group, incarnation)| (group, incarnation));
        let node = stream.map_or(NodeId(0), |stream| stream.node);
        let step = recent.map(|recent| recent.steps);
        Rejection { file, record, node, group, step, rule, why, timeline, gap: None }
    }
}

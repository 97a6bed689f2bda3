//! What a model shows of its steps.

use roadstead_model::raft::{
    Build, mutants,
    observation::Observation,
    small::{ALL, CONFLICTS},
    steps::each,
};
use std::convert::Infallible;

/// Goal: who judges the steps sees what left a member before its disk was ready. Method: of a model
/// whose disks take no time, each vote comes behind the write that it rests on; of one with the
/// bug, some do not.
#[test]
fn a_vote_is_seen_behind_its_write() {
    assert_eq!(votes_before_their_write(Build::PAPER), 0);
    let bug = mutants::all().find(|mutant| mutant.id == "B-E02.raft").expect("it is listed");
    assert!(votes_before_their_write(bug.build) > 0);
}

fn votes_before_their_write(build: Build) -> usize {
    let (mut votes, mut early) = (0, 0);
    let Ok(()) = each(&CONFLICTS, 0, build, |step| {
        for (at, seen) in step.seen.iter().enumerate() {
            let Observation::Votes(node, term, candidate) = seen else { continue };
            let is_written = step.seen[..at].iter().any(|before| {
                matches!(before, Observation::Disk(on, hard, _)
                    if (*on, hard.term, hard.vote) == (*node, *term, Some(*candidate)))
            });
            votes += 1;
            early += usize::from(!is_written);
        }
        Ok::<(), Infallible>(())
    });
    assert!(votes > 0);
    early
}

/// Goal: states are numbered as they are found, and members are only renamed. Method: every step of
/// the smallest models.
#[test]
fn steps_lead_to_states_that_were_found() {
    for small in ALL.iter().filter(|small| ["alone", "conflicts"].contains(&small.name)) {
        let mut found = 1;
        let Ok(()) = each(small, 0, Build::PAPER, |step| {
            assert!(step.from < found);
            let Some(to) = step.to else { return Ok::<(), Infallible>(()) };
            assert!(to <= found, "{to} comes before {found}");
            found = found.max(to + 1);
            let mut names = step.renamed;
            names.sort_unstable();
            assert!(names.iter().map(|name| name.0).eq(1..=u32::from(small.bounds[0].voters)));
            Ok(())
        });
        assert!(found > 1_000, "{}: {found}", small.name);
    }
}

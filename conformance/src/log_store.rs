//! `roadstead-conformance log-store`: crashes and damages the log store on a simulated disk.

use crate::simulate::{Seeds, seeds};
use clap::Args;
use roadstead_conformance::sim::log_store::{self, Coverage, Fsync};
use std::process::ExitCode;

#[derive(Args, Debug)]
pub(crate) struct Options {
    /// One seed, or an inclusive range such as 1..1000
    #[arg(long, default_value = "1..1000", value_parser = seeds)]
    seeds: Seeds,
    /// Inject a bug: the disk ignores this kind of fsync
    #[arg(long, value_name = "KIND")]
    omit_fsync: Option<Fsync>,
}

/// Stops at the first violation.
pub(crate) fn run(options: &Options) -> ExitCode {
    let mut coverage = Coverage::default();
    for seed in options.seeds.first..=options.seeds.last {
        if let Err(violation) = log_store::run(seed, options.omit_fsync, &mut coverage) {
            println!("log-store: seed {seed}, {violation}");
            return ExitCode::FAILURE;
        }
    }
    println!("log-store: no violation; {coverage}");
    ExitCode::SUCCESS
}

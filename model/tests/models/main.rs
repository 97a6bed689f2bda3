//! The engines and the models of the catalog, within seconds. `roadstead-model check` searches
//! longer.

mod catalog;
mod cli;
mod composition;
mod controller;
mod counterexamples;
mod dice;
mod document;
mod engines;
mod pbft_recovery;
mod raft;
mod raft_document;
mod raft_symmetry;
mod steps;
mod toy;
mod trust;

#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

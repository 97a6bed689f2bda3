//! Tests the node against the specification: deterministic simulation ([`sim`]), fault injection
//! ([`nemesis`]), and translations of traces for TLC ([`tla`]) and the proofs ([`steps`]).
//!
//! All of them check traces with [`roadstead_checker`], which is re-exported here.
#![forbid(unsafe_code)]
#![warn(missing_docs)]

pub mod liar;
pub mod linear;
pub mod nemesis;
mod operator;
mod reader;
pub mod sim;
pub mod steps;
pub mod tla;

pub use roadstead_checker::{
    Options, checker, coverage, dump, files, print, replay, stream, verdict,
};

//! Records of real nodes, replayed: as they are, damaged, as dumps, and as behaviours of the TLA+
//! module.

mod command;
mod content;
mod damage;
mod disk;
mod dispatch;
mod dump;
mod links;
mod mutants;
mod pbft;
mod recorded_run;
mod stream;
mod support;
mod tape;
mod tla_trace;

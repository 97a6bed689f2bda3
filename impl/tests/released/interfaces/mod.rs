//! What operators and their scripts rely on: commands and flags, `--json` fields, routes,
//! configuration keys, metrics.
//!
//! Each release has a folder of sorted lists, written by running its own program. Today's program
//! must offer every line of every list, so no line is ever deleted. To write the lists of the
//! version in `Cargo.toml`, and then to see that they hold in every run:
//!
//! ```sh
//! ROADSTEAD_REWRITE=1 cargo test -p roadstead --test released interfaces
//! cargo test -p roadstead --test released interfaces
//! ```

mod commands;
mod config;
mod http;
mod json;
mod lists;
mod metrics;
mod old_commands;
mod routes;
mod session;

//! The command line as a user runs it: exit codes, texts, JSON, and real nodes behind it.

mod admin;
mod bench;
mod deploy;
mod dev;
mod etcd_server;
mod from_etcd;
mod input;
mod join;
mod leaders;
mod node;
mod silent;
mod store;
mod trace;
mod usage;
mod watch;

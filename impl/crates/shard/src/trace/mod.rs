//! Execution traces: a node's inputs and effects on disk, precise enough to replay them and check
//! them against the spec (`roadstead_spec::trace`).
//!
//! The shard encodes records into a buffer (`Recorder`); the event loop puts the buffer into the
//! boot's file ([`TraceFile`]) *before* it carries out what the records say. The file need not be
//! synced for that: it survives the process, and the fault that tests inject is a kill. So a stream
//! that a kill ends has nothing missing before its end, and nobody has to guess what a killed node
//! had done. A power cut may take more; replay says so.
//!
//! The price is one write to the page cache per turn, on the event loop's thread: what waits then,
//! waits for memory, and for a disk that cannot follow. A thread of its own would cost two wake-ups
//! per turn, or records that die with the process.
//!
//! A node without a trace file keeps its last records in memory (`Ring`). When a group stops
//! because something is wrong with it, or the node's thread panics, they go into a file
//! ([`Dumps`]).

mod dump;
mod keeper;
mod recorder;
mod ring;
mod writer;

pub use dump::{DUMPS_MAX, Dump, Dumps};
pub use ring::RING_BYTES;
pub use roadstead_spec::trace::file::{
    BadFrame, DUMP_MAGIC, DumpHeader, Header, MAGIC, RECORD_BYTES_MAX, encode_frame, file_name,
    parse_dump_head, parse_frame, parse_head, parse_record,
};
pub use writer::TraceFile;

pub(crate) use keeper::Keeper;

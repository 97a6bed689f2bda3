//! The settings of HTTP/2 connections. Clients were written against etcd, so nothing that its
//! grpc-go tolerates should close a connection with all its other calls.
//! `docs/design/requests.md` compares the two, including the limits that hyper does not expose.

use super::{
    HEAD_BYTES_MAX, REQUESTS_MAX,
    flow::{Flow, READ_BYTES_MAX},
    glue::LocalExecutor,
};
use hyper_util::server::conn::auto;
use roadstead_base::settings::Timers;

/// Streams of one HTTP/2 connection. More than the waiting calls that its share of memory holds, so
/// that these never keep out the call that would end their wait; and fewer than the unread frames
/// that h2 tolerates (see below).
const STREAMS_MAX: u32 = 20_000;
/// Bytes that a client may have sent and the node not read, per stream and per connection.
///
/// h2 counts each unread frame as 256 bytes, and closes a connection on which they make half of its
/// window. A keep-alive has 7 bytes or more, and clients send thousands at once. With this ratio
/// the window of a client's one keep-alive stream is full first, and the client waits.
const STREAM_WINDOW: u32 = 128 << 10;
const CONNECTION_WINDOW: u32 = 80 * STREAM_WINDOW;
/// The least that opens and cancels a stream: a HEADERS frame with three indexed fields, and a
/// RST_STREAM frame.
const CANCELLED_CALL_BYTES_MIN: usize = (9 + 3) + (9 + 4);
/// h2 closes a connection on which more streams were cancelled before hyper accepted them. hyper
/// accepts all of them in each poll, so the input of one poll cannot reach this. The factor covers
/// what h2 has read ahead.
const UNACCEPTED_RESETS_MAX: usize = 2 * READ_BYTES_MAX / CANCELLED_CALL_BYTES_MIN;

pub(super) fn configure(builder: &mut auto::Builder<LocalExecutor>, flow: &Flow, timers: &Timers) {
    builder
        .http2()
        .initial_stream_window_size(STREAM_WINDOW)
        .initial_connection_window_size(CONNECTION_WINDOW)
        // Growing windows would escape the bound on unread requests.
        .adaptive_window(false)
        .max_concurrent_streams(if cfg!(feature = "etcd") { STREAMS_MAX } else { REQUESTS_MAX })
        .max_header_list_size(HEAD_BYTES_MAX as u32)
        .max_pending_accept_reset_streams(UNACCEPTED_RESETS_MAX)
        // h2 counts these over a connection's lifetime, and a message that crosses the end of its
        // call is one. The limit guards against resets that pile up unread, which `flow` prevents.
        .max_local_error_reset_streams(None)
        // A client that stalls keeps its responses in memory.
        .keep_alive_interval(timers.keepalive_interval)
        .keep_alive_timeout(timers.keepalive_timeout)
        .timer(flow.clone())
        // As in etcd, gRPC responses have no date. `with_date` adds it to the others.
        .auto_date_header(false);
}

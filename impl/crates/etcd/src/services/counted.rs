//! Counts gRPC calls and their bytes, for the metrics that etcd has about them.

use axum::http::{HeaderMap, Response};
use bytes::Bytes;
use hyper::body::Frame;
use roadstead_env::rt::time::Instant;
use roadstead_http::metrics::{EtcdMeter, Method};
use std::sync::Arc;
use tonic::{Code, Status, body::Body};

/// A call under way. It is counted as handled when its status is known, or else when it is dropped.
#[derive(Debug)]
pub(super) struct Counted {
    meter: Arc<EtcdMeter>,
    method: usize,
    /// `None` once it is counted.
    begun: Option<Instant>,
}

impl Counted {
    /// `method`: its position in the meter.
    pub(super) fn begin(meter: &Arc<EtcdMeter>, method: usize, now: Instant) -> Self {
        meter.methods.get(method).into_iter().for_each(Method::start);
        Self { meter: Arc::clone(meter), method, begun: Some(now) }
    }

    /// A call that fails at once has its status in the headers, any other in the trailers.
    pub(super) fn headers(&mut self, headers: &HeaderMap) {
        if self.begun.is_some()
            && let Some(code) = headers.get(Status::GRPC_STATUS)
        {
            self.end(Code::from_bytes(code.as_bytes()));
        }
    }

    pub(super) fn frame(&mut self, frame: &Frame<Bytes>) {
        if let Some(data) = frame.data_ref() {
            self.meter.sent(data.len());
            // The JSON gateway reads no further than the one answer.
            if self.meter.methods.get(self.method).is_some_and(Method::is_unary) {
                self.end(Code::Ok);
            }
        }
        frame.trailers_ref().into_iter().for_each(|trailers| self.headers(trailers));
    }

    /// The response to a call that has failed.
    pub(super) fn fail(mut self, status: Status) -> Response<Body> {
        self.end(status.code());
        status.into_http()
    }

    fn end(&mut self, code: Code) {
        if let (Some(begun), Some(method)) =
            (self.begun.take(), self.meter.methods.get(self.method))
        {
            method.end(code as usize, begun.elapsed());
        }
    }
}

impl Drop for Counted {
    fn drop(&mut self) {
        self.end(Code::Cancelled);
    }
}

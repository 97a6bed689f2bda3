//! A process that lies: the relay has its key, and changes what it says ([`crate::liar`]).

use crate::liar::Liar;
use roadstead_spec::{
    NodeId,
    wire::{Limits, Version, next_frame},
};
use std::sync::{Arc, Mutex, PoisonError};

/// What the liar sends on one connection that it has dialled, or hears on one to it.
#[derive(Clone)]
pub struct Lies {
    liar: Arc<Mutex<Liar>>,
    to: NodeId,
    /// Of the next frame: a connection begins with one in the legacy header.
    version: Version,
    unfinished: Vec<u8>,
}

impl Lies {
    /// On a connection to this node.
    pub fn new(liar: Arc<Mutex<Liar>>, to: NodeId) -> Self {
        Self { liar, to, version: Version::Legacy, unfinished: Vec::new() }
    }

    /// Takes the next bytes; returns what is sent in the place of the frames that they complete.
    pub fn twist(&mut self, bytes: &[u8]) -> Vec<u8> {
        let (mut liar, mut out) =
            (self.liar.lock().unwrap_or_else(PoisonError::into_inner), Vec::new());
        self.unfinished.extend_from_slice(bytes);
        while let Ok(Some(span)) = next_frame(self.version, &self.unfinished, &Limits::default()) {
            let frame: Vec<u8> = self.unfinished.drain(..span.len()).collect();
            out.extend(match std::mem::replace(&mut self.version, Version::Extended) {
                Version::Legacy => frame,
                Version::Extended if self.to == liar.node => {
                    liar.overhear(&frame);
                    frame
                }
                Version::Extended => liar.twist(self.to, &frame),
            });
        }
        out
    }
}

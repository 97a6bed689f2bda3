//! The wire format: golden bytes, NuRaft's recorded frames, the negotiation, and what holds for any
//! bytes.

mod batch;
mod golden;
mod header;
mod legacy_exchange;
mod legacy_frames;
mod legacy_nuraft;
mod negotiation;
mod nuraft_frames;
mod properties;

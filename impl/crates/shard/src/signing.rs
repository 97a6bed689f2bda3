//! What PBFT members sign, and how it is verified. None of it needs a replica's state, so other
//! threads may do the work.

pub mod batch;
pub mod check;
pub mod signer;

//! Flow control: how groups and connections share a node's memory, threads and time.

mod atomic_quota;
mod fair_queue;
mod quota;

pub use atomic_quota::{Account, AtomicQuota, Exceeded, Permit};
pub use fair_queue::FairQueue;
pub use quota::{Quota, Usage};

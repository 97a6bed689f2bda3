//! Flow control: quotas limit what is held, fair queues decide who is next, duty cycles limit the
//! share of time, and token buckets limit rates. The fifth mechanism, a window per peer, belongs to
//! the shard.

pub mod atomic_quota;
pub mod duty_cycle;
pub mod fair_queue;
pub mod quota;
pub mod token_bucket;

pub use atomic_quota::{Account, AtomicQuota, Exceeded, Permit};
pub use duty_cycle::DutyCycle;
pub use fair_queue::FairQueue;
pub use quota::{Quota, Usage};
pub use token_bucket::TokenBucket;

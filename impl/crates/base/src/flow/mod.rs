//! Flow control: quotas limit what is held, fair queues decide who is next, and token buckets limit
//! rates. The other mechanisms, the pacing of large writes and a window per peer, belong to the shard.

pub mod atomic_quota;
pub mod fair_queue;
pub mod quota;
pub mod token_bucket;

pub use atomic_quota::{Account, AtomicQuota, Exceeded, Permit};
pub use fair_queue::FairQueue;
pub use quota::{Quota, Usage};
pub use token_bucket::TokenBucket;

//! Configuration files: what is refused and how, and the samples.

mod cgroup;
mod errors;
mod keys;
mod samples;

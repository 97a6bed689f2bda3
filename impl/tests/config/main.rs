//! Configuration files: what is refused and how, the samples, and inputs that fuzzing has kept.

mod cgroup;
mod errors;
mod fuzz_corpus;
mod keys;
mod samples;

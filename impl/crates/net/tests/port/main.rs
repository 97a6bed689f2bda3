//! The shared port: frames, links between two nodes, and everything that the listener accepts or
//! refuses.

mod frames;
mod links;
mod listener;
mod sessions;
mod support;

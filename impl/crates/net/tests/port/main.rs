//! The shared port: frames, links between two nodes, and everything that the listener accepts or
//! refuses.

mod frames;
mod links;
mod listener;
mod roll_call;
mod sessions;
mod support;

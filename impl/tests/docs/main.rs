//! What a program can check in the documents, and the examples.

mod bugs;
mod commands;
mod crates;
mod examples;
mod limits;
mod pages;
mod reference;
mod tree;

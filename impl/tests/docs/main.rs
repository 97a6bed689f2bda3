//! What a program can check in the documents, and the examples.

mod bugs;
mod examples;
mod pages;

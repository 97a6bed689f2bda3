//! What earlier releases offered keeps working.

mod library;

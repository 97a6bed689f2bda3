//! The one TCP port of a node: connections to peers and from clients ([`port`]), their encryption
//! ([`tls`]), and the table of who may send what ([`access`]).

pub mod access;
pub mod port;
pub mod side_channel;
pub mod tls;

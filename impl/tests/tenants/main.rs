//! Tenants on real nodes: many key-value stores behind one port, selected by the connection.

mod access;
mod api;
mod backup;
mod commands;
mod knowledge;
mod lifecycle;
mod limits;
mod monitoring;
mod quota;
mod settings;
mod support;

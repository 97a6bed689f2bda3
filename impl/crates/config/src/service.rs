//! The name of a service as an enum, for programs that were written for release 0.1.
#![allow(deprecated, reason = "this module implements the deprecated type")]

use std::fmt;

/// The only service in release 0.1. It compares with, and converts to, the name in
/// [`GroupConfig::service`](super::GroupConfig::service).
#[deprecated(note = "a service is named by a string, such as \"kv\"")]
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub enum Service {
    /// Keys and values with the semantics of etcd v3.
    Kv,
}

impl Service {
    /// The values that [`Service::parse`] accepts.
    pub const ALLOWED: &'static str = "\"kv\"";

    /// Returns the name used in configuration files and status output.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Kv => "kv",
        }
    }

    /// Parses a service name. Returns `None` for anything but `kv`.
    pub fn parse(word: &str) -> Option<Self> {
        (word == Self::Kv.name()).then_some(Self::Kv)
    }
}

impl fmt::Display for Service {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())
    }
}

impl From<Service> for String {
    fn from(service: Service) -> Self {
        service.name().to_owned()
    }
}

impl PartialEq<Service> for String {
    fn eq(&self, service: &Service) -> bool {
        self == service.name()
    }
}

impl PartialEq<String> for Service {
    fn eq(&self, name: &String) -> bool {
        self.name() == name
    }
}

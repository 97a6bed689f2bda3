//! etcd's URLs. Source: `client/pkg/types/urls.go`, and `resolveURL` in `embed/etcd.go`.

use roadstead_base::settings::HostPort;
use roadstead_config::socket_address;
use roadstead_net::port::BindAddress;

/// An `http`, `https`, `unix` or `unixs` URL.
#[derive(Clone, Copy, Debug)]
pub(super) struct Url<'a> {
    pub(super) is_tls: bool,
    pub(super) is_unix: bool,
    /// `HOST:PORT`, or the path of a socket.
    address: &'a str,
}

impl<'a> Url<'a> {
    pub(super) fn parse(text: &'a str) -> Option<Self> {
        let (scheme, address) = text.trim().trim_end_matches('/').split_once("://")?;
        let (is_unix, is_tls) = match &*scheme.to_ascii_lowercase() {
            "http" => (false, false),
            "https" => (false, true),
            "unix" => (true, false),
            "unixs" => (true, true),
            _ => return None,
        };
        Some(Self { is_tls, is_unix, address })
    }

    pub(super) fn bind_address(self) -> Option<BindAddress> {
        if self.is_unix {
            return Some(BindAddress::Unix(self.address.into()));
        }
        // Go listens on both families for `0.0.0.0`, for `[::]` and without a host.
        let address = socket_address(self.address)?;
        Some(if address.ip().is_unspecified() {
            BindAddress::Everywhere(address.port())
        } else {
            BindAddress::Tcp(address)
        })
    }

    /// The name that a client expects in the certificate. For a socket, etcd's client takes it from
    /// the file name.
    pub(super) fn host(self) -> &'a str {
        let name = self.address.rsplit_once('/').map_or(self.address, |(_, name)| name);
        name.rsplit_once(':').map_or(name, |(host, _)| host).trim_matches(['[', ']'])
    }
}

/// The address in a peer URL. As in etcd, that of a Unix socket has the form `HOST:PORT` too.
pub(super) fn peer(text: &str) -> Option<HostPort> {
    Url::parse(text).map_or(text, |url| url.address).parse().ok()
}

/// The host of each URL.
pub(super) fn hosts(urls: &[String]) -> Vec<String> {
    urls.iter().filter_map(|it| Some(Url::parse(it)?.host().to_owned())).collect()
}

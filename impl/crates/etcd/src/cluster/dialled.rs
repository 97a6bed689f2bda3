//! Keeps the URLs of a member list within the tenant. Clients replace their endpoints with them.
//!
//! A certificate selects the tenant at any address. A server name does not, so each URL keeps it.

/// The server name by which a client has selected its tenant.
#[derive(Clone, Debug)]
pub(crate) struct Dialled {
    pub(crate) host: String,
    /// `None` if the client has only sent the name in its TLS handshake.
    pub(crate) port: Option<u16>,
}

impl Dialled {
    /// The `HOST:PORT` to list for a member. A port that none of the `nodes` has is that of a load
    /// balancer, and the client may be unable to reach any other.
    pub(super) fn address_of<'a>(
        &self,
        member: &str,
        mut nodes: impl Iterator<Item = &'a str>,
    ) -> Option<String> {
        let balancer = self.port.filter(|port| !nodes.any(|it| port_of(it) == Some(*port)));
        Some(format!("{}:{}", self.host, balancer.or_else(|| port_of(member))?))
    }
}

fn port_of(address: &str) -> Option<u16> {
    address.trim_end_matches('/').rsplit_once(':')?.1.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn members_keep_their_ports_unless_a_load_balancer_is_in_front() {
        let nodes = ["10.0.0.1:7001", "[::1]:7002"];
        for (port, listed) in [(Some(7001), 7002), (None, 7002), (Some(443), 443)] {
            let dialled = Dialled { host: "acme.db.example".to_owned(), port };
            let address = dialled.address_of(nodes[1], nodes.into_iter());
            assert_eq!(address, Some(format!("acme.db.example:{listed}")));
        }
    }
}

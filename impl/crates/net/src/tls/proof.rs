//! The identity that the other end has proven by TLS, checked against what the port requires.

use super::options::Protection;
use roadstead_base::close::CloseReason;
use roadstead_spec::NodeId;
use std::{fmt, sync::Arc};

/// The Common Name of a client's certificate: its user. HTTP services find it among the extensions
/// of a request.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct ClientName(pub Arc<str>);

impl fmt::Display for ClientName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// The authenticated identity of a connection's remote end. The default is anonymous plain text.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Proof {
    /// The connection's security level. [`Protection::Certificate`] means that the remote end
    /// authenticated with a certificate from a trusted CA.
    pub protection: Protection,
    /// Nodes that the certificate names.
    pub nodes: Vec<NodeId>,
    /// The certificate's Common Name, if it has one.
    pub client: Option<ClientName>,
}

impl Proof {
    /// Whether `who` may do on this connection what needs `demanded`.
    pub(crate) fn suffices(
        &self,
        who: &'static str,
        demanded: Protection,
    ) -> Result<(), CloseReason> {
        match self.protection {
            given if given >= demanded => Ok(()),
            Protection::Plain => Err(CloseReason::PlainText(who)),
            Protection::Tls | Protection::Certificate => Err(CloseReason::NoCertificate(who)),
        }
    }

    /// Whether the other end may be this node. A certificate must name it even where none is
    /// demanded.
    pub(crate) fn may_be(&self, node: NodeId, demanded: Protection) -> Result<(), CloseReason> {
        self.suffices("peers", demanded)?;
        if self.protection < Protection::Certificate || self.nodes.contains(&node) {
            return Ok(());
        }
        let named = self.nodes.iter().map(|node| format!("node {node}"));
        let found = named.reduce(|all, node| all + ", " + &node);
        Err(CloseReason::OtherCertificate {
            expected: format!("node {node}"),
            found: found.unwrap_or_else(|| "no node".to_owned()),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn proof(protection: Protection, nodes: &[u32]) -> Proof {
        Proof { protection, nodes: nodes.iter().copied().map(NodeId).collect(), client: None }
    }

    #[test]
    fn a_node_is_who_its_certificate_names() {
        use Protection::{Certificate, Plain, Tls};
        let label = |proof: &Proof, demanded| match proof.may_be(NodeId(2), demanded) {
            Ok(()) => "welcome",
            Err(reason) => reason.label(),
        };
        for (proof, demanded, expected) in [
            (proof(Plain, &[]), Plain, "welcome"),
            (proof(Plain, &[]), Certificate, "plain_text"),
            (proof(Tls, &[]), Plain, "welcome"),
            (proof(Tls, &[]), Certificate, "no_certificate"),
            (proof(Certificate, &[2]), Certificate, "welcome"),
            (proof(Certificate, &[3, 2]), Certificate, "welcome"),
            (proof(Certificate, &[3]), Certificate, "other_certificate"),
            (proof(Certificate, &[]), Certificate, "other_certificate"),
            (proof(Certificate, &[3]), Plain, "other_certificate"),
        ] {
            assert_eq!(label(&proof, demanded), expected, "{proof:?} where {demanded:?} is asked");
        }
    }
}

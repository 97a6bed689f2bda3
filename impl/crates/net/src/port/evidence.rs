//! Turns a peer's negotiation into events for the node: evidence that this node has lost data, and
//! the peer's address.

use super::{PortEvent, inner::Inner, session::Session};
use crate::tls::{Proof, Protection};
use roadstead_base::close::CloseReason;
use roadstead_spec::{
    NodeId,
    wire::{
        body::Address,
        negotiation::{Loss, Offer, Refusal, RefusalCode},
    },
};
use std::net::{IpAddr, SocketAddr};

/// What the node must know of the end of a negotiation that it began in start `boot`.
pub const fn of_refusal(peer: NodeId, boot: u64, reason: &CloseReason) -> Option<PortEvent> {
    let loss = match reason {
        CloseReason::Refused(Refusal::Outdated { met }) => Loss::OlderCopy { met: *met },
        CloseReason::Refused(Refusal::ByPeer(RefusalCode::WrongStore)) => {
            Loss::OtherFolder { remembered: None }
        }
        _ => return None,
    };
    Some(PortEvent::Outdated { peer, loss, boot, is_refusal: true })
}

/// A reason as the log shows it. The negotiation cannot tell a declared replacement from a copy.
pub(super) fn explain(reason: &CloseReason) -> String {
    match reason {
        CloseReason::Refused(Refusal::OlderCopy { node, met, boot }) => format!(
            "the data directory of node {node} (boot {boot}) lacks data that it had in boot \
             {met}: the directory replaces a lost one or is an older copy, or two copies are \
             running; the node rejoins automatically once it has recovered from the other members \
             of its groups"
        ),
        CloseReason::Refused(Refusal::Outdated { .. }) => {
            format!("{reason}, or replaces a lost one; this is expected after a disk replacement")
        }
        _ => reason.to_string(),
    }
}

/// What it must know of an offer in `buffer`, which `session` is about to answer. The session
/// learns which start that node is shown.
pub(super) fn of_offer(
    inner: &Inner,
    session: &mut Session,
    buffer: &[u8],
    (proof, demanded): (&Proof, Protection),
    remote: IpAddr,
) -> Vec<PortEvent> {
    let Some((Offer { node: peer, recollection }, watermarks)) =
        Offer::peek_with_watermarks(buffer, &inner.local.get())
    else {
        return Vec::new();
    };
    let greeting = inner.local_for(peer);
    session.answer_as(greeting);
    let may_be = proof.may_be(peer, demanded).is_ok();
    let Some(recollection) = recollection.filter(|_| may_be) else { return Vec::new() };
    let boot = greeting.local.boot;
    let loss = recollection.loss_with_watermarks(&greeting, watermarks);
    let outdated = loss.map(|loss| PortEvent::Outdated { peer, loss, boot, is_refusal: false });
    let Address { version, host_port } = recollection.address;
    let address = Address { version, host_port: host_port.map(|it| reachable(it, remote)) };
    let is_proven = proof.protection == Protection::Certificate;
    outdated.into_iter().chain([PortEvent::Found { peer, address, is_proven }]).collect()
}

/// A node that listens on all addresses of its machine is reached at the one that it came from.
fn reachable(address: String, remote: IpAddr) -> String {
    match address.parse::<SocketAddr>() {
        Ok(listen) if listen.ip().is_unspecified() => {
            SocketAddr::new(remote.to_canonical(), listen.port()).to_string()
        }
        _ => address,
    }
}

#[cfg(test)]
mod tests {
    use super::reachable;

    #[test]
    fn a_node_that_listens_everywhere_is_found_where_it_came_from() {
        let remote = "::ffff:10.0.0.2".parse().unwrap();
        let found = ["0.0.0.0:7400", "[::]:7401", "10.0.0.9:7400", "two.example:7400"]
            .map(|address| reachable(address.to_owned(), remote));
        assert_eq!(found, ["10.0.0.2:7400", "10.0.0.2:7401", "10.0.0.9:7400", "two.example:7400"]);
    }
}

//! Which chains pass a handshake, in either direction.

use super::{Chain, HOST, Variant, Variant::*};
use crate::tls::{ClientTls, Policy, Tenancy, constraints::Purpose, credentials::Credentials};
use rcgen::KeyPair;
use roadstead_spec::NodeId;
use rustls::{ClientConfig, ClientConnection, Connection, ServerConnection};
use std::sync::Arc;
use tempfile::TempDir;

/// Each variant at each level of chains with up to two intermediates.
pub(super) fn chains() -> Vec<(Vec<Variant>, Chain)> {
    let of_all = [Expired, NotYetValid, ClientOnly, ServerOnly, NotCa];
    let of_cas = [
        UnknownCritical,
        NoBasicConstraints,
        PathLen(0),
        PathLen(1),
        CertSign,
        NoCertSign,
        Permits("internal"),
        Permits("example"),
        Excludes("internal"),
    ];
    let mut shapes = Vec::new();
    for length in 1..=4 {
        for level in 0..length {
            for variant in of_all.iter().chain(of_cas.iter().filter(|_| level + 1 < length)) {
                let mut shape = vec![Plain; length];
                shape[level] = *variant;
                shapes.push(shape);
            }
        }
    }
    let generate = |(number, shape): (usize, Vec<Variant>)| {
        let chain = Chain::with_root(&number.to_string(), &KeyPair::generate().unwrap(), &shape);
        (shape, chain)
    };
    shapes.into_iter().enumerate().map(generate).collect()
}

/// The expected result. `reference` holds Go and OpenSSL to it as well.
pub(super) fn is_valid(shape: &[Variant], purpose: Purpose) -> bool {
    shape.iter().rev().enumerate().all(|(height, variant)| match *variant {
        Plain | CertSign => true,
        Expired | NotYetValid | UnknownCritical | NoCertSign | Excludes(_) | OtherHost => false,
        NotCa | NoBasicConstraints => height == 0,
        PathLen(limit) => height <= usize::from(limit) + 1,
        ClientOnly => purpose == Purpose::Client,
        ServerOnly => purpose == Purpose::Server,
        Permits(domain) => domain == "internal",
    })
}

fn connects(client: &Arc<ClientConfig>, server: &Credentials) -> bool {
    let client = ClientConnection::new(Arc::clone(client), HOST.try_into().unwrap()).unwrap();
    let server = ServerConnection::new(server.server(Tenancy::Impossible, &[])).unwrap();
    let (mut from, mut to) = (Connection::from(client), Connection::from(server));
    while from.is_handshaking() || to.is_handshaking() {
        let mut bytes = Vec::new();
        from.write_tls(&mut bytes).unwrap();
        let mut rest = &bytes[..];
        while !rest.is_empty() {
            to.read_tls(&mut rest).unwrap();
            if to.process_new_packets().is_err() {
                return false;
            }
        }
        std::mem::swap(&mut from, &mut to);
    }
    true
}

#[test]
#[ignore = "step slow-tests"]
fn every_verifier_enforces_the_constraints_of_every_ca() {
    let (good, dir) = (Chain::new(&[Plain, Plain]), TempDir::new().unwrap());
    for (shape, chain) in &chains() {
        let (tested, node) = (chain.trusting(&good.root), good.trusting(&chain.root));
        let files = good.write(&dir, &chain.root);
        let client = ClientTls::load(&files.ca, Some((&files.cert, &files.key))).unwrap();
        let [as_client, as_server] =
            [Purpose::Client, Purpose::Server].map(|it| is_valid(shape, it));
        assert_eq!(connects(&tested.client, &node), as_client, "accepting {shape:?}");
        assert_eq!(connects(&node.client, &tested), as_server, "dialling {shape:?}");
        assert_eq!(connects(&client.config, &tested), as_server, "a client of {shape:?}");
    }
}

#[test]
fn a_leaf_marked_as_ca_is_bound_by_its_root() {
    let good = Chain::new(&[Plain, Plain]);
    for (root, expected) in [(PathLen(1), true), (PathLen(0), false), (Expired, false)] {
        let chain = Chain::new(&[root, Plain, PathLen(9)]);
        let client = chain.trusting(&good.root).client;
        assert_eq!(connects(&client, &good.trusting(&chain.root)), expected, "{root:?}");
    }
}

#[test]
fn a_renewed_root_counts_only_if_the_ca_file_has_it() {
    let (good, key) = (Chain::new(&[Plain, Plain]), KeyPair::generate().unwrap());
    let [old, mut new] = [Expired, Plain].map(|it| Chain::with_root("ca", &key, &[it, Plain]));
    new.cert += &new.root;
    let client = new.trusting(&good.root).client;
    let (old, new) = (&*old.root, &*new.root);
    for (trusted, expected) in [([old, new], true), ([new, old], true), ([old, old], false)] {
        assert_eq!(connects(&client, &good.trusting(&trusted.concat())), expected);
    }
}

#[test]
fn members_may_share_a_self_signed_ca_certificate() {
    let ([own, other], dir) =
        ([(); 2].map(|()| Chain::new(&[PathLen(9)])), TempDir::new().unwrap());
    let (member, impostor) = (own.trusting(&own.root), other.trusting(&own.root));
    let files = own.write(&dir, &own.root);
    let client = ClientTls::load(&files.ca, Some((&files.cert, &files.key))).unwrap().config;
    assert!(connects(&member.client, &member) && connects(&client, &member));
    assert!(!connects(&member.client, &impostor) && !connects(&client, &impostor));
    assert!(!connects(&impostor.client, &member));

    let as_node = Credentials::load(&files, NodeId(1), &Policy::default()).unwrap_err();
    assert!(as_node.to_string().contains("CA:true"), "{as_node}");
}

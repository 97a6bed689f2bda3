//! Which reloaded chains replace the one in use.

use super::{Chain, HOST, Variant, Variant::*};
use crate::tls::{Policy, Role, credentials::Credentials, replacement::check};
use rustls::pki_types::UnixTime;

const SERVER: Role = Role::Server { names_users: true };

fn replaces(old: &Credentials, new: &Credentials, role: Role) -> bool {
    let policy = Policy { role, advertised_hosts: vec![HOST.to_owned()], ..Policy::default() };
    check(old, new, &policy, UnixTime::now()).is_ok()
}

fn with_own_root(shape: &[Variant]) -> Credentials {
    let chain = Chain::new(shape);
    chain.trusting(&chain.root)
}

#[test]
fn an_invalid_chain_never_replaces_a_valid_one() {
    let chain = Chain::new(&[Plain, Plain]);
    let old = chain.trusting(&chain.root);
    for role in [Role::Node, Role::Peer, SERVER] {
        assert!(replaces(&old, &with_own_root(&[Plain; 3]), role));
        for variant in [Expired, NotYetValid, ClientOnly] {
            for shape in [[variant, Plain, Plain], [Plain, variant, Plain], [Plain, Plain, variant]]
            {
                assert!(!replaces(&old, &with_own_root(&shape), role), "{role:?} {shape:?}");
            }
        }
        assert!(!replaces(&old, &with_own_root(&[Plain, OtherHost]), role));
        assert!(!replaces(&old, &Chain::new(&[Plain, Plain]).trusting(&chain.root), role));
        assert!(!replaces(&old, &chain.trusting(&Chain::new(&[Expired, Plain]).root), role));
        assert_eq!(replaces(&old, &with_own_root(&[Plain, ServerOnly]), role), role == SERVER);
    }
}

#[test]
fn a_server_and_its_clients_may_have_different_cas() {
    let (chain, clients) = (Chain::new(&[Plain, Plain]), Chain::new(&[Plain, Plain]).root);
    let old = chain.trusting(&clients);
    assert!(replaces(&chain.trusting(&chain.root), &old, SERVER));
    for (shape, expected) in [
        ([Plain, Plain, Plain], true),
        ([Plain, Plain, Expired], false),
        ([Plain, Expired, Plain], false),
        ([Plain, Plain, ClientOnly], false),
    ] {
        assert_eq!(
            replaces(&old, &Chain::new(&shape).trusting(&clients), SERVER),
            expected,
            "{shape:?}"
        );
    }
}

#[test]
fn an_expired_certificate_is_replaced_by_any_current_one() {
    let old = with_own_root(&[Plain, Expired]);
    assert!(replaces(&old, &with_own_root(&[Plain, OtherHost]), SERVER));
    assert!(!replaces(&old, &with_own_root(&[Plain, NotYetValid]), SERVER));
}

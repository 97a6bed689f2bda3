//! What of a configuration reaches a node, and inputs that fuzzing has kept.

mod fuzz_corpus;

use roadstead::{NodeOptions, config::NodeConfig};

#[test]
fn the_tenants_domain_is_never_dropped() {
    let text =
        "node = 1\ncluster = 'a'\ndata = 'b'\nlisten.addr = ':1'\ntenants.domain = 'db.example'";
    let options = NodeOptions::from(NodeConfig::parse("n1.toml".as_ref(), text).unwrap());
    assert_eq!(options.tenant_domain.unwrap().as_str(), "db.example");
}

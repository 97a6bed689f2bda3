//! How certificates and host names select a tenant. `tests/tls/access` walks the access table.

use crate::support::{Client, DOMAIN, Fixture, until};
use roadstead_spec::tenant::Domain;

const RANGE: &str = r#"{"key": "aw=="}"#;

#[test]
fn certificate_server_name_and_authority_must_agree() {
    let fixture = Fixture::start(1);
    let (acme, nobody) = (fixture.create("acme", ""), fixture.anonymous());
    fixture.create("open", "--public");
    for (client, value) in [(&acme, "acme"), (&nobody.named("open"), "open"), (&nobody, "main")] {
        let put = format!(r#"{{"key": "aw==", "value": "{value}"}}"#);
        assert_eq!(client.http(1, "POST", "/v3/kv/put", &put).0, 200);
    }
    let at = |client: &Client, host: &str| {
        let mut client = client.clone();
        client.authority = Some(host.into());
        client
    };
    let (mismatch, unknown) = ("do not name the same tenant", "does not exist");
    for (client, expected) in [
        (acme.named("acme"), r#""value":"acme""#),
        (at(&nobody.named("open"), "localhost"), r#""value":"open""#),
        (at(&nobody, "OPEN.Db.Test.:7400"), r#""value":"open""#),
        (at(&nobody, DOMAIN), r#""value":"main""#),
        (at(&nobody, "opendb.test"), r#""value":"main""#),
        (acme.named("open"), mismatch),
        (at(&acme, "open.db.test"), mismatch),
        (at(&nobody.named("acme"), "open.db.test"), mismatch),
        (fixture.operator().named("open"), mismatch),
        (nobody.named("acme"), unknown),
        (nobody.named("typo"), unknown),
        (at(&nobody, "x.open.db.test"), "DNS label"),
        (at(&nobody, "öpen.db.test"), "DNS label"),
    ] {
        let (_, body) = client.http(1, "POST", "/v3/kv/range", RANGE);
        assert!(body.contains(expected), "{client:?}: {body}");
    }
    for header in ["roadstead-group: 1\r\n", "Grpc-Metadata-Roadstead-Group: 1\r\n"] {
        let (_, body) = acme.try_http(1, "POST", "/v3/kv/range", header, RANGE).unwrap();
        assert!(body.contains("cannot choose a group"), "{body}");
    }

    // This first byte begins a frame.
    assert!(nobody.named("open").try_http(1, "\0", "", "", "").is_err());
    let closed = r#"roadstead_connections_closed_total{reason="tenant"} 1"#;
    until(closed, || {
        fixture.operator().http(1, "GET", "/metrics", "").1.contains(closed).then_some(())
    });

    assert_eq!(acme.http(1, "GET", "/readyz", "").0, 200);
    fixture.does("tenant suspend acme");
    assert!(acme.http(1, "GET", "/readyz", "").1.contains("suspended"));
    assert_eq!(nobody.http(1, "GET", "/readyz", "").0, 200);
}

#[test]
fn the_host_name_chooses_among_the_tenants_of_one_certificate() {
    let fixture = Fixture::start(1);
    for name in ["kube", "logs", "else"] {
        fixture.create(name, "");
    }
    fixture.refuses("tenant cert issue kube --also typo --out both", "no such tenant");
    fixture.does("tenant cert issue kube --also logs --out both");
    let env = std::fs::read_to_string(fixture.path("both/env")).unwrap();
    assert!(env.contains(&format!("https://kube.{DOMAIN}:")), "{env}");
    fixture.refuses("tenant cert issue kube --out both", "different set of tenants");
    fixture.does("tenant cert rotate logs both");

    let both = fixture.client("both");
    let read = |client: &Client| client.http(1, "POST", "/v3/kv/range", RANGE).1;
    for name in ["kube", "logs"] {
        let put = format!(r#"{{"key": "aw==", "value": "{name}"}}"#);
        assert_eq!(both.named(name).http(1, "POST", "/v3/kv/put", &put).0, 200);
    }
    for name in ["kube", "logs"] {
        assert!(read(&fixture.client(name)).contains(&format!(r#""value":"{name}""#)));
    }
    let crossed = Client { authority: Some(format!("logs.{DOMAIN}")), ..both.named("kube") };
    for client in [both.named("else"), crossed] {
        assert!(read(&client).contains("do not name the same tenant"));
    }
    assert!(read(&both).contains("several tenants"));

    fixture.does("tenant cert revoke kube both/previous.pem");
    fixture.refuses("tenant cert rotate kube both", "revoke logs both/previous.pem");
    fixture.does("tenant cert revoke logs both/client.pem");
    assert!(read(&both.named("logs")).contains("does not accept"));
    assert!(read(&both.named("kube")).contains("kvs"));
    fixture.refuses("tenant cert rotate kube both", "was revoked");
}

#[test]
fn the_host_name_of_a_node_selects_no_tenant() {
    let mut fixture = Fixture::start(1);
    let acme = fixture.create("acme", "");
    let node = fixture.cluster.node(1);
    let config = std::fs::read_to_string(node.config()).unwrap();
    std::fs::write(node.config(), format!("advertise = \"n1.{DOMAIN}:7400\"\n{config}")).unwrap();
    node.kill();
    node.start();
    fixture.wait_until_ready(1);
    fixture.operator().named("n1").json(1, "/v1/status");
    for client in [acme, fixture.anonymous()] {
        assert_eq!(client.named("n1").http(1, "POST", "/v3/kv/range", RANGE).0, 200);
    }
    fixture.refuses("tenant create n1 --out n1", "node");
}

#[test]
fn a_domain_is_a_dns_name() {
    assert_eq!("DB.Example.".parse::<Domain>().unwrap().as_str(), "db.example");
    for bad in ["", ".", "*.db.test", ".db.test", "db.test:1", "0.0.1", "a b", &"a.".repeat(96)] {
        assert!(bad.parse::<Domain>().is_err(), "{bad}");
    }
}

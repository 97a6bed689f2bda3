//! Certificates as people make them are accepted, over TLS 1.2 and 1.3; no form is a way around a
//! check.

use rcgen::{
    BasicConstraints, CertificateParams, CertifiedIssuer, CustomExtension, DnType,
    ExtendedKeyUsagePurpose, GeneralSubtree, IsCa, KeyPair, NameConstraints, SanType, SigningKey,
    date_time_ymd,
};
use roadstead::{
    Launcher, NodeId, NodeOptions,
    tls::{ClientTls, Demands, Protection, TlsOptions},
};
use roadstead_harness::cluster::roadstead;
use roadstead_net::tls::NodeTls;
use roadstead_tools::{Tool, free_address, require};
use rustls::{
    AlertDescription, ClientConfig, ClientConnection, RootCertStore, StreamOwned,
    SupportedProtocolVersion,
    crypto::ring,
    pki_types::{CertificateDer, PrivateKeyDer, ServerName},
    sign::{CertifiedKey, SingleCertAndKey},
    version::{TLS12, TLS13},
};
use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
};
use tempfile::TempDir;
use x509_cert::{
    Certificate, Version,
    der::{Decode, Encode, asn1::BitString},
};

const NODE_NAMES: [&str; 2] = ["node-1.roadstead.internal", "127.0.0.1"];

/// The files `node.pem`, `node.key` and `ca.pem`, for a node that serves only holders of certificates.
fn options(folder: &Path) -> TlsOptions {
    let all = Protection::Certificate;
    let [cert, key, ca] = ["node.pem", "node.key", "ca.pem"].map(|name| folder.join(name));
    let demands = Demands { clients: all, peers: all, admin: all };
    TlsOptions { demands, ..TlsOptions::new(cert, key, ca) }
}

async fn start(folder: &Path) -> Launcher {
    let (address, tls) = (free_address(), Some(options(folder)));
    let options = NodeOptions { tls, ..NodeOptions::in_memory(NodeId(1), address) };
    Launcher::bind(address, options).await.unwrap()
}

type Authority = CertifiedIssuer<'static, KeyPair>;

fn named(name: &str, is_authority: bool) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    if is_authority {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    }
    params
}

fn authority(name: &str) -> Authority {
    Authority::self_signed(named(name, true), KeyPair::generate().unwrap()).unwrap()
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Form {
    Usual,
    Version1,
    Authority,
}

/// What a client shows, and signs with.
struct Shown {
    chain: Vec<CertificateDer<'static>>,
    key: KeyPair,
}

impl Form {
    fn make(self, by: &Authority, change: impl FnOnce(&mut CertificateParams)) -> Shown {
        let (mut params, key) =
            (named("ada", self == Self::Authority), KeyPair::generate().unwrap());
        change(&mut params);
        let mut made = Certificate::from_der(params.signed_by(&key, by).unwrap().der()).unwrap();
        if self == Self::Version1 {
            (made.tbs_certificate.version, made.tbs_certificate.extensions) = (Version::V1, None);
            let signature = by.key().sign(&made.tbs_certificate.to_der().unwrap()).unwrap();
            made.signature = BitString::from_bytes(&signature).unwrap();
        }
        Shown { chain: vec![made.to_der().unwrap().into()], key }
    }
}

impl Shown {
    fn with(mut self, intermediate: &Authority) -> Self {
        self.chain.push(intermediate.der().clone());
        self
    }

    /// With another user's name, and the old signature.
    fn renamed(mut self) -> Self {
        let mut bytes = self.chain[0].to_vec();
        let name = bytes.windows(5).position(|it| it == b"\x0c\x03ada").unwrap();
        bytes[name + 2..name + 5].copy_from_slice(b"eve");
        self.chain[0] = bytes.into();
        self
    }

    /// Asks for the node's status; the error is the node's alert.
    fn ask(
        &self,
        (node, ca): (&Launcher, &Authority),
        version: &'static SupportedProtocolVersion,
    ) -> Result<(), AlertDescription> {
        self.status((node, ca), version).map(|status| assert_eq!(status, 200))
    }

    fn status(
        &self,
        (node, ca): (&Launcher, &Authority),
        version: &'static SupportedProtocolVersion,
    ) -> Result<u16, AlertDescription> {
        let mut roots = RootCertStore::empty();
        roots.add(ca.der().clone()).unwrap();
        #[expect(deprecated, reason = "as in the node")]
        let provider = Arc::new(ring::default_provider());
        let key = PrivateKeyDer::try_from(self.key.serialize_der()).unwrap();
        let key = provider.key_provider.load_private_key(key).unwrap();
        let shown = SingleCertAndKey::from(CertifiedKey::new(self.chain.clone(), key));
        let config = ClientConfig::builder_with_provider(provider)
            .with_protocol_versions(&[version])
            .unwrap()
            .with_root_certificates(roots)
            .with_client_cert_resolver(Arc::new(shown));
        let name = ServerName::try_from(NODE_NAMES[0]).unwrap();
        let session = ClientConnection::new(Arc::new(config), name).unwrap();
        let mut stream = StreamOwned::new(session, TcpStream::connect(node.local_addr()).unwrap());
        let mut answer = [0; 12];
        let asked = stream.write_all(b"GET /v1/status HTTP/1.1\r\nhost: x\r\n\r\n");
        if let Err(error) = asked.and_then(|()| stream.read_exact(&mut answer)) {
            return match error.downcast() {
                Ok(rustls::Error::AlertReceived(alert)) => Err(alert),
                other => panic!("{other:?}"),
            };
        }
        Ok(str::from_utf8(&answer[9..]).unwrap().parse().unwrap())
    }
}

async fn start_with_authority() -> (TempDir, Authority, Launcher) {
    let (folder, ca, key) =
        (TempDir::new().unwrap(), authority("ca"), KeyPair::generate().unwrap());
    let own = CertificateParams::new(NODE_NAMES.map(str::to_owned)).unwrap();
    let own = own.signed_by(&key, &ca).unwrap().pem();
    for (file, text) in [("node.pem", own), ("node.key", key.serialize_pem()), ("ca.pem", ca.pem())]
    {
        fs::write(folder.path().join(file), text).unwrap();
    }
    let node = start(folder.path()).await;
    (folder, ca, node)
}

#[tokio::test]
async fn a_tenants_certificate_needs_no_chain_and_gives_no_other_right() {
    use AlertDescription::{CertificateExpired, CertificateUnknown, DecryptError};
    const ACME: &str = "roadstead://tenant/acme";
    let ((_folder, ca, node), other) = (start_with_authority().await, authority("other"));
    let uri = |text: &str| SanType::URI(text.try_into().unwrap());
    let naming =
        |names: &[SanType]| Form::Usual.make(&ca, |it| it.subject_alt_names = names.into());
    let foreign = |change: fn(&mut CertificateParams)| {
        Form::Usual.make(&other, |it| {
            it.subject_alt_names = vec![uri(ACME)];
            change(it);
        })
    };
    for shown in [naming(&[uri(ACME)]), foreign(|_| {})] {
        assert_eq!(shown.status((&node, &ca), &TLS13), Err(CertificateUnknown), "no catalog");
    }
    node.handle().adopt_cluster("test", false).await.unwrap();

    let mut issuer = named("acme", true);
    issuer.subject_alt_names.push(uri(ACME));
    let issuer = Authority::signed_by(issuer, KeyPair::generate().unwrap(), &ca).unwrap();
    let node_name = SanType::DnsName(NODE_NAMES[0].try_into().unwrap());
    let server = foreign(|it| it.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]);
    let stolen = Shown { key: KeyPair::generate().unwrap(), ..foreign(|_| {}) };
    for (what, shown, expected) in [
        ("no tenant's", naming(&[uri("spiffe://example/acme")]), Ok(200)),
        (
            "foreign, and no tenant's",
            Form::Usual.make(&other, |_| {}),
            Err(AlertDescription::UnknownCA),
        ),
        ("foreign", foreign(|_| {}), Ok(403)),
        ("also a node's", naming(&[node_name, uri(ACME)]), Ok(403)),
        ("two tenants", naming(&[uri(ACME), uri("roadstead://tenant/b")]), Ok(403)),
        ("a typo", naming(&[uri("Roadstead://tenants/acme")]), Err(CertificateUnknown)),
        ("no label", naming(&[uri("roadstead://tenant/a.b")]), Err(CertificateUnknown)),
        ("by a tenant", Form::Usual.make(&issuer, |_| {}).with(&issuer), Err(CertificateUnknown)),
        ("for servers", server, Err(CertificateUnknown)),
        ("without its key", stolen, Err(DecryptError)),
        (
            "expired",
            foreign(|it| it.not_after = date_time_ymd(2001, 1, 1)),
            Err(CertificateExpired),
        ),
        ("early", foreign(|it| it.not_before = date_time_ymd(3001, 1, 1)), Err(CertificateExpired)),
    ] {
        for version in [&TLS12, &TLS13] {
            assert_eq!(shown.status((&node, &ca), version), expected, "{what}, {version:?}");
        }
    }
}

#[tokio::test]
#[ignore = "step slow-tests"]
async fn every_form_of_a_clients_certificate_passes_the_same_checks() {
    use AlertDescription::{
        CertificateExpired, CertificateUnknown, DecryptError, UnknownCA, UnsupportedCertificate,
    };
    let (_folder, ca, node) = start_with_authority().await;
    let below = |params| Authority::signed_by(params, KeyPair::generate().unwrap(), &ca).unwrap();
    let (between, no_authority) = (below(named("between", true)), below(named("user", false)));
    let mut narrow = named("narrow", true);
    let permitted_subtrees = vec![GeneralSubtree::DnsName("example".to_owned())];
    narrow.name_constraints =
        Some(NameConstraints { permitted_subtrees, excluded_subtrees: vec![] });
    let narrow = below(narrow);

    for form in [Form::Usual, Form::Version1, Form::Authority] {
        let by = |issuer: &Authority| form.make(issuer, |_| {});
        let stolen = Shown { key: KeyPair::generate().unwrap(), ..by(&ca) };
        let expired = form.make(&ca, |it| it.not_after = date_time_ymd(2001, 1, 1));
        let early = form.make(&ca, |it| it.not_before = date_time_ymd(3001, 1, 1));
        let mut cases = vec![
            ("good", by(&ca), Ok(())),
            ("of an intermediate", by(&between).with(&between), Ok(())),
            ("without its intermediate", by(&between), Err(UnknownCA)),
            ("of another user", by(&no_authority).with(&no_authority), Err(CertificateUnknown)),
            ("foreign", by(&authority("other")), Err(UnknownCA)),
            ("of a namesake", by(&authority("ca")), Err(DecryptError)),
            ("changed", by(&ca).renamed(), Err(DecryptError)),
            ("without its key", stolen, Err(DecryptError)),
            ("expired", expired, Err(CertificateExpired)),
            ("not valid yet", early, Err(CertificateExpired)),
        ];
        if form != Form::Version1 {
            let for_servers = vec![ExtendedKeyUsagePurpose::ServerAuth];
            let for_servers = form.make(&ca, |it| it.extended_key_usages = for_servers);
            let mut unknown = CustomExtension::from_oid_content(&[1, 2, 3, 4], vec![5, 0]);
            unknown.set_criticality(true);
            let unknown = form.make(&ca, |it| it.custom_extensions = vec![unknown]);
            let names = CertificateParams::new([NODE_NAMES[0].to_owned()]).unwrap();
            let beyond = form.make(&narrow, |it| it.subject_alt_names = names.subject_alt_names);
            cases.extend([
                ("for servers", for_servers, Err(UnsupportedCertificate)),
                ("with an unknown critical extension", unknown, Err(CertificateUnknown)),
                ("beyond name constraints", beyond.with(&narrow), Err(CertificateUnknown)),
            ]);
        }
        for (what, shown, expected) in cases {
            for version in [&TLS12, &TLS13] {
                assert_eq!(
                    shown.ask((&node, &ca), version),
                    expected,
                    "{form:?} {what} {version:?}"
                );
            }
        }
    }
}

/// A folder in which `openssl` makes certificates.
struct Openssl(TempDir);

const P256: &str = "ecparam -genkey -name prime256v1";
const P384: &str = "ecparam -genkey -name secp384r1";
const P521: &str = "ecparam -genkey -name secp521r1";
const P521_AS_PKCS8: &str = "genpkey -algorithm EC -pkeyopt ec_paramgen_curve:P-521";

impl Openssl {
    /// With an authority that has such a key.
    fn new(key: &str) -> Self {
        let made = Self(TempDir::new().unwrap());
        let [name, address] = NODE_NAMES;
        fs::write(made.file("node.ext"), format!("subjectAltName=DNS:{name},IP:{address}"))
            .unwrap();
        made.run(&format!("{key} -out ca.key"));
        made.run("req -x509 -new -key ca.key -subj /CN=ca -out ca.pem");
        made
    }

    fn file(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    fn run(&self, line: &str) {
        let output = Command::new("openssl").current_dir(&self.0).args(line.split(' ')).output();
        assert!(output.as_ref().unwrap().status.success(), "{line}: {output:?}");
    }

    /// Makes `NAME.key` and `NAME.pem`. A client's has no extensions.
    fn sign(&self, name: &str, key: &str, hash: &str) {
        self.run(&format!("{key} -out {name}.key"));
        self.run(&format!("req -new -key {name}.key -subj /CN={name} -out request"));
        let extensions = if name == "node" { " -extfile node.ext" } else { "" };
        self.run(&format!(
            "x509 -req -in request -CA ca.pem -CAkey ca.key -CAcreateserial -{hash} -out \
             {name}.pem{extensions}"
        ));
    }

    /// Whether curl gets the node's status with `ada.pem`, over TLS of this version.
    fn is_served(&self, node: &Launcher, version: &str) -> bool {
        let line = format!(
            "--silent --fail --noproxy * --max-time 30 --tls-max {version} --cacert ca.pem --cert \
             ada.pem --key ada.key https://{}/v1/status",
            node.local_addr()
        );
        let output = Command::new("curl").current_dir(&self.0).args(line.split(' ')).output();
        output.unwrap().status.success()
    }
}

/// Each row has a curve with a hash that ring lacks, in a chain or in a handshake.
#[tokio::test]
#[ignore = "needs curl and openssl"]
async fn p521_and_sha512_serve_authorities_nodes_and_clients() {
    require(Tool::TlsClients);
    for (ca, hash, node, client) in [
        (P256, "sha512", P256, P521),
        (P384, "sha512", P521, P256),
        (P521, "sha256", P521_AS_PKCS8, P384),
        (P521, "sha384", P256, P521_AS_PKCS8),
    ] {
        let made = Openssl::new(ca);
        made.sign("node", node, hash);
        made.sign("ada", client, hash);
        let node = start(made.0.path()).await;
        assert!(made.is_served(&node, "1.2") && made.is_served(&node, "1.3"), "{ca} {hash}");
        let files = ["ca.pem", "ada.pem", "ada.key"].map(|it| made.file(it).display().to_string());
        let [ca_file, cert, key] = files.each_ref().map(String::as_str);
        let at = node.local_addr().to_string();
        let own = ["--endpoints", &at, "--cacert", ca_file, "--cert", cert, "--key", key];
        let output = roadstead(&[&["status", "--timeout", "30"][..], &own].concat());
        assert!(output.status.success(), "{ca} {hash}: {output:?}");

        // The same name and the same kind of key do not make the authority.
        let forger = Openssl::new(ca);
        forger.sign("ada", client, hash);
        fs::copy(made.file("ca.pem"), forger.file("ca.pem")).unwrap();
        assert!(!forger.is_served(&node, "1.3"), "{ca} {hash}");
        let with_other_key = (&*made.file("ada.pem"), &*forger.file("ada.key"));
        let refused = ClientTls::load(&made.file("ca.pem"), Some(with_other_key)).unwrap_err();
        assert!(refused.to_string().contains("does not match"), "{refused}");
    }
}

/// A node checks its own certificate as its peers will, and uses the words of their logs.
#[test]
#[ignore = "needs curl and openssl"]
fn what_is_not_supported_is_refused_with_its_cause() {
    require(Tool::TlsClients);
    let (k256, short) =
        ("ecparam -genkey -name secp256k1", "genpkey -algorithm RSA -pkeyopt rsa_keygen_bits:1024");
    for (ca, hash, key, cause) in [
        (P256, "sha1", P256, "such as SHA-1"),
        (k256, "sha256", P256, "a key type that is not supported"),
        (P256, "sha256", k256, "of an unsupported type"),
        (P256, "sha256", short, "the certificate's RSA key has fewer than 2,048 bits"),
    ] {
        let made = Openssl::new(ca);
        made.sign("node", key, hash);
        let refused = NodeTls::open(&options(made.0.path()), NodeId(1)).unwrap_err();
        assert!(refused.to_string().contains(cause), "{refused}");
    }
}

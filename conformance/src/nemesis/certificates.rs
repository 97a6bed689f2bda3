//! The certificates of a run with TLS: those that `roadstead cluster init --tls` and `roadstead
//! tenant create` would make.

use super::{Options, names, tenants};
use roadstead::tls::{ClientTls, TenantCertificate};
use roadstead_net::tls::authority::{self, Plan};
use roadstead_spec::cluster::Certificate;
use std::{collections::BTreeMap, error::Error};

/// Their folder, in that of the run.
const FOLDER: &str = "tls";
/// Longer than any run.
const DAYS: i32 = 30;
/// A node whose clock is off by less, in seconds, still accepts every certificate.
pub(super) const CLOCK_ERROR_MAX: i64 = 12 * 3_600;

/// What the clients of a run present.
#[derive(Debug)]
pub struct Certificates {
    operator: ClientTls,
    /// By the tenant's group.
    tenants: BTreeMap<i32, (ClientTls, Certificate)>,
}

impl Certificates {
    /// Writes those of the nodes, the operator and the tenants into the run's folder.
    ///
    /// # Errors
    /// If a file cannot be written.
    pub fn create(options: &Options) -> Result<Self, Box<dyn Error>> {
        let folder = options.folder.join(FOLDER);
        let (ids, ground) = (1..=options.nodes, options.ground);
        // Clients that follow a leader hint reach a node as its peers do.
        let faces = ids.clone().flat_map(|to| ids.clone().map(move |from| ground.face((from, to))));
        let addresses = faces.chain(ids.clone().map(|id| ground.node(id)));
        let hosts = addresses.flat_map(|it| [it.ip().to_string(), names::host_of(it)]).collect();
        let plan = Plan { nodes: options.nodes, hosts, client: "client".to_owned(), days: DAYS };
        authority::init(&folder, &plan)?;
        let load = |name: &str| {
            let (cert, key) = authority::files(&folder, name);
            ClientTls::load(&authority::files(&folder, "ca").0, Some((&cert, &key)))
        };
        let mut certificates = Self { operator: load(&plan.client)?, tenants: BTreeMap::new() };
        for (group, name) in tenants::all(options.tenants) {
            let signed = authority::tenant(&name.parse()?, "root", DAYS)?;
            signed.save(&folder, &name)?;
            let fingerprint = TenantCertificate::from_pem(signed.cert.as_bytes())?.fingerprint;
            certificates.tenants.insert(group, (load(&name)?, Certificate::new(fingerprint)));
        }
        Ok(certificates)
    }

    /// That of the tenant which this group stores; otherwise the operator's.
    pub(super) fn of(&self, group: Option<i32>) -> &ClientTls {
        group.and_then(|it| self.tenants.get(&it)).map_or(&self.operator, |it| &it.0)
    }

    /// What the catalog must list for a tenant.
    pub(super) fn pinned(&self, group: i32) -> Option<Certificate> {
        self.tenants.get(&group).map(|it| it.1.clone())
    }
}

/// The table for a node's configuration, which lies in a folder beside [`FOLDER`].
pub(super) fn table(node: u32) -> String {
    let files = format!("../{FOLDER}");
    format!(
        "\n[tls]\ncert = \"{files}/node-{node}.pem\"\nkey = \"{files}/node-{node}-key.pem\"\n\
         ca = \"{files}/ca.pem\"\nclients = \"certificate\"\nadmin = \"certificate\"\n"
    )
}

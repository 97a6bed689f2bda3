//! What release 0.3 stored for a `Database` machine opens whole. The fixture is the scenario
//! `database` of `conformance/releases/scenarios.py`.

use roadstead::{GroupId, GroupOptions, Launcher, NodeId, NodeOptions, config::NodeConfig};
use roadstead_backup::{Plan, Source, persist};
use roadstead_harness::{
    admin,
    cluster::{DEADLINE, free_endpoint, until},
};
use roadstead_node::Restoring;
use serde_json::{Value as Json, json};
use sqlite_tenants::{Answer, Value, decode, encode, services};
use std::{fs, path::Path, process::Command, sync::Arc};
use tempfile::TempDir;
use tokio::runtime::{Builder, Runtime};

const TENANT: GroupId = GroupId::new(1).unwrap();

struct Fixture {
    runtime: Runtime,
    directory: TempDir,
}

impl Fixture {
    fn unpack() -> Self {
        let directory = TempDir::new().unwrap();
        let data = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../impl/tests/released/data");
        let mut tar = Command::new("tar");
        tar.args(["--no-same-owner", "-xzf"]).arg(data.join("0.3.0-database.tar.gz"));
        assert!(tar.current_dir(&directory).status().unwrap().success());
        Self { runtime: Builder::new_current_thread().enable_all().build().unwrap(), directory }
    }

    fn start(&self, options: NodeOptions, data: &Path) -> Launcher {
        let options = NodeOptions { services: services(data.with_extension("sqlite")), ..options };
        self.runtime.block_on(Launcher::bind(options.listen, options)).unwrap()
    }

    /// A command that was applied twice, or not at all, would show in the rows.
    fn assert_all_rows(&self, node: &Launcher) {
        let query = encode(&vec![("SELECT * FROM numbers", Vec::<Value>::new())]);
        let rows = until("a read", || {
            let group = self.runtime.block_on(node.group(TENANT))?;
            self.runtime.block_on(group.query(query.clone())).answer().ok()
        });
        let expected = Vec::from_iter((1..=7).map(|number| vec![Value::Integer(number)]));
        assert_eq!(decode::<Answer>(&rows), Some(Ok(expected)));
    }
}

#[test]
fn databases_of_0_3_open_whole() {
    let (fixture, endpoints) = (Fixture::unpack(), [(); 3].map(|()| free_endpoint()));
    let nodes = [1, 2, 3].map(|node| {
        let file = fixture.directory.path().join(format!("n{node}/node.toml"));
        let mut text = fs::read_to_string(&file).unwrap();
        for (id, endpoint) in (1..).zip(&endpoints) {
            text = text.replace(&format!("ADDRESS_{id}"), endpoint);
        }
        fixture.start(NodeConfig::parse(&file, &text).unwrap().into(), &file.with_file_name("data"))
    });
    let recorded = fs::read(fixture.directory.path().join("answers.json")).unwrap();
    let recorded: Json = serde_json::from_slice(&recorded).unwrap();
    for (node, endpoint) in nodes.iter().zip(&endpoints) {
        fixture.assert_all_rows(node);
        let digest = admin::send(endpoint, "POST", "/v1/groups/1/digest", &json!({})).unwrap();
        assert_eq!(digest["sha256"], recorded["sha256"]);
    }
}

#[test]
fn a_backup_of_a_database_of_0_3_is_restored_whole() {
    let fixture = Fixture::unpack();
    let (listen, data) = ("127.0.0.1:0".parse().unwrap(), fixture.directory.path().join("empty"));
    let node = fixture.start(NodeOptions::new(NodeId(1), listen, &data), &data);
    let source = Source::open(fixture.directory.path().join("all.backup"), true).unwrap();
    let plan = Arc::new(Plan::new(source, 0).unwrap());
    let targets =
        [Restoring { handle: node.handle().clone(), group: TENANT, service: "sqlite".into() }];
    // The steps of `roadstead backup restore`, which this package cannot run.
    fixture.runtime.block_on(async {
        node.add_group_of_service(GroupOptions::raft(TENANT, "sqlite", &[NodeId(1)]))
            .await
            .unwrap();
        let check = async || targets[0].check(plan.begin(0)).await;
        let mut progress = [persist(DEADLINE, check).await.unwrap()];
        plan.close(&targets, &mut progress, DEADLINE).await.unwrap();
        plan.load(&targets, &mut progress, DEADLINE, || ()).await.unwrap();
    });
    fixture.assert_all_rows(&node);
}

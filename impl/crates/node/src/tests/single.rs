//! One running node, through its handle.

use super::*;
use crate::{GroupError, NoReport, Restoring, Role, Typed, TypedMachine};
use roadstead_api::types::EntryKind;
use roadstead_backup::{
    Fault, Target,
    file::{Contents, Writer},
};
use roadstead_base::{
    response::{NoAnswer, Rejection},
    restore::{Begin, Origin, Progress},
    state_machine::{StateMachineError, StateRead, StateWrite},
};
use roadstead_kv as kv;
use roadstead_shard::Operation;
use roadstead_spec::{EntryId, wire::body::Consistency};
use std::fs;

/// Its group 1 has applied a no-op, `a` and `b`.
async fn written(service: &str) -> (Handle, Group) {
    let node = start(options(&[raft(1, service, &[1])])).await;
    let group = member(&node, 1);
    assert_eq!(group.write("a").await.answer().unwrap(), "a");
    assert_eq!(group.write_once("b").await.answer().unwrap(), "ab");
    (node, group)
}

#[test]
fn status_and_surveys_describe_the_node() {
    run(async {
        let (node, _) = written("text").await;
        node.add_group(raft(2, "kv", &[1]), None).await.unwrap();
        member(&node, 2).barrier().await.unwrap();
        assert_eq!(Vec::from_iter(node.groups().await.iter().map(|it| it.id)), [1, 2]);
        assert_eq!(node.observe().await.unwrap().groups.len(), 2);
        assert_eq!(node.internal().observe_some(vec![id(2), id(3)]).await.unwrap().groups[0].id, 2);
        assert_eq!(
            Vec::from_iter(node.internal().led_groups("kv").await.iter().map(|it| it.0)),
            [id(2)]
        );
        assert_eq!((node.data_bytes().await, node.reclaim().await), (Some(0), Ok(())));
        assert_eq!(
            Vec::from_iter(
                node.internal().surveys().summaries(None).await.unwrap().iter().map(|it| it.id)
            ),
            [1, 2]
        );
        assert_eq!(
            node.internal()
                .surveys()
                .member_report(None, id(1))
                .await
                .unwrap()
                .unwrap()
                .summary
                .applied,
            3
        );
        assert_eq!(node.internal().surveys().ping(NodeId(2)).await, Err(NoReport::NotAsked));
        assert!(!node.internal().can_relay().await);
        let report = node.internal().surveys().node_report(None).await.unwrap();
        assert_eq!(report.zone.unwrap(), "west");
        assert_says(&report.events[0].text, "node 1 was elected in");
        assert!(report.alarms.is_empty());
        assert_eq!(node.internal().condition(id(1)).unwrap().leader, Some(NodeId(1)));

        node.internal().shutdown_soon(DEADLINE);
        node.node().commands.closed().await;
        assert!(node.status().await.is_none() && node.reclaim().await.is_err());
        assert!(!node.set_address(NodeId(2), None).await);
    });
}

#[test]
fn a_log_page_shows_the_requested_entries() {
    run(async {
        let (node, group) = written("text").await;
        let page = async |from, to| {
            let entries = node.log(id(1), Index(from), Index(to)).await.unwrap().entries;
            Vec::from_iter(entries.into_iter().map(|it| (it.index, it.kind, it.command)))
        };
        let command = |index, text: &str| (index, EntryKind::Command, Some(text.to_owned()));
        assert_eq!(page(0, 2).await, [(1, EntryKind::Noop, None), command(2, "append a")]);
        assert_eq!(page(3, 9).await, [command(3, "append b")]);
        assert_eq!(page(3, 2).await, []);
        assert_eq!(group.snapshot().await, Ok(Index(3)));
        assert_eq!(node.snapshot(id(2)).await, Err(GroupError::NoSuchGroup(id(2))));
    });
}

#[test]
fn users_are_stored_and_only_kv_logs_hide_them() {
    run(async {
        let node = start(options(&[raft(1, "kv", &[1]), raft(2, "text", &[1])])).await;
        let add = kv::Request::Auth(kv::AuthRequest::AddUser {
            name: "ann".into(),
            password: Some("secret".into()),
        })
        .encode();
        for (group, is_hidden) in [(1, true), (2, false)] {
            member(&node, group).write(add.clone()).await.answer().unwrap();
            let page = node.log(id(group), Index(2), Index(2)).await.unwrap();
            assert_eq!(page.entries[0].preview.is_empty(), is_hidden);
        }
        let list = kv::Request::Auth(kv::AuthRequest::ListUsers).encode();
        assert_says(
            node.internal().stored_users(id(1), list.clone()).await.unwrap().escape_ascii(),
            "ann",
        );
        assert_eq!(node.internal().stored_users(id(3), list).await, Err(Rejection::NoSuchGroup));
    });
}

#[test]
fn a_backup_has_the_digest_of_its_group() {
    run(async {
        for service in ["text", "journal"] {
            let (node, group) = written(service).await;
            group.write(vec![b'c'; 300 << 10]).await.answer().unwrap();
            let mut writer = Writer::new(Vec::new()).unwrap();
            let saving =
                node.internal().backups().save(id(1), Consistency::Linearizable).await.unwrap();
            assert!(saving.write_to(&mut writer).unwrap());
            let (header, totals) =
                Contents::of(&writer.finish().unwrap()[..]).unwrap().groups.remove(0);
            let digest = node.digest(id(1)).await.unwrap();
            assert_eq!((header.applied, digest.applied, &*header.service), (4, 4, service));
            assert!(header.saved_at > 0);
            assert_eq!(hex::encode(totals.unwrap().sha256), digest.sha256);
        }
    });
}

#[test]
fn a_database_without_canonical_snapshots_has_no_digest() {
    run(async {
        let node = start(options(&[])).await;
        let machine = Box::new(DatabaseMachine::new(Journal::new(false)));
        node.add_group(raft(1, "own", &[1]), Some(machine)).await.unwrap();
        assert_says(node.digest(id(1)).await.unwrap_err(), "without canonical snapshots");
    });
}

#[test]
fn a_restore_checks_service_and_genesis_and_closes_the_group() {
    run(async {
        let node = start(options(&[raft(7, "text", &[1])])).await;
        member(&node, 7).barrier().await.unwrap();
        let target = |group, service: &str| Restoring {
            handle: node.clone(),
            group: id(group),
            service: service.to_owned(),
        };
        let begin = |genesis: &str| Begin {
            first: [0; 32],
            origin: Some(Origin { incarnation: 1, genesis: genesis.to_owned() }),
        };
        assert!(matches!(target(8, "text").check(&begin("")).await, Err(Fault::Transient(_))));
        assert!(matches!(target(7, "kv").check(&begin("")).await, Err(Fault::Final(_))));
        let target = target(7, "text");
        assert_eq!(target.group(), 7);
        assert_says(target.begin(&begin("bad")).await.unwrap_err(), "bad genesis");
        assert_eq!(target.check(&begin("good")).await.unwrap(), Progress::NotBegun);
        assert_eq!(target.begin(&begin("good")).await.unwrap(), Progress::Loading(0));
        assert_says(member(&node, 7).barrier().await.unwrap_err(), "being restored");
        assert_says(
            node.internal().backups().save(id(7), Consistency::Stale).await.err().unwrap(),
            "being restored",
        );
    });
}

#[test]
fn listeners_follow_a_member_until_it_is_removed() {
    run(async {
        let (node, group) = written("text").await;
        let (mut followed, _other) = (node.follow(id(1)).await.unwrap(), node.follow(id(2)).await);
        let (mut watch, mut leadership) =
            (group.watch().await.unwrap(), group.leadership().await.unwrap());
        assert!(is_pending(leadership.lost()).await);
        group.write("c").await.answer().unwrap();
        assert_eq!(watch.changed().await.unwrap().applied, Index(4));
        followed.wait_for(|it| *it == Index(4)).await.unwrap();
        assert_eq!(group.barrier().await, Ok(Index(4)));
        let listeners = [node.events().await.unwrap(), node.events().await.unwrap()];
        for (mut events, added) in listeners.into_iter().zip([2, 3]) {
            assert_eq!(events.next().await.unwrap().role, Role::Leader);
            node.add_group(raft(added, "text", &[1]), None).await.unwrap();
            while events.next().await.unwrap().group != id(added) {}
        }
        assert_eq!(node.remove_group(id(1)).await, Ok(raft(1, "text", &[1]).incarnation(0)));
        leadership.lost().await;
        assert_eq!(watch.changed().await.unwrap().role, Role::Stopped);
        assert_eq!(watch.changed().await, None);
        assert!(group.status().await.is_none());

        let watch = member(&node, 2).watch().await.unwrap();
        node.shutdown(DEADLINE).await;
        assert_eq!(watch.get().role, Role::Stopped);
    });
}

#[test]
fn a_failed_group_leaves_a_dump() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let dumps = Some(dir.path().to_owned());
        let node = start(NodeOptions { dumps, ..options(&[raft(1, "text", &[1])]) }).await;
        let group = member(&node, 1);
        let mut leadership = group.leadership().await.unwrap();
        group.write("bad").await.answer().unwrap_err();
        leadership.lost().await;
        assert_says(group.snapshot().await.unwrap_err(), "bad command");
        assert!(group.leadership().await.is_err());
        let view = node
            .node()
            .ask(|reply| Command::View { group: id(1), export: None, span: None, reply })
            .await;
        assert_says(view.unwrap().err().unwrap(), "bad command");
        node.shutdown(DEADLINE).await;
        assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 1);
    });
}

#[test]
fn a_restart_keeps_the_data_and_waits_for_an_unknown_state_machine() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let node = start(on_disk(dir.path(), &[])).await;
        let incarnation = node.add_group(raft(1, "own", &[1]), Some(Box::new(Text))).await.unwrap();
        member(&node, 1).write("a").await.answer().unwrap();
        assert!(node.data_bytes().await.unwrap() > 8192);
        let storage = node.status().await.unwrap().storage;
        assert!(storage.reserve_bytes == 4096 && storage.rounds > 0);
        node.reclaim().await.unwrap();
        node.shutdown(DEADLINE).await;

        let node = start(on_disk(dir.path(), &[])).await;
        assert!(node.groups().await.is_empty());
        let other = node.add_group(raft(1, "text", &[1]), None).await;
        assert!(matches!(other, Err(GroupError::Differs { key: "service", .. })));
        assert_eq!(
            node.add_group(raft(1, "own", &[1]), Some(Box::new(Text))).await,
            Ok(incarnation)
        );
        assert_eq!(member(&node, 1).query("").await.answer().unwrap(), "a");
        let leadership = member(&node, 1).leadership().await.unwrap();
        assert!(leadership.token() > 1);
        node.shutdown(DEADLINE).await;
    });
}

#[test]
fn equal_writes_of_the_node_or_its_clients_are_each_applied() {
    run(async {
        let (node, group) = written("text").await;
        node.internal().set_default_group(id(1));
        assert_eq!(node.internal().conditions().default_group(), Some(id(1)));
        assert_eq!(group.write("c").await.answer().unwrap(), "abc");
        let own = |text: &'static str| {
            node.node().request_as_node(None, id(1), Operation::Write(text.into()), DEADLINE)
        };
        let (first, second) = tokio::join!(own("d"), own("d"));
        assert_ne!(first.answer().unwrap(), second.answer().unwrap());
        let (first, second) = tokio::join!(group.write("e"), group.write("e"));
        assert_ne!(first.answer().unwrap(), second.answer().unwrap());
    });
}

#[test]
fn priorities_are_for_raft_groups_of_this_node() {
    run(async {
        let node = start(options(&[raft(1, "text", &[1]), pbft(2)])).await;
        node.set_priority(None, 3).await.unwrap();
        member(&node, 1).set_priority(5).await.unwrap();
        assert!(matches!(
            member(&node, 2).set_priority(5).await,
            Err(GroupError::NotPassedOn { .. })
        ));
        assert_eq!(member(&node, 3).set_priority(5).await, Err(GroupError::NoSuchGroup(id(3))));
        let priorities = node.internal().priorities().await.unwrap();
        assert_eq!((priorities.node, priorities.groups), (3, [(id(1), 5)].into()));
    });
}

/// Starts at 100.
struct Sum(u32);

impl TypedMachine for Sum {
    type Command = u32;
    type Answer = u32;
    type Query = ();
    type Reply = u32;

    fn open(&mut self, _: &dyn StateRead) -> Result<(), StateMachineError> {
        self.0 = 100;
        Ok(())
    }

    fn apply(
        &mut self,
        _: EntryId,
        add: u32,
        _: &mut dyn StateWrite,
    ) -> Result<u32, StateMachineError> {
        self.0 += add;
        Ok(self.0)
    }

    fn query(&self, (): (), _: &dyn StateRead) -> Result<u32, StateMachineError> {
        Ok(self.0)
    }
}

#[test]
fn a_typed_group_ignores_bytes_of_another_type() {
    run(async {
        let node = start(options(&[])).await;
        node.add_group(raft(1, "sum", &[1]), Some(Box::new(Typed(Sum(0))))).await.unwrap();
        let sum = member(&node, 1).typed::<Sum>();
        assert_eq!((sum.write(&1).await, sum.write_once(&2).await), (Ok(101), Ok(103)));
        member(&node, 1).write("too long").await.answer().unwrap();
        assert_eq!(sum.query(&()).await, Ok(103));
        assert_says(format!("{sum:?}"), "TypedGroup");
        let refused = member(&node, 0).typed::<Sum>().write_once(&1).await;
        assert!(matches!(refused, Err(NoAnswer::Rejected(Rejection::Malformed(_)))));
    });
}

use super::{layout::Layout, *};
use crate::{
    GroupOptions,
    offline::restored::Placed,
    tests::{DEADLINE, assert_says, id, member, on_disk, options, pbft, raft, run, start},
};
use roadstead_backup::{
    Export, Plan, Source,
    file::{Header, Provenance, Writer},
};
use roadstead_base::restore::Origin;
use roadstead_config::{HeaderPolicy, Protocol};
use roadstead_spec::{EntryId, Index, Term, raft::HardState};
use roadstead_store::offline::{ReadOnly, Reservation};
use std::path::Path;
use tempfile::{NamedTempFile, tempdir};

fn text(members: &[u32]) -> GroupOptions {
    raft(1, "text", members)
}

fn onto(members: &[u32]) -> RestoreOptions {
    RestoreOptions { members: Some(text(members).members), ..Default::default() }
}

/// A group without data, which has moved from its founders to `voters`.
fn saved(founded: &GroupOptions, voters: &[u32]) -> Export {
    let header = Header {
        group: founded.group.get(),
        generation: founded.generation,
        service: founded.service.clone(),
        protocol: founded.protocol.name().to_owned(),
        members: voters.to_vec(),
        origin: Origin { incarnation: 1, genesis: String::new() },
        node: 1,
        applied: 5,
        saved_at: 1,
    };
    let mut provenance = Provenance::new(0, 1, false);
    provenance.founders = founded.members.iter().map(|it| it.0).collect();
    Export::of_items(header, std::iter::empty()).with_provenance(Some(provenance))
}

fn backup(groups: impl IntoIterator<Item = Export>) -> (NamedTempFile, Plan) {
    let (file, mut writer) = (NamedTempFile::new().unwrap(), Writer::new(Vec::new()).unwrap());
    for group in groups {
        writer.group(group).unwrap().unwrap();
    }
    std::fs::write(&file, writer.finish().unwrap()).unwrap();
    let plan = Plan::new(Source::open(file.path(), true).unwrap(), 0).unwrap();
    (file, plan)
}

/// Node 1, which has the addresses of `peers`.
fn node(peers: &[u32], tables: &[GroupOptions]) -> NodeOptions {
    NodeOptions { groups: tables.to_vec(), ..options(&[text(peers)]) }
}

fn stopped(dir: &Path) -> Stopped {
    Stopped::open(dir, options(&[]).services).unwrap()
}

#[test]
fn placement_follows_the_backup_unless_all_nodes_override_it() {
    let (_file, plan) = backup([saved(&text(&[1, 2]), &[2, 3])]);
    let (plain, other) = (RestoreOptions::default, [raft(2, "text", &[1])]);
    let moved: Result<(&[u32], &[u32]), &str> = Ok((&[1, 2], &[2, 3]));
    for (node, asked, expected) in [
        (node(&[2, 3], &[]), plain(), moved),
        (node(&[2, 3], &[text(&[2, 1])]), plain(), moved),
        (node(&[2, 3], &[GroupOptions { is_new: true, ..text(&[1, 2]) }]), plain(), moved),
        (node(&[2, 3], &[text(&[1, 3])]), plain(), Err("[[group]] differs")),
        (node(&[3], &[text(&[1, 3])]), plain(), Ok((&[1, 3], &[1, 3]))),
        (node(&[3], &[text(&[1, 3])]), onto(&[1]), Err("[[group]] differs")),
        (node(&[], &[GroupOptions { generation: 4, ..text(&[1]) }]), onto(&[1]), Ok((&[1], &[1]))),
        (node(&[], &[]), onto(&[1]), Ok((&[1], &[1]))),
        (node(&[], &[]), plain(), Err("node 1 is not a member")),
        (node(&[2], &[]), plain(), Err("node 3, which has no address")),
        (node(&[2], &[]), RestoreOptions { has_joined: true, ..plain() }, moved),
        (node(&[2, 3], &other), plain(), Err("group 2 is in the configuration")),
        (node(&[2, 3], &other), RestoreOptions { allow_incomplete: true, ..plain() }, moved),
        (node(&[], &[raft(1, "kv", &[1])]), plain(), Err("has the service")),
        (NodeOptions { header: HeaderPolicy::Legacy, ..node(&[], &[]) }, plain(), Err("legacy")),
    ] {
        let placed = Layout::new(&node, &plan, &asked).map(|it| it.parts[0].clone().unwrap());
        match expected {
            Ok((founders, voters)) => {
                let Placed { options, voters: placed } = placed.unwrap();
                assert_eq!(
                    (options.members, placed),
                    (text(founders).members, text(voters).members)
                );
            }
            Err(why) => assert_says(placed.unwrap_err(), why),
        }
    }
}

#[test]
fn nodes_get_the_same_cluster_id_only_from_the_same_options() {
    let (_file, plan) = backup([saved(&text(&[1]), &[1])]);
    let (all, signer) =
        (|| onto(&[1, 2, 3, 4]), NodeOptions { groups: vec![], ..options(&[pbft(1)]) });
    let cluster = |asked| Layout::new(&signer, &plan, &asked).unwrap().cluster;
    assert_eq!(cluster(all()), cluster(onto(&[4, 3, 2, 1])));
    let byzantine = RestoreOptions { protocol: Some(Protocol::Pbft), ..all() };
    assert!(Layout::new(&node(&[2, 3, 4], &[]), &plan, &byzantine).is_err(), "PBFT needs keys");
    for other in [
        onto(&[1]),
        byzantine,
        RestoreOptions { token: "2".into(), ..all() },
        RestoreOptions { generation: Some(2), ..all() },
    ] {
        assert_ne!(cluster(other), cluster(all()));
    }
}

#[test]
fn a_stopped_node_is_exported_restored_and_forced_to_run_alone() {
    let [old, new] = [(); 2].map(|()| tempdir().unwrap());
    run(async {
        let node = start(on_disk(old.path(), &[text(&[1]), raft(2, "text", &[1, 2])])).await;
        member(&node, 1).write("a").await.answer().unwrap();
        node.shutdown(DEADLINE).await;
    });
    assert_says(force_new_cluster(&on_disk(old.path(), &[])).unwrap_err(), "has not received");
    let (_file, plan) = backup([stopped(old.path()).export(1).unwrap()]);
    let mut options = on_disk(new.path(), &[text(&[1, 2])]);
    let restored =
        restore(Reservation::take(new.path()).unwrap(), &options, &plan, &onto(&[1, 2])).unwrap();
    assert_eq!(restored.groups, [(1, 1)]);
    let mut foreign = NodeOptions { cluster: 7, ..on_disk(new.path(), &[]) };
    [&mut options, &mut foreign].into_iter().for_each(use_restored_cluster_id);
    assert_eq!((options.cluster, foreign.cluster), (restored.cluster, 7));
    assert_eq!([(); 2].map(|()| force_new_cluster(&options).unwrap()), [true, false]);
    assert_eq!(stopped(new.path()).export(1).unwrap().header.members, [1]);
    run(async {
        let node = start(options).await;
        assert_eq!(member(&node, 1).write("b").await.answer().unwrap(), "ab");
        assert!(node.status().await.unwrap().peers.is_empty());
        node.shutdown(DEADLINE).await;
    });
}

#[test]
fn a_restore_installs_only_the_groups_that_the_node_votes_in() {
    let (dir, left) = (tempdir().unwrap(), raft(3, "text", &[1]));
    let (_file, plan) =
        backup([saved(&text(&[2]), &[1, 2]), saved(&pbft(2), &[1, 2, 3, 4]), saved(&left, &[2])]);
    let mut options = on_disk(dir.path(), &[pbft(2), left]);
    let restored =
        restore(Reservation::take(dir.path()).unwrap(), &options, &plan, &Default::default())
            .unwrap();
    assert_eq!(restored.groups, [(1, 0), (2, 0)]);
    let exported = stopped(dir.path());
    let members = [1, 2, 3].map(|it| exported.export(it).ok().map(|it| it.header.members));
    assert_eq!(members, [Some(vec![1, 2]), Some(vec![1, 2, 3, 4]), None]);
    drop(exported);

    let mut log = ReadOnly::open(dir.path()).unwrap().groups.remove(0).log.unwrap();
    assert_eq!(log.hard.term, Term(1));
    let held = |term, index| EntryId { term: Term(term), index: Index(index) };
    for (last, held, is_behind) in [
        (0, HardState::UNKNOWN, true),
        (2, HardState::UNKNOWN, false),
        (2, held(1, 1), false),
        (2, held(1, 2), false),
        (2, held(1, 3), true),
        (2, held(2, 1), true),
    ] {
        (log.last, log.hard.held) = (Index(last), held);
        assert_eq!(stopped::is_catching_up(&log), is_behind, "{last} {held:?}");
    }

    use_restored_cluster_id(&mut options);
    assert_says(force_new_cluster(&options).unwrap_err(), "group 2 runs PBFT");
    run(async {
        let node = start(options).await;
        assert!(node.group(id(3)).await.is_none(), "a founder must not create it again");
        node.shutdown(DEADLINE).await;
    });
}

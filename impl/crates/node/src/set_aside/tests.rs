use super::*;
use crate::tests::{
    DEADLINE, assert_says, id, member, on_disk, raft, run, scripted, start, try_open,
};
use roadstead_backup::Source;
use roadstead_kv::{self as kv, Request};
use tokio::sync::mpsc;

#[test]
fn the_file_holds_the_data_of_the_group() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let options = || on_disk(dir.path(), &[raft(5, "text", &[1]), raft(6, "kv", &[1])]);
        let node = start(options()).await;
        member(&node, 5).write("ab").await.answer().unwrap();
        member(&node, 6)
            .write(Request::Put(kv::PutRequest::new("key", "precious")).encode())
            .await
            .answer()
            .unwrap();
        node.shutdown(DEADLINE).await;

        let (mut node, _) = try_open(options(), None).await.unwrap();
        let (sender, mut done) = mpsc::unbounded_channel();
        node.readers.internal = sender;
        for group in [id(5), id(6)] {
            let key = node.shard.reports().log_extent(group).unwrap().0;
            node.set_aside_handler().set_aside(key, group);
            assert!(node.waiting.set_aside.is_empty());
            assert!(matches!(done.recv().await, Some(Notice::SetAside { written: Ok(_), .. })));
        }
        let read = |name| fs::read(dir.path().join("set-aside").join(name)).unwrap();
        let (file, mut items) = (dir.path().join("set-aside/group-5.1.backup"), Vec::new());
        let source = Source::open(&file, true).unwrap();
        let mut collect = |key, value| {
            items.push([key, value]);
            Ok(())
        };
        source.scan(0, &mut collect).unwrap();
        assert_eq!(items, [["text", "ab"]]);
        assert_eq!(source.parts[0].service(), "text");
        // As release 0.3 named it.
        fs::rename(&file, file.with_extension("state")).unwrap();
        assert_says(read("group-6.2.backup").escape_ascii(), "precious");

        let raised = || Alarms::load(&options().data).unwrap();
        node.data_dir.set_aside = raised();
        assert_eq!(
            Vec::from_iter(node.status_view().alarms().iter().filter_map(|it| it.group)),
            [5, 6]
        );
        fs::remove_file(dir.path().join("set-aside/group-5.1.state")).unwrap();
        let node = scripted(move |command| node.command(command));
        assert_eq!(node.clear_alarms().await.unwrap(), [id(5), id(6)]);
        assert!(node.alarms().await.is_empty() && raised().list(options().node).is_empty());
        assert_says(read("cleared/group-6.2.backup").escape_ascii(), "precious");
    });
}

#[test]
fn a_file_does_not_use_the_reserve() {
    let dir = tempfile::tempdir().unwrap();
    let disk = Disk::of(dir.path()).unwrap();
    for (reserve, fits) in [(disk.total, false), (disk.free / 100, true), (0, true)] {
        let written =
            write_file(&dir.path().join("file"), reserve, |out| Ok(out.write_all(&[0; 999])?));
        assert_eq!(written.is_ok(), fits);
        assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), usize::from(fits));
    }
}

#[test]
fn a_purge_deletes_all_files_and_alarms_of_its_group() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let (data, root) = (Data::Folder(dir.path().to_owned()), dir.path().join(DIRECTORY));
        fs::create_dir_all(root.join("cleared")).unwrap();
        let names =
            ["group-5.3.backup", "group-5.4.part", "cleared/group-5.1.state", "group-55.2.backup"];
        names.iter().for_each(|it| fs::write(root.join(it), "secret").unwrap());
        let alarms = Alarms::load(&data).unwrap();
        let copies = Copies::load(&data, alarms.clone()).unwrap();
        let writer = crate::workers::threads::Background::start("digests").unwrap();
        copies.delete(id(5), &writer);
        crate::tests::until(async || copies.groups() == [id(55)]).await;
        assert_eq!(names.map(|it| fs::exists(root.join(it)).unwrap()), [false, false, false, true]);
        assert_eq!(alarms.list(roadstead_spec::NodeId(1)).len(), 1);
    });
}

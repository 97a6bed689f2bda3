use super::*;
use crate::tests::{DEADLINE, assert_says, id, options, raft, run, stepped, try_open, until};
use roadstead_base::frame::{ConnId, Frame};
use roadstead_env::engine::EngineError;
use roadstead_shard::Operation;
use roadstead_spec::Index;
use roadstead_spec::wire::{Header, LegacyRequest, MessageType};

fn event(bytes: usize) -> PortEvent {
    let header = Header::LegacyRequest(LegacyRequest {
        message_type: MessageType::AppendEntries,
        src: 2,
        dst: 1,
        term: 1,
        last_log_term: 0,
        last_log_index: 0,
        commit_index: 0,
        flags: 0,
    });
    let frames = vec![Frame { header, body: vec![0; bytes].into() }];
    PortEvent::ClientFrames { conn: ConnId(1), frames }
}

#[test]
fn a_turn_takes_a_bounded_share_of_each_inbox() {
    run(async {
        let filled = |count, bytes| {
            let (sender, inbox) = mpsc::channel(count);
            (0..count).for_each(|_| sender.try_send(event(bytes)).unwrap());
            inbox
        };
        let quarter = TURN_BULK_BYTES_MAX / 4;
        let mut inboxes = PortInboxes {
            control: filled(BATCH_MAX + 1, 1),
            clients: filled(BATCH_MAX + 2, 1),
            bulk: filled(8, quarter),
        };
        stepped(&[]).await.gather_port(&mut inboxes, &mut vec![event(quarter)]);
        assert_eq!([inboxes.control.len(), inboxes.clients.len(), inboxes.bulk.len()], [1, 2, 5]);
    });
}

#[test]
fn a_failed_node_reports_the_first_cause_that_a_thread_names() {
    run(async {
        let mut node = stepped(&[]).await;
        node.workers.fatal = Some("a thread is gone".to_owned());
        for cause in ["first", "second"] {
            node.readers.internal.send(Notice::Fatal(cause.to_owned())).unwrap();
        }
        assert_says(node.run().await.unwrap_err(), "first");

        let mut node = stepped(&[]).await;
        let failed = EngineError { what: "sync", place: "log".to_owned(), source: "first".into() };
        node.take_notice(Notice::Durable(Err(failed.into())));
        node.take_notice(Notice::Fatal("second".to_owned()));
        assert_says(
            node.wait_until_open(&mut mpsc::unbounded_channel().1).await.unwrap_err(),
            "first",
        );
    });
}

#[test]
fn a_log_page_shows_entries_that_the_disk_does_not_have_yet() {
    run(async {
        let mut node = stepped(&[raft(1, "text", &[1])]).await;
        until(async || {
            node.turn();
            node.shard.reports().status(id(1)).unwrap().last == 1
        })
        .await;
        let (group, operation) = (id(1), Operation::Write("a".into()));
        let (reply, _outcome) = crate::reply::channel(&operation, None);
        let (timeout, answer_bytes_max) = (DEADLINE, None);
        node.command(Command::Request { group, operation, timeout, answer_bytes_max, reply });
        // Nothing of this turn reaches the disk.
        drop(node.shard.turn(node.now(), node.workers.durability.backlog(), &mut node.inbox));
        let (reply, page) = oneshot::channel();
        node.read_handler().log(group, Index(0), Index(9), reply);
        let entries = page.await.unwrap().unwrap().entries;
        let shown = Vec::from_iter(entries.iter().map(|it| (it.index, it.command.as_deref())));
        assert_eq!(shown, [(1, None), (2, Some("append a"))]);
    });
}

#[test]
fn a_shutdown_ends_at_its_deadline() {
    run(async {
        let mut node = stepped(&[]).await;
        node.turn();
        assert!(node.next_deadline() > Millis(0));
        node.started = node.started - Duration::from_secs(1);
        for (deadline, is_over) in [(Millis::NEVER, false), (Millis(1_000), true)] {
            node.ending = Some(Ending { deadline, replies: Vec::new() });
            assert_eq!(node.is_over(), is_over);
        }
    });
}

#[test]
fn a_traced_node_appends_its_records() {
    run(async {
        let dir = tempfile::tempdir().unwrap();
        let options =
            NodeOptions { trace: Some(dir.path().to_owned()), ..options(&[raft(1, "text", &[1])]) };
        let (mut node, _) = try_open(options, None).await.unwrap();
        let file = std::fs::read_dir(dir.path()).unwrap().next().unwrap().unwrap().path();
        let before = file.metadata().unwrap().len();
        node.turn();
        node.end().await.unwrap();
        assert!(file.metadata().unwrap().len() > before);
    });
}

//! Tests [`roadstead_base::group_log`] with a real subscriber.

use roadstead_base::{group_info, group_log};
use roadstead_spec::GroupId;
use serde_json::Value;
use std::{io, sync::mpsc, time::Duration};
use tracing::Level;

struct Lines(mpsc::Sender<Value>);

impl io::Write for Lines {
    fn write(&mut self, line: &[u8]) -> io::Result<usize> {
        self.0.send(serde_json::from_slice(line)?).map_err(io::Error::other)?;
        Ok(line.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

fn elect(groups: i32) {
    for group in (1..=groups).filter_map(GroupId::new) {
        for role in ["candidate", "leader"] {
            group_info!(%group, role, "role changed");
        }
    }
}

#[test]
fn a_thousand_elections_are_summarized_per_node_and_complete_at_debug() {
    let (sender, lines) = mpsc::channel();
    let subscriber = tracing_subscriber::fmt().json().flatten_event(true);
    let subscriber = subscriber.with_writer(move || Lines(sender.clone()));
    let _guard = tracing::subscriber::set_default(subscriber.with_max_level(Level::DEBUG).finish());
    let [first, second] = [1, 2].map(|node| tracing::info_span!("node", node));

    first.in_scope(|| elect(1_000));
    let (mut info, mut debug, mut summarized) = (0, 0, 0);
    // The summary arrives although nothing else is logged.
    while info + summarized < 2_000 || info + debug < 2_000 {
        let line = lines.recv_timeout(Duration::from_secs(60)).unwrap();
        assert_eq!(line["span"]["node"], 1);
        match line["events"].as_u64() {
            Some(events) => summarized += events,
            None if line["level"] == "INFO" => info += 1,
            None => debug += 1,
        }
    }
    assert_eq!((info, debug, summarized), (32, 1_968, 1_968));

    second.in_scope(|| elect(30));
    group_log::flush();
    let summary = lines.try_iter().last().unwrap();
    assert_eq!(summary["message"], "summary of more groups: role changed");
    assert_eq!(summary["level"], "INFO");
    assert_eq!(summary["target"], module_path!());
    assert_eq!(summary["span"]["node"], 2);
    assert_eq!(summary["groups"], 14);
    assert_eq!(summary["examples"], "17,18,19,20,21,22,23,24");
}

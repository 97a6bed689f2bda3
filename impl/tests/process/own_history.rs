//! A disk that is full of what the node wrote itself: its log, and revisions that nobody needs any
//! more. The way back is from within.

use crate::{
    cluster::{Cluster, DEADLINE, until},
    small_disk::SmallDisks,
    steps::edit,
    writers::{Background, kv},
};
use roadstead::{
    client::{Consistency, KvFailure, Rejected},
    service::kv::{CompactRequest, PutRequest, RangeRequest},
};
use std::{
    thread,
    time::{Duration, Instant},
};

/// A quarter of it is the reserve, which must hold the memtables and a few log segments.
const DISK_MIB: u64 = 384;
const VALUE_BYTES: usize = 1 << 20;
/// The values alone are more than the disk holds.
const WRITES: usize = ((DISK_MIB as usize) << 20) / VALUE_BYTES;
const PATIENCE: Duration = Duration::from_secs(20);
/// Time between two looks whether writes are taken again.
const LOOK: Duration = Duration::from_millis(100);

/// Goal: what was acknowledged and is not needed any more does not hold the disk forever. Method:
/// ten keys are overwritten until so much was written that the disk could not hold it; whenever
/// writes are refused, old revisions are compacted, which must be accepted, and then writes must
/// be, too.
#[test]
#[ignore = "long tier"]
fn a_disk_full_of_old_revisions_takes_writes_again_after_a_compaction() {
    let mut cluster = Cluster::new(&[], "[limits]\nsnapshot_bytes = 16_777_216\n");
    // The peers have no group, but the new one waits for their word.
    let alone = "\n[[group]]\nid = 1\nmembers = [1]\nconsensus_protocol = \"raft\"\n";
    edit(cluster.node(1), |text| text + alone);
    let _disks = SmallDisks::mount(&mut cluster, DISK_MIB);
    (1..=3).for_each(|id| cluster.node(id).start());
    cluster.node(1).wait_until_up();
    let background = Background::start();
    let client = kv(&cluster.client(PATIENCE), 1);
    let put =
        |number: usize| {
            background.block_on(client.put(PutRequest::new(
                format!("key{}", number % 10),
                vec![number as u8; VALUE_BYTES],
            )))
        };
    let (mut refused, mut revision) = (0, 0);
    for number in 0..WRITES {
        let begun = Instant::now();
        revision = loop {
            match put(number) {
                Ok(response) => break response.revision,
                Err(KvFailure::Rejected(Rejected::NoSpace { .. }))
                    if begun.elapsed() < DEADLINE => {}
                Err(error) => panic!("write {number}, {refused} times refused before: {error}"),
            }
            refused += 1;
            // Refused by the service if it is done already, and by the node while less than half of
            // the reserve is free.
            match background.block_on(async {
                client.compact(CompactRequest { revision }).await.and(client.sweep().await)
            }) {
                Ok(_)
                | Err(KvFailure::Refused(_) | KvFailure::Rejected(Rejected::NoSpace { .. })) => {
                    thread::sleep(LOOK)
                }
                Err(error) => panic!("a compaction after write {number}: {error}"),
            }
        };
    }
    assert!(refused > 0, "the disk never ran full, so nothing was tried");
    let all = background
        .block_on(client.range(
            RangeRequest { keys_only: true, ..RangeRequest::prefix("key") },
            Consistency::Linearizable,
        ))
        .unwrap();
    assert_eq!((all.kvs.len(), all.revision), (10, revision));
    until("the alarm to go", || {
        crate::admin::get(cluster.endpoint(1), "/v1/status").ok()?["alarms"]
            .as_array()?
            .is_empty()
            .then_some(())
    });
}

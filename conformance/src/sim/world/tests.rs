use super::*;
use crate::sim::{disk::Loss, plan::SECOND};
use roadstead_env::{
    Worker, channel, fs,
    rt::{tcp, time::sleep},
    worker,
};
use std::{
    collections::BTreeSet,
    future::poll_fn,
    path::Path,
    sync::{Arc, Mutex},
};
use tokio::io::{AsyncReadExt, AsyncWriteExt};

type Log = Arc<Mutex<Vec<u8>>>;

fn start(id: u32, disk: &Disk, task: impl Future<Output = ()> + 'static) {
    spawn_task(with(|world| world.start(id.into(), NodeId(id), disk.clone(), 0)), task);
}

fn run_for(time: Micros) {
    let until = with(|world| world.now()) + time;
    while let Some(id) = with(|world| world.advance(until)) {
        step(id).unwrap();
    }
}

#[test]
fn the_seed_decides_the_order_of_workers() {
    let order = |seed| {
        run(seed, || {
            let log = Log::default();
            let shared = log.clone();
            start(1, &Disk::new(None), async move {
                let (sender, receiver) = channel::bounded(1);
                for (number, sender) in (0..).zip(vec![sender; 3]) {
                    Worker::spawn("sender", move || sender.send(number).unwrap()).unwrap();
                }
                receiver.for_each(|it| shared.lock().unwrap().push(it));
            });
            run_for(SECOND);
            log.lock().unwrap().clone()
        })
    };
    assert_eq!(BTreeSet::from_iter((0..60).map(order)).len(), 6);
    assert!((0..10).all(|seed| order(seed) == order(seed)));
}

#[test]
fn a_killed_process_stops_and_frees_its_memory() {
    run(1, || {
        let log = Log::default();
        let shared = log.clone();
        start(1, &Disk::new(None), async move {
            let work = move || loop {
                worker::sleep(Duration::from_secs(1));
                shared.lock().unwrap().push(0);
            };
            let _worker = Worker::spawn("ticker", work).unwrap().joined();
            sleep(Duration::MAX).await;
        });
        run_for(5 * SECOND / 2);
        kill(1);
        run_for(5 * SECOND);
        assert_eq!((log.lock().unwrap().len(), Arc::strong_count(&log)), (2, 1));
    });
}

#[test]
fn a_connection_outlasts_a_one_way_cut_and_keeps_to_its_bandwidth() {
    run(1, || {
        let (log, disk, sent) = (Log::default(), Disk::new(None), Vec::from_iter(0..=255));
        let (shared, bytes) = (log.clone(), sent.clone());
        let address = network(|it| {
            it.window = Some(16);
            it.throttled.insert(NodeId(1), (100, 0));
            it.address_of(NodeId(1))
        });
        start(1, &disk, async move {
            let listener = tcp::listen(address).unwrap();
            let (mut stream, _) = poll_fn(|cx| listener.poll_accept(cx)).await.unwrap();
            while let Ok(byte) = stream.read_u8().await {
                shared.lock().unwrap().push(byte);
            }
        });
        run_for(SECOND);
        start(2, &disk, async move {
            tcp::TcpStream::connect(address).await.unwrap().write_all(&bytes).await.unwrap();
        });
        run_for(SECOND);
        network(|it| it.block(NodeId(2), NodeId(1)));
        run_for(10 * SECOND);
        assert!((80..=100).contains(&log.lock().unwrap().len()));
        network(|it| it.unblock(NodeId(2), NodeId(1)));
        run_for(2 * SECOND);
        assert_eq!(*log.lock().unwrap(), sent);
    });
}

#[test]
fn a_power_cut_tears_a_write_but_not_a_replacement() {
    let outcomes = |write: fn(&[u8])| {
        BTreeSet::from_iter((0..200).map(|seed| {
            run(seed, move || {
                let (log, disk) = (Log::default(), Disk::new(None));
                let (shared, power) = (log.clone(), disk.power.clone());
                start(1, &disk, async move {
                    fs::replace(Path::new("/"), "file", b"ab").unwrap();
                    power.fail_after(seed % 8);
                    write(b"cd");
                });
                run_for(SECOND);
                start(2, &disk.after(Loss::Power, &mut StdRng::seed_from_u64(seed)), async move {
                    *shared.lock().unwrap() = fs::read("/file").unwrap();
                });
                run_for(SECOND);
                String::from_utf8(log.lock().unwrap().clone()).unwrap()
            })
        }))
    };
    assert!(
        outcomes(|it| fs::replace(Path::new("/"), "file", it).unwrap()).iter().eq(["ab", "cd"])
    );
    assert!(outcomes(|it| fs::write("/file", it).unwrap()).contains("c"));
}

//! The clients of `compare/tenants`, for any server of etcd's v3 API with TLS.

mod noisy;
mod quiet;

use clap::{Parser, ValueEnum};
use roadstead_benches::etcd::{Outcome, Target, of_key, range, txn};
use roadstead_proto::etcdserverpb::{
    self as pb, watch_client::WatchClient, watch_request::RequestUnion,
};
use std::{collections::BTreeMap, io, sync::Mutex};
use tokio::{sync::RwLock, task::JoinSet};
use tonic::{
    Streaming,
    codegen::tokio_stream::{self, StreamExt},
    transport::Channel,
};

/// Print "ready", run a load until standard input is closed, and print the results as JSON
#[derive(Debug, Parser)]
#[command(after_help = "Example:\n  sleep 10 | tenant-load probe 127.0.0.1:7400=acme")]
struct Arguments {
    load: Load,
    /// Servers, each with a directory that has ca.pem, client.pem and client-key.pem
    #[arg(value_name = "HOST:PORT=DIR", required = true)]
    targets: Vec<String>,
}

#[derive(Clone, Copy, Debug, ValueEnum)]
enum Load {
    /// A lease, a watch, and five writes per second
    Light,
    /// 1 MiB of values, one of which is replaced every five seconds, with compaction
    Churn,
    /// 200 writes, 200 reads and 40 lists of 100 keys per second, with their latencies
    Probe,
    /// Write the keys that the loads below read, before printing "ready"
    Fill,
    /// Write 1 GB in random values of 4 KB, before printing "ready"
    Gigabyte,
    /// One client writes 100 bytes
    Busy,
    /// 256 clients write 100 bytes
    Writes,
    /// 16 clients write 256 KiB
    LargeWrites,
    /// 16 clients read 20,000 keys of 200 bytes
    Ranges,
    /// 1,000 streams watch a key that 16 clients write
    Watches,
    /// 64 clients watch 20,000 old events again and again
    Replays,
    /// 16 clients compare the values of 20,000 keys, four times in each transaction
    Compares,
    /// 64 clients read and write, with responses of 16 MiB, and 16 watch large previous values
    Hoards,
}

/// What the clients have done, by kind.
static COUNTS: Mutex<BTreeMap<&str, usize>> = Mutex::new(BTreeMap::new());
/// Latencies in seconds, by kind.
static LATENCIES: Mutex<BTreeMap<&str, Vec<f64>>> = Mutex::new(BTreeMap::new());
/// Shared by the timed requests. The results wait for them, or they would lack the slowest ones.
static IN_FLIGHT: RwLock<()> = RwLock::const_new(());

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome {
    let (Arguments { load, targets }, mut tasks) = (Arguments::parse(), JoinSet::new());
    for (number, target) in targets.iter().enumerate() {
        let (channel, tasks) = (Target::new(target)?.connect().await?, &mut tasks);
        let phase = number as f64 / targets.len() as f64;
        match load {
            Load::Light => quiet::light(tasks, channel, phase).await?,
            Load::Churn => quiet::churn(tasks, channel, phase).await?,
            Load::Probe => _ = tasks.spawn(quiet::probe(channel)),
            Load::Fill => noisy::fill(channel).await?,
            Load::Gigabyte => noisy::gigabyte(channel).await?,
            Load::Busy => _ = tasks.spawn(noisy::write(channel, 100)),
            Load::Writes => repeat(tasks, 256, |_| noisy::write(channel.clone(), 100)),
            Load::LargeWrites => repeat(tasks, 16, |_| noisy::write(channel.clone(), 256 << 10)),
            Load::Ranges => repeat(tasks, 16, |_| noisy::read(channel.clone())),
            Load::Watches => {
                for _ in 0..1_000 {
                    match watch(channel.clone(), of_key(noisy::HOT_KEY)).await {
                        Ok(stream) => _ = tasks.spawn(receive(stream)),
                        Err(_) => count("rejections", 1),
                    }
                }
                repeat(tasks, 16, |_| noisy::write(channel.clone(), 100));
            }
            Load::Replays => repeat(tasks, 64, |client| noisy::replay(channel.clone(), client)),
            Load::Compares => repeat(tasks, 16, |_| noisy::compare(channel.clone())),
            Load::Hoards => {
                repeat(tasks, 64, |client| noisy::hoard(channel.clone(), client % 2 == 0));
                repeat(tasks, 16, |_| noisy::watch_previous(channel.clone()));
                repeat(tasks, 4, |_| noisy::write(channel.clone(), 1 << 20));
            }
        }
    }
    println!("ready");
    let (close, closed) = tokio::sync::oneshot::channel();
    std::thread::spawn(|| close.send(io::copy(&mut io::stdin(), &mut io::sink())));
    tokio::select! {
        _ = closed => {}
        Some(ended) = tasks.join_next() => return ended?.and(Err("a stream has ended".into())),
    }
    let _finished = IN_FLIGHT.write().await;
    println!("{}", serde_json::json!({ "counts": &COUNTS, "latencies": &LATENCIES }));
    Ok(())
}

fn repeat<F>(tasks: &mut JoinSet<Outcome>, clients: usize, client: impl Fn(usize) -> F)
where
    F: Future<Output = Outcome> + Send + 'static,
{
    (0..clients).for_each(|number| _ = tasks.spawn(client(number)));
}

fn count(kind: &'static str, amount: usize) {
    *COUNTS.lock().unwrap().entry(kind).or_default() += amount;
}

fn put(key: &str, bytes: usize) -> pb::PutRequest {
    pb::PutRequest {
        key: key.to_owned().into(),
        value: vec![b'v'; bytes].into(),
        ..Default::default()
    }
}

/// Creates a watch on a stream of its own.
async fn watch(
    channel: Channel,
    create: pb::WatchCreateRequest,
) -> Outcome<Streaming<pb::WatchResponse>> {
    let request = pb::WatchRequest { request_union: Some(RequestUnion::CreateRequest(create)) };
    let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
    let mut stream = client.watch(tokio_stream::once(request)).await?.into_inner();
    next_events(&mut stream).await?;
    Ok(stream)
}

async fn receive(mut stream: Streaming<pb::WatchResponse>) -> Outcome {
    loop {
        next_events(&mut stream).await?;
    }
}

async fn next_events(stream: &mut Streaming<pb::WatchResponse>) -> Outcome<usize> {
    let response = stream.next().await.ok_or("a watch has ended")??;
    if response.canceled {
        return Err(format!("a watch was canceled: {}", response.cancel_reason).into());
    }
    count("events", response.events.len());
    Ok(response.events.len())
}

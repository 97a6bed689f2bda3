//! The client of `compare/wide`. It times each operation of etcd's API on several servers in turn,
//! and prints one line of JSON per operation.

mod client;
mod cluster;
mod coordination;
mod kv;
mod streams;

use clap::Parser;
use client::Client;
use futures_util::future::{LocalBoxFuture, try_join_all};
use roadstead_benches::etcd::Outcome;
use serde_json::json;
use std::{
    fs,
    rc::Rc,
    time::{Duration, Instant},
};

#[global_allocator]
static ALLOCATOR: tikv_jemallocator::Jemalloc = tikv_jemallocator::Jemalloc;

#[derive(Debug, Parser)]
struct Arguments {
    /// Servers, each with the directory of its client's certificates, and its cluster's processes
    #[arg(value_name = "HOST:PORT=DIR@PID,...", required = true)]
    servers: Vec<String>,
    /// Run only the rows whose names contain one of these texts
    #[arg(long, value_delimiter = ';', default_value = "")]
    rows: Vec<String>,
    /// Turns of each server in a row
    #[arg(long, default_value_t = 3)]
    rounds: u32,
    /// The length of a turn
    #[arg(long, default_value_t = 0.3)]
    seconds: f64,
}

type Step = Rc<dyn Fn(Client) -> LocalBoxFuture<'static, Outcome>>;

/// An operation, which each of its clients repeats without a pause.
struct Row {
    name: String,
    clients: usize,
    before: Option<Step>,
    operation: Step,
    after: Option<Step>,
}

fn step(step: impl AsyncFn(Client) -> Outcome + Copy + 'static) -> Step {
    Rc::new(move |client| Box::pin(async move { step(client).await }))
}

impl Row {
    fn new(name: &str, operation: impl AsyncFn(Client) -> Outcome + Copy + 'static) -> Self {
        let (name, operation) = (name.to_owned(), step(operation));
        Self { name, clients: 1, before: None, operation, after: None }
    }

    fn clients(self, clients: usize) -> Self {
        Self { name: format!("{}, {clients} clients", self.name), clients, ..self }
    }

    fn before(self, before: impl AsyncFn(Client) -> Outcome + Copy + 'static) -> Self {
        Self { before: Some(step(before)), ..self }
    }

    fn after(self, after: impl AsyncFn(Client) -> Outcome + Copy + 'static) -> Self {
        Self { after: Some(step(after)), ..self }
    }

    /// Runs the operation for about so long, and returns how often it did so, and in what time.
    async fn turn(&self, client: &Client, length: Duration) -> Outcome<(u64, Duration)> {
        let begun = Instant::now();
        let repeat = async || {
            for count in 1.. {
                (self.operation)(client.clone()).await?;
                if begun.elapsed() >= length {
                    return Outcome::Ok(count);
                }
            }
            unreachable!("time passes")
        };
        let counts = try_join_all((0..self.clients).map(|_| repeat())).await?;
        Ok((counts.into_iter().sum(), begun.elapsed()))
    }
}

struct Server {
    client: Client,
    pids: Vec<String>,
    /// The share of a core that the processes use without this client.
    idle: f64,
}

impl Server {
    async fn new(argument: &str) -> Outcome<Self> {
        let (target, pids) = argument.rsplit_once('@').ok_or("a server ends with @PID,...")?;
        let client = Client::new(target).await?;
        kv::fill(&client).await?;
        Ok(Self { client, pids: pids.split(',').map(str::to_owned).collect(), idle: 0.0 })
    }

    fn cpu_seconds(&self) -> Outcome<f64> {
        let mut ticks = 0;
        for pid in &self.pids {
            let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
            for field in stat.rsplit(')').take(1).flat_map(str::split_whitespace).skip(11).take(2) {
                ticks += field.parse::<u64>()?;
            }
        }
        Ok(ticks as f64 / rustix::param::clock_ticks_per_second() as f64)
    }
}

fn cpu_seconds(servers: &[Server]) -> Outcome<Vec<f64>> {
    servers.iter().map(Server::cpu_seconds).collect()
}

/// CPU time is counted over the whole row, so it includes what a server defers to another's turn.
async fn measure(row: &Row, servers: &[Server], arguments: &Arguments) -> Outcome {
    for Server { client, .. } in servers {
        if let Some(before) = &row.before {
            before(client.clone()).await?;
        }
        row.turn(client, Duration::ZERO).await?;
    }
    let mut totals = vec![(0, Duration::ZERO); servers.len()];
    let (begun, used_before) = (Instant::now(), cpu_seconds(servers)?);
    for _ in 0..arguments.rounds {
        for (server, total) in servers.iter().zip(&mut totals) {
            let length = Duration::from_secs_f64(arguments.seconds);
            let (count, time) = row.turn(&server.client, length).await?;
            *total = (total.0 + count, total.1 + time);
        }
    }
    let (elapsed, used) = (begun.elapsed().as_secs_f64(), cpu_seconds(servers)?);
    let mut results = Vec::new();
    for (at, (Server { client, idle, .. }, (count, time))) in servers.iter().zip(totals).enumerate()
    {
        let cpu = (used[at] - used_before[at] - idle * elapsed).max(0.0) / count as f64;
        results.push(json!({ "per_second": count as f64 / time.as_secs_f64(), "cpu": cpu }));
        if let Some(after) = &row.after {
            after(client.clone()).await?;
        }
    }
    println!("{}", json!({ "name": row.name, "servers": results }));
    Ok(())
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Outcome {
    const IDLE: Duration = Duration::from_secs(2);
    let arguments = Arguments::parse();
    let mut servers = try_join_all(arguments.servers.iter().map(|it| Server::new(it))).await?;
    // The first pause lets the servers store what they were filled with.
    tokio::time::sleep(IDLE).await;
    let before = cpu_seconds(&servers)?;
    tokio::time::sleep(IDLE).await;
    for (server, before) in servers.iter_mut().zip(before) {
        server.idle = (server.cpu_seconds()? - before) / IDLE.as_secs_f64();
    }
    // Reads and copies come first, while all servers hold the same data.
    let parts = [
        kv::reads(),
        cluster::maintenance(),
        streams::watches(),
        coordination::leases(),
        coordination::locks(),
        kv::writes(),
        cluster::users(),
    ];
    for row in parts.iter().flatten() {
        if arguments.rows.iter().any(|it| row.name.contains(it)) {
            let measured = measure(row, &servers, &arguments).await;
            measured.map_err(|why| format!("{}: {why}", row.name))?;
        }
    }
    Ok(())
}

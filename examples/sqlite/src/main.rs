//! A node that hosts tenants, and a client for them.

use roadstead::{
    GroupId, Launcher, NodeOptions,
    client::{Client, ClientOptions, Consistency, Outcome},
    config::NodeConfig,
};
use sqlite_tenants::{Answer, Statement, decode, encode, services};
use std::{error::Error, path::Path, process::ExitCode};

async fn run(arguments: &[&str]) -> Result<(), Box<dyn Error>> {
    match *arguments {
        ["node", file] => {
            tracing_subscriber::fmt().with_writer(std::io::stderr).init();
            let config = NodeConfig::load(Path::new(file))?;
            let services = services(config.data.with_extension("sqlite"));
            let options = NodeOptions { services, ..config.into() };
            Ok(Launcher::bind(options.listen, options).await?.ended().await?)
        }
        [verb @ ("sql" | "query"), endpoint, tenant, ref sql @ ..] => {
            let tenant = tenant
                .parse()
                .ok()
                .and_then(GroupId::new)
                .ok_or("TENANT must be a group id, such as 107")?;
            let all: Vec<Statement> = sql.iter().map(|it| (it.to_string(), Vec::new())).collect();
            let tenant = Client::new(ClientOptions::of([endpoint])).group(tenant);
            let answer = match verb {
                "query" => tenant.query(encode(&all), Consistency::Linearizable).await?.bytes,
                _ => match tenant.write(encode(&all)).await {
                    Outcome::Committed { answer, .. } => answer,
                    Outcome::Rejected { reason } => return Err(reason.into()),
                    Outcome::Unknown { why } => return Err(why.into()),
                },
            };
            let rows = decode::<Answer>(&answer)
                .ok_or("the group does not run the `sqlite` service")??;
            rows.iter().for_each(|row| println!("{row:?}"));
            Ok(())
        }
        _ => {
            Err("usage: sqlite-tenants node FILE | (sql | query) HOST:PORT TENANT STATEMENT…"
                .into())
        }
    }
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> ExitCode {
    let arguments = Vec::from_iter(std::env::args().skip(1));
    let result = run(&Vec::from_iter(arguments.iter().map(String::as_str))).await;
    result
        .inspect_err(|error| eprintln!("error: {error}"))
        .map_or(ExitCode::FAILURE, |()| ExitCode::SUCCESS)
}

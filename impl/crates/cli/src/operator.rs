//! `roadstead operator`, `roadstead cluster close` and `roadstead cluster audit`.

use clap::{Args, Subcommand};
use roadstead_api::catalog::Applied;
use roadstead_base::input;
use roadstead_command::{
    admin::Admin,
    block_on,
    endpoints::Writer,
    failure::Failure,
    output::{Output, lines, table},
};
use roadstead_spec::cluster::{Operator, Request};
use serde_json::Value;
use std::path::{Path, PathBuf};

/// As for etcd's users.
const BCRYPT_COST: u32 = 10;

#[derive(Debug, Subcommand)]
pub(crate) enum Command {
    /// Add an operator, or replace its credentials and its role
    #[command(after_help = "Example:\n  roadstead operator add oncall --new-password-file pw")]
    Add {
        /// The operator's name
        name: String,
        /// Authenticate the operator by a client certificate with NAME as its common name
        #[arg(long, required_unless_present = "new_password_file")]
        certificate: bool,
        /// Authenticate the operator by the password in this file; `-` reads standard input
        #[arg(long, value_name = "FILE", conflicts_with = "certificate")]
        new_password_file: Option<PathBuf>,
        /// Allow only the status, the metrics and the console [default: an administrator]
        #[arg(long)]
        read_only: bool,
        #[command(flatten)]
        writer: Writer,
    },
    /// Remove an operator
    #[command(after_help = "Example:\n  roadstead operator remove oncall")]
    Remove {
        /// The operator's name
        name: String,
        #[command(flatten)]
        writer: Writer,
    },
    /// List the operators
    #[command(after_help = "Example:\n  roadstead operator list")]
    List(Writer),
}

/// Admit only listed operators to the cluster, and to its groups that are not public
#[derive(Debug, Args)]
#[command(after_help = "The certificate that you present is listed as an administrator.\n\n\
    Example:\n  roadstead cluster close --yes")]
pub(crate) struct Close {
    /// Confirm
    #[arg(long)]
    yes: bool,
    #[command(flatten)]
    writer: Writer,
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    let (name, operator, writer, done) = match command {
        Command::Add { name, new_password_file, read_only, writer, .. } => {
            let hash = new_password_file.as_deref().map(hash).transpose()?;
            let operator = if *read_only {
                hash.map_or(Operator::ReadOnlyCertificate, Operator::ReadOnlyPassword)
            } else {
                hash.map_or(Operator::Certificate, Operator::Password)
            };
            (name, Some(operator), writer, "added")
        }
        Command::Remove { name, writer } => (name, None, writer, "removed"),
        Command::List(writer) => {
            return list(writer, output, ["operators"; 2], &["NAME", "CREDENTIAL", "ROLE"]);
        }
    };
    let applied = submit(writer, &Request::SetOperator { name: name.clone(), operator })?;
    output.value(&applied, |_| format!("{done} operator {name}"))
}

fn submit(writer: &Writer, request: &Request) -> Result<Applied, Failure> {
    let admin = Admin::writer(writer)?;
    block_on(async {
        let (node, _) = admin.get_any::<Value>(&writer.endpoints, "/v1/catalog/operators").await?;
        Ok(admin.patient().post(&node, "/v1/catalog", request).await?)
    })
}

pub(crate) fn close(Close { yes, writer }: &Close, output: Output) -> Result<(), Failure> {
    if !yes {
        return Err(Failure::Usage(
            "this cannot be undone: only listed operators, the admin token and the nodes will \
             administer the cluster, read its status, and use groups that are not public, including \
             the default group; tenants are not affected. First run `roadstead group set IDS \
             --public` for the groups of your applications, and `roadstead operator add` for other \
             operators and for monitoring; then add --yes to confirm"
                .to_owned(),
        ));
    }
    let applied = submit(writer, &Request::Close { operators: Vec::new() })?;
    output.value(&applied, |_| {
        "the cluster is closed; `roadstead operator list` shows its operators".to_owned()
    })
}

pub(crate) fn audit(writer: &Writer, output: Output) -> Result<(), Failure> {
    list(writer, output, ["audit", "entries"], &["TIME", "CALLER", "CHANGE"])
}

fn hash(file: &Path) -> Result<String, Failure> {
    let text = if file == "-" { input::text(std::io::stdin()) } else { input::read_text(file) };
    let text = text.map_err(|error| Failure::Usage(format!("{}: {error}", file.display())))?;
    let password = text.trim_end_matches('\n');
    if !(1..=72).contains(&password.len()) || password.contains(['\0', '\n']) {
        return Err(Failure::Usage("the password must be one line of 1 to 72 bytes".to_owned()));
    }
    let hash = bcrypt::hash_with_result(password, BCRYPT_COST).map_err(Failure::refused)?;
    Ok(hash.format_for_version(bcrypt::Version::TwoA))
}

fn list(
    writer: &Writer,
    output: Output,
    [path, field]: [&str; 2],
    columns: &[&str],
) -> Result<(), Failure> {
    let (admin, path) = (Admin::writer(writer)?, format!("/v1/catalog/{path}"));
    let (_, response) = block_on(admin.get_any::<Value>(&writer.endpoints, &path))?;
    output.value(&response, |response| {
        let mut table = table(columns);
        for row in response.get(field).and_then(Value::as_array).into_iter().flatten() {
            table.add_row(
                columns.iter().map(|it| row.get(it.to_lowercase()).map(cell).unwrap_or_default()),
            );
        }
        lines(&table)
    })
}

/// A time, or text that cannot pose as another row.
fn cell(value: &Value) -> String {
    match value.as_u64() {
        Some(time) => crate::time::rfc3339(time),
        None => value.as_str().unwrap_or_default().replace(char::is_control, "\u{fffd}"),
    }
}

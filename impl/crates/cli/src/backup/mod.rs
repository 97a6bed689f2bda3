//! `roadstead backup`: all groups of a cluster in one file (`docs/operate/backup.md`).

pub(crate) mod archive;
pub(crate) mod download;
#[cfg(feature = "etcd")]
pub(crate) mod export;
pub(crate) mod intent;
mod inventory;
mod list;
pub(crate) mod load;
pub(crate) mod offline;
mod remote;
mod restore;
pub(crate) mod save;
mod show;
mod space;
pub(crate) mod undo;

use crate::{endpoints::Writer, failure::Failure, output::Output, progress::progress};
use roadstead_backup::Destination;
use std::path::Path;

#[derive(Debug, clap::Subcommand)]
pub(crate) enum Command {
    Save(save::Args),
    #[cfg(feature = "etcd")]
    Export(export::Args),
    List(list::Args),
    /// List the groups in a backup file
    #[command(after_help = "Example:\n  roadstead backup show all.backup")]
    Show(show::Args),
    /// Verify a backup file, or a sample of an archive; exit with 0 if it is intact and complete
    #[command(after_help = "Example:\n  roadstead backup verify all.backup")]
    Verify(show::Args),
    Restore(restore::Args),
    Undo(undo::Args),
    /// Show where scheduled backups go, and the newest restorable time of each group
    #[command(
        after_help = "It exits with 1 if the store fails.\n\nExample:\n  roadstead backup status"
    )]
    Status(Writer),
    Erase(archive::Erase),
}

pub(crate) fn run(command: &Command, output: Output) -> Result<(), Failure> {
    match command {
        Command::Save(args) => save::run(args, output),
        #[cfg(feature = "etcd")]
        Command::Export(args) => export::run(args, output),
        Command::List(args) => list::run(args, output),
        Command::Show(args) => show::show(args, output),
        Command::Verify(args) => show::verify(args, output),
        Command::Restore(args) => restore::run(args, output),
        Command::Undo(args) => undo::run(args, output),
        Command::Status(writer) => archive::show(writer, output),
        Command::Erase(args) => archive::erase(args, output),
    }
}

/// Opens the file that a backup is written to.
pub(crate) fn destination(file: &Path) -> Result<Destination, Failure> {
    let destination = Destination::create(file).map_err(|error| Failure::of_file(file, &error))?;
    if destination.is_terminal() {
        return Err(Failure::Usage(
            "refusing to write a binary backup to a terminal; specify a file, or redirect the \
             output"
                .to_owned(),
        ));
    }
    Ok(destination)
}

//! Prompts for a password on the terminal.

use crate::failure::Failure;
use std::{
    io::{self, IsTerminal},
    sync::OnceLock,
};

/// Prompts once per process, however many clients a command creates.
pub(crate) fn prompt(user: &str) -> Result<&'static str, Failure> {
    static ENTERED: OnceLock<io::Result<String>> = OnceLock::new();
    let entered = ENTERED.get_or_init(|| {
        // A script must fail rather than wait, even if it was started from a terminal.
        if !io::stdin().is_terminal() && !io::stderr().is_terminal() {
            return Err(io::Error::other("not running in a terminal"));
        }
        rpassword::prompt_password(format!("Password for {user}: "))
    });
    entered.as_deref().map_err(|error| {
        Failure::Usage(format!(
            "failed to prompt for the password of user {user}: {error}; set ROADSTEAD_PASSWORD, or \
             pass --password-file FILE or --user NAME:PASSWORD"
        ))
    })
}

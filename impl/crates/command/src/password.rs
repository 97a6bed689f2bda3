//! Prompts for a password on the terminal.

use crate::failure::Failure;
use rustix::{
    process::{Signal, getpid, kill_process},
    termios::{LocalModes, OptionalActions, SpecialCodeIndex, tcgetattr, tcsetattr},
};
use std::{
    fs::File,
    io::{self, IsTerminal, Read},
    os::fd::AsFd,
    sync::OnceLock,
};

/// The longest line that a terminal delivers.
const LINE_BYTES_MAX: usize = 4096;

/// Prompts once per process, however many clients a command creates.
pub(crate) fn prompt(user: &str) -> Result<&'static str, Failure> {
    static ENTERED: OnceLock<io::Result<String>> = OnceLock::new();
    let entered = ENTERED.get_or_init(|| {
        let line = read_hidden(&terminal()?, || eprint!("Password for {user}: "));
        eprintln!();
        if line.as_ref().is_err_and(|error| error.kind() == io::ErrorKind::Interrupted) {
            kill_process(getpid(), Signal::INT)?;
        }
        line
    });
    entered.as_deref().map_err(|error| {
        Failure::Usage(format!(
            "failed to prompt for the password of user {user}: {error}; set ROADSTEAD_PASSWORD, or \
             pass --password-file FILE or --user NAME:PASSWORD"
        ))
    })
}

/// Redirected input is left alone: it may be the value of `kv put`.
fn terminal() -> io::Result<File> {
    if io::stdin().is_terminal() {
        io::stdin().as_fd().try_clone_to_owned().map(File::from)
    } else if io::stderr().is_terminal() {
        File::open("/dev/tty")
    } else {
        Err(io::Error::other("not running in a terminal"))
    }
}

/// Reads a line without echo. Ctrl-C only ends the line, so that echo is always restored.
fn read_hidden(mut terminal: &File, show_prompt: impl FnOnce()) -> io::Result<String> {
    let original = tcgetattr(terminal)?;
    let (mut hidden, interrupt) =
        (original.clone(), original.special_codes[SpecialCodeIndex::VINTR]);
    hidden.local_modes.remove(LocalModes::ECHO | LocalModes::ISIG);
    hidden.local_modes.insert(LocalModes::ICANON);
    hidden.special_codes[SpecialCodeIndex::VEOL] = interrupt;
    tcsetattr(terminal, OptionalActions::Now, &hidden)?;
    show_prompt();
    let mut line = [0; LINE_BYTES_MAX];
    let length = terminal.read(&mut line);
    tcsetattr(terminal, OptionalActions::Now, &original)?;
    match &line[..length?] {
        [password @ .., b'\n'] => String::from_utf8(password.to_vec()).map_err(io::Error::other),
        [.., last] if *last == interrupt => Err(io::ErrorKind::Interrupted.into()),
        _ => Err(io::ErrorKind::UnexpectedEof.into()),
    }
}

#[cfg(test)]
mod tests {
    use super::{File, LocalModes, read_hidden, tcgetattr};
    use rustix::{
        fs::{Mode, OFlags, open},
        pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt},
    };
    use std::io::ErrorKind;

    #[test]
    fn echo_is_off_while_typing_and_restored_however_the_line_ends() {
        let keyboard = openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY).unwrap();
        grantpt(&keyboard).unwrap();
        unlockpt(&keyboard).unwrap();
        let name = ptsname(&keyboard, Vec::new()).unwrap();
        let terminal =
            File::from(open(name, OFlags::RDWR | OFlags::NOCTTY, Mode::empty()).unwrap());
        let echoes = || tcgetattr(&terminal).unwrap().local_modes.contains(LocalModes::ECHO);
        for (typed, expected) in [
            ("a: b\n", Ok("a: b")),
            ("a\x03", Err(ErrorKind::Interrupted)),
            ("\x04", Err(ErrorKind::UnexpectedEof)),
        ] {
            let line = read_hidden(&terminal, || {
                assert!(!echoes());
                rustix::io::write(&keyboard, typed.as_bytes()).unwrap();
            });
            assert_eq!(line.as_deref().map_err(std::io::Error::kind), expected);
            assert!(echoes());
        }
    }
}

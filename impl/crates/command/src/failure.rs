//! The error type of commands, and how it is reported: a message and an exit code.

use std::{io, process::ExitCode};

use super::terminal::report;
use roadstead_api::types::{ErrorBody, ErrorCode};
use roadstead_base::{keys::KeyError, settings::ConfigError};
use roadstead_net::tls::authority::InitError;

/// Ends a command; [`Failure::report`] makes it text and an exit code.
#[derive(Debug)]
pub enum Failure {
    /// Refused or failed: exit code 1.
    Failed(ErrorBody),
    /// A request that cannot be right as it stands: exit code 2.
    Usage(String),
    /// A node's failure, which its log tells: this exit code.
    Logged(u8),
    /// What is wrong is part of the answer on stdout: exit code 1.
    Told,
    /// stdout cannot be written.
    Output(io::Error),
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        match self {
            Self::Failed(ErrorBody { error, hint: Some(hint), .. }) => write!(f, "{error}; {hint}"),
            Self::Failed(ErrorBody { error, .. }) | Self::Usage(error) => f.write_str(error),
            Self::Logged(_) | Self::Told => f.write_str("see the messages above"),
            Self::Output(error) => write!(f, "failed to write to stdout: {error}"),
        }
    }
}

impl Failure {
    /// A failure of this process's own.
    pub fn failed(error: impl Into<String>) -> Self {
        Self::Failed(ErrorBody { error: error.into(), code: ErrorCode::Internal, hint: None })
    }

    /// A file that cannot be read or written.
    pub fn of_file(path: &std::path::Path, error: &dyn std::fmt::Display) -> Self {
        Self::failed(format!("{}: {error}", path.display()))
    }

    /// Errors of a node belong into its log, once.
    pub fn logged(exit_code: u8, error: &impl std::fmt::Display) -> Self {
        tracing::error!("{error}");
        Self::Logged(exit_code)
    }

    /// What was asked does not fit the group's state.
    pub fn refused(why: impl ToString) -> Self {
        Self::Failed(ErrorBody { error: why.to_string(), code: ErrorCode::BadRequest, hint: None })
    }

    /// Nobody who could have answered did.
    pub fn unavailable(error: impl Into<String>, hint: impl Into<String>) -> Self {
        Self::Failed(ErrorBody {
            error: error.into(),
            code: ErrorCode::Unavailable,
            hint: Some(hint.into()),
        })
    }

    /// A data folder that cannot be used as it is asked for. Exit code 2 says that the wrong folder
    /// was named.
    pub fn of_store(exit_code: u8, error: &impl ToString) -> Self {
        match exit_code {
            2 => Self::Usage(error.to_string()),
            _ => Self::Failed(ErrorBody {
                error: error.to_string(),
                code: ErrorCode::Damaged,
                hint: None,
            }),
        }
    }

    /// Says on stderr what happened and returns the exit code. A reader who closed the pipe has
    /// what he wanted.
    pub fn report(self, json: bool) -> ExitCode {
        let (body, code) = match self {
            Self::Output(error) if error.kind() == io::ErrorKind::BrokenPipe => {
                return ExitCode::SUCCESS;
            }
            Self::Logged(code) => return ExitCode::from(code),
            Self::Told => return ExitCode::FAILURE,
            Self::Output(error) => (
                ErrorBody {
                    error: format!("failed to write to stdout: {error}"),
                    code: ErrorCode::Internal,
                    hint: None,
                },
                1,
            ),
            Self::Failed(body) => (body, 1),
            Self::Usage(error) => (ErrorBody { error, code: ErrorCode::BadRequest, hint: None }, 2),
        };
        if json {
            report(&serde_json::to_string(&body).unwrap_or(body.error));
        } else {
            report(&format!("error: {}", body.error));
            if let Some(hint) = body.hint {
                report(&format!("hint: {hint}"));
            }
        }
        ExitCode::from(code)
    }
}

impl From<io::Error> for Failure {
    /// Of writing to stdout; other errors say which file they belong to.
    fn from(error: io::Error) -> Self {
        Self::Output(error)
    }
}

impl From<ConfigError> for Failure {
    fn from(error: ConfigError) -> Self {
        Self::Usage(match &error {
            // A value from a flag has no line number.
            ConfigError::Invalid { file, invalid, .. }
                if file.to_str().is_some_and(|it| it.starts_with("--")) =>
            {
                format!("{}: {invalid}", file.display())
            }
            _ => error.to_string(),
        })
    }
}

impl From<KeyError> for Failure {
    fn from(error: KeyError) -> Self {
        Self::failed(error.to_string())
    }
}

impl From<InitError> for Failure {
    fn from(error: InitError) -> Self {
        match error {
            InitError::Certificate(_) => Self::Usage(error.to_string()),
            InitError::Exists(_) | InitError::Write { .. } => Self::failed(error.to_string()),
        }
    }
}

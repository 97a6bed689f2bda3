//! Turns the errors of `object_store` into advice.

use object_store::{
    RetryError,
    client::{HttpError, HttpErrorKind},
};
use reqwest::StatusCode;
use serde::Deserialize;
use std::{
    error::Error,
    io::{self, ErrorKind},
};

const MESSAGE_CHARS_MAX: usize = 400;

/// The body of an error, from which the transport has removed the credentials.
#[derive(Default, Deserialize)]
#[serde(default, rename_all = "PascalCase")]
struct Rejection {
    /// Such as `AccessDenied`.
    code: Option<String>,
    message: Option<String>,
}

pub(super) fn invalid(message: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, message.into())
}

pub(super) fn status(error: &object_store::Error) -> Option<StatusCode> {
    cause::<RetryError>(error)?.status()
}

pub(super) fn explain(error: object_store::Error) -> io::Error {
    if let Some(status) = status(&error) {
        let body = cause::<RetryError>(&error).and_then(RetryError::body);
        return rejected(
            status,
            body.and_then(|it| quick_xml::de::from_str(it).ok()).unwrap_or_default(),
        );
    }
    let root = root_cause(&error);
    match cause::<HttpError>(&error).map(HttpError::kind) {
        Some(HttpErrorKind::Timeout) => io::Error::new(
            ErrorKind::TimedOut,
            "a request to the object store timed out; on a slow network, raise \
             ROADSTEAD_S3_TIMEOUT or `[backup] s3_timeout_seconds`",
        ),
        Some(HttpErrorKind::Connect) => io::Error::other(format!(
            "cannot connect to the object store: {root}; check its URL (AWS_ENDPOINT_URL or \
             `[backup] s3_endpoint`) and, if it has a private CA, AWS_CA_BUNDLE or `[backup] s3_ca`"
        )),
        _ => io::Error::other(format!("a request to the object store failed: {root}")),
    }
}

fn rejected(status: StatusCode, Rejection { code, message }: Rejection) -> io::Error {
    let (kind, advice) = match (status.as_u16(), code.as_deref()) {
        (_, Some("NoSuchBucket")) => (ErrorKind::Other, "check the bucket's name, or create it"),
        (_, Some("NoSuchKey")) => {
            (ErrorKind::NotFound, "`roadstead backup list` shows the backups below a prefix")
        }
        (_, Some("RequestTimeTooSkewed")) => (ErrorKind::Other, "correct this machine's clock"),
        (_, Some("ExpiredToken" | "InvalidToken")) => {
            (ErrorKind::PermissionDenied, "renew the session token")
        }
        (507, _) | (_, Some("QuotaExceeded")) => {
            (ErrorKind::StorageFull, "free some space in the bucket")
        }
        (401 | 403, _) => {
            (ErrorKind::PermissionDenied, "check the credentials and the bucket's policy")
        }
        (501, _) | (_, Some("InvalidArgument")) => (
            ErrorKind::Other,
            "if the store has no checksums, set AWS_REQUEST_CHECKSUM_CALCULATION=when_required",
        ),
        (200 | 408 | 429 | 500.., _) => (ErrorKind::Other, "try again later"),
        _ => (ErrorKind::Other, "check the endpoint and the region"),
    };
    let said = Vec::from_iter(code.into_iter().chain(message)).join(": ");
    let said =
        String::from_iter(said.replace(char::is_control, " ").chars().take(MESSAGE_CHARS_MAX));
    let said = if said.is_empty() { said } else { format!(" ({said})") };
    io::Error::new(kind, format!("the object store responded with {status}{said}; {advice}"))
}

pub(super) fn root_cause(error: &(dyn Error + 'static)) -> String {
    chain(error).last().unwrap_or(error).to_string()
}

fn cause<T: Error + 'static>(error: &object_store::Error) -> Option<&T> {
    chain(error).find_map(|it| it.downcast_ref())
}

fn chain<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    std::iter::successors(Some(error), |&it| it.source())
}

//! Turns the errors of `object_store` into advice.
//!
//! Their own text is never shown for a rejected request: it includes the response body, in which S3
//! repeats the access key id and the session token.

use object_store::{
    RetryError,
    client::{HttpError, HttpErrorKind},
};
use reqwest::StatusCode;
use std::{
    error::Error,
    io::{self, ErrorKind},
};

pub(super) fn invalid(message: impl Into<String>) -> io::Error {
    io::Error::new(ErrorKind::InvalidInput, message.into())
}

pub(super) fn status(error: &object_store::Error) -> Option<StatusCode> {
    cause::<RetryError>(error)?.status()
}

pub(super) fn explain(error: object_store::Error) -> io::Error {
    if let Some(status) = status(&error) {
        let body = cause::<RetryError>(&error).and_then(RetryError::body);
        return rejected(status, body.and_then(code));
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

fn rejected(status: StatusCode, code: Option<&str>) -> io::Error {
    let (kind, advice) = match (status.as_u16(), code) {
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
        (200 | 408 | 429 | 500.., _) => (ErrorKind::Other, "try again later"),
        _ => (ErrorKind::Other, "check the endpoint and the region"),
    };
    let code = code.map_or_else(String::new, |code| format!(" ({code})"));
    io::Error::new(kind, format!("the object store responded with {status}{code}; {advice}"))
}

/// The error code in a response body, such as `AccessDenied`.
fn code(body: &str) -> Option<&str> {
    let (code, _) = body.split_once("<Code>")?.1.split_once("</Code>")?;
    (code.len() <= 64 && code.bytes().all(|it| it.is_ascii_alphanumeric())).then_some(code)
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

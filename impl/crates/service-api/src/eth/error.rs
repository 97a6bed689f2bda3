//! The errors of JSON-RPC. Tools look at geth's codes, and at the beginnings of its texts.

use crate::group::Unserved;
use roadstead_services::contract::{Data, Refusal};
use serde::Serialize;

pub(super) const PARSE_ERROR: i32 = -32700;
pub(super) const INVALID_REQUEST: i32 = -32600;
pub(super) const METHOD_NOT_FOUND: i32 = -32601;
const INVALID_PARAMS: i32 = -32602;
const INTERNAL: i32 = -32603;
const REFUSED: i32 = -32000;
const UNAVAILABLE: i32 = -32002;
const LIMIT_EXCEEDED: i32 = -32005;
const REVERTED: i32 = 3;

/// A part of revm's text, and geth's words for it. The group keeps revm's, since it stores answers.
const GETH_TEXTS: [(&str, &str); 5] = [
    ("less than basefee", "max fee per gas less than block base fee"),
    ("greater than max fee", "max priority fee per gas higher than max fee per gas"),
    ("exceeds the gas limit", "intrinsic gas too low"),
    ("initcode size limit", "max initcode size exceeded"),
    ("deployed code", "sender not an eoa"),
];

#[derive(Clone, Debug, Serialize)]
pub(super) struct Error {
    code: i32,
    message: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    data: Option<Data>,
}

impl Error {
    pub(super) fn new(code: i32, message: impl ToString) -> Self {
        Self { code, message: message.to_string(), data: None }
    }

    pub(super) fn invalid(message: impl ToString) -> Self {
        Self::new(INVALID_PARAMS, message)
    }

    pub(super) fn refused(message: impl ToString) -> Self {
        Self::new(REFUSED, message)
    }

    pub(super) fn limit(message: impl ToString) -> Self {
        Self::new(LIMIT_EXCEEDED, message)
    }

    pub(super) fn internal(message: impl ToString) -> Self {
        Self::new(INTERNAL, message)
    }
}

impl From<Refusal> for Error {
    fn from(refusal: Refusal) -> Self {
        match refusal {
            Refusal::Failed { reason, data: data @ Some(_) } => {
                Self { code: REVERTED, message: reason, data }
            }
            Refusal::Invalid(ref text)
                if let Some((_, geth)) =
                    GETH_TEXTS.iter().find(|(revm, _)| text.contains(revm)) =>
            {
                Self::refused(format!("{geth}: {refusal}"))
            }
            other => Self::refused(other),
        }
    }
}

impl From<Unserved> for Error {
    fn from(why: Unserved) -> Self {
        Self::new(UNAVAILABLE, why)
    }
}

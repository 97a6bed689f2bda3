//! Configures the S3 client from [`S3Options`] and the environment.

use super::{
    credentials,
    error::{explain, invalid},
    transport::Transport,
};
use object_store::{
    RetryConfig,
    aws::{AmazonS3Builder, Checksum},
};
use reqwest::Url;
use roadstead_base::{input, settings::S3Options};
use std::{io, path::PathBuf, time::Duration};

const TIMEOUT: Duration = Duration::from_secs(30);
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);
const RETRIES_MAX: usize = 10;
/// What stores without regions expect in a signature.
const DEFAULT_REGION: &str = "us-east-1";

/// Returns the value of a variable, unless it is unset or empty.
pub(super) type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

pub(super) fn builder(
    bucket: &str,
    options: &S3Options,
    variable: Environment<'_>,
) -> io::Result<AmazonS3Builder> {
    let setting = |configured: &Option<String>, names: &[&str]| {
        configured.clone().or_else(|| names.iter().copied().find_map(variable))
    };
    let endpoint = setting(&options.endpoint, &["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]);
    let mut endpoint = endpoint.as_deref().map(parse_endpoint).transpose()?;
    let is_virtual = match setting(&options.addressing, &["ROADSTEAD_S3_ADDRESSING"]).as_deref() {
        None | Some("path") => false,
        Some("virtual") => true,
        Some(_) => {
            return Err(invalid(
                "ROADSTEAD_S3_ADDRESSING and `[backup] s3_addressing` must be path or virtual",
            ));
        }
    };
    if is_virtual {
        endpoint = endpoint.map(|it| virtual_host(it, bucket)).transpose()?;
    }
    let region = match setting(&options.region, &["AWS_REGION", "AWS_DEFAULT_REGION"]) {
        Some(it) if it.chars().all(|it| it.is_ascii_alphanumeric() || "-_.".contains(it)) => it,
        Some(it) => return Err(invalid(format!("{it:?} is not a region such as eu-west-1"))),
        None if endpoint.is_some() => DEFAULT_REGION.to_owned(),
        // Defaulting to AWS would send it the data of anyone who forgot the endpoint.
        None => {
            return Err(invalid(
                "no object store is configured; set AWS_REGION or `[backup] s3_region` for AWS, or \
                 AWS_ENDPOINT_URL or `[backup] s3_endpoint` for another store",
            ));
        }
    };
    let timeout = match (options.timeout, variable("ROADSTEAD_S3_TIMEOUT")) {
        (None, Some(text)) => input::duration(&text, Duration::from_secs(1))
            .filter(|it| !it.is_zero() && *it <= TIMEOUT_MAX)
            .ok_or_else(|| {
                invalid("ROADSTEAD_S3_TIMEOUT must be a duration such as 30s, up to 1h")
            })?,
        (timeout, _) => timeout.unwrap_or(TIMEOUT),
    };
    let ca = options.ca.clone().or_else(|| variable("AWS_CA_BUNDLE").map(PathBuf::from));
    // Long enough to retry once after a timeout.
    let retry_timeout = timeout.saturating_mul(2);

    let mut builder = credentials::builder(options.credentials.as_ref(), variable)?
        .with_bucket_name(bucket)
        .with_virtual_hosted_style_request(is_virtual)
        .with_region(region)
        .with_http_connector(Transport::new(endpoint.as_ref(), ca.as_deref(), timeout)?)
        .with_retry(RetryConfig { max_retries: RETRIES_MAX, retry_timeout, ..Default::default() })
        // Not every store implements DeleteObjects.
        .with_disable_bulk_delete(true);
    // A bucket with Object Lock takes no upload without a checksum.
    if !variable("AWS_REQUEST_CHECKSUM_CALCULATION")
        .is_some_and(|it| it.eq_ignore_ascii_case("when_required"))
    {
        builder = builder.with_checksum_algorithm(Checksum::SHA256);
    }
    if let Some(endpoint) = endpoint {
        builder = builder.with_endpoint(endpoint.as_str().trim_end_matches('/'));
    }
    let method = setting(&options.encryption, &["AWS_SERVER_SIDE_ENCRYPTION"]);
    with_encryption(builder, method, setting(&options.kms_key_id, &["AWS_SSE_KMS_KEY_ID"]))
}

/// The error does not quote the text, which may contain a password.
fn parse_endpoint(text: &str) -> io::Result<Url> {
    let url = Url::parse(text).ok().filter(|it| matches!(it.scheme(), "http" | "https"));
    url.filter(|_| !text.contains(['@', '?', '#'])).ok_or_else(|| {
        invalid(
            "the S3 endpoint must be https://HOST[:PORT] or http://HOST[:PORT], without \
             credentials; check AWS_ENDPOINT_URL and `[backup] s3_endpoint`",
        )
    })
}

/// The address of a bucket below the host name of its store.
fn virtual_host(mut endpoint: Url, bucket: &str) -> io::Result<Url> {
    let host = endpoint.domain().map(|domain| format!("{bucket}.{domain}"));
    match host.map(|host| endpoint.set_host(Some(&host))) {
        Some(Ok(())) => Ok(endpoint),
        _ => Err(invalid("virtual-hosted addressing needs an S3 endpoint with a host name")),
    }
}

fn with_encryption(
    builder: AmazonS3Builder,
    method: Option<String>,
    key: Option<String>,
) -> io::Result<AmazonS3Builder> {
    let method = method.or_else(|| key.is_some().then(|| "aws:kms".to_owned()));
    match (method.as_deref(), &key) {
        (None | Some("AES256"), None) | (Some("aws:kms" | "aws:kms:dsse"), _) => {}
        _ => {
            return Err(invalid(
                "the encryption must be AES256, or else aws:kms or aws:kms:dsse with an optional \
                 key; check AWS_SERVER_SIDE_ENCRYPTION and `[backup] s3_encryption`",
            ));
        }
    }
    let settings = [("aws_server_side_encryption", method), ("aws_sse_kms_key_id", key)];
    settings.into_iter().try_fold(builder, |builder, (name, value)| match value {
        Some(value) => Ok(builder.with_config(name.parse().map_err(explain)?, value)),
        None => Ok(builder),
    })
}

//! Configures the S3 client from [`S3Options`] and the environment.

use super::{
    credentials,
    error::{invalid, root_cause},
};
use object_store::{
    ClientOptions, RetryConfig,
    aws::AmazonS3Builder,
    client::{HttpClient, HttpConnector},
};
use reqwest::{Certificate, Url, redirect::Policy};
use roadstead_base::{input, settings::S3Options};
use std::{
    io,
    net::IpAddr,
    path::{Path, PathBuf},
    time::Duration,
};

const TIMEOUT: Duration = Duration::from_secs(30);
const TIMEOUT_MAX: Duration = Duration::from_secs(3600);
const RETRIES_MAX: usize = 10;
/// What stores without regions expect in a signature.
const DEFAULT_REGION: &str = "us-east-1";

/// Returns the value of a variable, unless it is unset or empty.
pub(super) type Environment<'a> = &'a dyn Fn(&str) -> Option<String>;

/// Sets everything but the bucket.
pub(super) fn builder(
    options: &S3Options,
    variable: Environment<'_>,
) -> io::Result<AmazonS3Builder> {
    let setting = |configured: &Option<String>, names: [&str; 2]| {
        configured.clone().or_else(|| names.into_iter().find_map(variable))
    };
    let endpoint = setting(&options.endpoint, ["AWS_ENDPOINT_URL_S3", "AWS_ENDPOINT_URL"]);
    let endpoint = endpoint.as_deref().map(parse_endpoint).transpose()?;
    let region = match setting(&options.region, ["AWS_REGION", "AWS_DEFAULT_REGION"]) {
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

    let builder = credentials::builder(options.credentials.as_ref(), variable)?
        .with_region(region)
        .with_http_connector(Connector::new(endpoint.as_ref(), ca.as_deref(), timeout)?)
        .with_retry(RetryConfig { max_retries: RETRIES_MAX, retry_timeout, ..Default::default() })
        // Not every store implements DeleteObjects.
        .with_disable_bulk_delete(true);
    Ok(match endpoint {
        Some(endpoint) => builder.with_endpoint(endpoint),
        None => builder,
    })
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

/// Unlike the default connector, it follows no redirects: they would carry the backup and the
/// session token to a host that the operator did not name.
#[derive(Debug)]
struct Connector(reqwest::Client);

impl Connector {
    fn new(endpoint: Option<&Url>, ca: Option<&Path>, timeout: Duration) -> io::Result<Self> {
        // reqwest needs a process-wide provider. One that the application has installed is kept.
        #[allow(deprecated, reason = "ring is the only provider in this build")]
        let _ = rustls::crypto::ring::default_provider().install_default();
        let roots = ca.map(read_ca).transpose()?.unwrap_or_default();
        let mut builder = reqwest::Client::builder()
            .user_agent(concat!("roadstead/", env!("CARGO_PKG_VERSION")))
            .redirect(Policy::none())
            .timeout(timeout);
        if endpoint.is_some_and(is_loopback) {
            builder = builder.no_proxy();
        }
        // Plain HTTP must work on a system that has no CA certificates.
        builder = match endpoint.map(Url::scheme) {
            Some("http") => builder.tls_certs_only(roots),
            _ => builder.tls_certs_merge(roots),
        };
        builder.build().map(Self).map_err(|error| {
            invalid(format!(
                "cannot set up TLS for S3: {}; install the system's CA certificates, or name a PEM \
                 file in AWS_CA_BUNDLE or `[backup] s3_ca`",
                root_cause(&error)
            ))
        })
    }
}

impl HttpConnector for Connector {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.0.clone()))
    }
}

fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host == "localhost" || host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

fn read_ca(file: &Path) -> io::Result<Vec<Certificate>> {
    let shown = file.display();
    let text = input::read_text(file)
        .map_err(|error| invalid(format!("cannot read the PEM file {shown}: {error}")))?;
    let roots = Certificate::from_pem_bundle(text.as_bytes()).ok().filter(|it| !it.is_empty());
    roots.ok_or_else(|| invalid(format!("{shown} contains no certificate in PEM format")))
}

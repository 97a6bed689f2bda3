//! Carries the requests of `object_store`, and removes from responses what it must not see.

use super::{
    error::{invalid, root_cause},
    trust,
};
use object_store::{
    ClientOptions,
    client::{HttpClient, HttpConnector, HttpError, HttpRequest, HttpResponse, HttpService},
    path::Path,
};
use reqwest::{
    Method, Url,
    header::{AUTHORIZATION, CONTENT_LENGTH},
    redirect::Policy,
};
use serde::{Deserialize, Serialize};
use std::{io, net::IpAddr, time::Duration};

/// Unlike the default connector, it follows no redirects: they would carry the backup and the
/// session token to a host that the operator did not name.
#[derive(Clone, Debug)]
pub(super) struct Transport(reqwest::Client);

impl Transport {
    pub(super) fn new(
        endpoint: Option<&Url>,
        ca: Option<&std::path::Path>,
        timeout: Duration,
    ) -> io::Result<Self> {
        // reqwest needs a process-wide provider. One that the application has installed is kept.
        #[allow(deprecated, reason = "ring is the only provider in this build")]
        let provider = rustls::crypto::ring::default_provider();
        let _ = provider.clone().install_default();
        let mut builder = reqwest::Client::builder()
            .user_agent(concat!("roadstead/", env!("CARGO_PKG_VERSION")))
            .redirect(Policy::none())
            .timeout(timeout);
        if endpoint.is_some_and(is_loopback) {
            builder = builder.no_proxy();
        }
        if let Some(file) = ca {
            builder = builder.tls_backend_preconfigured(trust::config(file, provider.into())?);
        } else if endpoint.is_some_and(|it| it.scheme() == "http") {
            // Plain HTTP must work on a system that has no CA certificates.
            builder = builder.tls_certs_only([]);
        }
        builder.build().map(Self).map_err(|error| {
            invalid(format!(
                "cannot set up TLS for S3: {}; install the system's CA certificates, or name a PEM \
                 file in AWS_CA_BUNDLE or `[backup] s3_ca`",
                root_cause(&error)
            ))
        })
    }
}

fn is_loopback(url: &Url) -> bool {
    let host = url.host_str().unwrap_or_default().trim_matches(['[', ']']);
    host.rsplit('.').next() == Some("localhost")
        || host.parse().is_ok_and(|it: IpAddr| it.is_loopback())
}

impl HttpConnector for Transport {
    fn connect(&self, _: &ClientOptions) -> object_store::Result<HttpClient> {
        Ok(HttpClient::new(self.clone()))
    }
}

#[async_trait::async_trait]
impl HttpService for Transport {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let query = request.uri().query().unwrap_or_default();
        let is_listing = query.split('&').any(|it| it == "list-type=2");
        // CompleteMultipartUpload can report an error with status 200.
        let (is_post, secrets) = (request.method() == Method::POST, secrets(&request));
        let response = self.0.call(request).await?;
        let is_success = response.status().is_success();
        if is_success && !is_listing && !is_post {
            return Ok(response);
        }
        let (mut head, body) = response.into_parts();
        let text = String::from_utf8_lossy(&body.bytes().await?).into_owned();
        let text = if is_success && is_listing {
            without_foreign_keys(&text).unwrap_or(text)
        } else if !is_success || text.contains("<Error>") {
            secrets.iter().fold(text, |text, secret| redact(&text, secret))
        } else {
            text
        };
        head.headers.remove(CONTENT_LENGTH);
        Ok(HttpResponse::from_parts(head, text.into()))
    }
}

/// The access key id, signature and session token of a request. S3's errors repeat them.
fn secrets(request: &HttpRequest) -> Vec<String> {
    let header = |name: &str| request.headers().get(name)?.to_str().ok();
    let field = |name| header(AUTHORIZATION.as_str())?.split_once(name)?.1.split(['/', ',']).next();
    let all = [header("x-amz-security-token"), field("Credential="), field("Signature=")];
    all.into_iter().flatten().filter(|it| !it.is_empty()).map(str::to_owned).collect()
}

/// Replaces whole words only, since an access key id may be as short as `id`.
fn redact(text: &str, secret: &str) -> String {
    let (mut redacted, mut from) = (String::new(), 0);
    for (start, _) in text.match_indices(secret) {
        let (before, after) = (&text[..start], &text[start + secret.len()..]);
        if !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric) {
            redacted.extend([&before[from..], "[redacted]"]);
            from = start + secret.len();
        }
    }
    redacted + &text[from..]
}

/// What is used of a response to ListObjectsV2.
#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct ListBucketResult {
    #[serde(default)]
    contents: Vec<Listed>,
    #[serde(default)]
    common_prefixes: Vec<CommonPrefix>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next_continuation_token: Option<String>,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct Listed {
    key: String,
    size: u64,
    last_modified: String,
}

#[derive(Deserialize, Serialize)]
#[serde(rename_all = "PascalCase")]
struct CommonPrefix {
    prefix: String,
}

/// S3 allows keys such as `a//b`, for which `object_store` fails the whole listing.
fn without_foreign_keys(listing: &str) -> Option<String> {
    let mut page: ListBucketResult = quick_xml::de::from_str(listing).ok()?;
    page.contents.retain(|it| Path::parse(&it.key).is_ok());
    page.common_prefixes.retain(|it| Path::parse(&it.prefix).is_ok() && !it.prefix.ends_with("//"));
    quick_xml::se::to_string(&page).ok()
}

//! The client side of the admin API.

use parking_lot::Mutex;
use std::{collections::BTreeSet, sync::Arc, time::Duration};

use bytes::Bytes;
use futures_util::{StreamExt, stream::FuturesUnordered};
use http_body_util::{BodyExt, Full, Limited};
pub use hyper::Method;
use hyper::{
    Request, Response, StatusCode,
    body::Incoming,
    header::{AUTHORIZATION, CONTENT_TYPE, HeaderValue, USER_AGENT},
};
use hyper_util::{client::legacy::Client, rt::TokioExecutor};
use serde::{Serialize, de::DeserializeOwned};

use roadstead_api::types::{ErrorBody, ErrorCode};
use roadstead_base::settings::HostPort;
use roadstead_net::{port::TLS_REQUIRED_HEADER, tls::ClientTls};

use super::{
    connector::Connector,
    endpoints::{Endpoints, Writer},
    failure::Failure,
    tls,
};

/// Bytes of an answer at most; a status of a hundred thousand groups stays well below. A longer one
/// is refused.
const ANSWER_BYTES_MAX: usize = 256 << 20;

/// A node of release 0.4 closes a connection that is idle for `read_timeout_ms`, and a request that
/// meets that moment is lost. So an idle connection is given up well before.
const IDLE_MAX: Duration = Duration::from_secs(2);

/// Nodes of release 0.4 adapt some responses unless a request has it.
const AGENT: &str = concat!("roadstead/", env!("CARGO_PKG_VERSION"));

/// A node may look for the catalog's controller for half of this before it gives up.
const CATALOG_TIMEOUT: Duration = Duration::from_secs(60);

/// Asks nodes; cheap to clone, connections are shared.
#[derive(Clone, Debug)]
pub struct Admin {
    client: Client<Connector, Full<Bytes>>,
    scheme: &'static str,
    authorization: Option<HeaderValue>,
    /// Whether errors may advise `--cacert` and the like, which `roadstead etcd` lacks.
    has_tls_flags: bool,
    timeout: Duration,
    /// The nodes whose last request timed out. Clones share it.
    hung: Arc<Mutex<BTreeSet<HostPort>>>,
}

/// A request without an answer, or with one that says no.
#[derive(Clone, Debug, thiserror::Error)]
pub enum AdminError {
    /// No answer came.
    #[error("{endpoint}: {why}")]
    Unreachable {
        /// Whom we asked.
        endpoint: HostPort,
        /// What happened.
        why: String,
    },
    /// The node says no.
    #[error("{endpoint}: {}", body.error)]
    Refused {
        /// Whom we asked.
        endpoint: HostPort,
        /// What it said.
        body: ErrorBody,
    },
}

impl AdminError {
    /// The refusal's kind; `None` if no answer came.
    pub fn code(&self) -> Option<ErrorCode> {
        match self {
            Self::Unreachable { .. } => None,
            Self::Refused { body, .. } => Some(body.code),
        }
    }
}

impl From<AdminError> for Failure {
    fn from(error: AdminError) -> Self {
        let text = error.to_string();
        match error {
            AdminError::Unreachable { .. } => Self::unavailable(
                text,
                "check --endpoints and the TLS options, or increase --timeout; if a change was \
                 sent, it may have been applied",
            ),
            AdminError::Refused { body, .. } => Self::Failed(ErrorBody { error: text, ..body }),
        }
    }
}

impl Admin {
    /// A client without a token or password, for the routes that any client may use.
    pub fn reader(options: &Endpoints) -> Result<Self, Failure> {
        Self::of(options, None)
    }

    /// A client with all credentials. A cluster with tenants requires them even for its status.
    pub fn writer(options: &Writer) -> Result<Self, Failure> {
        Self::of(&options.endpoints, options.authorization()?.as_deref())
    }

    fn of(options: &Endpoints, authorization: Option<&str>) -> Result<Self, Failure> {
        let admin = Self::with(options.timeout, authorization, options.tls()?)?;
        Ok(Self { hung: Arc::clone(&options.hung), ..admin })
    }

    /// A client that waits so long for each answer.
    pub fn with(
        timeout: Duration,
        authorization: Option<&str>,
        tls: Option<ClientTls>,
    ) -> Result<Self, Failure> {
        let admin = Self::with_connector(timeout, authorization, Connector::new(timeout, tls))?;
        Ok(Self { has_tls_flags: true, ..admin })
    }

    /// The same, with control over how connections are opened.
    pub fn with_connector(
        timeout: Duration,
        authorization: Option<&str>,
        connector: Connector,
    ) -> Result<Self, Failure> {
        let scheme = connector.scheme();
        let client =
            Client::builder(TokioExecutor::new()).pool_idle_timeout(IDLE_MAX).build(connector);
        let authorization = authorization.map(HeaderValue::from_str).transpose();
        let mut authorization = authorization.map_err(|_| {
            Failure::Usage("--token: a token may contain only visible ASCII characters".to_owned())
        })?;
        if let Some(value) = &mut authorization {
            value.set_sensitive(true);
        }
        Ok(Self {
            client,
            scheme,
            authorization,
            has_tls_flags: false,
            timeout,
            hung: Arc::default(),
        })
    }

    /// The same client, with a timeout that lets a node report a catalog without a quorum.
    #[must_use]
    pub fn patient(&self) -> Self {
        Self { timeout: self.timeout.max(CATALOG_TIMEOUT), ..self.clone() }
    }

    /// Whether the last request to a node timed out. Asking it again costs another timeout.
    pub fn is_hung(&self, node: &HostPort) -> bool {
        self.hung.lock().contains(node)
    }

    /// The endpoints in the order in which to try them: hung ones come last.
    pub fn in_order(&self, options: &Endpoints) -> Vec<HostPort> {
        let (mut nodes, hung) = (options.nodes(), self.hung.lock());
        nodes.sort_by_key(|node| hung.contains(node));
        nodes
    }

    /// `GET path` of one node.
    pub async fn get<T: DeserializeOwned>(
        &self,
        endpoint: &HostPort,
        path: &str,
    ) -> Result<T, AdminError> {
        self.send(Method::GET, endpoint, path, Bytes::new()).await
    }

    /// `POST path` with a JSON body.
    pub async fn post<T: DeserializeOwned>(
        &self,
        endpoint: &HostPort,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, AdminError> {
        self.send_json(Method::POST, endpoint, path, body).await
    }

    /// Any request with a JSON body.
    pub async fn send_json<T: DeserializeOwned>(
        &self,
        method: Method,
        endpoint: &HostPort,
        path: &str,
        body: &impl Serialize,
    ) -> Result<T, AdminError> {
        let body = serde_json::to_vec(body).map_err(|error| {
            unreachable(endpoint, format!("failed to encode the request as JSON: {error}"))
        })?;
        self.send(method, endpoint, path, body.into()).await
    }

    /// `DELETE path`.
    pub async fn delete<T: DeserializeOwned>(
        &self,
        endpoint: &HostPort,
        path: &str,
    ) -> Result<T, AdminError> {
        self.send(Method::DELETE, endpoint, path, Bytes::new()).await
    }

    /// `GET path` of the first endpoint that answers with success; else the last refusal, and the
    /// reasons why nodes did not answer. A group that the endpoints lack is looked for on all nodes.
    pub async fn get_any<T: DeserializeOwned>(
        &self,
        options: &Endpoints,
        path: &str,
    ) -> Result<(HostPort, T), Failure> {
        let (mut refusal, mut reasons) = (None, Vec::new());
        for endpoint in self.in_order(options) {
            match self.get(&endpoint, path).await {
                Ok(answer) => return Ok((endpoint, answer)),
                Err(error @ AdminError::Refused { .. }) => refusal = Some(error),
                Err(error) => reasons.push(error.to_string()),
            }
        }
        let Some(mut refusal) = refusal else { return Err(options.nobody(&reasons)) };
        if refusal.code() == Some(ErrorCode::NoSuchGroup) && path.starts_with("/v1/groups/") {
            let (named, nodes) = (options.nodes(), super::nodes::addresses(self, options).await?);
            let further = nodes.values().filter(|it| !named.contains(it));
            let mut answers: FuturesUnordered<_> =
                further.map(async |node| (node, self.get(node, path).await)).collect();
            if let (AdminError::Refused { body, .. }, false) = (&mut refusal, answers.is_empty()) {
                body.error += " (no other reachable node has the group either)";
            }
            while let Some((node, answer)) = answers.next().await {
                match answer {
                    Ok(answer) => return Ok((node.clone(), answer)),
                    Err(error) if error.code() == Some(ErrorCode::NoSuchGroup) => {}
                    Err(error @ AdminError::Refused { .. }) => refusal = error,
                    Err(error) => reasons.push(error.to_string()),
                }
            }
        }
        if let AdminError::Refused { body, .. } = &mut refusal
            && !reasons.is_empty()
        {
            body.error = format!("{}; no response from {}", body.error, reasons.join("; "));
        }
        Err(refusal.into())
    }

    /// Sends an idempotent request that may have to wait, as for elections, to the first endpoint
    /// that responds. A hung node gets only the usual timeout.
    pub async fn patiently<T>(
        &self,
        options: &Endpoints,
        send: impl AsyncFn(&Self, &HostPort) -> Result<T, AdminError>,
    ) -> Result<T, Failure> {
        let (patient, mut reasons) = (self.patient(), Vec::new());
        for node in self.in_order(options) {
            let result = match self.get::<serde::de::IgnoredAny>(&node, "/version").await {
                Err(error @ AdminError::Unreachable { .. }) => Err(error),
                _ => send(&patient, &node).await,
            };
            match result {
                Err(error @ AdminError::Unreachable { .. }) => reasons.push(error.to_string()),
                result => return Ok(result?),
            }
        }
        Err(options.nobody(&reasons))
    }

    /// `GET path` of one node, as text; of any server that speaks HTTP.
    pub async fn get_text(&self, endpoint: &HostPort, path: &str) -> Result<String, AdminError> {
        let (status, bytes) = self.answer(Method::GET, endpoint, path, Bytes::new()).await?;
        if !status.is_success() {
            return Err(unreachable(endpoint, format!("{path} returned HTTP status {status}")));
        }
        String::from_utf8(bytes.into()).map_err(|_| {
            unreachable(endpoint, format!("the response to {path} is not valid UTF-8"))
        })
    }

    /// `GET path` of one node, whose answer is read as it comes.
    pub async fn open(&self, endpoint: &HostPort, path: &str) -> Result<Download, AdminError> {
        let opening = async {
            let response = self.request(Method::GET, endpoint, path, Bytes::new()).await?;
            if response.status().is_success() {
                return Ok(Download { body: response.into_body(), timeout: self.timeout });
            }
            let (status, bytes) = whole(endpoint, response).await?;
            Err(refusal(endpoint, path, status, &bytes))
        };
        self.in_time(endpoint, opening).await
    }

    async fn in_time<T>(
        &self,
        endpoint: &HostPort,
        work: impl Future<Output = Result<T, AdminError>>,
    ) -> Result<T, AdminError> {
        let Ok(answer) = tokio::time::timeout(self.timeout, work).await else {
            self.hung.lock().insert(endpoint.clone());
            return Err(unreachable(endpoint, format!("no response within {:?}", self.timeout)));
        };
        self.hung.lock().remove(endpoint);
        answer
    }

    pub(crate) async fn answer(
        &self,
        method: Method,
        endpoint: &HostPort,
        path: &str,
        body: Bytes,
    ) -> Result<(StatusCode, Bytes), AdminError> {
        let exchange =
            async { whole(endpoint, self.request(method, endpoint, path, body).await?).await };
        self.in_time(endpoint, exchange).await
    }

    /// Any request whose body is already encoded.
    pub async fn send<T: DeserializeOwned>(
        &self,
        method: Method,
        endpoint: &HostPort,
        path: &str,
        body: Bytes,
    ) -> Result<T, AdminError> {
        let (status, bytes) = self.answer(method, endpoint, path, body).await?;
        if status.is_success() {
            return serde_json::from_slice(&bytes).map_err(|error| {
                unreachable(
                    endpoint,
                    format!(
                        "failed to parse the response to {path} ({error}); use the same roadstead \
                         version as the node"
                    ),
                )
            });
        }
        Err(refusal(endpoint, path, status, &bytes))
    }

    async fn request(
        &self,
        method: Method,
        endpoint: &HostPort,
        path: &str,
        body: Bytes,
    ) -> Result<Response<Incoming>, AdminError> {
        let uri = format!("{}://{endpoint}{path}", self.scheme);
        let mut request = Request::builder().method(method).uri(uri).header(USER_AGENT, AGENT);
        if !body.is_empty() {
            request = request.header(CONTENT_TYPE, "application/json");
        }
        if let Some(value) = &self.authorization {
            request = request.header(AUTHORIZATION, value);
        }
        let request = request
            .body(Full::new(body))
            .map_err(|error| unreachable(endpoint, error.to_string()))?;
        let response = self.client.request(request).await.map_err(|error| {
            let why = if self.has_tls_flags { tls::describe(&error) } else { innermost(&error) };
            unreachable(endpoint, why)
        })?;
        // A node that requires TLS has not looked at the request, so it counts as unreachable.
        if self.has_tls_flags && response.headers().contains_key(TLS_REQUIRED_HEADER) {
            return Err(unreachable(endpoint, tls::REQUIRED.to_owned()));
        }
        Ok(response)
    }
}

/// An answer that is still coming.
#[derive(Debug)]
pub struct Download {
    body: Incoming,
    timeout: Duration,
}

impl Download {
    /// Its next bytes; `None` at its end.
    pub async fn next(&mut self) -> std::io::Result<Option<Bytes>> {
        let frame = tokio::time::timeout(self.timeout, self.body.frame()).await?.transpose();
        let frame = frame.map_err(|error| std::io::Error::other(innermost(&error)))?;
        Ok(frame.map(|frame| frame.into_data().unwrap_or_default()))
    }
}

async fn whole(
    endpoint: &HostPort,
    response: Response<Incoming>,
) -> Result<(StatusCode, Bytes), AdminError> {
    let status = response.status();
    let body = Limited::new(response.into_body(), ANSWER_BYTES_MAX).collect().await;
    let body = body
        .map_err(|error| unreachable(endpoint, format!("failed to read the response: {error}")))?;
    Ok((status, body.to_bytes()))
}

fn refusal(endpoint: &HostPort, path: &str, status: StatusCode, body: &[u8]) -> AdminError {
    let body = serde_json::from_slice(body).unwrap_or_else(|_| ErrorBody {
        error: format!("{path} returned HTTP status {status} without an error message"),
        code: ErrorCode::Internal,
        hint: Some(
            "make sure that this is the port of a roadstead node of the same version".to_owned(),
        ),
    });
    AdminError::Refused { endpoint: endpoint.clone(), body: explained(body, path) }
}

/// This command sends only paths that its own release knows. So a node that lacks one is older.
fn explained(body: ErrorBody, path: &str) -> ErrorBody {
    // These paths also use the code for a missing catalog or archive, and an unknown node or tenant.
    let names_things =
        ["/v1/catalog", "/v1/tenants", "/v1/archive"].iter().any(|it| path.starts_with(it));
    match body.code {
        ErrorCode::NotFound if names_things => body,
        code @ (ErrorCode::NotFound | ErrorCode::MethodNotAllowed) => ErrorBody {
            error: format!("the node runs an earlier release (no such path: {path})"),
            code,
            hint: Some("upgrade the node, and run the command again".to_owned()),
        },
        _ => body,
    }
}

fn unreachable(endpoint: &HostPort, why: String) -> AdminError {
    AdminError::Unreachable { endpoint: endpoint.clone(), why }
}

/// The cause at the bottom ("Connection refused"), which the outer error's text leaves out.
pub fn innermost(mut error: &dyn std::error::Error) -> String {
    while let Some(source) = error.source() {
        error = source;
    }
    error.to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_missing_path_is_blamed_on_the_release() {
        let has_advice = |(code, path)| {
            explained(ErrorBody { error: String::new(), code, hint: None }, path).hint.is_some()
        };
        let refusals = [
            (ErrorCode::NotFound, "/v1/later"),
            (ErrorCode::NotFound, "/v1/tenants/absent"),
            (ErrorCode::BadRequest, "/v1/groups"),
        ];
        assert_eq!(refusals.map(has_advice), [true, false, false]);
    }
}

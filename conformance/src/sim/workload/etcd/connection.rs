//! A gRPC connection: tonic's generated clients over hyper, on a simulated socket.

use crate::sim::{workload::any_node, world};
use hyper::{Request, Response, body::Incoming, client::conn::http2, header::HeaderValue};
use hyper_util::rt::TokioIo;
use roadstead_proto::etcdserverpb::{AuthenticateRequest, auth_client::AuthClient};
use roadstead_rt::{tcp::TcpStream, time::timeout};
use roadstead_spec::NodeId;
use std::{
    task::{Context, Poll},
    time::Duration,
};
use tonic::{
    Code, Status,
    body::Body,
    codegen::{BoxFuture, Service},
};

pub(super) const PASSWORD: &str = "secret";
pub(super) const PATIENCE: Duration = Duration::from_secs(2);

#[derive(Clone)]
pub(super) struct Channel {
    sender: http2::SendRequest<Body>,
    token: Option<HeaderValue>,
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Incoming>;
    type Error = hyper::Error;
    type Future = BoxFuture<Self::Response, Self::Error>;

    fn poll_ready(&mut self, cx: &mut Context<'_>) -> Poll<hyper::Result<()>> {
        self.sender.poll_ready(cx)
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        *request.uri_mut() = format!("http://cluster{}", request.uri()).parse().expect("a path");
        self.token.clone().map(|it| request.headers_mut().insert("token", it));
        Box::pin(self.sender.send_request(request))
    }
}

#[derive(Clone)]
struct Spawn;

impl<F: Future + 'static> hyper::rt::Executor<F> for Spawn {
    fn execute(&self, task: F) {
        roadstead_rt::spawn_local(task);
    }
}

/// A user's connection. After a failure it connects and logs in again.
pub(super) struct Session {
    user: &'static str,
    /// `None`: any node.
    node: Option<NodeId>,
    channel: Option<Channel>,
}

impl Session {
    pub(super) const fn new(user: &'static str, node: Option<NodeId>) -> Self {
        Self { user, node, channel: None }
    }

    pub(super) async fn call<T>(
        &mut self,
        call: impl AsyncFnOnce(Channel) -> tonic::Result<tonic::Response<T>>,
    ) -> tonic::Result<T> {
        let attempt = async {
            let channel = match self.channel.take() {
                Some(channel) => channel,
                None => self.connect().await.ok_or_else(|| Status::aborted("not connected"))?,
            };
            let response = call(channel.clone()).await?.into_inner();
            self.channel = Some(channel);
            Ok(response)
        };
        let result = timeout(PATIENCE, attempt).await;
        let result = result.unwrap_or_else(|_| Err(Status::deadline_exceeded("no response")));
        result.inspect_err(|status| tracing::debug!(user = self.user, %status, "a call has failed"))
    }

    async fn connect(&self) -> Option<Channel> {
        let node = self.node.unwrap_or_else(any_node);
        let stream = TcpStream::connect(world::network(|it| it.address_of(node))).await.ok()?;
        let (sender, connection) = http2::handshake(Spawn, TokioIo::new(stream)).await.ok()?;
        roadstead_rt::spawn_local(connection);
        let mut channel = Channel { sender, token: None };
        let login = AuthenticateRequest { name: self.user.into(), password: PASSWORD.into() };
        match AuthClient::new(channel.clone()).authenticate(login).await {
            Ok(response) => channel.token = response.into_inner().token.parse().ok(),
            // Authentication is not enabled.
            Err(status) if status.code() == Code::FailedPrecondition => {}
            Err(_) => return None,
        }
        Some(channel)
    }
}

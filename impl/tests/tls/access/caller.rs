//! One connection of HTTP/2, for routes and for gRPC.

use bytes::Bytes;
use http_body_util::{BodyExt, Full, combinators::BoxBody};
use hyper::{HeaderMap, Request, client::conn::http2};
use hyper_util::rt::{TokioExecutor, TokioIo};
use prost_reflect::{DynamicMessage, MethodDescriptor, prost::Message};
use rustls::{ClientConfig, ClientConnection, StreamOwned, pki_types::ServerName};
use serde_json::Value;
use std::{
    convert::Infallible,
    io::{self, Read, Write},
    net::SocketAddr,
    pin::Pin,
    sync::Arc,
    task::{Context, Poll, ready},
    time::Duration,
};
use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
};

const PATIENCE: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub(super) struct Caller {
    sender: http2::SendRequest<BoxBody<Bytes, Infallible>>,
    /// The host that its requests name.
    pub(super) host: String,
    headers: Vec<(&'static str, String)>,
    /// What follows the body of each request.
    pub(super) trailers: Option<HeaderMap>,
}

/// Of an endless stream, no more than its first message.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) status: u16,
    /// With the trailers.
    pub(super) headers: HeaderMap,
    /// The body, and the message of gRPC's status.
    pub(super) text: String,
}

impl Answer {
    pub(super) fn is_refusal(&self) -> bool {
        let code = self.headers.get("grpc-status");
        self.status == 403
            || code.is_some_and(|code| code == "7" || code == "16")
            || ["permission denied", "user name is empty"].iter().any(|it| self.text.contains(it))
    }
}

impl Caller {
    pub(super) async fn connect(address: SocketAddr, tls: Option<ClientConfig>) -> Self {
        let sender = match tls {
            Some(config) => handshake(Tls::connect(address, config)).await,
            None => {
                let tcp = TcpStream::connect(address).await.unwrap();
                tcp.set_nodelay(true).unwrap();
                handshake(tcp).await
            }
        };
        Self { sender, host: address.to_string(), headers: Vec::new(), trailers: None }
    }

    /// The same connection, with one more header in each request.
    pub(super) fn with(&self, name: &'static str, value: &str) -> Self {
        let mut caller = self.clone();
        caller.headers.push((name, value.to_owned()));
        caller
    }

    pub(super) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    pub(super) async fn http(&self, method: &str, path: &str, body: &Value) -> Answer {
        let body = if method == "POST" { body.to_string().into() } else { Vec::new() };
        self.send(method, path, "application/json", body).await
    }

    /// Of the fields, those count that the method's request has.
    pub(super) async fn grpc(&self, method: &MethodDescriptor, fields: &Value) -> Answer {
        let lenient = prost_reflect::DeserializeOptions::new().deny_unknown_fields(false);
        let message = DynamicMessage::deserialize_with_options(method.input(), fields, &lenient);
        let message = message.unwrap().encode_to_vec();
        let body = [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat();
        self.send("POST", &super::walk::path_of(method), "application/grpc", body).await
    }

    async fn send(&self, method: &str, path: &str, kind: &str, body: Vec<u8>) -> Answer {
        let uri = format!("http://{}{path}", self.host);
        let head = Request::builder().method(method).uri(uri).header("content-type", kind);
        let head = self.headers.iter().fold(head, |head, (name, value)| head.header(*name, value));
        let body = match self.trailers.clone() {
            Some(it) => Full::from(body).with_trailers(std::future::ready(Some(Ok(it)))).boxed(),
            None => Full::from(body).boxed(),
        };
        let exchange = async {
            let answer = self.sender.clone().send_request(head.body(body).unwrap()).await;
            let ((mut head, mut body), mut bytes) = (answer.unwrap().into_parts(), Vec::new());
            let is_stream = ["watch", "observe"].iter().any(|it| path.to_lowercase().ends_with(it));
            while (bytes.is_empty() || !is_stream)
                && let Some(Ok(frame)) = body.frame().await
            {
                match frame.into_data() {
                    Ok(data) => bytes.extend(data),
                    Err(frame) => head.headers.extend(frame.into_trailers().unwrap()),
                }
            }
            let message = head.headers.get("grpc-message").map_or("", |it| it.to_str().unwrap());
            let text = String::from_utf8_lossy(&bytes).into_owned() + &message.replace("%20", " ");
            Answer { status: head.status.as_u16(), headers: head.headers, text }
        };
        let answer = tokio::time::timeout(PATIENCE, exchange).await;
        answer.unwrap_or_else(|_| panic!("no answer to {method} {path}"))
    }
}

async fn handshake(
    stream: impl AsyncRead + AsyncWrite + Send + Unpin + 'static,
) -> http2::SendRequest<BoxBody<Bytes, Infallible>> {
    let (sender, connection) =
        http2::handshake(TokioExecutor::new(), TokioIo::new(stream)).await.unwrap();
    tokio::spawn(connection);
    sender
}

/// A session of rustls for tokio. Only reading waits: requests are small, so the socket takes them.
struct Tls(StreamOwned<ClientConnection, Socket>);

struct Socket {
    readiness: TcpStream,
    writer: std::net::TcpStream,
}

impl Tls {
    fn connect(address: SocketAddr, config: ClientConfig) -> Self {
        let name = ServerName::try_from(address.ip().to_string()).unwrap();
        let mut session = ClientConnection::new(Arc::new(config), name).unwrap();
        let mut writer = std::net::TcpStream::connect(address).unwrap();
        writer.set_nodelay(true).unwrap();
        session.complete_io(&mut writer).unwrap();
        writer.set_nonblocking(true).unwrap();
        let readiness = TcpStream::from_std(writer.try_clone().unwrap()).unwrap();
        Self(StreamOwned::new(session, Socket { readiness, writer }))
    }
}

impl Read for Socket {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.readiness.try_read(buffer)
    }
}

impl Write for Socket {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.writer.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

impl AsyncRead for Tls {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        loop {
            match self.0.read(buffer.initialize_unfilled()) {
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {
                    ready!(self.0.sock.readiness.poll_read_ready(context))?;
                }
                read => return Poll::Ready(read.map(|count| buffer.advance(count))),
            }
        }
    }
}

impl AsyncWrite for Tls {
    fn poll_write(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Poll::Ready(self.0.write(bytes))
    }

    fn poll_flush(mut self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.0.flush())
    }

    fn poll_shutdown(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.poll_flush(context)
    }
}

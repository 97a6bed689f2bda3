//! The port of a node that is waiting to join. It serves nothing yet, but shows that its advertised
//! address leads to it, and that no other process holds that address.

use roadstead_env::rt::{
    tcp::{self, TcpStream},
    time::{sleep, timeout},
    worker,
};
use std::{convert::Infallible, future::poll_fn, io, net::SocketAddr, time::Duration};
use tokio::io::{AsyncReadExt, AsyncWriteExt, copy, sink};

/// HTTP, so that probes and commands get a response that they understand.
const HEAD: &str = "HTTP/1.0 503 Service Unavailable\r\nroadstead-joining: ";
const BODY: &str = r#"{"code":"unavailable","error":"the node is waiting to join its cluster"}"#;
const BYTES_MAX: u64 = 4_096;
const TIMEOUT: Duration = Duration::from_secs(2);

/// Binds the port. The future responds to every connection with `nonce`, until it is dropped.
pub fn hold(address: SocketAddr, nonce: u64) -> io::Result<impl Future<Output = Infallible>> {
    let listener = tcp::listen(address)?;
    Ok(async move {
        loop {
            match poll_fn(|cx| listener.poll_accept(cx)).await {
                Ok((stream, _)) => {
                    drop(roadstead_env::rt::spawn(timeout(TIMEOUT, greet(stream, nonce))))
                }
                Err(_) => sleep(TIMEOUT / 20).await,
            }
        }
    })
}

async fn greet(mut stream: TcpStream, nonce: u64) -> io::Result<()> {
    // A peer would take the response for a malformed frame.
    if stream.read_u8().await?.is_ascii_uppercase() {
        stream.write_all(format!("{HEAD}{nonce}\r\n\r\n{BODY}").as_bytes()).await?;
    }
    stream.shutdown().await?;
    // Closing with unread input would reset the connection.
    copy(&mut stream.take(BYTES_MAX), &mut sink()).await.map(drop)
}

/// The nonce of the node that waits at `HOST:PORT`, or `None` if something else listens there.
pub async fn probe(address: String) -> io::Result<Option<u64>> {
    let (_, resolved) = worker::run("look-up", move || tcp::resolve(&address))?;
    let resolved = timeout(TIMEOUT, resolved).await.map_err(|_| io::ErrorKind::TimedOut)?;
    let mut result = Err(io::ErrorKind::NotFound.into());
    for address in resolved.map_err(io::Error::other)?? {
        result = timeout(TIMEOUT, read_nonce(address))
            .await
            .unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into()));
        if result.is_ok() {
            break;
        }
    }
    result
}

async fn read_nonce(address: SocketAddr) -> io::Result<Option<u64>> {
    let (mut stream, mut response) = (TcpStream::connect(address).await?, Vec::new());
    stream.write_all(b"GET /livez HTTP/1.0\r\n\r\n").await?;
    stream.take(BYTES_MAX).read_to_end(&mut response).await?;
    let rest = str::from_utf8(&response).ok().and_then(|it| it.strip_prefix(HEAD));
    Ok(rest.and_then(|it| it.lines().next()?.parse().ok()))
}

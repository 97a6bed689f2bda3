//! A TCP proxy that holds back one request between two nodes.

use roadstead_harness::embedded::DEADLINE;
use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{TcpListener, TcpStream},
    sync::watch,
    task::JoinSet,
    time::timeout,
};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum State {
    Open,
    Holding,
    /// The request was delivered, and the data behind it is held.
    Released,
    Reopened,
}

/// The request is recognized by a marker. Nothing that follows it on its connection is delivered.
pub(crate) struct Valve {
    pub(crate) address: SocketAddr,
    state: watch::Sender<State>,
    _listener: JoinSet<()>,
}

impl Valve {
    pub(crate) async fn new(to: SocketAddr, marker: &'static str) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).await.unwrap();
        let (address, state) = (listener.local_addr().unwrap(), watch::Sender::new(State::Open));
        let (mut task, shared) = (JoinSet::new(), state.clone());
        task.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((from, _)) = listener.accept().await {
                connections.spawn(forward(from, to, marker.as_bytes(), shared.clone()));
            }
        });
        Self { address, state, _listener: task }
    }

    /// Waits for the request, runs `meanwhile`, and then delivers the request.
    pub(crate) async fn while_holding(&self, meanwhile: impl Future<Output = ()>) {
        timeout(DEADLINE, reach(&self.state, State::Holding)).await.unwrap();
        meanwhile.await;
        self.state.send_replace(State::Released);
    }

    /// Delivers everything from now on.
    pub(crate) fn open(&self) {
        self.state.send_replace(State::Reopened);
    }
}

async fn reach(state: &watch::Sender<State>, wanted: State) {
    state.subscribe().wait_for(|it| *it >= wanted).await.unwrap();
}

async fn forward(
    from: TcpStream,
    to: SocketAddr,
    marker: &[u8],
    state: watch::Sender<State>,
) -> io::Result<()> {
    let (mut requests, mut back) = from.into_split();
    let (mut responses, mut onward) = TcpStream::connect(to).await?.into_split();
    let send = async {
        let mut buffer = vec![0; 64 << 10];
        while let length @ 1.. = requests.read(&mut buffer).await? {
            let bytes = &buffer[..length];
            if bytes.windows(marker.len()).any(|it| it == marker) {
                state.send_modify(|it| *it = State::Holding.max(*it));
                reach(&state, State::Released).await;
                onward.write_all(bytes).await?;
                reach(&state, State::Reopened).await;
                continue;
            }
            onward.write_all(bytes).await?;
        }
        Ok(())
    };
    tokio::select! {
        sent = send => sent,
        copied = copy(&mut responses, &mut back) => copied.map(drop),
    }
}

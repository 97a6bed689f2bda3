//! Resolves the name of an address that we dial, and connects to it.
//!
//! The system's resolver blocks its caller, for half a minute and more if name servers are silent,
//! and cannot be cancelled. So it runs on a thread of its own, one per address at a time. A caller
//! waits for it no longer than for a connection: a late result serves the next attempt, and
//! meanwhile the last good addresses are tried. Such a thread holds nothing but a name, so it is
//! never joined.

use roadstead_env::rt::{
    tcp::{self, TcpStream},
    time::{Instant, timeout},
    unix, worker,
};
use std::{io, net::SocketAddr, time::Duration};
use thiserror::Error;
use tokio::sync::oneshot;

/// Time that a look-up gets before the addresses of the last one are tried. A name server that
/// answers at all does so within it.
const HEAD_START: Duration = Duration::from_millis(200);
/// A look-up that began longer ago says where somebody was, not where he is.
const STALE_AFTER: Duration = Duration::from_secs(300);
/// Addresses of one name that are tried in one attempt.
const ADDRESSES_TRIED_MAX: usize = 8;

/// Finds the addresses behind `HOST:PORT`; may block for as long as it likes.
type LookUp = fn(&str) -> io::Result<Vec<SocketAddr>>;

/// `HOST:PORT`, and what is known of it.
#[derive(Debug)]
pub struct Address {
    text: String,
    is_unix: bool,
    look_up: LookUp,
    /// The look-up that runs, or that ended when nobody waited for it.
    running: Option<Running>,
    /// Where the last successful look-up found it.
    known: Vec<SocketAddr>,
}

#[derive(Debug)]
struct Running {
    since: Instant,
    found: oneshot::Receiver<io::Result<Vec<SocketAddr>>>,
}

/// Why there is no connection.
#[derive(Clone, Debug, PartialEq, Eq, Error)]
pub enum NotConnected {
    /// Nobody knows the address yet.
    #[error("{0}")]
    Name(String),
    /// Nobody answers there.
    #[error("{0}")]
    Machine(String),
}

impl Address {
    /// The address `HOST:PORT`, not looked up yet.
    pub fn new(text: &str) -> Self {
        Self {
            text: text.to_owned(),
            is_unix: false,
            look_up: tcp::resolve,
            running: None,
            known: Vec::new(),
        }
    }

    /// The Unix socket with this path.
    pub fn unix(path: &str) -> Self {
        Self { is_unix: true, ..Self::new(path) }
    }

    /// Like [`Self::dial`], for callers that need tokio's type.
    pub async fn connect(
        &mut self,
        limit: Duration,
    ) -> Result<tokio::net::TcpStream, NotConnected> {
        let stream = self.dial(limit).await?.into_tokio();
        stream.ok_or_else(|| NotConnected::Machine("the network is simulated".to_owned()))
    }

    /// Connects; each machine that the name stands for may take `limit` to answer.
    pub async fn dial(&mut self, limit: Duration) -> Result<TcpStream, NotConnected> {
        if self.is_unix {
            let connected = unix::connect(&self.text).await;
            return connected.map_err(|error| NotConnected::Machine(error.to_string()));
        }
        let mut why = "the host name resolves to no address".to_owned();
        for address in self.find(limit).await?.into_iter().take(ADDRESSES_TRIED_MAX) {
            match timeout(limit, TcpStream::connect(address)).await {
                Ok(Ok(stream)) => return Ok(stream),
                Ok(Err(error)) => why = error.to_string(),
                Err(_) => why = format!("timed out after {limit:?}"),
            }
        }
        Err(NotConnected::Machine(why))
    }

    /// The addresses behind the name, as far as they are known after `limit`.
    async fn find(&mut self, limit: Duration) -> Result<Vec<SocketAddr>, NotConnected> {
        if let Ok(address) = self.text.parse() {
            return Ok(vec![address]);
        }
        let limit = if self.known.is_empty() { limit } else { limit.min(HEAD_START) };
        let running =
            match self.running.take().filter(|running| running.since.elapsed() < STALE_AFTER) {
                Some(running) => running,
                None => self.begin().map_err(|error| {
                    NotConnected::Name(format!(
                        "failed to spawn a thread for the DNS lookup: {error}"
                    ))
                })?,
            };
        let answered = timeout(limit, &mut self.running.insert(running).found).await;
        let why = match answered {
            Err(_) => "the DNS lookup is still in progress".to_owned(),
            Ok(found) => {
                self.running = None;
                match found {
                    Ok(Ok(addresses)) => {
                        self.known = addresses;
                        return Ok(self.known.clone());
                    }
                    Ok(Err(error)) => error.to_string(),
                    Err(_) => "the DNS lookup ended without a result".to_owned(),
                }
            }
        };
        if self.known.is_empty() { Err(NotConnected::Name(why)) } else { Ok(self.known.clone()) }
    }

    fn begin(&self) -> io::Result<Running> {
        let (text, look_up) = (self.text.clone(), self.look_up);
        let (_, found) = worker::run("look-up", move || look_up(&text))?;
        Ok(Running { since: Instant::now(), found })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        sync::{Condvar, Mutex},
        thread,
    };

    const TIMEOUT: Duration = Duration::from_millis(20);

    /// A name server that says nothing until it is told to.
    struct NameServer {
        answer: Mutex<Option<u16>>,
        told: Condvar,
        asked: Mutex<u32>,
    }

    impl NameServer {
        const fn silent() -> Self {
            Self { answer: Mutex::new(None), told: Condvar::new(), asked: Mutex::new(0) }
        }

        fn look_up(&self) -> io::Result<Vec<SocketAddr>> {
            *self.asked.lock().unwrap() += 1;
            let answer = self
                .told
                .wait_while(self.answer.lock().unwrap(), |answer| answer.is_none())
                .unwrap();
            match answer.unwrap() {
                0 => Err(io::Error::other("no such name")),
                port => Ok(vec![SocketAddr::from(([127, 0, 0, 1], port))]),
            }
        }

        /// `None`: it falls silent; 0: it knows no such name.
        fn say(&self, answer: Option<u16>) {
            *self.answer.lock().unwrap() = answer;
            self.told.notify_all();
        }
    }

    fn run(test: impl Future<Output = ()>) {
        tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap().block_on(test);
    }

    /// Goal: a look-up slower than any attempt succeeds all the same, and runs once. Method: three
    /// attempts before the server speaks, one after it.
    #[test]
    fn a_late_answer_serves_the_next_attempt() {
        static SERVER: NameServer = NameServer::silent();
        run(async {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            let mut address =
                Address { look_up: |_| SERVER.look_up(), ..Address::new("n.example:1") };
            for _ in 0..3 {
                let silent = NotConnected::Name("the DNS lookup is still in progress".into());
                assert_eq!(address.connect(TIMEOUT).await.unwrap_err(), silent);
            }
            SERVER.say(Some(listener.local_addr().unwrap().port()));
            address.connect(Duration::from_secs(60)).await.unwrap();
            assert_eq!(*SERVER.asked.lock().unwrap(), 1);
        });
    }

    /// Goal: a name server that dies, or forgets, keeps nobody from where he was before.
    #[test]
    fn the_last_good_address_is_tried_meanwhile() {
        static SERVER: NameServer = NameServer::silent();
        run(async {
            let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
            SERVER.say(Some(listener.local_addr().unwrap().port()));
            let mut address =
                Address { look_up: |_| SERVER.look_up(), ..Address::new("n.example:1") };
            address.connect(Duration::from_secs(60)).await.unwrap();
            SERVER.say(None);
            address.connect(Duration::from_secs(60)).await.unwrap();
            SERVER.say(Some(0));
            address.connect(Duration::from_secs(60)).await.unwrap();
        });
    }

    #[test]
    fn an_address_of_digits_asks_nobody() {
        run(async {
            let mut address = Address {
                look_up: |text| panic!("{text} was looked up on {:?}", thread::current()),
                ..Address::new("[::1]:9")
            };
            assert_eq!(address.find(TIMEOUT).await, Ok(vec!["[::1]:9".parse().unwrap()]));
        });
    }
}

//! Go and OpenSSL give the results that `verification` expects of our verifier.

use super::{
    Chain, HOST,
    Variant::Plain,
    verification::{chains, is_valid},
};
use crate::tls::{Tenancy, constraints::Purpose};
use roadstead_tools::{Tool, free_address, require};
use rustls::{ClientConnection, ServerConnection, StreamOwned};
use std::{
    io::{self, Read, Write},
    net::{TcpListener, TcpStream},
    process::{Child, Command, Stdio},
    thread,
    time::{Duration, Instant},
};
use tempfile::TempDir;

const TIMEOUT: Duration = Duration::from_secs(60);

/// Killed when dropped.
struct Process(Child);

impl Process {
    fn spawn(mut command: Command, dir: &TempDir, arguments: &str) -> Self {
        command.current_dir(dir).args(arguments.split(' '));
        Self(command.stdout(Stdio::null()).stderr(Stdio::null()).spawn().unwrap())
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

fn wait_for(connection: impl Fn() -> io::Result<TcpStream>) -> TcpStream {
    let start = Instant::now();
    loop {
        match connection() {
            Ok(stream) => {
                stream.set_read_timeout(Some(TIMEOUT)).unwrap();
                stream.set_nodelay(true).unwrap();
                return stream;
            }
            Err(error) => assert!(start.elapsed() < TIMEOUT, "no connection: {error}"),
        }
        thread::sleep(Duration::from_millis(2));
    }
}

#[test]
#[ignore = "needs curl and openssl"]
fn openssl_agrees_on_generated_chains() {
    require(Tool::TlsClients);
    let dir = TempDir::new().unwrap();
    for (shape, chain) in chains() {
        chain.write(&dir, &chain.root);
        for (purpose, name) in [(Purpose::Client, "sslclient"), (Purpose::Server, "sslserver")] {
            let line =
                format!("verify -trusted ca.pem -untrusted cert.pem -purpose {name} cert.pem");
            let output =
                Command::new("openssl").current_dir(&dir).args(line.split(' ')).output().unwrap();
            assert_eq!(
                output.status.success(),
                is_valid(&shape, purpose),
                "{name} {shape:?}: {output:?}"
            );
        }
    }
}

#[test]
#[ignore = "needs etcd"]
fn go_agrees_on_generated_client_chains() {
    require(Tool::Etcd);
    let (good, chains, dir) = (Chain::new(&[Plain, Plain]), chains(), TempDir::new().unwrap());
    let roots = chains.iter().map(|(_, chain)| &*chain.root).chain([&*good.root]);
    good.write(&dir, &String::from_iter(roots));
    let (address, peer) = (free_address(), free_address());
    let flags = format!(
        "--listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} \
         --initial-cluster default=http://{peer} --listen-client-urls https://{address} \
         --advertise-client-urls https://{address} --cert-file cert.pem --key-file key.pem \
         --client-cert-auth --trusted-ca-file ca.pem"
    );
    let _etcd = Process::spawn(roadstead_tools::etcd(), &dir, &flags);
    for (shape, chain) in &chains {
        let config = chain.trusting(&good.root).client;
        let session = ClientConnection::new(config, HOST.try_into().unwrap()).unwrap();
        let mut stream = StreamOwned::new(session, wait_for(|| TcpStream::connect(address)));
        let sent = stream.write_all(b"GET /version HTTP/1.1\r\nhost: localhost\r\n\r\n");
        let served = sent.and_then(|()| stream.read_exact(&mut [0]));
        assert_eq!(served.is_ok(), is_valid(shape, Purpose::Client), "{shape:?}: {served:?}");
    }
}

#[test]
#[ignore = "needs etcdctl"]
fn go_agrees_on_generated_server_chains() {
    require(Tool::Etcdctl);
    let (good, dir) = (Chain::new(&[Plain, Plain]), TempDir::new().unwrap());
    for (shape, chain) in &chains() {
        good.write(&dir, &chain.root);
        let mut session =
            ServerConnection::new(chain.trusting(&good.root).server(Tenancy::Impossible, &[]))
                .unwrap();
        let listener = TcpListener::bind((HOST, 0)).unwrap();
        listener.set_nonblocking(true).unwrap();
        let flags = format!(
            "--endpoints https://{} --cacert ca.pem --cert cert.pem --key key.pem \
             --dial-timeout 60s --command-timeout 60s get key",
            listener.local_addr().unwrap()
        );
        let _etcdctl = Process::spawn(Command::new("etcdctl"), &dir, &flags);
        let mut stream = wait_for(|| Ok(listener.accept()?.0));
        let result = session.complete_io(&mut stream);
        assert_eq!(result.is_ok(), is_valid(shape, Purpose::Server), "{shape:?}: {result:?}");
    }
}

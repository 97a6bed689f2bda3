//! An S3 server on loopback that injects faults. It checks access key ids but not signatures;
//! `conformance/drill` runs against a real server.

use parking_lot::{Mutex, MutexGuard};
use std::{
    collections::BTreeMap,
    io::{self, BufRead, BufReader, Read, Write},
    net::{TcpListener, TcpStream},
    sync::Arc,
    thread,
};

pub(crate) const ACCESS_KEY: &str = "mock-access-key";
/// Keys in one page of a listing.
const PAGE: usize = 2;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Fault {
    /// Responds with this status and error code.
    Reject(u16, &'static str),
    /// Sends half of the response, and closes the connection.
    Disconnect,
    /// Sends half of the response, and waits until the client gives up.
    Stall,
    /// Changes the object first, as a concurrent writer would.
    Replace,
}

/// The contents of the only bucket, whose name is `bucket`.
#[derive(Default)]
pub(crate) struct State {
    pub(crate) objects: BTreeMap<String, Vec<u8>>,
    /// The parts of unfinished uploads, by key and part number.
    pub(crate) uploads: BTreeMap<String, BTreeMap<u32, Vec<u8>>>,
    pub(crate) requests: usize,
    /// The head of the last one.
    pub(crate) head: String,
    fault: Option<(String, Fault, usize)>,
}

pub(crate) struct Mock {
    pub(crate) endpoint: String,
    state: Arc<Mutex<State>>,
}

impl Mock {
    pub(crate) fn start() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let endpoint = format!("http://{}", listener.local_addr().unwrap());
        let mock = Self { endpoint, state: Arc::default() };
        let state = Arc::downgrade(&mock.state);
        thread::spawn(move || {
            while let (Ok((stream, _)), Some(state)) = (listener.accept(), state.upgrade()) {
                thread::spawn(move || serve(&stream, &state));
            }
        });
        mock
    }

    pub(crate) fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock()
    }

    /// Applies a fault to the next `times` requests whose head contains `pattern`.
    pub(crate) fn inject(&self, pattern: &str, fault: Fault, times: usize) {
        self.state().fault = Some((pattern.to_owned(), fault, times));
    }
}

struct Request {
    head: String,
    body: Vec<u8>,
}

impl Request {
    fn header(&self, name: &str) -> Option<&str> {
        self.head.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(": "))
    }

    fn target(&self) -> impl Iterator<Item = &str> {
        self.head.split(' ').nth(1).unwrap().split(['?', '&'])
    }

    fn parameter(&self, name: &str) -> Option<String> {
        let value = self.target().find_map(|it| it.strip_prefix(name))?;
        Some(value.trim_start_matches('=').replace("%2F", "/"))
    }

    /// Like S3, it repeats the request, credentials included.
    fn reject(&self, status: u16, code: &str) -> Vec<u8> {
        let echo = self.head.replace('&', "&amp;");
        let [key, token] =
            ["authorization", "x-amz-security-token"].map(|it| self.header(it).unwrap_or_default());
        let message = format!("<Message>it&apos;s\nno: {token}, {key}</Message>");
        response(
            status,
            "",
            format!("<Error><Code>{code}</Code>{message}<Request>{echo}</Request></Error>"),
        )
    }
}

fn response(status: u16, headers: &str, body: impl AsRef<[u8]>) -> Vec<u8> {
    let length = body.as_ref().len();
    let head = format!(
        "HTTP/1.1 {status} Mock\r\nconnection: close\r\ncontent-length: {length}\r\n{headers}\r\n"
    );
    [head.as_bytes(), body.as_ref()].concat()
}

fn serve(mut stream: &TcpStream, state: &Mutex<State>) -> io::Result<()> {
    let mut reader = BufReader::new(stream);
    let mut request = Request { head: String::new(), body: Vec::new() };
    while !request.head.ends_with("\r\n\r\n") {
        if reader.read_line(&mut request.head)? == 0 {
            return Ok(());
        }
    }
    request.body = vec![0; request.header("content-length").map_or(0, |it| it.parse().unwrap())];
    reader.read_exact(&mut request.body)?;

    let fault = state.lock().next_fault(&request);
    let response = state.lock().respond(request, fault);
    let half = &response[..response.len() / 2];
    match fault {
        Some(Fault::Disconnect) => stream.write_all(half),
        Some(Fault::Stall) => stream.write_all(half).and_then(|()| reader.read_exact(&mut [0])),
        _ => stream.write_all(&response),
    }
}

impl State {
    fn next_fault(&mut self, request: &Request) -> Option<Fault> {
        let (_, fault, times) = self.fault.as_mut().filter(|it| request.head.contains(&it.0))?;
        *times = times.checked_sub(1)?;
        Some(*fault)
    }

    fn respond(&mut self, request: Request, fault: Option<Fault>) -> Vec<u8> {
        self.requests += 1;
        self.head.clone_from(&request.head);
        if !request.head.contains(&format!("Credential={ACCESS_KEY}/")) {
            return request.reject(403, "InvalidAccessKeyId");
        }
        let Some(key) = request.target().next().unwrap().strip_prefix("/bucket") else {
            return request.reject(404, "NoSuchBucket");
        };
        let key = key.trim_start_matches('/').to_owned();
        match fault {
            Some(Fault::Reject(status, code)) => return request.reject(status, code),
            Some(Fault::Replace) => self.objects.get_mut(&key).unwrap()[0] ^= 1,
            _ => {}
        }
        // The rule of a bucket with Object Lock.
        if request.head.starts_with("PUT") && request.header("x-amz-checksum-sha256").is_none() {
            return request.reject(400, "InvalidRequest");
        }
        match (request.head.split(' ').next().unwrap(), request.parameter("uploadId").is_some()) {
            ("GET", _) if key.is_empty() => return self.list(&request),
            ("GET" | "HEAD", _) => return self.get(&key, &request),
            ("PUT", false) => drop(self.objects.insert(key, request.body)),
            ("DELETE", false) => drop(self.objects.remove(&key)),
            ("POST", false) => drop(self.uploads.insert(key, BTreeMap::new())),
            _ if !self.uploads.contains_key(&key) => return request.reject(404, "NoSuchUpload"),
            ("PUT", true) => {
                let number = request.parameter("partNumber").unwrap().parse().unwrap();
                self.uploads.get_mut(&key).unwrap().insert(number, request.body);
            }
            ("POST", true) => {
                let parts = Vec::from_iter(self.uploads.remove(&key).unwrap().into_values());
                self.objects.insert(key, parts.concat());
            }
            ("DELETE", true) => drop(self.uploads.remove(&key)),
            _ => return request.reject(501, "NotImplemented"),
        }
        response(200, "etag: 1\r\n", "<Result><UploadId>1</UploadId><ETag>1</ETag></Result>")
    }

    fn get(&self, key: &str, request: &Request) -> Vec<u8> {
        let Some(object) = self.objects.get(key) else { return request.reject(404, "NoSuchKey") };
        let (size, etag) = (object.len(), format!("etag: {}\r\n", crc32fast::hash(object)));
        let Some(range) = request.header("range") else { return response(200, &etag, object) };
        let (first, last) = range.strip_prefix("bytes=").unwrap().split_once('-').unwrap();
        let first: usize = first.parse().unwrap();
        if first >= size {
            return request.reject(416, "InvalidRange");
        }
        let last = (size - 1).min(last.parse().unwrap());
        let headers = format!("{etag}content-range: bytes {first}-{last}/{size}\r\n");
        response(206, &headers, &object[first..=last])
    }

    fn list(&self, request: &Request) -> Vec<u8> {
        let prefix = request.parameter("prefix").unwrap_or_default();
        let from = request.parameter("continuation-token").unwrap_or_default();
        let is_child = |key: &str| key.strip_prefix(&prefix).is_some_and(|it| !it.contains('/'));
        let mut objects = self.objects.range(from..).filter(|(key, _)| is_child(key));
        let mut page = String::new();
        for (key, object) in objects.by_ref().take(PAGE) {
            page += &format!(
                "<Contents><Key>{key}</Key><Size>{}</Size>\
                 <LastModified>2100-01-01T00:00:00Z</LastModified></Contents>",
                object.len()
            );
        }
        let below =
            self.objects.keys().filter_map(|key| key.strip_prefix(&prefix)?.split_once('/'));
        for name in std::collections::BTreeSet::from_iter(below.map(|it| it.0).chain([""])) {
            page += &format!("<CommonPrefixes><Prefix>{prefix}{name}/</Prefix></CommonPrefixes>");
        }
        if let Some((next, _)) = objects.next() {
            page += &format!("<NextContinuationToken>{next}</NextContinuationToken>");
        }
        response(200, "", format!("<ListBucketResult>{page}</ListBucketResult>"))
    }
}

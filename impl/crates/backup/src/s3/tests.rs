//! Every test that sends a request configures a loopback endpoint and a credentials file. These
//! take precedence over the environment, so none can reach AWS or a metadata service.

use super::{
    client,
    mock::{ACCESS_KEY, Fault, Mock},
    object::PART_BYTES,
};
use crate::{Destination, Location};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey as Key};
use roadstead_base::settings::{S3Credentials, S3Options};
use std::{
    fmt::Debug,
    fs,
    io::{self, Read, Write},
    time::Duration,
};

const ALWAYS: usize = usize::MAX;

struct Store {
    mock: Mock,
    options: S3Options,
    dir: tempfile::TempDir,
}

impl Store {
    fn new() -> Self {
        let (mock, dir) = (Mock::start(), tempfile::tempdir().unwrap());
        let mut options = S3Options::default();
        options.endpoint = Some(mock.endpoint.clone());
        options.credentials = Some(S3Credentials::File(dir.path().join("credentials")));
        options.temp_dir = Some(dir.path().to_owned());
        let store = Self { mock, options, dir };
        store.set_access_key(ACCESS_KEY);
        store
    }

    /// For faults that are retried until the time is up.
    fn with_short_timeout() -> Self {
        let mut store = Self::new();
        store.options.timeout = Some(Duration::from_secs(2));
        store
    }

    fn set_access_key(&self, id: &str) {
        let text = format!(
            "aws_access_key_id={id}\naws_secret_access_key=hunter2\naws_session_token=hunter2"
        );
        fs::write(self.dir.path().join("credentials"), text).unwrap();
    }

    fn at(&self, key: &str) -> Location {
        Location::from(&format!("s3://bucket/{key}")).with_s3(&self.options)
    }

    fn stage(&self, key: &str, bytes: &[u8]) -> Destination {
        let mut destination = Destination::create(self.at(key)).unwrap();
        destination.write_all(bytes).unwrap();
        destination
    }

    fn insert(&self, key: &str, bytes: impl Into<Vec<u8>>) {
        self.mock.state().objects.insert(key.to_owned(), bytes.into());
    }
}

fn read(location: &Location) -> Vec<u8> {
    let mut bytes = Vec::new();
    location.open().unwrap().read_to_end(&mut bytes).unwrap();
    bytes
}

fn two_parts() -> Vec<u8> {
    b"1234567".repeat(PART_BYTES as usize / 7 + 1000)
}

/// All credentials in these tests contain `hunter2`.
#[track_caller]
fn assert_fails(result: io::Result<impl Debug>, expected: &str) {
    let error = format!("{:?}", result.unwrap_err());
    assert!(error.contains(expected) && !error.contains("hunter2"), "{error}");
}

#[test]
fn objects_round_trip_and_are_downloaded_once() {
    let store = Store::new();
    for size in [0, 1, PART_BYTES as usize, PART_BYTES as usize + 1] {
        let (location, bytes) = (store.at("a/b"), &two_parts()[..size]);
        store.stage("a/b", bytes).keep().unwrap();
        assert!(location.exists().unwrap() && read(&location) == bytes, "{size}");
        location.remove().unwrap();
        assert!(!location.exists().unwrap() && read(&location) == bytes, "{size}");
        assert_eq!(fs::read_dir(&store.dir).unwrap().count(), 1, "a temporary file has a name");
    }
}

#[test]
fn an_abandoned_or_incomplete_backup_does_not_replace_a_good_one() {
    let store = Store::new();
    store.insert("a", "good");
    drop(store.stage("a", &two_parts()));
    assert_eq!(store.mock.state().requests, 0);
    let kept = store.stage("a", b"less").keep_incomplete().unwrap().unwrap();
    assert_eq!(kept.to_str(), Some("s3://bucket/a.incomplete"));
    assert_eq!([read(&store.at("a")), read(&store.at("a.incomplete"))], [b"good", b"less"]);
}

#[track_caller]
fn assert_upload_aborts(store: &Store, pattern: &str, fault: Fault, expected: &str) {
    store.insert("a", "good");
    store.mock.inject(pattern, fault, ALWAYS);
    assert_fails(store.stage("a", &two_parts()).keep(), expected);
    let state = store.mock.state();
    assert!(state.objects["a"] == b"good" && state.uploads.is_empty());
}

#[test]
fn an_upload_that_fails_half_way_is_aborted() {
    let (store, full) = (Store::new(), Fault::Reject(403, "QuotaExceeded"));
    assert_upload_aborts(&store, "partNumber=2", full, "free some space");
    // CompleteMultipartUpload can report an error with status 200.
    let late = Fault::Reject(200, "InvalidPart");
    assert_upload_aborts(&store, "POST /bucket/a?uploadId", late, "InvalidPart");
}

#[test]
fn an_upload_that_stalls_half_way_is_aborted() {
    assert_upload_aborts(&Store::with_short_timeout(), "partNumber=2", Fault::Stall, "timed out");
}

#[test]
fn a_download_that_stalls_half_way_times_out() {
    let store = Store::with_short_timeout();
    store.insert("a", two_parts());
    store.mock.inject("GET", Fault::Stall, ALWAYS);
    assert_fails(store.at("a").open(), "timed out");
}

#[test]
fn a_failed_download_is_not_reused() {
    let store = Store::new();
    store.insert("a", two_parts());
    let location = store.at("a");
    for (fault, expected) in [(Fault::Reject(403, "Denied"), "403"), (Fault::Replace, "replaced")] {
        store.mock.inject(&format!("bytes={PART_BYTES}-"), fault, 1);
        assert_fails(location.open(), expected);
    }
    assert!(read(&location) == store.mock.state().objects["a"]);
}

#[test]
fn transient_faults_are_retried() {
    for fault in [Fault::Reject(503, "SlowDown"), Fault::Disconnect] {
        let (store, bytes) = (Store::new(), two_parts());
        store.mock.inject("partNumber=2", fault, 1);
        store.stage("a", &bytes).keep().unwrap();
        store.mock.inject("GET", fault, 1);
        assert!(read(&store.at("a")) == bytes, "{fault:?}");
        assert_eq!(store.mock.state().requests, 8, "six requests and two retries");
    }
}

#[test]
fn a_listing_has_all_pages_or_fails() {
    let store = Store::new();
    for key in ["dir/", "dir/a", "dir/b", "dir/c", "dir/d", "dir/e", "dir/sub/f", "dir2/g", "h"] {
        store.insert(key, "");
    }
    for foreign in ["dir/a\tb", "dir/."] {
        store.insert(foreign, "");
    }
    for (prefix, expected) in [("dir", "abcde"), ("dir/", "abcde"), ("", "h"), ("none", "")] {
        let names = store.at(prefix).list().unwrap().into_iter().map(|it| it.name);
        assert_eq!(String::from_iter(names), expected);
    }
    store.mock.inject("continuation-token", Fault::Reject(400, "ExpiredToken"), 1);
    assert_fails(store.at("dir").list(), "renew the session token");
}

#[test]
fn wrong_credentials_are_not_shown_and_can_be_rotated() {
    let store = Store::new();
    store.insert("a", "good");
    store.set_access_key("hunter2");
    let (location, advice) = (store.at("a"), "check the credentials");
    assert_fails(store.stage("a", b"new").keep(), advice);
    assert_fails(location.open(), "(InvalidAccessKeyId: it's no: [redacted], AWS4");
    assert_fails(location.list(), advice);
    assert_fails(location.exists(), advice);
    assert_fails(location.remove(), advice);
    store.set_access_key(ACCESS_KEY);
    assert_eq!(read(&location.reconnected()), b"good");
}

#[test]
fn a_wrong_url_or_temporary_directory_is_explained() {
    let mut store = Store::new();
    for (url, expected) in [
        ("s3://", "invalid bucket name"),
        ("s3://127.0.0.1:1/bucket/a", "invalid bucket name"),
        ("s3://bucket", "add a file name"),
        ("s3://bucket/dir/", "add a file name"),
        ("s3://bucket/a/../b", "must not contain"),
        ("s3://other/a", "NoSuchBucket"),
        ("S3://bucket/a", "backup list"),
    ] {
        assert_fails(Location::from(url).with_s3(&store.options).open(), expected);
    }
    store.options.temp_dir = Some("missing".into());
    assert_fails(store.at("dir").create_dir(), "set TMPDIR");
}

/// Only reads the settings. The store is never built, so nothing can be sent.
fn configure(options: &S3Options, variables: &str) -> io::Result<AmazonS3Builder> {
    client::builder("bucket", options, &|name| {
        let mut all = variables.split(' ').filter_map(|it| it.split_once('='));
        all.rfind(|it| it.0 == name).map(|it| it.1.to_owned())
    })
}

#[test]
fn missing_settings_are_an_error_instead_of_a_fallback() {
    let options = S3Options::default();
    assert_fails(configure(&options, ""), "no object store is configured");
    for (variables, expected) in [
        ("", "no S3 credentials"),
        ("AWS_CONTAINER_CREDENTIALS_FULL_URI=http://127.0.0.1:1", "no S3 credentials"),
        ("AWS_ACCESS_KEY_ID=hunter2", "AWS_SECRET_ACCESS_KEY is not set"),
        ("AWS_SECRET_ACCESS_KEY=hunter2", "AWS_ACCESS_KEY_ID is not set"),
        ("AWS_ACCESS_KEY_ID=hunter2\nkey", "line break"),
        ("AWS_SHARED_CREDENTIALS_FILE=missing", "cannot read missing"),
        ("ROADSTEAD_S3_CREDENTIALS=hunter2", "must be `role`"),
        ("ROADSTEAD_S3_TIMEOUT=0", "such as 30s"),
        ("ROADSTEAD_S3_ADDRESSING=auto", "path or virtual"),
        ("ROADSTEAD_S3_ADDRESSING=virtual", "with a host name"),
        ("AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b AWS_SERVER_SIDE_ENCRYPTION=kms", "AES256"),
        ("AWS_ENDPOINT_URL=localhost:1", "must be https://HOST"),
        ("AWS_ENDPOINT_URL=http://user:hunter2@127.0.0.1:1", "without credentials"),
    ] {
        let variables = format!("AWS_ENDPOINT_URL=http://127.0.0.1:1 {variables}");
        assert_fails(configure(&options, &variables), expected);
    }
}

#[test]
fn the_configuration_overrides_the_environment() {
    let store = Store::new();
    let text = "\u{feff}[default]\r\naws_access_key_id = a # ci\r\naws_secret_access_key = b=;\t; old\r\n\
                [other] # comment\r\nexport AWS_ACCESS_KEY_ID=c\r\nAWS_SECRET_ACCESS_KEY=\"d\"\r\n";
    fs::write(store.dir.path().join("credentials"), text).unwrap();
    let ignored = "AWS_ENDPOINT_URL_S3=http://127.0.0.1:1 AWS_ACCESS_KEY_ID=x AWS_SESSION_TOKEN=x";
    for (variables, expected) in [(ignored, "ab=;"), ("AWS_PROFILE=other", "cd")] {
        let builder = configure(&store.options, variables).unwrap();
        let keys = [Key::Endpoint, Key::AccessKeyId, Key::SecretAccessKey, Key::Token];
        let values = String::from_iter(keys.iter().filter_map(|it| builder.get_config_value(it)));
        assert_eq!(values, format!("{}{expected}", store.mock.endpoint));
    }
    assert_fails(configure(&store.options, "AWS_PROFILE=none"), "profile [none]");
}

#[test]
fn a_virtual_host_has_the_name_of_the_bucket() {
    let variables = "AWS_ENDPOINT_URL=http://localhost:1 ROADSTEAD_S3_ADDRESSING=virtual \
                     AWS_ACCESS_KEY_ID=a AWS_SECRET_ACCESS_KEY=b";
    let builder = configure(&S3Options::default(), variables).unwrap();
    let values = [Key::Endpoint, Key::VirtualHostedStyleRequest];
    let values = values.map(|it| builder.get_config_value(&it).unwrap());
    assert_eq!(values, ["http://bucket.localhost:1", "true"]);
}

#[test]
fn an_upload_asks_for_the_configured_encryption() {
    let mut store = Store::new();
    store.options.kms_key_id = Some("alias/backups".to_owned());
    store.stage("a", b"secret").keep().unwrap();
    let head = store.mock.state().head.clone();
    for header in [": aws:kms", "-aws-kms-key-id: alias/backups"] {
        assert!(head.contains(&format!("x-amz-server-side-encryption{header}\r\n")), "{head}");
    }
}

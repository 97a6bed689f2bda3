//! Reloads the certificates and the key of `[tls]` when their files change.

use super::{
    credentials::Credentials,
    node::Current,
    options::{Policy, TlsOptions},
};
use roadstead_spec::NodeId;
use std::{
    fs,
    hash::{DefaultHasher, Hash, Hasher},
    io,
    sync::{
        Arc,
        mpsc::{self, RecvTimeoutError},
    },
    thread,
    time::{Duration, SystemTime, UNIX_EPOCH},
};

/// A certificate that ends sooner is worth a warning.
const SOON: Duration = Duration::from_secs(7 * 24 * 3600);

/// What the files held at one look. The contents count, not the times of the files: those survive
/// copies, and links are exchanged under them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Seen(u64);

impl Seen {
    pub(super) fn of(options: &TlsOptions) -> Self {
        let mut hasher = DefaultHasher::new();
        for file in [&options.cert, &options.key, &options.ca] {
            fs::read(file).ok().hash(&mut hasher);
        }
        Self(hasher.finish())
    }
}

/// How near the end of a certificate is.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Age {
    Fresh,
    EndsSoon,
    Expired,
}

impl Age {
    #[expect(clippy::disallowed_methods, reason = "certificates are valid by the calendar")]
    fn of(credentials: &Credentials) -> Self {
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        match credentials.not_after {
            end if end < now => Self::Expired,
            end if end < now + SOON => Self::EndsSoon,
            _ => Self::Fresh,
        }
    }

    /// A line in the log, as important as the end is near.
    fn announce(self, credentials: &Credentials) {
        let until = &credentials.valid_until;
        match self {
            Self::Fresh => tracing::info!(%until, "this node's certificate is valid"),
            Self::EndsSoon => {
                tracing::warn!(
                    %until,
                    "this node's certificate ends soon; replace the files of [tls]"
                );
            }
            Self::Expired => {
                tracing::error!(
                    %until,
                    "this node's certificate has expired, and others refuse it; replace the files \
                     of [tls]"
                );
            }
        }
    }
}

/// What a look has found.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Found {
    /// What is in use.
    Same,
    /// Something else than the last time: it may still be written.
    Changing,
    /// New files, which are in use from now on.
    New,
    /// New files that cannot be used.
    Unfit,
}

/// Looks at the files again and again.
struct Watcher {
    options: TlsOptions,
    policy: Policy,
    node: NodeId,
    current: Arc<Current>,
    /// What was taken or refused last: what is the same is not tried again.
    settled: Seen,
    last: Seen,
    age: Option<Age>,
}

/// Looks at the files until the sender is dropped, on a thread of its own: a disk may take its
/// time. `seen` is what was there before `current` was read.
pub(super) fn watch(
    (options, policy): (TlsOptions, Policy),
    node: NodeId,
    current: Arc<Current>,
    seen: Seen,
) -> io::Result<mpsc::Sender<()>> {
    let (keep, end) = mpsc::channel::<()>();
    let look_every = options.look_every;
    let mut watcher =
        Watcher { options, policy, node, current, settled: seen, last: seen, age: None };
    thread::Builder::new().name("certificates".to_owned()).spawn(move || {
        watcher.tell_age();
        while end.recv_timeout(look_every) == Err(RecvTimeoutError::Timeout) {
            watcher.look();
            watcher.tell_age();
        }
    })?;
    Ok(keep)
}

impl Watcher {
    fn look(&mut self) -> Found {
        let seen = Seen::of(&self.options);
        // Certificate and key are written one after the other: both count once they rest.
        let rests = std::mem::replace(&mut self.last, seen) == seen;
        if seen == self.settled {
            return Found::Same;
        } else if !rests {
            return Found::Changing;
        }
        self.settled = seen;
        match Credentials::load(&self.options, self.node, &self.policy) {
            Ok(credentials) => {
                tracing::info!("the files of [tls] have changed; new connections use them");
                self.current.set(credentials);
                self.age = None;
                Found::New
            }
            Err(error) => {
                tracing::error!(
                    %error,
                    "the files of [tls] have changed and cannot be used; those from before stay in \
                     use"
                );
                Found::Unfit
            }
        }
    }

    /// Once for each age.
    fn tell_age(&mut self) {
        let credentials = self.current.get();
        let age = Age::of(&credentials);
        if self.age.replace(age) != Some(age) {
            age.announce(&credentials);
        }
    }
}

#[cfg(all(test, feature = "authority"))]
mod tests {
    use super::*;
    use crate::tls::authority::{Authority, Signed, files};

    const NODE: NodeId = NodeId(1);

    /// Goal: files that are replaced one after the other are used together, and a broken one
    /// changes nothing. Method: a look after each write.
    #[test]
    fn new_files_count_once_they_rest_and_fit() {
        let dir = tempfile::tempdir().unwrap();
        let authority = Authority::new().unwrap();
        let ((cert, key), (ca, _)) = (files(dir.path(), "node"), files(dir.path(), "ca"));
        fs::write(&ca, authority.own().cert).unwrap();
        let signed = |days| authority.node(NODE, &[], days).unwrap();
        let write = |signed: &Signed| {
            fs::write(&cert, &signed.cert).unwrap();
            fs::write(&key, &signed.key).unwrap();
        };
        write(&signed(1));
        let options = TlsOptions::new(&cert, &key, &ca);
        let seen = Seen::of(&options);
        let first = Credentials::load(&options, NODE, &Policy::default()).unwrap();
        let end = first.not_after;
        let current = Arc::new(Current::new(first));
        let mut watcher = Watcher {
            options,
            policy: Policy::default(),
            node: NODE,
            current: Arc::clone(&current),
            settled: seen,
            last: seen,
            age: None,
        };
        assert_eq!(watcher.look(), Found::Same);

        let second = signed(30);
        fs::write(&cert, &second.cert).unwrap();
        assert_eq!(watcher.look(), Found::Changing, "the key is still the old one");
        fs::write(&key, &second.key).unwrap();
        assert_eq!((watcher.look(), watcher.look()), (Found::Changing, Found::New));
        let new_end = current.get().not_after;
        assert!(new_end > end);

        let of_another = authority.node(NodeId(2), &[], 300).unwrap();
        for unfit in [
            Signed { cert: "garbage".to_owned(), ..signed(300) },
            Signed { cert: signed(300).cert, ..signed(300) },
            of_another,
        ] {
            write(&unfit);
            assert_eq!((watcher.look(), watcher.look()), (Found::Changing, Found::Unfit));
            assert_eq!(watcher.look(), Found::Same, "it is reported once");
        }
        fs::remove_file(&key).unwrap();
        assert_eq!((watcher.look(), watcher.look()), (Found::Changing, Found::Unfit));
        assert_eq!(current.get().not_after, new_end, "what fits stays in use");
        write(&second);
        assert_eq!((watcher.look(), watcher.look()), (Found::Changing, Found::New));
    }

    #[test]
    fn an_expiry_that_comes_near_is_reported() {
        let authority = Authority::new().unwrap();
        let dir = tempfile::tempdir().unwrap();
        let ((cert, key), (ca, _)) = (files(dir.path(), "node"), files(dir.path(), "ca"));
        fs::write(&ca, authority.own().cert).unwrap();
        for (days, age) in [(30, Age::Fresh), (3, Age::EndsSoon), (-1, Age::Expired)] {
            let signed = authority.node(NODE, &[], days).unwrap();
            fs::write(&cert, &signed.cert).unwrap();
            fs::write(&key, &signed.key).unwrap();
            let credentials =
                Credentials::load(&TlsOptions::new(&cert, &key, &ca), NODE, &Policy::default())
                    .unwrap();
            assert_eq!(Age::of(&credentials), age, "{days} days");
        }
    }
}

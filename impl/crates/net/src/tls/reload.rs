//! Reloads the certificates and the key of `[tls]` when their files change.

use super::{
    credentials::Credentials,
    node::Current,
    options::{Policy, TlsOptions},
    replacement,
};
use roadstead_env::{Worker, clock::unix_time, fs, worker::Repeating};
use roadstead_spec::NodeId;
use rustls::pki_types::UnixTime;
use std::{
    hash::{DefaultHasher, Hash, Hasher},
    io,
    sync::Arc,
    time::Duration,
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
    fn of(credentials: &Credentials) -> Self {
        let now = unix_time();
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
                    "this node's certificate or its CA expires soon; renew the files configured \
                     in [tls]"
                );
            }
            Self::Expired => {
                tracing::error!(
                    %until,
                    "this node's certificate or its CA has expired, so peers and clients reject \
                     it; renew the files configured in [tls]"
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
    /// The content of the files, if it was rejected. It may only be too early for it.
    pending: Option<Credentials>,
    age: Option<Age>,
}

/// Looks at the files until the result is dropped, on a thread of its own: a disk may take its
/// time. `seen` is what was there before `current` was read.
pub(super) fn watch(
    (options, policy): (TlsOptions, Policy),
    node: NodeId,
    current: Arc<Current>,
    seen: Seen,
) -> io::Result<Repeating> {
    let look_every = options.look_every;
    let mut watcher = Watcher {
        options,
        policy,
        node,
        current,
        settled: seen,
        last: seen,
        pending: None,
        age: None,
    };
    let (keep, _) = Worker::repeat("certificates", move || {
        watcher.look();
        watcher.tell_age();
        look_every
    })?;
    Ok(keep)
}

impl Watcher {
    fn look(&mut self) -> Found {
        self.look_at(UnixTime::since_unix_epoch(unix_time()))
    }

    fn look_at(&mut self, now: UnixTime) -> Found {
        let seen = Seen::of(&self.options);
        // Certificate and key are written one after the other: both count once they rest.
        let rests = std::mem::replace(&mut self.last, seen) == seen;
        if seen == self.settled {
            let is_due = self.pending.take().is_some_and(|it| self.replace(it, now).is_ok());
            return if is_due { Found::New } else { Found::Same };
        } else if !rests {
            return Found::Changing;
        }
        self.settled = seen;
        self.pending = None;
        let loaded = Credentials::load(&self.options, self.node, &self.policy);
        match loaded.map_err(|error| error.to_string()).and_then(|it| self.replace(it, now)) {
            Ok(()) => Found::New,
            Err(error) => {
                tracing::error!(
                    %error,
                    "failed to reload the changed TLS files; keeping the previous certificates"
                );
                Found::Unfit
            }
        }
    }

    fn replace(&mut self, new: Credentials, now: UnixTime) -> Result<(), String> {
        if let Err(why) = replacement::check(&self.current.get(), &new, &self.policy, now) {
            self.pending = Some(new);
            return Err(format!("{}: {why}", self.options.cert.display()));
        }
        tracing::info!("reloaded the TLS certificates; new connections use them");
        self.current.set(new);
        self.age = None;
        Ok(())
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
    use crate::tls::{
        authority::{Authority, Signed, files},
        tests::{
            Chain,
            Variant::{Expired, NotYetValid, Plain},
        },
    };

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
            pending: None,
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
            signed(-1),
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

    #[test]
    fn a_certificate_that_is_not_valid_yet_is_used_once_it_is() {
        let (dir, policy) = (tempfile::tempdir().unwrap(), Policy::default());
        let [old, new] = [Plain, NotYetValid].map(|leaf| Chain::new(&[Plain, leaf]));
        let options = old.write(&dir, &old.root);
        let current = Arc::new(Current::new(Credentials::load(&options, NODE, &policy).unwrap()));
        let (seen, first) = (Seen::of(&options), current.get());
        let mut watcher = Watcher {
            options,
            policy,
            node: NODE,
            current,
            settled: seen,
            last: seen,
            pending: None,
            age: None,
        };
        new.write(&dir, &new.root);
        assert_eq!([(); 3].map(|()| watcher.look()), [Found::Changing, Found::Unfit, Found::Same]);
        assert_eq!(watcher.current.get().leaf, first.leaf);
        let in_3070 = UnixTime::since_unix_epoch(Duration::from_hours(1100 * 8766));
        assert_eq!(watcher.look_at(in_3070), Found::New);
        assert_ne!(watcher.current.get().leaf, first.leaf);
    }

    #[test]
    fn an_expired_root_is_reported_and_does_not_stop_a_start() {
        let (dir, chain) = (tempfile::tempdir().unwrap(), Chain::new(&[Expired, Plain]));
        let loaded = Credentials::load(&chain.write(&dir, &chain.root), NODE, &Policy::default());
        assert_eq!(Age::of(&loaded.unwrap()), Age::Expired);
    }
}

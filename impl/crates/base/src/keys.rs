//! The signing keys of nodes. In groups whose members need not trust each other every node signs
//! its messages, and a stolen key amounts to one Byzantine member.
//!
//! Signatures are Ed25519. A release verifies every signature in one way, strictly: members that
//! disagreed about one would disagree about what follows.

use ed25519_dalek::{Signer, SigningKey, VerifyingKey};
use roadstead_env::{
    fs::{self, Mode},
    random,
};
use roadstead_spec::{NodeId, wire::body::Signature};
use sha2::{Digest, Sha256};
use std::{
    collections::BTreeMap,
    fmt,
    io::{self, Write},
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
    str::FromStr,
};

/// What stands in front of a public key's digits.
const PUBLIC: &str = "ed25519:";
/// What stands in front of a secret key's digits.
const SECRET: &str = "ed25519-secret:";
/// Everybody but the owner.
const OTHERS: u32 = 0o077;
/// Owner and group read it, and nobody writes: how Kubernetes mounts a secret for a pod's group.
const MOUNTED: u32 = 0o440;

/// The key that verifies a node's signatures.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct PublicKey(VerifyingKey);

impl PublicKey {
    /// Describes the format that [`PublicKey::from_str`] accepts.
    pub const ALLOWED: &'static str =
        "\"ed25519:\" and 64 hexadecimal digits, as `roadstead keys show` prints them";

    /// Whether this key's owner signed these bytes.
    pub fn has_signed(&self, bytes: &[u8], signature: &Signature) -> bool {
        let Signature([first, second]) = signature;
        let signature = ed25519_dalek::Signature::from_components(*first, *second);
        self.0.verify_strict(bytes, &signature).is_ok()
    }

    /// Decodes a key. Returns `None` if the bytes are invalid or the key is weak.
    pub fn from_bytes(bytes: &[u8; 32]) -> Option<Self> {
        VerifyingKey::from_bytes(bytes).ok().filter(|key| !key.is_weak()).map(Self)
    }

    /// Returns the key's 32-byte encoding.
    pub fn as_bytes(&self) -> &[u8; 32] {
        self.0.as_bytes()
    }
}

/// An error from parsing a public key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum NotPublicKey {
    /// The text is not a valid key.
    #[error("invalid public key; expected {}", PublicKey::ALLOWED)]
    Malformed,
    /// The key is weak: anyone can forge signatures for it.
    #[error(
        "insecure public key of small order, for which anyone can forge signatures; generate a \
         new key with `roadstead keys new` or `SecretKey::generate`"
    )]
    SmallOrder,
}

impl FromStr for PublicKey {
    type Err = NotPublicKey;

    fn from_str(text: &str) -> Result<Self, NotPublicKey> {
        let bytes = text.strip_prefix(PUBLIC).and_then(|it| hex::decode(it).ok());
        let key = bytes.and_then(|bytes| VerifyingKey::try_from(&bytes[..]).ok());
        Self::from_bytes(key.ok_or(NotPublicKey::Malformed)?.as_bytes())
            .ok_or(NotPublicKey::SmallOrder)
    }
}

impl fmt::Display for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{PUBLIC}{}", hex::encode(self.0.as_bytes()))
    }
}

impl fmt::Debug for PublicKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

/// A node's private signing key. `Debug` redacts it.
#[derive(Clone)]
pub struct SecretKey(SigningKey);

impl SecretKey {
    /// Generates a random key.
    ///
    /// # Errors
    /// If the operating system's random number generator fails.
    pub fn generate() -> Result<Self, KeyError> {
        random().map(Self::from_bytes)
    }

    /// Creates a key from bytes, which must be secret and random.
    pub fn from_bytes(bytes: [u8; 32]) -> Self {
        Self(SigningKey::from_bytes(&bytes))
    }

    /// Makes a new key and writes it into a file that only its owner may read.
    ///
    /// # Errors
    /// If the file already exists or cannot be written.
    pub fn create(file: &Path) -> Result<Self, KeyError> {
        let key = Self::generate()?;
        key.save(file).map(|()| key)
    }

    /// Writes the key into a new file that only its owner may read.
    ///
    /// # Errors
    /// If the file already exists or cannot be written.
    pub fn save(&self, file: &Path) -> Result<(), KeyError> {
        write_secret(file, &format!("{SECRET}{}", hex::encode(self.0.as_bytes())))
    }

    /// Reads a key from its file.
    ///
    /// # Errors
    /// If the file is unreadable, is accessible to other users, or does not contain a key.
    pub fn load(file: &Path) -> Result<Self, KeyError> {
        let bytes =
            read_secret(file)?.trim().strip_prefix(SECRET).and_then(|it| hex::decode(it).ok());
        let bytes = bytes.and_then(|bytes| <[u8; 32]>::try_from(&bytes[..]).ok());
        let bytes = bytes.ok_or_else(|| KeyError::Malformed(file.to_owned()))?;
        Ok(Self::from_bytes(bytes))
    }

    /// Returns the matching public key.
    pub fn public(&self) -> PublicKey {
        PublicKey(self.0.verifying_key())
    }

    /// Another key, which takes both this one and `salt` to compute.
    pub fn derive(&self, salt: u128) -> Self {
        let hash = Sha256::new_with_prefix(b"roadstead derived key 1");
        let hash = hash.chain_update(self.0.as_bytes()).chain_update(salt.to_le_bytes());
        Self::from_bytes(hash.finalize().into())
    }

    /// Signs bytes.
    pub fn sign(&self, bytes: &[u8]) -> Signature {
        let signature = self.0.sign(bytes);
        Signature([*signature.r_bytes(), *signature.s_bytes()])
    }
}

impl fmt::Debug for SecretKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("SecretKey(..)")
    }
}

/// Bytes that nobody can guess.
pub fn random() -> Result<[u8; 32], KeyError> {
    let mut bytes = [0; 32];
    random::fill(&mut bytes).map_err(KeyError::Random)?;
    Ok(bytes)
}

/// Writes a line into a new file that only its owner may read.
pub fn write_secret(file: &Path, line: &str) -> Result<(), KeyError> {
    let failed = |source: io::Error| match source.kind() {
        io::ErrorKind::AlreadyExists => KeyError::Exists(file.to_owned()),
        _ => KeyError::Unwritable { file: file.to_owned(), source },
    };
    let mut open = fs::open(file, Mode::CreateNew(0o600)).map_err(failed)?;
    writeln!(open, "{line}").and_then(|()| open.sync_all()).map_err(failed)
}

/// Reads such a file.
pub fn read_secret(file: &Path) -> Result<String, KeyError> {
    let unreadable = |source| KeyError::Unreadable { file: file.to_owned(), source };
    let text = crate::input::read_text(file).map_err(unreadable)?;
    #[expect(clippy::disallowed_methods, reason = "keys are read before a node starts")]
    let mode = std::fs::metadata(file).map_err(unreadable)?.permissions().mode();
    if mode & OTHERS != 0 && mode & 0o777 != MOUNTED {
        return Err(KeyError::Open { file: file.to_owned(), mode: mode & 0o777 });
    }
    Ok(text)
}

/// A node's private key and the public keys of all nodes.
#[derive(Clone, Debug)]
pub struct Keyring {
    /// The id of the cluster that the keys belong to.
    pub cluster: u128,
    /// This node's private key.
    pub own: SecretKey,
    /// The public key of each node, including this one.
    pub nodes: BTreeMap<NodeId, PublicKey>,
    verify: Verify,
}

/// [`PublicKey::has_signed`], or a function with the same results.
pub type Verify = fn(&PublicKey, &[u8], &Signature) -> bool;

impl Keyring {
    /// Creates a keyring for a node of the given cluster.
    pub fn new(cluster: u128, own: SecretKey, nodes: BTreeMap<NodeId, PublicKey>) -> Self {
        Self { cluster, own, nodes, verify: PublicKey::has_signed }
    }

    /// Replaces the verification function, so that simulated nodes can share cached results.
    #[must_use]
    pub fn verifying_with(self, verify: Verify) -> Self {
        Self { verify, ..self }
    }

    /// How signatures are checked.
    pub fn verify(&self) -> Verify {
        self.verify
    }
}

/// An error from generating, saving or loading a key.
#[derive(Debug, thiserror::Error)]
pub enum KeyError {
    /// The file already exists.
    #[error(
        "{}: the file already exists, and keys are never overwritten; choose another path",
        .0.display()
    )]
    Exists(PathBuf),
    /// The file cannot be written.
    #[error("{}: cannot be written: {source}", file.display())]
    Unwritable {
        /// The file's path.
        file: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// The file cannot be read.
    #[error("{}: cannot be read: {source}; to create a key, use `roadstead keys new` or \
         `SecretKey::create`", file.display())]
    Unreadable {
        /// The file's path.
        file: PathBuf,
        /// The underlying error.
        source: io::Error,
    },
    /// Other users can access the file.
    #[error(
        "{}: other users can access this secret (mode {mode:03o}); run `chmod 600 {}` or mount it \
         with mode 440, and replace the key if it may have leaked",
        file.display(), file.display()
    )]
    Open {
        /// The file's path.
        file: PathBuf,
        /// Its permissions.
        mode: u32,
    },
    /// The file does not contain a private key.
    #[error("{}: not a private key file; create one with `roadstead keys new` or `SecretKey::create`", .0.display())]
    Malformed(PathBuf),
    /// The file does not contain an account key for the `contract` service.
    #[error(
        "{}: not an account key file; create one with `roadstead contract keys FILE --new`",
        .0.display()
    )]
    NoWallet(PathBuf),
    /// The operating system's random number generator failed.
    #[error("failed to get random bytes for a key from the operating system: {0}")]
    Random(io::Error),
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::fs;

    #[test]
    fn a_key_comes_back_from_its_file_and_is_never_overwritten() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("n1.key");
        let key = SecretKey::create(&file).unwrap();
        let loaded = SecretKey::load(&file).unwrap();
        let public: PublicKey = loaded.public().to_string().parse().unwrap();
        assert_eq!(public, key.public());
        assert!(matches!(SecretKey::create(&file), Err(KeyError::Exists(_))));
        let signature = key.sign(b"one");
        assert!(public.has_signed(b"one", &signature) && !public.has_signed(b"two", &signature));
        assert!(!SecretKey::generate().unwrap().public().has_signed(b"one", &signature));
    }

    #[test]
    fn a_secret_that_others_may_read_is_refused_with_what_to_do() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("n1.key");
        SecretKey::create(&file).unwrap();
        fs::set_permissions(&file, fs::Permissions::from_mode(0o640)).unwrap();
        let refused = SecretKey::load(&file).unwrap_err().to_string();
        assert!(refused.contains("(mode 640); run `chmod 600 "), "{refused}");
        fs::set_permissions(&file, fs::Permissions::from_mode(0o600)).unwrap();
        fs::write(&file, "something").unwrap();
        assert!(matches!(SecretKey::load(&file), Err(KeyError::Malformed(_))));
    }

    #[test]
    fn keys_under_which_anybody_could_sign_are_refused() {
        // The neutral element: every signature of a certain form fits it.
        let weak = format!("{PUBLIC}01{}", "00".repeat(31));
        assert_eq!(weak.parse::<PublicKey>(), Err(NotPublicKey::SmallOrder));
        for text in ["", "ed25519:", "ed25519:00ff", "0".repeat(64).as_str()] {
            assert_eq!(text.parse::<PublicKey>(), Err(NotPublicKey::Malformed), "{text}");
        }
    }
}

//! SHA-256 of commands, log entries and states. On CPUs without SHA instructions ring's assembly is
//! faster than sha2, but it needs a C compiler, so it is optional.

#[cfg(feature = "ring")]
use ring::digest::{Context, SHA256};
#[cfg(not(feature = "ring"))]
use sha2::{Digest, Sha256 as Context};

/// An incremental hash.
pub struct Sha256(Context);

impl Sha256 {
    /// Starts a hash.
    pub fn new() -> Self {
        #[cfg(feature = "ring")]
        let context = Context::new(&SHA256);
        #[cfg(not(feature = "ring"))]
        let context = Context::new();
        Self(context)
    }

    /// Appends to the input.
    pub fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    /// Returns the digest of the input.
    pub fn finish(self) -> [u8; 32] {
        let mut digest = [0; 32];
        #[cfg(feature = "ring")]
        digest.copy_from_slice(self.0.finish().as_ref());
        #[cfg(not(feature = "ring"))]
        digest.copy_from_slice(&self.0.finalize());
        digest
    }
}

impl Default for Sha256 {
    fn default() -> Self {
        Self::new()
    }
}

/// Returns the digest of `bytes`.
pub fn digest(bytes: &[u8]) -> [u8; 32] {
    let mut hash = Sha256::new();
    hash.update(bytes);
    hash.finish()
}

#[cfg(test)]
mod tests {
    use sha2::Digest;

    /// Members of one group may be built with different features.
    #[test]
    fn both_implementations_agree() {
        for length in [0, 1, 55, 56, 64, 1_000] {
            let (input, mut hash) = (vec![7_u8; length], super::Sha256::new());
            input.chunks(33).for_each(|part| hash.update(part));
            let expected: [u8; 32] = sha2::Sha256::digest(&input).into();
            assert_eq!([hash.finish(), super::digest(&input)], [expected; 2], "{length} bytes");
        }
    }
}

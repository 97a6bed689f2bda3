//! SHA-256 of commands, log entries and states. On CPUs without SHA instructions ring's assembly is
//! faster than sha2, but it needs a C compiler, so it is optional.

#[cfg(feature = "ring")]
pub(super) struct Sha256(ring::digest::Context);

#[cfg(feature = "ring")]
impl Sha256 {
    pub(super) fn new() -> Self {
        Self(ring::digest::Context::new(&ring::digest::SHA256))
    }

    pub(super) fn update(&mut self, bytes: &[u8]) {
        self.0.update(bytes);
    }

    pub(super) fn finish(self) -> [u8; 32] {
        self.0.finish().as_ref().try_into().unwrap_or_default()
    }
}

#[cfg(not(feature = "ring"))]
pub(super) use portable::Sha256;

#[cfg(any(test, not(feature = "ring")))]
mod portable {
    use sha2::Digest;

    pub(crate) struct Sha256(sha2::Sha256);

    impl Sha256 {
        pub(crate) fn new() -> Self {
            Self(sha2::Sha256::new())
        }

        pub(crate) fn update(&mut self, bytes: &[u8]) {
            self.0.update(bytes);
        }

        pub(crate) fn finish(self) -> [u8; 32] {
            self.0.finalize().into()
        }
    }
}

/// Members of one group may be built with different features.
#[cfg(feature = "ring")]
#[test]
fn both_implementations_agree() {
    for length in [0, 1, 55, 56, 64, 1_000] {
        let (mut ring, mut portable) = (Sha256::new(), portable::Sha256::new());
        for part in vec![7; length].chunks(33) {
            ring.update(part);
            portable.update(part);
        }
        assert_eq!(ring.finish(), portable.finish(), "{length} bytes");
    }
}

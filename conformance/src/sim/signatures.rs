//! Every member checks the same signatures, which took over half of a simulation of PBFT. The
//! result depends on key, bytes and signature alone, so it is computed once.

use roadstead::keys::PublicKey;
use roadstead_spec::wire::body::Signature;
use std::{cell::RefCell, collections::HashMap};

/// Results that a thread keeps; then it forgets all. A signature is mostly checked soon after it
/// was made.
const RESULTS_MAX: usize = 4_096;

thread_local! {
    static RESULTS: RefCell<HashMap<Vec<u8>, bool>> = RefCell::default();
}

/// What [`PublicKey::has_signed`] says.
pub(super) fn verify_once(key: &PublicKey, bytes: &[u8], signature: &Signature) -> bool {
    let question = [key.as_bytes(), signature.0.as_flattened(), bytes].concat();
    RESULTS.with_borrow_mut(|results| {
        if results.len() == RESULTS_MAX {
            results.clear();
        }
        *results.entry(question).or_insert_with(|| key.has_signed(bytes, signature))
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead::keys::SecretKey;

    #[test]
    fn a_good_signature_vouches_for_no_other_key_bytes_or_signature() {
        let [own, other] = [1, 2].map(|byte| SecretKey::from_bytes([byte; 32]));
        let good = own.sign(b"one");
        for _ in 0..2 {
            assert!(verify_once(&own.public(), b"one", &good));
            assert!(!verify_once(&other.public(), b"one", &good));
            assert!(!verify_once(&own.public(), b"two", &good));
            assert!(!verify_once(&own.public(), b"one", &other.sign(b"one")));
        }
    }
}

//! The bytes that a verifying PBFT client signs in a request, and that members sign in a receipt.
//!
//! ```text
//! request   "roadstead request 1" · SHA-256 of the numbered command without its signature
//! receipt   "roadstead receipt 1" · group 4 · SHA-256 of the signed request
//!           · the receipt, in short
//! ```

use crate::keys::{PublicKey, SecretKey};
use bytes::Bytes;
use roadstead_spec::{
    GroupId,
    sessions::Client,
    wire::body::{Numbered, Receipt, Signature},
};
use sha2::{Digest, Sha256};

/// The signature of a client for its command.
pub fn sign_request(key: &SecretKey, request: &Numbered<'_>) -> Signature {
    key.sign(&of_request(request))
}

/// Whether the client that the stamp names has signed, if it is one that signs.
pub fn is_authentic(request: &Numbered<'_>) -> bool {
    let Client::Key(key) = &request.stamp.client else { return true };
    let signed = PublicKey::from_bytes(key).zip(request.signature);
    signed.is_some_and(|(key, signature)| key.has_signed(&of_request(request), &signature))
}

fn of_request(request: &Numbered<'_>) -> Vec<u8> {
    let digest = Sha256::digest(Numbered { signature: None, ..*request }.to_bytes());
    [&b"roadstead request 1"[..], &digest].concat()
}

/// A member's answer to a request: the receipt, followed by its signature if the request has one.
pub fn sign_receipt(key: &SecretKey, group: GroupId, request: &[u8], receipt: Bytes) -> Bytes {
    match (Numbered::from_bytes(request), Receipt::from_bytes(&receipt)) {
        (Ok(Numbered { signature: Some(_), .. }), Ok(read)) => {
            let signature = key.sign(&of_receipt(group, request, read));
            [&receipt, signature.0.as_flattened()].concat().into()
        }
        _ => receipt,
    }
}

/// The receipt in an answer, if the owner of `key` has signed it for this request.
pub fn check_receipt<'a>(
    key: &PublicKey,
    group: GroupId,
    request: &[u8],
    answer: &'a [u8],
) -> Option<Receipt<'a>> {
    let (rest, second) = answer.split_last_chunk()?;
    let (receipt, first) = rest.split_last_chunk()?;
    let (receipt, signature) = (Receipt::from_bytes(receipt).ok()?, Signature([*first, *second]));
    key.has_signed(&of_receipt(group, request, receipt), &signature).then_some(receipt)
}

/// With the digest in the place of the answer, so that members agree whether or not they have it.
pub fn in_short(receipt: Receipt<'_>) -> Receipt<'static> {
    match receipt {
        Receipt::Answer(at, answer) => Receipt::Digest(at, Sha256::digest(answer).into()),
        Receipt::Digest(at, digest) => Receipt::Digest(at, digest),
        Receipt::Expired => Receipt::Expired,
    }
}

fn of_receipt(group: GroupId, request: &[u8], receipt: Receipt<'_>) -> Vec<u8> {
    let (group, request) = (group.get().to_le_bytes(), Sha256::digest(request));
    [&b"roadstead receipt 1"[..], &group, &request, &in_short(receipt).to_bytes()].concat()
}

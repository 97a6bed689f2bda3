//! The bytes that a verifying PBFT client signs in a request, and that members sign in a receipt.
//!
//! ```text
//! request   "roadstead request 1" · SHA-256 of the numbered command without its signature
//! receipt   "roadstead receipt 1" · group 4 · SHA-256 of the signed request
//!           · the receipt, in short
//! several   "roadstead tree 1" · the root of a Merkle tree over them
//! ```
//!
//! A request that ends with a path in such a tree gets a receipt with one.

use crate::{
    keys::{PublicKey, SecretKey},
    merkle::{self, Hash},
};
use bytes::Bytes;
use roadstead_spec::{
    GroupId,
    sessions::Client,
    wire::body::{Numbered, Path, Receipt, Signature, split_path},
};
use sha2::{Digest, Sha256};
use std::collections::VecDeque;

/// Signatures of trees that are remembered.
const ROOTS_MAX: usize = 32;

/// Checks signatures, that of a tree only once. What it remembers changes no verdict. Ed25519's
/// own batch verification would: it accepts some signatures that a single check refuses.
#[derive(Debug, Default)]
pub struct Verifier(VecDeque<(Hash, [u8; 32], Signature)>);

impl Verifier {
    fn has_signed(
        &mut self,
        key: &[u8; 32],
        bytes: &[u8],
        path: Option<&Path>,
        signature: Signature,
    ) -> bool {
        let check = |bytes: &[u8]| {
            PublicKey::from_bytes(key).is_some_and(|it| it.has_signed(bytes, &signature))
        };
        let Some(path) = path else { return check(bytes) };
        let signed = (merkle::root(merkle::leaf(bytes), path), *key, signature);
        if !self.0.contains(&signed) {
            if !check(&of_tree(signed.0)) {
                return false;
            }
            self.0.truncate(ROOTS_MAX - 1);
            self.0.push_front(signed);
        }
        true
    }

    /// Whether the client that the stamp names has signed, if it is one that signs.
    pub fn is_authentic(&mut self, request: &Numbered<'_>, path: Option<&Path>) -> bool {
        let Client::Key(key) = &request.stamp.client else { return true };
        request.signature.is_some_and(|it| self.has_signed(key, &of_request(request), path, it))
    }

    /// The receipt in an answer, if the owner of `key` has signed it for this request.
    pub fn receipt<'a>(
        &mut self,
        key: &PublicKey,
        group: GroupId,
        request: &[u8],
        answer: &'a [u8],
    ) -> Option<Receipt<'a>> {
        let (rest, second) = answer.split_last_chunk()?;
        let (rest, first) = rest.split_last_chunk()?;
        let (receipt, path) = match Numbered::split(request).ok()? {
            (_, Some(_)) => split_path(rest).map(|(receipt, path)| (receipt, Some(path)))?,
            (_, None) => (rest, None),
        };
        let (receipt, signature) =
            (Receipt::from_bytes(receipt).ok()?, Signature([*first, *second]));
        self.has_signed(key.as_bytes(), &of_receipt(group, request, receipt), path, signature)
            .then_some(receipt)
    }
}

fn of_tree(root: Hash) -> Vec<u8> {
    [&b"roadstead tree 1"[..], &root].concat()
}

/// One signature for these leaves, and the path of each.
pub(crate) fn sign_tree(key: &SecretKey, leaves: Vec<Hash>) -> (Signature, Vec<Vec<u8>>) {
    let (root, paths) = merkle::tree(leaves);
    (key.sign(&of_tree(root)), paths)
}

/// The signature of a client for its command.
pub fn sign_request(key: &SecretKey, request: &Numbered<'_>) -> Signature {
    key.sign(&of_request(request))
}

pub(crate) fn of_request(request: &Numbered<'_>) -> Vec<u8> {
    let digest = Sha256::digest(Numbered { signature: None, ..*request }.to_bytes());
    [&b"roadstead request 1"[..], &digest].concat()
}

/// Turns the receipts for these requests into a member's answers: each is followed by a path if
/// its request has one, and by a signature if its request has one.
pub fn sign_receipts<'a>(
    key: &SecretKey,
    group: GroupId,
    receipts: impl IntoIterator<Item = (&'a [u8], &'a mut Bytes)>,
) {
    let append = |receipt: &mut Bytes, path: &[u8], signature: Signature| {
        *receipt = [receipt, path, signature.0.as_flattened()].concat().into();
    };
    let mut shared = Vec::new();
    for (request, receipt) in receipts {
        if let Ok((Numbered { signature: Some(_), .. }, path)) = Numbered::split(request)
            && let Ok(read) = Receipt::from_bytes(receipt)
        {
            let signed = of_receipt(group, request, read);
            match path {
                Some(_) => shared.push((merkle::leaf(&signed), receipt)),
                None => append(receipt, &[], key.sign(&signed)),
            }
        }
    }
    for tree in shared.chunks_mut(merkle::LEAVES_MAX) {
        let (signature, paths) = sign_tree(key, tree.iter().map(|(leaf, _)| *leaf).collect());
        tree.iter_mut()
            .zip(paths)
            .for_each(|((_, receipt), path)| append(receipt, &path, signature));
    }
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sessions::Sessions;
    use roadstead_spec::{EntryId, Index};

    /// Three that share a signature.
    fn requests() -> [Vec<u8>; 3] {
        let sessions = Sessions::signing();
        [b"a", b"b", b"c"].map(|it| sessions.gather(Index(0), it)).map(|it| it.sign().1)
    }

    /// Goal: members agree, whatever each has checked before. Method: every byte is changed, for a
    /// verifier that knows the tree and for a new one.
    #[test]
    fn a_shared_signature_is_checked_once_and_covers_nothing_else() {
        let (requests, mut used) = (requests(), Verifier::default());
        let accepts = |verifier: &mut Verifier, bytes: &[u8]| {
            let signed = Numbered::split(bytes)
                .ok()
                .filter(|it| matches!(it.0.stamp.client, Client::Key(_)));
            signed.is_some_and(|(request, path)| verifier.is_authentic(&request, path))
        };
        assert!(requests.iter().all(|it| accepts(&mut used, it)));
        assert_eq!(used.0.len(), 1);
        for place in 0..requests[1].len() {
            let mut changed = requests[1].clone();
            changed[place] ^= 1;
            assert!(
                !accepts(&mut used, &changed) && !accepts(&mut Verifier::default(), &changed),
                "{place}"
            );
        }
    }

    #[test]
    fn receipts_share_a_signature_and_each_holds_for_its_own_request() {
        let (key, group) = (SecretKey::from_bytes([1; 32]), GroupId::DEFAULT);
        let mut requests = requests().to_vec();
        requests.push(Sessions::signing().number(Index(0), b"signed alone").1);
        let receipt = Receipt::Answer(EntryId::default(), b"done");
        let mut answers = vec![Bytes::from(receipt.to_bytes()); 4];
        sign_receipts(&key, group, requests.iter().map(Vec::as_slice).zip(&mut answers));
        assert_eq!(answers[3].len(), receipt.to_bytes().len() + 64);
        let mut verifier = Verifier::default();
        for (asked, request) in requests.iter().enumerate() {
            for (answered, answer) in answers.iter().enumerate() {
                let found = verifier.receipt(&key.public(), group, request, answer);
                assert_eq!(found, (asked == answered).then_some(receipt));
                assert_eq!(verifier.receipt(&key.derive(0).public(), group, request, answer), None);
            }
        }
        assert_eq!(verifier.0.len(), 1);
    }
}

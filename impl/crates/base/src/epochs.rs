//! Signs and verifies the ballots of a PBFT group's [epochs](roadstead_spec::pbft::epoch).
//!
//! ```text
//! name of epoch 0       SHA-256("roadstead epoch 1" · postcard of the founding)
//! name of the next one  SHA-256("roadstead epoch 1" · name · postcard of the certificate's ballot)
//! signed                "roadstead ballot 1" · name · postcard of signer and ballot
//! ```
//!
//! A name leaves the certificate's signatures out: members may hold different ones.

use crate::keys::{PublicKey, SecretKey};
use roadstead_spec::{
    NodeId,
    pbft::{
        Paper, Position,
        epoch::{CHANGES_MAX, Roster, Rules, Seat, Stage},
    },
    raft::VOTERS_MAX,
    wire::body::{Ballot, Epochs, Founding, Resolution, Signature},
};
use serde::Serialize;
use sha2::{Digest, Sha256};

const NAME: &[u8] = b"roadstead epoch 1";
const BALLOT: &[u8] = b"roadstead ballot 1";

/// One epoch of one group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Epoch {
    /// How many came before it.
    pub number: u64,
    /// Covers the group, this epoch, and all before it.
    pub name: [u8; 32],
    /// The log with which it begins.
    pub base: Position,
    /// Its members.
    pub members: Roster,
}

impl Epoch {
    /// Epoch 0.
    pub fn first(founding: &Founding) -> Self {
        let (name, members) = (Sha256::digest(bytes(NAME, founding)), founding.founders.clone());
        Self { number: 0, name: name.into(), base: Position::default(), members }
    }

    /// All epochs in their order. No signature is checked.
    pub fn all(epochs: &Epochs) -> impl Iterator<Item = Self> {
        let mut certificates = epochs.certificates.iter();
        let next = move |epoch: &Self| epoch.unchecked_next(certificates.next()?);
        std::iter::successors(Some(Self::first(&epochs.founding)), next)
    }

    fn unchecked_next(&self, certificate: &Resolution) -> Option<Self> {
        let name = Sha256::digest(bytes(NAME, &(self.name, &certificate.ballot))).into();
        let (base, members) = (certificate.end()?, certificate.ballot.next.clone());
        (self.number < CHANGES_MAX).then_some(Self { number: self.number + 1, name, base, members })
    }

    /// The epoch that these certificates lead to, if each is valid behind the one before.
    pub fn follow(&self, certificates: &[Resolution]) -> Option<Self> {
        certificates.iter().try_fold(self.clone(), |epoch, certificate| {
            let next = epoch.unchecked_next(certificate)?;
            let has_ended = |seat: &Seat| epoch.has_voted(seat, certificate);
            Paper::is_certified(&epoch.members, &next.members, has_ended).then_some(next)
        })
    }

    /// Whether this is a valid change of this epoch.
    pub fn is_change(&self, change: &Resolution) -> bool {
        change.ballot.stage == Stage::Release
            && Paper::is_valid(&self.members, |seat| self.has_voted(seat, change))
    }

    /// The signature of a node for a ballot of this epoch.
    pub fn sign(&self, key: &SecretKey, by: NodeId, ballot: &Ballot) -> Signature {
        key.sign(&bytes(BALLOT, &(self.name, by, ballot)))
    }

    /// Whether this is that signature.
    pub fn has_signed(&self, seat: &Seat, ballot: &Ballot, signature: &Signature) -> bool {
        let signed = bytes(BALLOT, &(self.name, seat.node, ballot));
        PublicKey::from_bytes(&seat.key).is_some_and(|key| key.has_signed(&signed, signature))
    }

    /// Whether a resolution has it. One with more votes than two epochs have members has none.
    pub fn has_voted(&self, seat: &Seat, Resolution { ballot, votes }: &Resolution) -> bool {
        let mut own = votes.iter().filter(|vote| vote.by == seat.node);
        votes.len() <= 2 * VOTERS_MAX && own.any(|it| self.has_signed(seat, ballot, &it.signature))
    }

    /// A short name of a change, which operators compare.
    pub fn code(&self, next: &Roster) -> String {
        hex::encode(&Sha256::digest(bytes(BALLOT, &(self.name, next)))[..16])
    }
}

fn bytes(domain: &[u8], value: &impl Serialize) -> Vec<u8> {
    // Numbers and bytes always encode.
    postcard::to_extend(value, domain.to_vec()).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_spec::{GroupId, Incarnation, Index, raft::Config, wire::body::Vote};

    fn key(node: u32) -> SecretKey {
        SecretKey::from_bytes([node as u8; 32])
    }

    fn roster(nodes: [u32; 4]) -> Roster {
        let seat = |node| Seat { node: NodeId(node), key: *key(node).public().as_bytes() };
        nodes.map(seat).to_vec().try_into().unwrap()
    }

    fn first(generation: u64) -> Epoch {
        Epoch::first(&Founding {
            cluster: 1,
            group: GroupId::DEFAULT,
            generation,
            incarnation: Incarnation(1),
            service: "kv".to_owned(),
            genesis: [0; 32],
            founders: roster([1, 2, 3, 4]),
        })
    }

    fn signed(epoch: &Epoch, stage: Stage, next: [u32; 4], by: &[u32]) -> Resolution {
        let ballot = Ballot { stage, next: roster(next) };
        let vote =
            |&by| Vote { by: NodeId(by), signature: epoch.sign(&key(by), NodeId(by), &ballot) };
        Resolution { votes: by.iter().map(vote).collect(), ballot }
    }

    fn end(index: u64) -> Stage {
        Stage::End(Position { index: Index(index), ..Position::default() })
    }

    #[test]
    fn too_few_forged_repeated_or_outdated_signatures_make_no_change() {
        let (epoch, next) = (first(1), [1, 2, 3, 5]);
        let change = |by| signed(&epoch, Stage::Release, next, by);
        let good = change(&[1, 2, 3]);
        assert!(epoch.is_change(&good));
        assert_eq!(Config::from_payload(&good.to_payload()), None);
        let mut forged = change(&[1, 2, 4]);
        forged.votes[2].by = NodeId(3);
        let mut other_members = good.clone();
        other_members.ballot.next = roster([1, 2, 3, 6]);
        let only_approved = signed(&epoch, Stage::Approve, next, &[1, 2, 3]);
        let [few, repeated, outsider] = [&[1, 2][..], &[1, 2, 2], &[1, 2, 5]].map(change);
        for bad in [few, repeated, outsider, forged, other_members, only_approved] {
            assert!(!epoch.is_change(&bad), "{bad:?}");
        }
        let later = epoch.follow(&[signed(&epoch, end(5), [1, 2, 3, 6], &[1, 2, 3])]).unwrap();
        assert!(!later.is_change(&good) && !first(2).is_change(&good));
    }

    #[test]
    fn a_forged_chain_of_certificates_leads_nowhere() {
        let epoch = first(1);
        let certificate = |by| signed(&epoch, end(5), [1, 2, 5, 6], by);
        let one = certificate(&[1, 2, 3, 5]);
        let second = epoch.follow(std::slice::from_ref(&one)).unwrap();
        assert_eq!(epoch.follow(&[certificate(&[1, 2, 4, 6])]).as_ref(), Some(&second));
        let two = signed(&second, end(9), [5, 6, 7, 8], &[1, 5, 6, 7]);
        let third = epoch.follow(&[one.clone(), two.clone()]).unwrap();
        assert_eq!(
            (third.number, third.base.index, third.members),
            (2, Index(9), roster([5, 6, 7, 8]))
        );
        let mut elsewhere = one.clone();
        elsewhere.ballot.stage = end(6);
        let forged = [
            vec![certificate(&[1, 2, 3, 4])],
            vec![certificate(&[1, 2, 5, 6]), two.clone()],
            vec![signed(&epoch, Stage::Release, [1, 2, 3, 5], &[1, 2, 3])],
            vec![elsewhere],
            vec![one.clone(), one],
            vec![two],
        ];
        for chain in forged {
            assert_eq!(epoch.follow(&chain), None, "{chain:?}");
        }
    }
}

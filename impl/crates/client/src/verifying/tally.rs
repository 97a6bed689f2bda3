//! Counts the members' signed answers to one request.

use super::Members;
use crate::{Outcome, Unknown};
use bytes::Bytes;
use roadstead_base::signing::{Verifier, in_short};
use roadstead_spec::{GroupId, pbft::AnswerVotes, wire::body::Receipt};

pub(super) struct Tally<'a> {
    group: GroupId,
    members: &'a Members,
    request: Bytes,
    /// By member: what it signed, and the answer itself if it had that.
    signed: AnswerVotes<Receipt<'static>, Option<Bytes>>,
    /// What the last member did that signed nothing.
    failure: String,
}

impl<'a> Tally<'a> {
    pub(super) fn new(group: GroupId, members: &'a Members, request: Bytes) -> Self {
        Self {
            group,
            members,
            request,
            signed: AnswerVotes::default(),
            failure: "the members' responses differ".to_owned(),
        }
    }

    /// What the member at this position says.
    pub(super) fn hear(&mut self, verifier: &mut Verifier, member: usize, said: Outcome) {
        let (address, key) = &self.members.all()[member];
        let why = match said {
            Outcome::Committed { answer, .. } => {
                if let Some(receipt) = verifier.receipt(key, self.group, &self.request, &answer) {
                    let whole = match receipt {
                        Receipt::Answer(_, bytes) => Some(answer.slice_ref(bytes)),
                        Receipt::Digest(..) | Receipt::Expired => None,
                    };
                    self.signed.count(member, in_short(receipt), whole);
                    return;
                }
                "the response is not signed with the member's configured key".to_owned()
            }
            Outcome::Rejected { reason } => reason.to_string(),
            Outcome::Unknown { why } => why.to_string(),
        };
        self.failure = format!("{address}: {why}");
    }

    /// Signatures that are still needed at least.
    pub(super) fn missing(&self) -> usize {
        self.signed.missing(self.members.all().len())
    }

    pub(super) fn is_answered(&self) -> bool {
        self.missing() == 0 && matches!(self.outcome(), Outcome::Committed { .. })
    }

    /// If nobody else answers.
    pub(super) fn outcome(&self) -> Outcome {
        let best = self.signed.best().map_or(Receipt::Expired, |(receipt, _)| receipt);
        let answer = self.signed.of(best).find_map(Option::clone);
        let why = match (best, answer) {
            _ if self.missing() > 0 => Unknown::Unverified(self.failure.clone()),
            (Receipt::Digest(at, _), Some(answer)) => {
                return Outcome::Committed { index: at.index, term: at.term, answer };
            }
            (Receipt::Digest(at, _), None) => Unknown::AnswerLost(at.index),
            _ => Unknown::Node("the client's session has expired".to_owned()),
        };
        Outcome::Unknown { why }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::sessions::Sessions;
    use roadstead_base::{keys::SecretKey, signing::sign_receipts};
    use roadstead_spec::{EntryId, Index, Term};

    const GROUP: GroupId = GroupId::DEFAULT;
    const AT: EntryId = EntryId { term: Term(1), index: Index(7) };
    const TRUE: Receipt<'_> = Receipt::Answer(AT, b"true");
    const LIE: Receipt<'_> = Receipt::Answer(AT, b"lie");

    fn key(member: usize) -> SecretKey {
        SecretKey::from_bytes([member as u8; 32])
    }

    fn sign_receipt(key: &SecretKey, group: GroupId, request: &[u8], mut it: Bytes) -> Bytes {
        sign_receipts(key, group, [(request, &mut it)]);
        it
    }

    fn request() -> Vec<u8> {
        Sessions::signing().number(Index(0), b"a").1
    }

    /// The outcome after these answers: of which member, signed by which one, and what.
    fn after(answers: &[(usize, usize, Receipt<'_>)]) -> Outcome {
        let members = Members::new((0..4).map(|it| (String::new(), key(it).public())).collect());
        let (members, request) = (members.unwrap(), request());
        let mut tally = Tally::new(GROUP, &members, request.clone().into());
        for (member, signer, receipt) in answers {
            let answer = sign_receipt(&key(*signer), GROUP, &request, receipt.to_bytes().into());
            tally.hear(
                &mut Verifier::default(),
                *member,
                Outcome::Committed { index: Index(9), term: Term(9), answer },
            );
        }
        tally.outcome()
    }

    #[test]
    fn an_answer_needs_two_members_that_signed_the_same() {
        let done = Outcome::Committed { index: AT.index, term: AT.term, answer: "true".into() };
        assert_eq!(after(&[(0, 0, LIE), (1, 1, TRUE), (2, 2, TRUE)]), done);
        assert_eq!(after(&[(0, 0, LIE), (1, 1, in_short(TRUE)), (2, 2, TRUE)]), done);
        let elsewhere = Receipt::Answer(EntryId::default(), b"lie");
        for second in [(0, 0, LIE), (1, 0, LIE), (1, 1, TRUE), (1, 1, elsewhere)] {
            let outcome = after(&[(0, 0, LIE), second]);
            assert!(
                matches!(outcome, Outcome::Unknown { why: Unknown::Unverified(_) }),
                "{second:?}"
            );
        }
        let digests = after(&[(0, 0, LIE), (1, 1, in_short(TRUE)), (2, 2, in_short(TRUE))]);
        assert_eq!(digests, Outcome::Unknown { why: Unknown::AnswerLost(AT.index) });
    }

    #[test]
    fn a_signature_holds_for_one_request_to_one_group() {
        let (asked, public) = (request(), key(0).public());
        let answer = sign_receipt(&key(0), GROUP, &asked, TRUE.to_bytes().into());
        assert_eq!(Verifier::default().receipt(&public, GROUP, &asked, &answer), Some(TRUE));
        assert_eq!(Verifier::default().receipt(&public, GROUP, &request(), &answer), None);
        assert_eq!(
            Verifier::default().receipt(&public, GroupId::new(1).unwrap(), &asked, &answer),
            None
        );
    }
}

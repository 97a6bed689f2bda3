//! Four drivers of Malachite, over the cheapest types that it accepts.

use arc_malachitebft_core_driver::{Driver, Input, Output};
use arc_malachitebft_core_types::{
    self as types, Height, LinearTimeouts, NilOrVal, Round, SignedExtension, SignedMessage,
    Validity, VoteType,
};
use std::{collections::VecDeque, convert::Infallible, fmt};

static ALL: [Number; 4] = [Number(0), Number(1), Number(2), Number(3)];

pub(crate) fn validators() -> [Driver<Four>; 4] {
    ALL.map(|own| Driver::new(Four, Number(0), Four, own, Default::default()))
}

/// Decides the next height on all of them. `sent` is called for each message.
pub(crate) fn decide(validators: &mut [Driver<Four>; 4], sent: &mut dyn FnMut()) {
    let height = validators[0].height().increment();
    validators.iter_mut().for_each(|it| it.move_to_height(height, Four));
    let to_all = |input: Input<Four>| (0..4).map(move |to| (to, input.clone()));
    let mut inputs: VecDeque<_> =
        to_all(Input::NewRound(height, Round::ZERO, Number(height.0 % 4))).collect();
    let mut decided = 0;
    while let Some((at, input)) = inputs.pop_front() {
        for output in validators[at].process(input).expect("nobody lies") {
            if matches!(output, Output::Propose(_) | Output::Vote(_)) {
                sent();
            }
            match output {
                Output::GetValue(_, round, _) => {
                    inputs.push_back((at, Input::ProposeValue(round, height)))
                }
                Output::Propose(it) => inputs
                    .extend(to_all(Input::Proposal(SignedMessage::new(it, ()), Validity::Valid))),
                Output::Vote(it) => inputs.extend(to_all(Input::Vote(SignedMessage::new(it, ())))),
                Output::Decide(..) => decided += 1,
                Output::NewRound(..) | Output::ScheduleTimeout(_) => {}
            }
        }
    }
    assert_eq!(decided, 4);
}

/// Context, validator set, and a scheme without signatures.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Four;

/// A height, a validator, or a value.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) struct Number(u64);

/// Height, round, value, round of the lock, proposer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Proposal(Number, Round, Number, Round, Number);

/// Height, round, value, kind, voter.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Vote(Number, Round, NilOrVal<Number>, VoteType, Number);

#[rustfmt::skip]
mod traits {
    use super::*;

    type Voted = NilOrVal<Number>;

    impl types::Context for Four {
        type Address = Number;
        type Height = Number;
        type ProposalPart = Proposal;
        type Proposal = Proposal;
        type Validator = Number;
        type ValidatorSet = Self;
        type Timeouts = LinearTimeouts;
        type Value = Number;
        type Vote = Vote;
        type Extension = ();
        type SigningScheme = Self;

        fn select_proposer<'a>(&self, _: &'a Self, at: Number, _: Round) -> &'a Number {
            &ALL[at.0 as usize % 4]
        }
        fn new_proposal(&self, at: Number, of: Round, it: Number, lock: Round, by: Number)
            -> Proposal { Proposal(at, of, it, lock, by) }
        fn new_prevote(&self, at: Number, round: Round, value: Voted, by: Number) -> Vote {
            Vote(at, round, value, VoteType::Prevote, by)
        }
        fn new_precommit(&self, at: Number, round: Round, value: Voted, by: Number) -> Vote {
            Vote(at, round, value, VoteType::Precommit, by)
        }
    }

    impl types::ValidatorSet<Self> for Four {
        fn count(&self) -> usize { 4 }
        fn total_voting_power(&self) -> u64 { 4 }
        fn get_by_address(&self, of: &Number) -> Option<&Number> { ALL.get(of.0 as usize) }
        fn get_by_index(&self, index: usize) -> Option<&Number> { ALL.get(index) }
    }

    impl types::SigningScheme for Four {
        type DecodingError = Infallible;
        type Signature = ();
        type PublicKey = ();
        type PrivateKey = ();

        fn decode_signature(_: &[u8]) -> Result<(), Infallible> { Ok(()) }
        fn encode_signature((): &()) -> Vec<u8> { Vec::new() }
        fn decode_public_key(_: &[u8]) -> Result<(), Infallible> { Ok(()) }
        fn encode_public_key((): &()) -> Vec<u8> { Vec::new() }
    }

    impl fmt::Display for Number {
        fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result { self.0.fmt(f) }
    }

    impl types::Address for Number {}

    impl Height for Number {
        const ZERO: Self = Self(0);
        const INITIAL: Self = Self(1);

        fn increment_by(&self, n: u64) -> Self { Self(self.0 + n) }
        fn decrement_by(&self, n: u64) -> Option<Self> { self.0.checked_sub(n).map(Self) }
        fn as_u64(&self) -> u64 { self.0 }
    }

    impl types::Validator<Four> for Number {
        fn address(&self) -> &Self { self }
        fn public_key(&self) -> &() { &() }
        fn voting_power(&self) -> u64 { 1 }
    }

    impl types::Value for Number {
        type Id = Self;

        fn id(&self) -> Self { *self }
    }

    impl types::ProposalPart<Four> for Proposal {
        fn is_first(&self) -> bool { true }
        fn is_last(&self) -> bool { true }
    }

    impl types::Proposal<Four> for Proposal {
        fn height(&self) -> Number { self.0 }
        fn round(&self) -> Round { self.1 }
        fn value(&self) -> &Number { &self.2 }
        fn take_value(self) -> Number { self.2 }
        fn pol_round(&self) -> Round { self.3 }
        fn validator_address(&self) -> &Number { &self.4 }
    }

    impl types::Vote<Four> for Vote {
        fn height(&self) -> Number { self.0 }
        fn round(&self) -> Round { self.1 }
        fn value(&self) -> &Voted { &self.2 }
        fn take_value(self) -> Voted { self.2 }
        fn vote_type(&self) -> VoteType { self.3 }
        fn validator_address(&self) -> &Number { &self.4 }
        fn extension(&self) -> Option<&SignedExtension<Four>> { None }
        fn take_extension(&mut self) -> Option<SignedExtension<Four>> { None }
        fn extend(self, _: SignedExtension<Four>) -> Self { self }
    }
}

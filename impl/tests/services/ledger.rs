//! The rules of `utxo` and `ledger`. ResilientDB's UTXO service lacks many of them.

use crate::support::Machine;
use proptest::prelude::*;
use roadstead::{
    keys::SecretKey,
    service::ledger::{
        Body, Id, Ledger, Operation, Output, OutputId, Owner, Refusal, Transaction, Unspent, calls,
    },
};

pub(crate) const ALICE: u8 = 1;
pub(crate) const BOB: u8 = 2;
const CAROL: u8 = 3;

pub(crate) fn key(user: u8) -> SecretKey {
    SecretKey::from_bytes([user; 32])
}

pub(crate) fn owner(user: u8) -> Owner {
    key(user).public().into()
}

pub(crate) fn genesis() -> String {
    format!("[balances]\n\"{}\" = 1000\n\"{}\" = 50\n", owner(ALICE), owner(BOB))
}

fn body(operation: Operation, to: &[(u8, u64)]) -> Body {
    let outputs = to.iter().map(|&(user, amount)| Output { owner: owner(user), amount }).collect();
    Body { operation, outputs, metadata: String::new() }
}

pub(crate) fn create(data: &str, to: &[(u8, u64)]) -> Body {
    body(Operation::Create { issuer: owner(ALICE), data: data.to_owned() }, to)
}

fn transfer(from: &[Unspent], to: &[(u8, u64)]) -> Body {
    let asset = from.first().map(|it| it.asset).unwrap_or_default();
    body(Operation::Transfer { asset, inputs: from.iter().map(|it| it.id).collect() }, to)
}

/// With the outputs of Alice and Bob.
fn coins() -> (Machine, Unspent, Unspent) {
    let mut group = Machine::new(Ledger::utxo, genesis());
    let (alices, bobs) = (group.owned(ALICE)[0], group.owned(BOB)[0]);
    (group, alices, bobs)
}

impl Machine {
    fn signed(&mut self, body: Body, by: &[u8]) -> Transaction {
        let keys: Vec<_> = by.iter().copied().map(key).collect();
        body.sign(self.call(calls::about()).unwrap().group, &keys)
    }

    fn submit(&mut self, body: Body, by: &[u8]) -> Result<Id, Refusal> {
        let signed = self.signed(body, by);
        self.call(calls::submit(signed)).map(|(_, id)| id)
    }

    #[track_caller]
    fn refuses_signed(&mut self, body: Body, by: &[u8]) -> Refusal {
        let signed = self.signed(body, by);
        self.refuses(calls::submit(signed))
    }

    fn owned(&mut self, user: u8) -> Vec<Unspent> {
        self.call(calls::unspent(owner(user), None, None)).unwrap()
    }

    fn balances(&mut self) -> [u64; 3] {
        [ALICE, BOB, CAROL].map(|user| self.owned(user).iter().map(|it| it.amount).sum())
    }
}

#[test]
fn owners_pay_an_exact_sum_together_and_a_snapshot_holds_it() {
    let (mut group, alices, bobs) = coins();
    group.submit(transfer(&[alices, bobs], &[(CAROL, 1050)]), &[BOB, ALICE]).unwrap();
    group.harness = group.harness.copy_by_snapshot().unwrap();
    assert_eq!(group.balances(), [0, 0, 1050]);
    assert_eq!(group.call(calls::about()).unwrap().transactions, 2);
    assert_eq!(
        group.refuses_signed(transfer(&[bobs], &[(BOB, 50)]), &[BOB]),
        Refusal::Spent(bobs.id)
    );
}

#[test]
fn nothing_but_the_genesis_makes_coins() {
    let (mut group, alices, _) = coins();
    let nowhere = Unspent { id: OutputId { transaction: Id([7; 32]), index: 0 }, ..alices };
    let beyond = Unspent { id: OutputId { index: 2, ..alices.id }, ..alices };
    for (body, expected) in [
        (create("more", &[(ALICE, 1)]), Refusal::Mint),
        (transfer(&[], &[(ALICE, 1)]), Refusal::Parts),
        (transfer(&[alices], &[]), Refusal::Parts),
        (transfer(&[alices], &[(BOB, 1); 65]), Refusal::Parts),
        (transfer(&[alices], &[(BOB, 1001)]), Refusal::Sums { inputs: 1000, outputs: 1001 }),
        (transfer(&[alices], &[(BOB, 999)]), Refusal::Sums { inputs: 1000, outputs: 999 }),
        // As a signed number the second is -1.
        (transfer(&[alices], &[(BOB, 1001), (ALICE, u64::MAX)]), Refusal::Amount),
        (transfer(&[alices], &[(BOB, 1000), (ALICE, 0)]), Refusal::Amount),
        (transfer(&[alices, alices], &[(BOB, 2000)]), Refusal::InputTwice(alices.id)),
        (transfer(&[nowhere], &[(BOB, 1000)]), Refusal::UnknownInput(nowhere.id)),
        (transfer(&[beyond], &[(BOB, 1000)]), Refusal::UnknownInput(beyond.id)),
    ] {
        assert_eq!(group.refuses_signed(body, &[ALICE]), expected);
    }
}

#[test]
fn every_owner_signs_and_nobody_else() {
    let (mut group, alices, bobs) = coins();
    for (by, expected) in [
        (&[ALICE][..], Refusal::Unsigned(owner(BOB))),
        (&[ALICE, ALICE], Refusal::Signer(owner(ALICE))),
        (&[ALICE, CAROL], Refusal::Signer(owner(CAROL))),
    ] {
        assert_eq!(group.refuses_signed(transfer(&[alices, bobs], &[(CAROL, 1050)]), by), expected);
    }
}

#[test]
fn a_signature_covers_the_whole_transaction_and_its_group() {
    let (mut group, alices, _) = coins();
    group.submit(transfer(&[alices], &[(ALICE, 250); 4]), &[ALICE]).unwrap();
    let [a, b, c, d] = group.owned(ALICE)[..] else { panic!("four outputs") };
    let to = [(BOB, 100), (ALICE, 400)];
    let signed = group.signed(transfer(&[a, d], &to), &[ALICE]);
    let changed = [
        transfer(&[b, c], &to),
        transfer(&[a, d], &[(CAROL, 100), (ALICE, 400)]),
        transfer(&[a, d], &[(BOB, 400), (ALICE, 100)]),
        Body { metadata: "a gift".to_owned(), ..signed.body.clone() },
    ];
    let elsewhere =
        Machine::new(Ledger::utxo, genesis() + "\n").signed(signed.body.clone(), &[ALICE]);
    let changed = changed.map(|body| Transaction { body, ..signed.clone() });
    for forged in changed.into_iter().chain([elsewhere, not_canonical(signed.clone())]) {
        assert_eq!(group.refuses(calls::submit(forged)), Refusal::Signature(owner(ALICE)));
    }
    group.call(calls::submit(signed.clone())).unwrap();
    assert_eq!(group.refuses(calls::submit(signed)), Refusal::Duplicate(3));
}

/// Adds the order of the curve to S. Source: RFC 8032, §8.4.
fn not_canonical(mut transaction: Transaction) -> Transaction {
    use roadstead::service::contract::U256;
    let order = (U256::ONE << 252_usize) + U256::from(27742317777372353535851937790883648493_u128);
    let s = &mut transaction.signatures[0].1.0[1];
    *s = (U256::from_le_bytes(*s) + order).to_le_bytes();
    transaction
}

#[test]
fn assets_have_histories_and_never_mix() {
    let mut group = Machine::new(Ledger::default, String::new());
    let gold = group.submit(create("gold", &[(ALICE, 5)]), &[ALICE]).unwrap();
    let lead = group.submit(create("lead", &[(BOB, 5)]), &[ALICE]).unwrap();
    let (alices, bobs) = (group.owned(ALICE)[0], group.owned(BOB)[0]);
    let sold = group.submit(transfer(&[alices], &[(BOB, 5)]), &[ALICE]).unwrap();
    let mut list = |asset, after, limit| {
        let found = group.call(calls::list(asset, after, limit));
        found.map(|found| found.iter().map(|it| it.id).collect::<Vec<_>>())
    };
    assert_eq!(list(Some(gold), 0, 9), Ok(vec![gold, sold]));
    assert_eq!(list(None, 1, 1), Ok(vec![lead]));
    assert_eq!(list(None, u64::MAX, 9), Ok(vec![]));
    assert_eq!(list(Some(sold), 0, 9), Err(Refusal::UnknownAsset(sold)));
    assert_eq!(group.call(calls::unspent(owner(BOB), Some(lead), None)), Ok(vec![bobs]));
    let called = |asset| transfer(&[Unspent { asset, ..bobs }], &[(BOB, 5)]);
    assert_eq!(group.refuses_signed(called(gold), &[BOB]), Refusal::OtherAsset(bobs.id));
    assert_eq!(group.refuses_signed(called(sold), &[BOB]), Refusal::UnknownAsset(sold));
    assert_eq!(
        group.refuses_signed(create("tin", &[(BOB, 5)]), &[]),
        Refusal::Unsigned(owner(ALICE))
    );
}

#[test]
fn requests_and_answers_are_bounded() {
    let mut group = Machine::new(Ledger::default, String::new());
    for number in 0..6 {
        group
            .submit(create(&number.to_string().repeat(28 << 10), &[(BOB, 1); 20]), &[ALICE])
            .unwrap();
    }
    assert_eq!(group.call(calls::list(None, 0, 100)).unwrap().len(), 5);
    let first = group.owned(BOB);
    let rest = group.call(calls::unspent(owner(BOB), None, Some(first[99].id))).unwrap();
    assert!(rest.len() == 20 && rest.iter().all(|it| !first.contains(it)));
    assert_eq!(
        group.refuses_signed(create(&"x".repeat(32 << 10), &[(BOB, 1)]), &[ALICE]),
        Refusal::TooLarge
    );
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(16))]

    /// Method: transfers pick among all outputs that there ever were, so many spend one again.
    #[test]
    fn the_sum_of_all_coins_stays(
        steps in prop::collection::vec(any::<[prop::sample::Index; 3]>(), 1..12),
    ) {
        let (mut group, alices, bobs) = coins();
        let mut known = vec![(ALICE, alices), (BOB, bobs)];
        for [one, other, part] in steps {
            let (&(a, one), &(b, other)) = (one.get(&known), other.get(&known));
            let sum = one.amount + other.amount;
            let part = part.index(sum as usize) as u64;
            let body = transfer(&[one, other], &[(CAROL, part), (b, sum - part)]);
            let _ = group.submit(body, &[a, b][usize::from(a == b)..]);
            prop_assert_eq!(group.balances().iter().sum::<u64>(), 1050);
            for user in [ALICE, BOB, CAROL] {
                known.extend(group.owned(user).into_iter().map(|it| (user, it)));
            }
        }
    }
}

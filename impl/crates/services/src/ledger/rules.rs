//! Validates ledger transactions. Every member runs all checks itself and trusts no other member.

use super::{
    Id, Operation, Output, OutputId, Owner, PARTS_MAX, Refusal, Transaction, books::Books,
};
use roadstead_base::{call::Stop, keys::PublicKey};
use std::collections::BTreeSet;

/// Checks a transaction with this id, and returns the owners of its inputs. Signatures cost most,
/// so they come last.
pub(super) fn check(
    books: &Books<'_>,
    transaction: &Transaction,
    id: Id,
) -> Result<Vec<Owner>, Stop<Refusal>> {
    let body = &transaction.body;
    check_count(body.outputs.len())?;
    let given = sum(&body.outputs)?;
    if let Some(earlier) = books.transaction(id)? {
        return Err(Refusal::Duplicate(earlier.number).into());
    }
    let (owners, signers) = match &body.operation {
        Operation::Create { issuer, .. } => (Vec::new(), BTreeSet::from([*issuer])),
        Operation::Transfer { asset, inputs } => {
            let spent = spent(books, *asset, inputs)?;
            let taken = sum(&spent)?;
            if taken != given {
                return Err(Refusal::Sums { inputs: taken, outputs: given }.into());
            }
            let owners = spent.iter().map(|output| output.owner);
            (owners.clone().collect(), owners.collect())
        }
    };
    check_signatures(transaction, id, signers)?;
    Ok(owners)
}

pub(super) fn sum(outputs: &[Output]) -> Result<u64, Refusal> {
    let add = |sum: u64, it: &Output| sum.checked_add(it.amount).filter(|_| it.amount > 0);
    outputs.iter().try_fold(0, add).ok_or(Refusal::Amount)
}

fn check_count(parts: usize) -> Result<(), Refusal> {
    if (1..=PARTS_MAX).contains(&parts) { Ok(()) } else { Err(Refusal::Parts) }
}

/// The outputs that these inputs name.
fn spent(books: &Books<'_>, asset: Id, inputs: &[OutputId]) -> Result<Vec<Output>, Stop<Refusal>> {
    check_count(inputs.len())?;
    let mut seen = BTreeSet::new();
    let output = |&input: &OutputId| {
        if !seen.insert(input) {
            return Err(Refusal::InputTwice(input).into());
        }
        let source = books.transaction(input.transaction)?.ok_or(Refusal::UnknownInput(input))?;
        let output = source.transaction.body.outputs.get(usize::from(input.index));
        let output = *output.ok_or(Refusal::UnknownInput(input))?;
        if source.asset() != asset {
            books.require_asset(asset)?;
            return Err(Refusal::OtherAsset(input).into());
        }
        if !books.is_unspent(output.owner, asset, input)? {
            return Err(Refusal::Spent(input).into());
        }
        Ok(output)
    };
    inputs.iter().map(output).collect()
}

fn check_signatures(
    transaction: &Transaction,
    id: Id,
    mut signers: BTreeSet<Owner>,
) -> Result<(), Refusal> {
    for (owner, signature) in &transaction.signatures {
        if !signers.remove(owner) {
            return Err(Refusal::Signer(*owner));
        }
        if !PublicKey::from_bytes(&owner.0).is_some_and(|key| key.has_signed(&id.0, signature)) {
            return Err(Refusal::Signature(*owner));
        }
    }
    signers.first().map_or(Ok(()), |owner| Err(Refusal::Unsigned(*owner)))
}

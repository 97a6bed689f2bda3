//! Lists and spends the outputs that owners have in a `utxo` or `ledger` group.

use crate::failure::Failure;
use roadstead_base::keys::SecretKey;
use roadstead_client::ServiceClient;
use roadstead_services::ledger::{
    About, Body, Id, Operation, Output, Owner, PAGE_MAX, PARTS_MAX, Unspent, calls,
};
use std::{cmp::Reverse, collections::BTreeMap};

/// Makes these outputs, and one for the change behind them. Returns the transaction's number and
/// id.
pub async fn pay(
    client: &ServiceClient,
    keys: &[SecretKey],
    asset: Option<Id>,
    mut outputs: Vec<Output>,
    metadata: &str,
) -> Result<(u64, Id), Failure> {
    let About { group, coin, .. } = client.call(calls::about()).await?;
    let asset = asset
        .or(coin)
        .ok_or_else(|| Failure::Usage("no asset specified; pass --asset ID".into()))?;
    let mut owned = Vec::new();
    for (owner, key) in
        keys.iter().map(|key| (key.public().into(), key)).collect::<BTreeMap<Owner, _>>()
    {
        owned.extend(
            unspent(client, owner, Some(asset)).await?.into_iter().map(|it| (it, owner, key)),
        );
    }
    owned.sort_by_key(|(output, ..)| Reverse(output.amount));
    let wanted: u128 = outputs.iter().map(|it| u128::from(it.amount)).sum();
    let (mut inputs, mut signers, mut taken) = (Vec::new(), BTreeMap::new(), 0);
    for (output, owner, key) in owned.into_iter().take(PARTS_MAX) {
        inputs.push(output.id);
        signers.insert(owner, key);
        taken += u128::from(output.amount);
        if taken >= wanted {
            // Less than this output held, so it fits.
            outputs.extend(
                (taken > wanted).then(|| Output { owner, amount: (taken - wanted) as u64 }),
            );
            let body = Body {
                operation: Operation::Transfer { asset, inputs },
                outputs,
                metadata: metadata.to_owned(),
            };
            return Ok(client.call(calls::submit(body.sign(group, signers.into_values()))).await?);
        }
    }
    Err(Failure::refused(format!(
        "insufficient funds: {wanted} required, but the senders can spend only {taken} in one \
         transaction"
    )))
}

/// All pages. They are of different moments if the owner spends meanwhile.
pub async fn unspent(
    client: &ServiceClient,
    owner: Owner,
    asset: Option<Id>,
) -> Result<Vec<Unspent>, Failure> {
    let mut all = Vec::<Unspent>::new();
    loop {
        let page = client.call(calls::unspent(owner, asset, all.last().map(|it| it.id))).await?;
        all.extend(&page);
        if page.len() < PAGE_MAX as usize {
            return Ok(all);
        }
    }
}

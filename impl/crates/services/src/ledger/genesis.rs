//! The genesis of a `utxo` group: the initial owners of its coins.

use super::{Body, Operation, Output, Owner, rules};
use crate::genesis::{self, Number};
use serde::Deserialize;
use std::collections::BTreeMap;

const EXAMPLE: &str = "a utxo group needs a genesis file with a [balances] table and lines such \
                       as \"ed25519:…\" = 1000";

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    balances: BTreeMap<String, Number<u64>>,
}

/// The group's first transaction.
pub(super) fn parse(text: &str) -> Result<Body, String> {
    let file: File = genesis::parse(text, EXAMPLE)?;
    let output = |(owner, Number(amount)): (String, _)| {
        Ok(Output { owner: owner.parse().map_err(|error| format!("{owner}: {error}"))?, amount })
    };
    let outputs = file.balances.into_iter().map(output).collect::<Result<Vec<_>, String>>()?;
    if rules::sum(&outputs).map_err(|refusal| refusal.to_string())? == 0 {
        return Err(EXAMPLE.to_owned());
    }
    let operation = Operation::Create { issuer: Owner::default(), data: "genesis".to_owned() };
    Ok(Body { operation, outputs, metadata: String::new() })
}

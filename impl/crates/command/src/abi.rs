//! Converts contract arguments from text and results to text. Source: Solidity's contract ABI.

use crate::failure::Failure;
use alloy_dyn_abi::{DynSolValue, FunctionExt, Specifier};
use alloy_json_abi::{ContractObject, Function, Param};
use roadstead_services::contract::Data;
use serde_json::{Value, json};

/// What deploys a compiled contract: JSON with `abi` and `bytecode`, as Foundry and Hardhat write
/// it.
pub fn deployment(compiled: &str, arguments: &[String]) -> Result<Data, Failure> {
    let wrong = |why: String| {
        Failure::Usage(format!("{why}; expected a JSON file with \"abi\" and \"bytecode\""))
    };
    let ContractObject { abi, bytecode, .. } =
        serde_json::from_str(compiled).map_err(|error| wrong(error.to_string()))?;
    let code = bytecode.ok_or_else(|| wrong("there is no bytecode".to_owned()))?;
    let inputs = abi.and_then(|abi| abi.constructor).map(|it| it.inputs).unwrap_or_default();
    encode(&code, &inputs, arguments)
}

/// What calls a function.
pub fn invocation(function: &Function, arguments: &[String]) -> Result<Data, Failure> {
    encode(&function.selector()[..], &function.inputs, arguments)
}

pub fn function(text: &str) -> Result<Function, String> {
    Function::parse(text)
        .map_err(|_| "expected a function signature NAME(TYPE,…), optionally followed by the return types (TYPE,…)".into())
}

/// What a function has returned; its bytes, if it names no results.
pub fn results(function: &Function, data: &Data) -> Result<Vec<Value>, Failure> {
    if function.outputs.is_empty() {
        return Ok(vec![json!(data)]);
    }
    let values = function.abi_decode_output(data).map_err(|_| {
        Failure::refused(format!(
            "the call returned {data}, which does not match the return types; check the contract \
             address and the signature"
        ))
    })?;
    Ok(values.iter().map(shown).collect())
}

fn encode(head: &[u8], inputs: &[Param], arguments: &[String]) -> Result<Data, Failure> {
    if inputs.len() != arguments.len() {
        let types: Vec<_> = inputs.iter().map(Param::selector_type).collect();
        return Err(Failure::Usage(format!(
            "expected {} arguments: ({})",
            types.len(),
            types.join(", ")
        )));
    }
    let values = inputs.iter().zip(arguments).map(|(input, text)| {
        let value = input.resolve().and_then(|kind| kind.coerce_str(text));
        value.map_err(|_| {
            Failure::Usage(format!("{text:?} is not a valid {}", input.selector_type()))
        })
    });
    let values = DynSolValue::Tuple(values.collect::<Result<_, _>>()?);
    Ok([head, &values.abi_encode_params()].concat().into())
}

fn shown(value: &DynSolValue) -> Value {
    match value {
        DynSolValue::Bool(it) => json!(it),
        DynSolValue::Int(it, _) => json!(it.to_string()),
        DynSolValue::Uint(it, _) => json!(it.to_string()),
        DynSolValue::Address(it) => json!(it.to_string()),
        DynSolValue::String(it) => json!(it),
        DynSolValue::Array(all) | DynSolValue::FixedArray(all) | DynSolValue::Tuple(all) => {
            all.iter().map(shown).collect()
        }
        bytes => json!(Data::from(bytes.abi_encode_packed())),
    }
}

//! Executes transactions and calls with revm, as part of the next block. Nothing is written here.

use super::{
    BYTES_MAX, Data, Event, Message, Receipt, Refusal, U256,
    chain::{Chain, Head, Reader, Unreadable},
    genesis::Rules,
    signed,
};
use alloy_consensus::{Transaction, Typed2718};
use alloy_sol_types::{Panic, Revert, SolError};
use revm::{
    Context, ExecuteEvm, MainBuilder,
    context::{
        BlockEnv, TxEnv,
        result::{EVMError, ExecutionResult, InvalidTransaction, ResultAndState},
    },
    handler::MainnetContext,
    state::EvmState,
};
use roadstead_base::call::Stop;

/// Characters of a contract's reason that are kept.
const REASON_MAX: usize = 256;
/// Gas that must be left for a write to storage, beyond its cost. Source: EIP-2200.
const STIPEND: u64 = 2_300;

pub(super) struct Evm<'a> {
    pub(super) rules: &'a Rules,
    pub(super) head: Head,
    pub(super) chain: Chain<'a>,
}

/// A call needs neither signature, nonce nor fee.
#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Transaction,
    Call,
}

impl Evm<'_> {
    pub(super) fn transact(&self, bytes: &Data) -> Result<(Receipt, EvmState), Stop<Refusal>> {
        let signed = signed::envelope(bytes)?;
        if signed.chain_id() != Some(self.rules.chain_id) {
            return Err(Refusal::ChainId(self.rules.chain_id).into());
        }
        let from = signed::sender(&signed).ok_or(Refusal::Signature)?;
        let transaction = TxEnv {
            tx_type: signed.ty(),
            caller: from,
            gas_limit: signed.gas_limit(),
            gas_price: signed.max_fee_per_gas(),
            gas_priority_fee: signed.max_priority_fee_per_gas(),
            kind: signed.kind(),
            value: signed.value(),
            data: signed.input().clone(),
            nonce: signed.nonce(),
            chain_id: signed.chain_id(),
            access_list: signed.access_list().cloned().unwrap_or_default(),
            ..TxEnv::default()
        };
        let ResultAndState { result, state } = self.run(transaction, Kind::Transaction)?;
        let receipt = Receipt {
            transaction: bytes.clone(),
            hash: *signed.tx_hash(),
            from,
            gas_used: result.tx_gas_used(),
            failure: failure(&result),
            created: result.created_address(),
            events: events(&result)?,
        };
        Ok((receipt, state))
    }

    pub(super) fn call(&self, message: &Message) -> Result<Data, Stop<Refusal>> {
        Ok(output(self.try_with(message, self.gas_of(message))?)?)
    }

    /// What was spent is not always enough: each call keeps a 64th back (EIP-150), and a contract
    /// may look at what is left. So the guess is tried, and doubled until it works: ten times at
    /// most.
    pub(super) fn estimate(&self, message: &Message) -> Result<u64, Stop<Refusal>> {
        let most = self.gas_of(message);
        let result = self.try_with(message, most)?;
        let spent = result.gas().total_gas_spent().max(result.tx_gas_used());
        output(result)?;
        let doubled = std::iter::successors(Some((spent + STIPEND) * 17 / 16), |gas| Some(gas * 2));
        for gas in [spent].into_iter().chain(doubled).take_while(|gas| *gas < most) {
            if self.try_with(message, gas)?.is_success() {
                return Ok(gas);
            }
        }
        Ok(most)
    }

    fn gas_of(&self, message: &Message) -> u64 {
        message.gas.unwrap_or(u64::MAX).min(self.rules.gas_limit())
    }

    fn try_with(&self, message: &Message, gas: u64) -> Result<ExecutionResult, Stop<Refusal>> {
        let call = TxEnv {
            caller: message.from,
            gas_limit: gas,
            kind: message.to.into(),
            value: message.value,
            data: message.data.clone(),
            chain_id: Some(self.rules.chain_id),
            ..TxEnv::default()
        };
        Ok(self.run(call, Kind::Call)?.result)
    }

    fn run(&self, transaction: TxEnv, kind: Kind) -> Result<ResultAndState, Stop<Refusal>> {
        let gas_limit = self.rules.gas_limit();
        if transaction.gas_limit > gas_limit {
            return Err(Refusal::Gas(gas_limit).into());
        }
        let mut context: MainnetContext<Reader<'_>> =
            Context::new(self.chain.into(), self.rules.spec());
        context.cfg.chain_id = self.rules.chain_id;
        context.cfg.disable_nonce_check = kind == Kind::Call;
        context.cfg.disable_eip3607 = kind == Kind::Call;
        context.block = BlockEnv {
            number: U256::from(self.head.number + 1),
            timestamp: U256::from(self.head.time),
            gas_limit,
            basefee: if kind == Kind::Call { 0 } else { self.rules.base_fee },
            prevrandao: Some(self.head.hash),
            ..BlockEnv::default()
        };
        context.build_mainnet().transact(transaction).map_err(stop)
    }
}

fn stop(error: EVMError<Unreadable>) -> Stop<Refusal> {
    Stop::Refused(match error {
        EVMError::Database(Unreadable(error)) => return error.into(),
        EVMError::Transaction(invalid) => match invalid {
            InvalidTransaction::NonceTooLow { state, .. } => Refusal::NonceLow(state),
            InvalidTransaction::NonceTooHigh { state, .. } => Refusal::NonceHigh(state),
            InvalidTransaction::LackOfFundForMaxFee { .. }
            | InvalidTransaction::OverflowPaymentInTransaction => Refusal::Funds,
            other => Refusal::Invalid(other.to_string()),
        },
        other => Refusal::Invalid(other.to_string()),
    })
}

fn output(result: ExecutionResult) -> Result<Data, Refusal> {
    match (failure(&result), result.into_output()) {
        (_, Some(data)) if data.len() > BYTES_MAX => Err(Refusal::TooLarge),
        (Some(reason), data) => Err(Refusal::Failed { reason, data }),
        (None, data) => Ok(data.unwrap_or_default()),
    }
}

fn events(result: &ExecutionResult) -> Result<Vec<Event>, Refusal> {
    let logs = result.logs().iter().filter(|_| result.is_success());
    let events: Vec<_> = logs
        .map(|log| Event {
            address: log.address,
            topics: log.topics().to_vec(),
            data: log.data.data.clone(),
        })
        .collect();
    let bytes: usize = events.iter().map(Event::bytes).sum();
    if bytes > BYTES_MAX { Err(Refusal::TooLarge) } else { Ok(events) }
}

fn failure(result: &ExecutionResult) -> Option<String> {
    let output = match result {
        ExecutionResult::Success { .. } => return None,
        ExecutionResult::Halt { reason, .. } => return Some(reason.to_string()),
        ExecutionResult::Revert { output, .. } => output,
    };
    let said = Revert::abi_decode(output).map(|revert| revert.reason);
    Some(match said.or_else(|_| Panic::abi_decode(output).map(|panic| panic.to_string())) {
        Ok(said) => format!("execution reverted: {said:.REASON_MAX$}"),
        Err(_) => "execution reverted".to_owned(),
    })
}

//! Executes transactions and calls with revm. Nothing is written here.

use super::{
    B256, BYTES_MAX, Block, Data, Event, Receipt, Refusal, U256,
    chain::{Chain, Reader, Unreadable},
    genesis::{GAS_MIN, Rules},
    rpc::Unsigned,
    signed,
};
use alloy_consensus::{Transaction, TxType, Typed2718};
use alloy_eips::eip2930::AccessListItem;
use alloy_sol_types::{Panic, Revert, SolError};
use revm::{
    Context, ExecuteEvm, MainBuilder,
    context::{
        BlockEnv, TxEnv,
        result::{EVMError, ExecutionResult, HaltReason, InvalidTransaction, ResultAndState},
    },
    handler::MainnetContext,
    state::EvmState,
};
use roadstead_base::call::Stop;

/// Characters of a contract's reason that are kept.
const REASON_MAX: usize = 256;
/// Gas that must be left for a write to storage, beyond its cost. Source: EIP-2200.
const STIPEND: u64 = 2_300;
/// What a signed transaction has at most beside its data, and for each account and slot that it
/// lists.
const SIGNED_BYTES: usize = 200;
const LISTED_BYTES: usize = 33;

pub(super) type EvmContext<'a> = MainnetContext<Reader<'a>>;

/// What code sees of the block that it runs in.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Place {
    pub(super) number: u64,
    pub(super) time: u64,
    pub(super) parent: B256,
}

impl Place {
    pub(super) fn of(block: &Block) -> Self {
        Self { number: block.number, time: block.time, parent: block.parent }
    }
}

pub(super) struct Evm<'a> {
    pub(super) rules: &'a Rules,
    pub(super) place: Place,
    pub(super) chain: Chain<'a>,
}

/// A call needs neither signature, nonce nor fee.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Kind {
    Transaction,
    Call,
}

impl<'a> Evm<'a> {
    /// With its hash.
    pub(super) fn signed(&self, bytes: &Data) -> Result<(TxEnv, B256), Stop<Refusal>> {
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
        Ok((transaction, *signed.tx_hash()))
    }

    pub(super) fn transact(&self, bytes: &Data) -> Result<(Receipt, EvmState), Stop<Refusal>> {
        let (transaction, hash) = self.signed(bytes)?;
        let from = transaction.caller;
        let ResultAndState { result, state } = self.run(transaction, Kind::Transaction)?;
        let receipt = Receipt {
            transaction: bytes.clone(),
            hash,
            from,
            gas_used: result.tx_gas_used(),
            failure: failure(&result),
            created: result.created_address(),
            events: events(&result)?,
        };
        Ok((receipt, state))
    }

    /// With all the gas that it allows, and that its sender can pay for.
    pub(super) fn unsigned(&self, unsigned: &Unsigned) -> Result<TxEnv, Stop<Refusal>> {
        let Unsigned { message, max_fee, max_tip, accessed, chain_id } = unsigned.clone();
        if chain_id.is_some_and(|it| it != self.rules.chain_id) {
            return Err(Refusal::ChainId(self.rules.chain_id).into());
        }
        let mut gas_limit = message.gas.unwrap_or(u64::MAX).min(self.rules.gas_limit());
        if max_fee > 0 {
            let left = self.chain.account(message.from)?.balance.saturating_sub(message.value);
            let affordable: u64 = (left / U256::from(max_fee)).saturating_to();
            if affordable < GAS_MIN {
                return Err(Refusal::Funds.into());
            }
            gas_limit = gas_limit.min(affordable);
        }
        let item = |(address, storage_keys)| AccessListItem { address, storage_keys };
        Ok(TxEnv {
            tx_type: TxType::Eip1559.into(),
            caller: message.from,
            gas_limit,
            gas_price: max_fee,
            gas_priority_fee: Some(max_tip),
            kind: message.to.into(),
            value: message.value,
            data: message.data,
            chain_id: Some(self.rules.chain_id),
            access_list: Vec::from_iter(accessed.into_iter().map(item)).into(),
            ..TxEnv::default()
        })
    }

    pub(super) fn call(&self, unsigned: &Unsigned) -> Result<Data, Stop<Refusal>> {
        Ok(output(self.run(self.unsigned(unsigned)?, Kind::Call)?.result)?)
    }

    /// Refuses what would be refused as a transaction.
    pub(super) fn estimate(&self, unsigned: &Unsigned) -> Result<u64, Stop<Refusal>> {
        let listed: usize = unsigned.accessed.iter().map(|(_, slots)| 1 + slots.len()).sum();
        if unsigned.message.data.len() + listed * LISTED_BYTES + SIGNED_BYTES > BYTES_MAX {
            return Err(Refusal::TooLarge.into());
        }
        let call = self.unsigned(unsigned)?;
        let result = self.run(call.clone(), Kind::Call)?.result;
        match &result {
            ExecutionResult::Success { .. } => drop(events(&result)?),
            ExecutionResult::Halt { reason: HaltReason::OutOfGas(_), .. } => {
                let most = call.gas_limit;
                return Err(Refusal::failed(format!(
                    "gas required exceeds allowance ({most}): out of gas"
                )));
            }
            _ => drop(output(result.clone())?),
        }
        // Success is not enough: a contract may catch an inner call that has run out of gas.
        let spent = result.gas().total_gas_spent();
        self.least_gas(&call, &result, |it| it.is_success() && it.gas().total_gas_spent() == spent)
    }

    /// Only for reads in a log before its upgrade.
    pub(super) fn estimate_for_success(&self, unsigned: &Unsigned) -> Result<u64, Stop<Refusal>> {
        let call = self.unsigned(unsigned)?;
        let result = self.run(call.clone(), Kind::Call)?.result;
        output(result.clone())?;
        self.least_gas(&call, &result, ExecutionResult::is_success)
    }

    /// What was spent is not always enough: each call keeps a 64th back (EIP-150), and a contract
    /// may look at what is left. So the guess is tried, and doubled until it works: ten times at
    /// most.
    fn least_gas(
        &self,
        call: &TxEnv,
        with_all: &ExecutionResult,
        works: impl Fn(&ExecutionResult) -> bool,
    ) -> Result<u64, Stop<Refusal>> {
        let spent = with_all.gas().total_gas_spent().max(with_all.tx_gas_used());
        let doubled = std::iter::successors(Some((spent + STIPEND) * 17 / 16), |gas| Some(gas * 2));
        for gas_limit in [spent].into_iter().chain(doubled).take_while(|gas| *gas < call.gas_limit)
        {
            if works(&self.run(TxEnv { gas_limit, ..call.clone() }, Kind::Call)?.result) {
                return Ok(gas_limit);
            }
        }
        Ok(call.gas_limit)
    }

    fn run(&self, transaction: TxEnv, kind: Kind) -> Result<ResultAndState, Stop<Refusal>> {
        self.context(&transaction, kind)?.build_mainnet().transact(transaction).map_err(stop)
    }

    pub(super) fn context(
        &self,
        transaction: &TxEnv,
        kind: Kind,
    ) -> Result<EvmContext<'a>, Stop<Refusal>> {
        let gas_limit = self.rules.gas_limit();
        if transaction.gas_limit > gas_limit {
            return Err(Refusal::Gas(gas_limit).into());
        }
        let mut context: EvmContext<'a> = Context::new(self.chain.into(), self.rules.spec());
        context.cfg.chain_id = self.rules.chain_id;
        context.cfg.disable_nonce_check = kind == Kind::Call;
        context.cfg.disable_eip3607 = kind == Kind::Call;
        let is_free = kind == Kind::Call && transaction.gas_price == 0;
        context.block = BlockEnv {
            number: U256::from(self.place.number),
            timestamp: U256::from(self.place.time),
            gas_limit,
            basefee: if is_free { 0 } else { self.rules.base_fee },
            prevrandao: Some(self.place.parent),
            ..BlockEnv::default()
        };
        Ok(context)
    }
}

pub(super) fn stop(error: EVMError<Unreadable>) -> Stop<Refusal> {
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

pub(super) fn failure(result: &ExecutionResult) -> Option<String> {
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

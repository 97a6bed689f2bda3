//! Watches executions, with revm-inspectors: access lists, and traces of calls.

use super::{
    Data, Refusal,
    evm::{Evm, EvmContext, Kind, failure, stop},
    rpc::{Accessed, Unsigned},
};
use alloy_primitives::Log;
use alloy_rpc_types_trace::geth::CallConfig;
use revm::{
    InspectEvm, Inspector, MainBuilder,
    context::{TxEnv, result::ExecutionResult},
    interpreter::{CallInputs, CallOutcome, CreateInputs, CreateOutcome},
};
use revm_inspectors::{
    access_list::AccessListInspector,
    tracing::{TracingInspector, TracingInspectorConfig},
};
use roadstead_base::call::Stop;

/// A list changes the gas, and so perhaps what is accessed. It is tried so often.
const ROUNDS_MAX: usize = 8;
/// Calls and events of a trace, their depth, and their bytes. Gas bounds the bytes too loosely: a
/// loop passes the same megabyte on for next to nothing.
const TRACE_CALLS_MAX: usize = 4_096;
const TRACE_DEPTH_MAX: usize = 128;
const TRACE_BYTES_MAX: usize = 1 << 20;

impl<'a> Evm<'a> {
    fn inspect(
        &self,
        transaction: TxEnv,
        kind: Kind,
        inspector: impl Inspector<EvmContext<'a>>,
    ) -> Result<ExecutionResult, Stop<Refusal>> {
        let mut evm = self.context(&transaction, kind)?.build_mainnet_with_inspector(inspector);
        evm.inspect_one_tx(transaction).map_err(stop)
    }

    pub(super) fn access_list(
        &self,
        unsigned: &Unsigned,
    ) -> Result<(Accessed, u64, Option<String>), Stop<Refusal>> {
        let mut call = self.unsigned(unsigned)?;
        for _ in 0..ROUNDS_MAX {
            let mut inspector = AccessListInspector::new(call.access_list.clone());
            let result = self.inspect(call.clone(), Kind::Call, &mut inspector)?;
            let mut list = inspector.into_access_list();
            list.0.sort_by_key(|item| item.address);
            if list == call.access_list {
                let accessed = list.0.into_iter().map(|it| (it.address, it.storage_keys));
                return Ok((accessed.collect(), result.tx_gas_used(), failure(&result)));
            }
            call.access_list = list;
        }
        Err(Refusal::failed(
            "cannot create an access list: what the transaction accesses changes with each list \
             that is tried; send the transaction without one",
        ))
    }

    pub(super) fn trace(
        &self,
        transaction: &Data,
        only_top_call: bool,
        with_log: bool,
    ) -> Result<String, Stop<Refusal>> {
        let ((transaction, _), mut size) = (self.signed(transaction)?, Size::default());
        self.inspect(transaction.clone(), Kind::Transaction, &mut size)?;
        let Size { calls, deepest, bytes, .. } = size;
        if calls > TRACE_CALLS_MAX || deepest > TRACE_DEPTH_MAX || bytes > TRACE_BYTES_MAX {
            return Err(Refusal::failed(format!(
                "the trace is too large: {calls} calls and events, {deepest} deep, with {bytes} \
                 bytes; the limits are {TRACE_CALLS_MAX}, {TRACE_DEPTH_MAX} and {TRACE_BYTES_MAX}. \
                 Replay it on your machine, with `cast run`"
            )));
        }
        let config = CallConfig { only_top_call: Some(only_top_call), with_log: Some(with_log) };
        let mut tracer =
            TracingInspector::new(TracingInspectorConfig::from_geth_call_config(&config));
        let gas = transaction.gas_limit;
        let used = self.inspect(transaction, Kind::Transaction, &mut tracer)?.tx_gas_used();
        let traces = tracer.with_transaction_gas_limit(gas).into_geth_builder();
        serde_json::to_string(&traces.geth_call_traces(config, used)).map_err(Refusal::failed)
    }
}

/// Measures a trace without keeping it.
#[derive(Default)]
struct Size {
    calls: usize,
    depth: usize,
    deepest: usize,
    bytes: usize,
}

impl Size {
    fn enter(&mut self, input: usize) {
        self.calls += 1;
        self.depth += 1;
        self.deepest = self.deepest.max(self.depth);
        self.bytes += input;
    }

    fn leave(&mut self, output: usize) {
        self.depth = self.depth.saturating_sub(1);
        self.bytes += output;
    }
}

impl<C> Inspector<C> for Size {
    fn call(&mut self, _: &mut C, inputs: &mut CallInputs) -> Option<CallOutcome> {
        self.enter(inputs.input.len());
        None
    }

    fn call_end(&mut self, _: &mut C, _: &CallInputs, outcome: &mut CallOutcome) {
        self.leave(outcome.output().len());
    }

    fn create(&mut self, _: &mut C, inputs: &mut CreateInputs) -> Option<CreateOutcome> {
        self.enter(inputs.init_code().len());
        None
    }

    fn create_end(&mut self, _: &mut C, _: &CreateInputs, outcome: &mut CreateOutcome) {
        self.leave(outcome.output().len());
    }

    fn log(&mut self, _: &mut C, log: Log) {
        self.calls += 1;
        self.bytes += log.data.data.len();
    }
}

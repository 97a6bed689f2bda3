//! The rules of `contract` from the entry on that upgrades a group.

use crate::{
    contract::{
        BOB, CHAIN, alice, chain, deploy, deploy_token, genesis, give, invoke, program, to,
    },
    support::{Machine, says},
};
use alloy_primitives::{address, b256, bytes, keccak256};
use alloy_sol_types::SolValue;
use roadstead::{
    StateMachine,
    service::contract::{
        Address, Contracts, Filter, Message, Refusal, U256, calls,
        rpc::{self, At, Unsigned},
    },
};
use roadstead_base::call::encode;
use std::collections::BTreeSet;

const DEPLOYER: Address = address!("4e59b44847b379578588920cA78FbF26c0B4956C");

fn upgraded() -> Machine {
    let mut chain = chain();
    chain.call(rpc::upgrade()).unwrap();
    chain
}

impl Machine {
    fn set_time(&mut self, now: u64) {
        self.apply(encode(b'C', &(0_u8, now)));
    }

    fn seal_at(&mut self, now: u64) -> u64 {
        self.set_time(now);
        self.call(rpc::seal()).unwrap()
    }

    fn nonce_at(&mut self, block: u64) -> Option<u64> {
        self.call(calls::account(alice().address(), Some(block))).ok().map(|it| it.nonce)
    }

    /// The first bytes of its keys.
    fn kinds(&self) -> Vec<u8> {
        Vec::from_iter(BTreeSet::from_iter(self.harness.items().unwrap().iter().map(|it| it.0[0])))
    }
}

#[test]
fn an_upgrade_keeps_the_blocks_and_indexes_them() {
    let mut chain = chain();
    let token = chain.send(deploy_token()).created.unwrap();
    chain.send(give(25));
    assert_eq!(chain.call(rpc::seal()), Err(Refusal::Malformed));
    assert_eq!(chain.kinds(), b"\0abchns", "as release 0.2 stores them");
    let before = chain.harness.items().unwrap();
    chain.call(rpc::upgrade()).unwrap();
    let after = chain.harness.items().unwrap();
    let changed = Vec::from_iter(before.iter().filter(|it| !after.contains(it)).map(|it| it.0[0]));
    assert_eq!(changed, b"n", "only the head");
    chain.send(deploy_token());
    chain.send(give(1));
    assert_eq!([1, 2, 3].map(|at| chain.nonce_at(at)), [None, Some(2), Some(3)]);
    let filter = Filter { from: Some(0), addresses: [token, BOB].into(), ..Filter::default() };
    let found = chain.call(calls::events(filter)).unwrap();
    assert_eq!(Vec::from_iter(found.iter().map(|it| it.block.0)), [1, 2, 4]);

    chain.seal_at(1003);
    let stored = keccak256(encode(0, &chain.harness.items().unwrap()));
    assert_eq!(
        stored,
        b256!("1169a8e1b2e763d346d66f409189e60ca49f6500229d698d9ed81107db4417a3"),
        "the stored format has changed"
    );
    let (machine, upgrade) = (Contracts::default(), rpc::upgrade().bytes);
    assert!(machine.is_for_nodes()(&upgrade));
    assert_eq!([true, false].map(|it| machine.prelude()(b"", it)), [Some(upgrade), None]);
}

#[test]
fn a_new_group_has_the_deployer_before_its_first_entry() {
    let code = || calls::code(DEPLOYER, None);
    let expected = upgraded().call(code()).unwrap();
    assert!(!expected.is_empty());
    assert_eq!(chain().call(code()), Ok(expected));
}

#[test]
fn an_estimate_in_the_log_keeps_its_response_from_before_the_upgrade() {
    let estimate = || calls::estimate(to(BOB, vec![0; (128 << 10) - 100]), None);
    let in_log = |mut chain: Machine| estimate().read(&chain.apply(estimate().bytes)).unwrap();
    assert!(in_log(chain()).is_ok());
    assert_eq!(in_log(upgraded()), Err(Refusal::TooLarge));
}

#[test]
fn states_are_kept_for_128_blocks_and_a_minute() {
    let mut chain = upgraded();
    chain.send(deploy_token());
    chain.send(give(25));
    chain.send(give(975));
    for nonce in 3..130 {
        chain.call(calls::send(alice().sign(&CHAIN, nonce, to(BOB, [])))).unwrap();
    }
    chain.set_time(1060);
    chain.harness = chain.harness.copy_by_snapshot().unwrap();
    let tokens = [0, 1, 2, 3, 130].map(|at| {
        let message = invoke("balanceOf(address)", &alice().address().abi_encode());
        u64::abi_decode(&chain.call(calls::call(message, Some(at))).unwrap()).ok()
    });
    assert_eq!(tokens, [None, Some(1000), Some(975), Some(0), Some(0)]);
    chain.set_time(1061);
    assert_eq!([1, 2, 77, 131].map(|at| chain.nonce_at(at)), [None, Some(2), Some(77), None]);
    assert_eq!(chain.harness.items().unwrap().iter().filter(|it| it.0[0] == b'u').count(), 128);
}

#[test]
fn empty_blocks_follow_a_transaction_quickly_and_then_slowly() {
    let mut chain = upgraded();
    assert_eq!(chain.seal_at(2000), 0);
    chain.send(to(BOB, []));
    let times = [2001, 2002, 2002, 2005, 3000, 3011, 3012, 9000];
    assert_eq!(times.map(|now| chain.seal_at(now)), [1, 2, 2, 5, 33, 33, 34, 35]);
    chain.send(to(BOB, []));
    assert_eq!((chain.seal_at(9003), chain.nonce_at(35)), (38, Some(1)));
}

#[test]
fn a_call_runs_in_its_block_at_its_price() {
    let mut chain = upgraded();
    for now in [2000, 3000] {
        chain.set_time(now);
        chain.send(to(BOB, []));
    }
    chain.set_time(1 << 40);
    for (at, max_fee, seen) in [
        (At::Number(1), 20, [1, 2000, 7, 9]),
        (At::Latest, 0, [2, 3000, 0, 0]),
        (At::Next, 8, [3, 1 << 40, 7, 8]),
    ] {
        // Returns NUMBER, TIMESTAMP, BASEFEE and GASPRICE.
        let code = program(bytes!("435f52" "42602052" "48604052" "3a606052" "60805ff3"));
        let call = rpc::call(Unsigned { max_fee, max_tip: max_fee.min(2), ..code.into() }, at);
        assert_eq!(<[u64; 4]>::abi_decode(&chain.call(call).unwrap()).unwrap(), seen);
    }
}

#[test]
fn an_estimate_holds() {
    let mut chain = upgraded();
    // It writes slot 0 if it has 100,000 gas, and succeeds in either case.
    let careful =
        chain.send(deploy(&bytes!("620186a05a10" "600d57" "60015f55" "5b"))).created.unwrap();
    let megabyte = chain.send(deploy(&bytes!("62100000" "5f" "f3"))).created.unwrap();
    for contract in [careful, megabyte] {
        let gas = chain.call(rpc::estimate(to(contract, []).into(), At::Next)).unwrap();
        assert_eq!(chain.send(Message { gas: Some(gas), ..to(contract, []) }).failure, None);
    }
    assert_eq!(chain.call(calls::storage(careful, U256::ZERO, None)), Ok(U256::ONE));
    let listed = Unsigned { accessed: vec![(BOB, vec![BOB.into_word()])], ..to(BOB, []).into() };
    assert_eq!(chain.call(rpc::estimate(listed, At::Next)), Ok(21_000 + 2_400 + 1_900));
    for message in [program(bytes!("62020000" "5f" "a0")), to(BOB, vec![0; (128 << 10) - 100])] {
        assert_eq!(chain.call(calls::estimate(message, None)), Err(Refusal::TooLarge));
    }
}

#[test]
fn a_trace_replays_its_block_within_limits() {
    let mut chain = upgraded();
    let code = deploy(&[0]).data;
    chain.send(to(DEPLOYER, [&[7; 32], &code[..]].concat()));
    let created = DEPLOYER.create2_from_code([7; 32], code);
    let trace = chain.call(rpc::trace(1, false, true)).unwrap();
    let call = &serde_json::from_str::<serde_json::Value>(&trace).unwrap()["calls"][0];
    assert!(call["type"] == "CREATE2" && call["to"] == format!("{created:#x}"), "{trace}");
    // Loops of calls without data and with 64 KiB, and a contract that calls itself.
    for (code, gas) in [
        (bytes!("5b" "5f5f5f5f5f5ffa50" "5f56"), 600_000),
        (bytes!("5b" "5f5f61ffff5f5f5ffa50" "5f56"), 50_000),
        (bytes!("5f5f5f5f305afa"), 200_000),
    ] {
        let contract = chain.send(deploy(&code)).created.unwrap();
        chain.send(Message { gas: Some(gas), ..to(contract, []) });
        let latest = chain.call(calls::about()).unwrap().latest;
        says(chain.call(rpc::trace(latest, false, false)).unwrap_err(), "the trace is too large");
    }
}

#[test]
fn a_genesis_has_code_and_storage() {
    let multicall = include_str!("../../crates/cli/src/dev/multicall3.toml");
    let own =
        format!("[contracts.{BOB}]\ncode = \"0x5f545f5260205ff3\"\nstorage = {{ 0x0 = 42 }}\n");
    let mut chain = Machine::new(Contracts::default, genesis() + &own + multicall);
    assert_eq!(chain.word(to(BOB, [])), 42);
    let account = calls::account(address!("cA11bde05977b3631167028862bE2a173976CA11"), None);
    let on_ethereum = b256!("d5c15df687b16f2ff992fc8d767b4216323184a2bbc6ee2f9c398c318e770891");
    assert_eq!(chain.call(account).unwrap().code, Some(on_ethereum));
}

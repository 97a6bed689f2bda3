//! The rules of `contract`.

use crate::support::{Machine, TOKEN, says};
use alloy_consensus::{SignableTransaction, TxEnvelope};
use alloy_eips::Encodable2718;
use alloy_primitives::{Signature, address, bytes, keccak256};
use alloy_sol_types::SolValue;
use roadstead::{
    StateMachine,
    service::contract::{
        About, Address, Contracts, Data, Filter, GAS_MAX, Message, Receipt, Refusal, U256, Wallet,
        calls, envelope,
    },
};

pub(crate) const BOB: Address = Address::repeat_byte(0x35);
pub(crate) const CHAIN: About = About { chain_id: 1, gas_limit: GAS_MAX, base_fee: 7, latest: 0 };
const RICH: u128 = 10_u128.pow(20);

/// The key of the example in EIP-155.
pub(crate) fn alice() -> Wallet {
    Wallet::from_bytes([0x46; 32]).unwrap()
}

pub(crate) fn genesis() -> String {
    let rules = "chain_id = 1\nhard_fork = \"osaka\"\nbase_fee = 7\ntimestamp = 1000";
    format!("{rules}\n[balances]\n\"{}\" = \"{RICH}\"\n", alice().address())
}

pub(crate) fn chain() -> Machine {
    Machine::new(Contracts::default, genesis())
}

/// Runs code as a constructor.
pub(crate) fn program(code: impl Into<Data>) -> Message {
    Message { from: alice().address(), data: code.into(), ..Message::default() }
}

pub(crate) fn to(to: Address, data: impl Into<Data>) -> Message {
    Message { to: Some(to), ..program(data) }
}

pub(crate) fn deploy_token() -> Message {
    let compiled: serde_json::Value = serde_json::from_str(TOKEN).unwrap();
    let code: Data = compiled["bytecode"].as_str().unwrap().parse().unwrap();
    program([&code[..], &("Gold", 1000_u64).abi_encode_params()].concat())
}

/// Of the contract that Alice deploys first.
pub(crate) fn invoke(function: &str, arguments: &[u8]) -> Message {
    to(alice().address().create(0), [&keccak256(function)[..4], arguments].concat())
}

pub(crate) fn give(tokens: u64) -> Message {
    invoke("transfer(address,uint256)", &(BOB, tokens).abi_encode_params())
}

impl Machine {
    fn next(&mut self, message: Message) -> Data {
        alice().sign(
            &CHAIN,
            self.call(calls::account(alice().address(), None)).unwrap().nonce,
            message,
        )
    }

    #[track_caller]
    pub(crate) fn send(&mut self, message: Message) -> Receipt {
        let signed = self.next(message);
        let (hash, succeeded) = self.call(calls::send(signed)).unwrap();
        let receipt = self.call(calls::find(hash)).unwrap().unwrap().receipt.unwrap();
        assert_eq!(receipt.failure.is_none(), succeeded);
        receipt
    }

    pub(crate) fn word(&mut self, message: Message) -> U256 {
        U256::from_be_slice(&self.call(calls::call(message, None)).unwrap())
    }

    fn balance(&mut self, of: Address) -> u128 {
        self.call(calls::account(of, None)).unwrap().balance.to()
    }
}

#[test]
fn a_token_moves_and_a_snapshot_holds_it() {
    let mut chain = chain();
    let token = chain.send(deploy_token()).created.unwrap();
    let gas = chain.call(calls::estimate(give(25), None)).unwrap();
    let receipt = chain.send(Message { gas: Some(gas), ..give(25) });
    assert!(receipt.failure.is_none() && gas < receipt.gas_used * 6 / 5, "{gas}: {receipt:?}");
    assert_eq!(chain.send(give(976)).failure.unwrap(), "execution reverted: balance too low");
    chain.harness = chain.harness.copy_by_snapshot().unwrap();
    assert_eq!(chain.word(invoke("balanceOf(address)", &BOB.abi_encode())), 25);
    assert_ne!(chain.send(deploy_token()).created.unwrap(), token);

    let all = Filter { from: Some(0), ..Filter::default() };
    let mut blocks = |filter| {
        Vec::from_iter(chain.call(calls::events(filter)).unwrap().iter().map(|it| it.block.0))
    };
    assert_eq!(blocks(Filter::default()), [4]);
    assert_eq!(blocks(Filter { to: Some(1), ..all.clone() }), [1]);
    assert_eq!(blocks(Filter { addresses: [token].into(), ..all.clone() }), [1, 2]);
    assert_eq!(
        blocks(Filter { topics: vec![[].into(), [].into(), [BOB.into_word()].into()], ..all }),
        [2]
    );
}

/// Goal: bytes that others have made have the sender and the price that Ethereum gives them, and
/// happen once.
#[test]
fn the_example_of_eip_155_is_paid_once() {
    let mut chain = chain();
    assert_eq!(alice().address(), address!("9d8A62f656a8d1615C1294fd71e9CFb3E4855A4F"));
    (0..9).for_each(|_| drop(chain.send(to(BOB, []))));
    let example = bytes!(
        "f86c098504a817c800825208943535353535353535353535353535353535353535880de0b6b3a76400008025a0"
        "28ef61340bd939bc2195fe537567866003e1a15d3c71ff63e1590620aa636276a0"
        "67cbe9d8997f761aecb703304b3800ccf555c9f3dc64214b297fb1966a3b6d83"
    );
    for _ in 0..2 {
        assert_eq!(chain.call(calls::send(example.clone())), Ok((keccak256(&example), true)));
    }
    let (ether, fees) = (10_u128.pow(18), 21_000 * (9 * 7 + 20_000_000_000));
    assert_eq!([BOB, alice().address()].map(|it| chain.balance(it)), [ether, RICH - ether - fees]);
    assert_eq!(chain.call(calls::account(BOB, Some(9))), Err(Refusal::NotLatest(10)));
}

#[test]
fn invalid_transactions_change_nothing() {
    let mut chain = chain();
    chain.send(to(BOB, [1]));
    let (pay, sign) = (|| to(BOB, []), |message| alice().sign(&CHAIN, 1, message));
    for (transaction, why) in [
        (alice().sign(&About { chain_id: 2, ..CHAIN }, 1, pay()), "invalid chain id"),
        (alice().sign(&About { base_fee: 6, ..CHAIN }, 1, pay()), "less than basefee"),
        (alice().sign(&CHAIN, 0, pay()), "nonce too low: next nonce 1"),
        (alice().sign(&CHAIN, 2, pay()), "nonce too high: next nonce 1"),
        (sign(Message { gas: Some(GAS_MAX + 1), ..pay() }), "exceeds block gas limit"),
        (sign(Message { gas: Some(20_999), ..pay() }), "exceeds the gas limit"),
        (sign(Message { value: U256::from(RICH), ..pay() }), "insufficient funds"),
        (sign(Message { value: U256::MAX, ..pay() }), "insufficient funds"),
        (sign(program(vec![0; 49_153])), "initcode size limit"),
        (sign(to(BOB, vec![0; 128 << 10])), "oversized"),
        // LOG0 of 128 KiB.
        (sign(program(bytes!("62020000" "5f" "a0"))), "oversized"),
        ([&sign(pay())[..], &[0]].concat().into(), "type not supported"),
        (not_canonical(&sign(pay())), "not canonical"),
    ] {
        says(chain.refuses(calls::send(transaction)), why);
    }
}

/// The other signature that the same key has for a transaction.
fn not_canonical(bytes: &[u8]) -> Data {
    let Ok(TxEnvelope::Eip1559(signed)) = envelope(bytes) else { panic!("type 2") };
    let (transaction, low, _) = signed.into_parts();
    let order = U256::from_be_bytes(secp256k1::constants::CURVE_ORDER);
    let high = Signature::new(low.r(), order - low.s(), !low.v());
    TxEnvelope::from(transaction.into_signed(high)).encoded_2718().into()
}

#[test]
fn greedy_code_ends_and_pays() {
    let mut chain = chain();
    for (code, gas, why) in [
        // JUMPDEST, PUSH0, JUMP.
        (bytes!("5b5f56"), 100_000, "out of gas"),
        // RETURN of 100 MB, and of one byte more than code may have.
        (bytes!("6305f5e100" "5f" "f3"), GAS_MAX, "out of gas"),
        (bytes!("616001" "5f" "f3"), GAS_MAX, "size limit"),
    ] {
        let message = Message { gas: Some(gas), ..program(code) };
        says(chain.call(calls::call(message.clone(), None)).unwrap_err(), why);
        let receipt = chain.send(message);
        says(receipt.failure.unwrap(), why);
        assert_eq!((receipt.gas_used, receipt.created), (gas, None));
    }
    let megabyte = chain.send(deploy(&bytes!("62100000" "5f" "f3"))).created.unwrap();
    assert_eq!(chain.call(calls::call(to(megabyte, []), None)), Err(Refusal::TooLarge));
}

/// A constructor that returns the code behind it.
pub(crate) fn deploy(code: &[u8]) -> Message {
    program(
        [&[0x60, code.len() as u8], &bytes!("80" "6009" "5f" "39" "5f" "f3")[..], code].concat(),
    )
}

#[test]
fn deep_recursion_ends_with_its_gas() {
    let mut chain = chain();
    // Adds 1 to slot 0, and calls itself with all gas.
    let counter = chain.send(deploy(&bytes!("5f546001015f55" "5f5f5f5f5f305af1"))).created.unwrap();
    assert_eq!(chain.send(to(counter, [])).failure, None);
    let depth: u64 = chain.call(calls::storage(counter, U256::ZERO, None)).unwrap().to();
    assert!((300..1024).contains(&depth), "{depth}");
}

#[test]
fn a_search_for_events_says_how_far_it_can_go() {
    let mut chain = chain();
    // LOG0 of 96 KiB.
    (0..3).for_each(|_| drop(chain.send(program(bytes!("62018000" "5f" "a0")))));
    let through = |to| calls::events(Filter { from: Some(0), to, ..Filter::default() });
    assert_eq!(chain.call(through(None)), Err(Refusal::Range(2)));
    assert_eq!(chain.call(through(Some(2))).unwrap().len(), 2);
}

#[test]
fn time_comes_from_the_log_and_from_nodes_only() {
    let (mut chain, leader) = (chain(), Contracts::default());
    // Returns TIMESTAMP, as a command sees it.
    let now = |chain: &mut Machine| {
        let call = calls::call(program(bytes!("42" "5f52" "60205ff3")), None);
        U256::from_be_slice(&call.read(&chain.apply(call.bytes.clone())).unwrap().unwrap())
    };
    let tick = leader.clock().unwrap()(2_000);
    assert_eq!(now(&mut chain), U256::from(1_000));
    assert!(leader.is_for_nodes()(&tick) && !leader.is_for_nodes()(&calls::about().bytes));
    // What PBFT's backups check. The second is 2^35.
    let time = leader.timed().unwrap().time;
    assert!(time(&tick) == Some(2_000) && time(&calls::about().bytes).is_none());
    assert_eq!(time(b"C\0\x80\x80\x80\x80\x80\x01"), Some(1 << 35));
    chain.apply(tick);
    // From a leader whose clock says 5.
    chain.apply(b"C\0\x05"[..].into());
    assert_eq!(now(&mut chain), U256::from(2_000));
}

//! The state machine of the services `ledger` and `utxo`.

use super::{
    About, FORMAT, Id, Operation, Recorded, Refusal, TRANSACTION_BYTES_MAX, Transaction,
    books::{self, Books},
    calls::Request,
    genesis, rules,
};
use crate::initial::Initial;
use bytes::Bytes;
use roadstead_base::{
    call::{Stop, answer, decode},
    state_machine::{
        Command, Describes, Genesis, StateMachine, StateMachineError, StateRead, StateWrite,
    },
};

/// The ledger state machine, which defaults to the `ledger` service. See the [module](super).
#[derive(Debug, Default)]
pub struct Ledger {
    group: Id,
    /// The only asset, if there may be no others.
    coin: Option<Id>,
    initial: Initial,
}

impl Ledger {
    /// Creates the state machine of the `utxo` service.
    pub fn utxo() -> Self {
        Self { coin: Some(Id::default()), ..Self::default() }
    }

    fn submit(
        &self,
        transaction: Transaction,
        state: &mut dyn StateWrite,
    ) -> Result<(u64, Id), Stop<Refusal>> {
        if self.coin.is_some() && matches!(transaction.body.operation, Operation::Create { .. }) {
            return Err(Refusal::Mint.into());
        }
        let (books, id) = (Books(state), transaction.body.id(self.group));
        let owners = rules::check(&books, &transaction, id)?;
        let number = books.count()? + 1;
        books::record(state, &Recorded { number, id, transaction }, &owners);
        Ok((number, id))
    }

    fn read(
        &self,
        request: Result<Request, Refusal>,
        state: &dyn StateRead,
    ) -> Result<Bytes, StateMachineError> {
        let (books, group, coin) = (Books(state), self.group, self.coin);
        let refuse = |why: Refusal| answer::<(), Refusal>(FORMAT, Err(why.into()));
        match request {
            Ok(Request::About) => answer::<_, Refusal>(
                FORMAT,
                Ok(About { group, coin, transactions: books.count()? }),
            ),
            Ok(Request::Transaction(id)) => {
                answer::<_, Refusal>(FORMAT, Ok(books.transaction(id)?))
            }
            Ok(Request::List { asset, after, limit }) => {
                answer(FORMAT, books.list(asset, after, limit))
            }
            Ok(Request::Unspent { owner, asset, after }) => {
                answer(FORMAT, books.unspent(owner, asset, after))
            }
            Ok(Request::Submit(_)) => refuse(Refusal::Malformed),
            Err(why) => refuse(why),
        }
    }
}

impl StateMachine for Ledger {
    fn genesis(&mut self, genesis: &Genesis<'_>) -> Result<(), String> {
        (self.group, self.initial) = (Id(genesis.id()), Initial::default());
        let Some(coin) = &mut self.coin else { return genesis.expect_empty() };
        let transaction = genesis::parse(genesis.text)?.sign(self.group, []);
        *coin = transaction.body.id(self.group);
        books::record(&mut self.initial, &Recorded { number: 1, id: *coin, transaction }, &[]);
        Ok(())
    }

    fn open(&mut self, state: &dyn StateRead) -> Result<(), StateMachineError> {
        self.initial.open(state)
    }

    fn changes(&self, state: &dyn StateRead) -> Result<u64, StateMachineError> {
        let of_genesis = self.coin.iter().count() as u64;
        Ok(Books(self.initial.or(state)).count()?.saturating_sub(of_genesis))
    }

    fn apply(
        &mut self,
        commands: &[Command],
        state: &mut dyn StateWrite,
        answers: &mut Vec<Bytes>,
    ) -> Result<(), StateMachineError> {
        self.initial.write_once(state);
        for command in commands {
            answers.push(match request(&command.payload) {
                Ok(Request::Submit(transaction)) => {
                    answer(FORMAT, self.submit(transaction, state))?
                }
                other if command.awaited => self.read(other, state)?,
                _ => Bytes::new(),
            });
        }
        Ok(())
    }

    fn query(&self, query: &[u8], state: &dyn StateRead) -> Result<Bytes, StateMachineError> {
        self.read(request(query), self.initial.or(state))
    }

    fn is_slow(&self) -> bool {
        true
    }

    fn describes(&self) -> Describes {
        |bytes| {
            let Request::Submit(Transaction { body, .. }) = request(bytes).ok()? else {
                return Some("read".to_owned());
            };
            let (units, outputs) = (rules::sum(&body.outputs).ok()?, body.outputs.len());
            Some(match body.operation {
                Operation::Create { issuer, .. } => {
                    format!("create {units} in {outputs} outputs, by {issuer}")
                }
                Operation::Transfer { asset, .. } => {
                    format!("transfer {units} in {outputs} outputs, of {asset}")
                }
            })
        }
    }
}

fn request(bytes: &[u8]) -> Result<Request, Refusal> {
    if bytes.len() > TRANSACTION_BYTES_MAX {
        return Err(Refusal::TooLarge);
    }
    decode(FORMAT, bytes).ok_or(Refusal::Malformed)
}

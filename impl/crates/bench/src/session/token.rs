//! The contract workload: transfers of an ERC-20 token. Each client deploys its own token, so the
//! group's gas must be free.

use super::{Ask, Failed, Request};
use roadstead_client::ServiceClient;
use roadstead_command::{abi, failure::Failure};
use roadstead_services::contract::{About, Address, Message, Wallet, calls};
use std::{cell::Cell, rc::Rc};

const TOKEN: &str = include_str!("../../data/Token.json");

pub(in super::super) struct Holder {
    client: ServiceClient,
    about: About,
    wallet: Wallet,
    transfer: Message,
    nonce: Cell<u64>,
}

impl Holder {
    pub(in super::super) async fn open(client: ServiceClient) -> Result<Self, Failure> {
        let (about, wallet) = (client.call(calls::about()).await?, Wallet::generate()?);
        let data = abi::deployment(TOKEN, &["bench".to_owned(), u64::MAX.to_string()])?;
        let deploy = wallet.sign(&about, 0, Message { data, ..Message::default() });
        if !client.call(calls::send(deploy)).await?.1 {
            return Err(Failure::refused(
                "the group's gas_limit is too low for the benchmark's token contract",
            ));
        }
        let function = abi::function("transfer(address,uint256)").map_err(Failure::failed)?;
        let data =
            abi::invocation(&function, &[Address::repeat_byte(1).to_string(), 1.to_string()])?;
        let transfer = Message { to: Some(wallet.address().create(0)), data, ..Message::default() };
        Ok(Self { client, about, wallet, transfer, nonce: 1.into() })
    }
}

impl Ask for Rc<Holder> {
    async fn ask(&self, _: Request) -> Result<(), Failed> {
        let signed = self.wallet.sign(&self.about, self.nonce.get(), self.transfer.clone());
        let (hash, succeeded) = self.client.call(calls::send(signed)).await?;
        self.nonce.update(|nonce| nonce + 1);
        let failed = || Failed {
            kind: "reverted",
            unknown: false,
            text: format!("transaction {hash} failed"),
        };
        succeeded.then_some(()).ok_or_else(failed)
    }
}

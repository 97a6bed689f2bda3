//! The ledger workload: signed transfers. Each client has its own key, and each of its transfers
//! builds on the previous one. Signing is part of the measured time.

use super::{
    super::workload::{Pace, Workload},
    Ask, Failed, NativeSessions, Request, Sessions,
};
use roadstead_base::keys::SecretKey;
use roadstead_client::ServiceClient;
use roadstead_command::{failure::Failure, wallet::pay};
use roadstead_services::ledger::{Body, Id, Operation, Output, OutputId, calls};
use std::{cell::Cell, path::Path, rc::Rc};

/// One for each client of a closed loop.
pub(in super::super) struct Signers<S>(Vec<Rc<S>>);

impl<S> Signers<S> {
    pub(in super::super) async fn open(
        sessions: &NativeSessions,
        workload: &Workload,
        open: impl AsyncFn(ServiceClient) -> Result<S, Failure>,
    ) -> Result<Self, Failure> {
        let (Pace::Closed { clients }, 0.0) = (workload.pace, workload.read_share) else {
            return Err(Failure::Usage(
                "--rate and --read-share work only with the kv service".into(),
            ));
        };
        if workload.random_group {
            return Err(Failure::Usage("--random-group works only with the kv service".into()));
        }
        let mut signers = Vec::new();
        for number in 0..clients {
            signers.push(Rc::new(open(sessions.client(number.into())).await?));
        }
        Ok(Self(signers))
    }
}

impl<S> Sessions for Signers<S>
where
    Rc<S>: Ask,
{
    type Session = Rc<S>;

    fn session(&self, number: u64) -> Rc<S> {
        Rc::clone(&self.0[number as usize % self.0.len()])
    }
}

/// Spends one output into the next.
pub(in super::super) struct Spender {
    client: ServiceClient,
    key: SecretKey,
    group: Id,
    asset: Id,
    last: Cell<Id>,
}

impl Spender {
    /// It gets a coin from this owner, or creates an asset.
    pub(in super::super) async fn open(
        client: ServiceClient,
        from: Option<&Path>,
    ) -> Result<Self, Failure> {
        let (about, key) = (client.call(calls::about()).await?, SecretKey::generate()?);
        let outputs = vec![Output { owner: key.public().into(), amount: 1 }];
        let (_, first) = if about.coin.is_some() {
            let from = from.ok_or_else(|| {
                Failure::Usage(
                    "a utxo benchmark needs an account that has coins; pass its private key file \
                     with --from FILE"
                        .into(),
                )
            })?;
            pay(&client, &[SecretKey::load(from)?], None, outputs, "").await?
        } else {
            let operation = Operation::Create { issuer: key.public().into(), data: "bench".into() };
            let body = Body { operation, outputs, metadata: String::new() };
            client.call(calls::submit(body.sign(about.group, [&key]))).await?
        };
        Ok(Self {
            client,
            key,
            group: about.group,
            asset: about.coin.unwrap_or(first),
            last: first.into(),
        })
    }
}

impl Ask for Rc<Spender> {
    async fn ask(&self, _: Request) -> Result<(), Failed> {
        let inputs = vec![OutputId { transaction: self.last.get(), index: 0 }];
        let body = Body {
            operation: Operation::Transfer { asset: self.asset, inputs },
            outputs: vec![Output { owner: self.key.public().into(), amount: 1 }],
            metadata: String::new(),
        };
        self.last.set(self.client.call(calls::submit(body.sign(self.group, [&self.key]))).await?.1);
        Ok(())
    }
}

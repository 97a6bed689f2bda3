//! Carries the outcome of a request from the event loop to its caller in this process.

use crate::allowance;
use roadstead_base::{
    flow::{Account, Permit},
    outcome::Outcome,
    response::{Rejection, Response},
};
use roadstead_shard::Operation;
use tokio::sync::{mpsc, oneshot};

/// The permit covers the answer until the caller has taken it.
type Charged = (Outcome, Option<Permit>);

/// The two ends for one request. A large answer is charged to `account`.
pub(crate) fn channel(operation: &Operation, account: Option<&Account>) -> (Reply, InFlight) {
    let (sender, receiver) = oneshot::channel();
    let is_query = matches!(operation, Operation::Query { .. });
    (Reply { sender, account: account.cloned() }, InFlight { receiver, is_query })
}

/// The event loop's end.
pub(crate) struct Reply {
    sender: oneshot::Sender<Charged>,
    account: Option<Account>,
}

impl Reply {
    /// Charges the outcome, but does not wake the caller yet.
    pub(crate) fn prepare(self, outcome: Outcome) -> Prepared {
        Prepared { charged: allowance::admit(self.account.as_ref(), outcome), sender: self.sender }
    }

    /// `None` if the caller has gone.
    pub(crate) fn send(self, outcome: Outcome) -> Option<()> {
        self.prepare(outcome).send()
    }
}

/// An outcome on its way to the caller's thread.
pub(crate) struct Prepared {
    sender: oneshot::Sender<Charged>,
    charged: Charged,
}

impl Prepared {
    /// `None` if the caller has gone.
    pub(crate) fn send(self) -> Option<()> {
        self.sender.send(self.charged).ok()
    }
}

/// The caller's end.
#[derive(Debug)]
pub(crate) struct InFlight {
    receiver: oneshot::Receiver<Charged>,
    is_query: bool,
}

impl InFlight {
    pub(crate) async fn outcome(self) -> Outcome {
        match self.receiver.await {
            Ok((outcome, _permit)) => outcome,
            Err(_) if self.is_query => Rejection::ShuttingDown.into(),
            Err(_) => {
                let why = "the node stopped before the request's outcome was known".into();
                Response::Unknown { why }.into()
            }
        }
    }
}

/// Takes outcomes to a thread that batches. It holds at most one for each request in flight.
pub(crate) type Outcomes = mpsc::UnboundedSender<Vec<Prepared>>;

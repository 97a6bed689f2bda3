//! Exactly-once writes of a program in the node's own process.

use super::Group;
use bytes::Bytes;
use roadstead_base::{
    response::{NoAnswer, Rejection, Response},
    sessions::Slot,
};
use roadstead_env::rt::retry::Retry;
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, wire::body::Receipt};

/// A command with a sequence number. It is applied at most once, however often it is
/// [sent](Group::send).
#[derive(Debug)]
#[must_use = "the command is not written until the ticket is passed to `Group::send`"]
pub struct Ticket {
    /// `None` once it was executed.
    slot: Option<Slot>,
    numbered: Bytes,
    may_have_happened: bool,
}

impl Group {
    /// Like [`Group::write`], but retries while the outcome is unknown, for example after a leader
    /// change. The command is applied at most once. Group 0 does not support this.
    pub async fn write_once(&self, command: impl AsRef<[u8]>) -> Response {
        match self.ticket(command).await {
            Ok(mut ticket) => self.send(&mut ticket).await,
            Err(NoAnswer::Rejected(why)) => Response::Rejected(why),
            Err(NoAnswer::Unknown(_)) => Response::Rejected(Rejection::DeadlineExceeded),
        }
    }

    /// Assigns a sequence number to a command without sending it, so that you can retry it safely
    /// beyond the request timeout. A ticket is valid only in this process.
    ///
    /// # Errors
    /// Fails if the group has no quorum, or is group 0.
    pub async fn ticket(&self, command: impl AsRef<[u8]>) -> Result<Ticket, NoAnswer> {
        if self.id == GroupId::DEFAULT {
            let why = "group 0 does not support exactly-once writes, because it is compatible with \
                 NuRaft; use another group id, or `Group::write`";
            return Err(Rejection::Malformed(why.to_owned()).into());
        }
        let floor = match self.sessions.floor() {
            Some(floor) => floor,
            None => self.read_index().await?,
        };
        let (slot, numbered) = self.sessions.number(floor, command.as_ref());
        Ok(Ticket { slot: Some(slot), numbered: numbered.into(), may_have_happened: false })
    }

    /// Writes the command of a ticket from this group. After [`Response::Unknown`] or cancellation,
    /// send the ticket again to get the result of its single execution. Once the ticket has
    /// expired, the outcome stays unknown.
    pub async fn send(&self, ticket: &mut Ticket) -> Response {
        let mut retry = Retry::within(self.timeout);
        loop {
            let is_first = !std::mem::replace(&mut ticket.may_have_happened, true);
            let group = self.clone().with_timeout(retry.left());
            let response = group.request(Operation::Numbered(ticket.numbered.clone())).await;
            let why = match response {
                Response::Committed { index, answer, .. } => {
                    self.sessions.set_floor(Some(index));
                    return self.receipt(ticket, &answer, is_first);
                }
                Response::Rejected(why) if is_first => {
                    ticket.may_have_happened = false;
                    return Response::Rejected(why);
                }
                Response::Rejected(why) => {
                    format!("an earlier attempt got no result, and its retry was rejected ({why})")
                }
                Response::Unknown { why } => why,
                Response::Answered { .. } => {
                    "protocol error: got a query response to a write".to_owned()
                }
            };
            if !retry.pause().await {
                return Response::Unknown { why };
            }
        }
    }

    fn receipt(&self, ticket: &mut Ticket, receipt: &Bytes, is_first: bool) -> Response {
        let why = match Receipt::from_bytes(receipt) {
            Ok(Receipt::Answer(at, answer)) => {
                let committed = self.sessions.floor().unwrap_or(at.index);
                ticket.slot.take().into_iter().for_each(|it| self.sessions.executed(it, committed));
                let answer = receipt.slice_ref(answer);
                return Response::Committed { index: at.index, term: at.term, answer };
            }
            Ok(Receipt::Expired) if is_first => {
                return Response::Rejected(Rejection::Busy(
                    "the write was never applied, because its ticket (exactly-once sequence \
                     number) has expired; get a new ticket with `Group::ticket`, or call \
                     `Group::write_once`",
                ));
            }
            Ok(Receipt::Expired) => "the group no longer stores this write's result".to_owned(),
            Ok(Receipt::Digest(at, _)) => {
                format!(
                    "the write was applied as entry {}, but its response was too large to keep \
                     for retries",
                    at.index
                )
            }
            Err(error) => error.to_string(),
        };
        Response::Unknown { why }
    }
}

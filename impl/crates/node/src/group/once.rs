//! Exactly-once writes of a program in the node's own process.

use super::Group;
use crate::router::Retry;
use bytes::Bytes;
use roadstead_base::{
    response::{NoAnswer, Rejection, Response},
    sessions::Slot,
};
use roadstead_shard::Operation;
use roadstead_spec::{GroupId, wire::body::Receipt};

/// A command with its number: however often it is [sent](Group::send), it happens at most once.
#[derive(Debug)]
pub struct Ticket {
    /// `None` once it was executed.
    slot: Option<Slot>,
    numbered: Bytes,
    may_have_happened: bool,
}

impl Group {
    /// As [`Group::write`], but the command is sent again while its outcome is unknown, as after a
    /// change of leader, and is applied once. Not for group 0.
    pub async fn write_once(&self, command: impl AsRef<[u8]>) -> Response {
        match self.ticket(command).await {
            Ok(mut ticket) => self.send(&mut ticket).await,
            Err(NoAnswer::Rejected(why)) => Response::Rejected(why),
            Err(NoAnswer::Unknown(_)) => Response::Rejected(Rejection::DeadlineExceeded),
        }
    }

    /// Numbers a command without sending it, for callers that must learn its outcome even if the
    /// group is away for longer than a request waits. A ticket does not outlast the process.
    ///
    /// # Errors
    /// When the group has no quorum, or is group 0.
    pub async fn ticket(&self, command: impl AsRef<[u8]>) -> Result<Ticket, NoAnswer> {
        if self.id == GroupId::DEFAULT {
            let why = "group 0 takes no exactly-once writes, since NuRaft's header cannot carry \
                       them; give the group another id";
            return Err(Rejection::Malformed(why.to_owned()).into());
        }
        let floor = match self.sessions.floor() {
            Some(floor) => floor,
            None => self.read_index().await?,
        };
        let (slot, numbered) = self.sessions.number(floor, command.as_ref());
        Ok(Ticket { slot: Some(slot), numbered: numbered.into(), may_have_happened: false })
    }

    /// Writes the command of a ticket of this group. After [`Response::Unknown`], or a future that was
    /// dropped, send it again: the answer is that of its one execution. Once the group has forgotten
    /// the ticket, the outcome stays unknown.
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
                Response::Rejected(why) => why.to_string(),
                Response::Unknown { why } => why,
                Response::Answered { .. } => "a write was answered as a query".to_owned(),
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
                return Response::Rejected(Rejection::Busy("the ticket has expired; take another"));
            }
            Ok(Receipt::Expired) => "the group has forgotten this ticket".to_owned(),
            Ok(Receipt::Digest(at, _)) => {
                format!(
                    "it was applied as entry {}, and its answer was too long to be kept",
                    at.index
                )
            }
            Err(error) => error.to_string(),
        };
        Response::Unknown { why }
    }
}

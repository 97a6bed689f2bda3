//! Exactly-once writes: a numbered command is retried until it is answered, and executed once.

use super::{
    GroupClient,
    outcome::{Outcome, Rejected, Unknown},
    request::{Attempts, End},
    sessions::Slot,
};
use roadstead_env::rt::time::Instant;
use roadstead_spec::{
    GroupId,
    wire::body::{Operation, Receipt},
};

/// Numbers that a command may get. Then it goes without one, and no full table keeps it out.
const NUMBERS_MAX: usize = 3;

/// A command with a sequence number. It is applied at most once, however often it is
/// [sent](GroupClient::send).
#[derive(Debug)]
#[must_use = "the command is not written until the ticket is passed to `GroupClient::send`"]
pub struct Ticket {
    /// `None` once it was executed.
    slot: Option<Slot>,
    numbered: Vec<u8>,
    /// Why it may have happened.
    doubt: Option<Unknown>,
}

impl GroupClient {
    /// Assigns a sequence number to a command without sending it. Use this to learn a write's
    /// outcome even if the group is unavailable for longer than the request timeout. Group 0 does
    /// not support tickets.
    ///
    /// # Errors
    /// Fails if no member of the group responds.
    pub async fn ticket(&self, command: impl AsRef<[u8]>) -> Result<Ticket, Rejected> {
        let numbered = self.number(command.as_ref(), Instant::now() + self.timeout).await;
        numbered.map_err(|end| match end {
            End::Rejected(reason) => reason,
            _ => self.timed_out("the node does not support exactly-once writes".to_owned()),
        })
    }

    /// Sends the command in a ticket issued for this group. After [`Outcome::Unknown`] or a dropped
    /// future, send the same ticket again to get the result of its single execution. If the group
    /// has evicted this client's session, the outcome remains unknown.
    pub async fn send(&self, ticket: &mut Ticket) -> Outcome {
        let expired = || {
            End::Rejected(self.timed_out(
                "the ticket has expired; get a new one with `GroupClient::ticket`".to_owned(),
            ))
        };
        self.write_numbered(ticket, Instant::now() + self.timeout)
            .await
            .unwrap_or_else(expired)
            .into()
    }

    /// Writes with a number if the group takes one, and without otherwise.
    pub(super) async fn write_once(&self, command: &[u8], deadline: Instant) -> End {
        // The log of group 0 must remain one that the legacy header can carry.
        let numbers = if self.group == GroupId::DEFAULT { 0 } else { NUMBERS_MAX };
        for _ in 0..numbers {
            let end = match self.number(command, deadline).await {
                Ok(mut ticket) => self.write_numbered(&mut ticket, deadline).await,
                Err(end) => Some(end),
            };
            match end {
                Some(End::Unnumbered) => break,
                Some(end) => return end,
                None => {}
            }
        }
        Attempts::new(self, Operation::Write(command), deadline).run().await
    }

    async fn number(&self, command: &[u8], deadline: Instant) -> Result<Ticket, End> {
        let sessions = &self.of_group.sessions;
        let floor = match sessions.floor() {
            Some(floor) => floor,
            None => match Attempts::new(self, Operation::Floor, deadline).run().await {
                End::Answered(answer) => answer.applied,
                end => return Err(end),
            },
        };
        let (slot, numbered) = sessions.number(floor, command);
        Ok(Ticket { slot: Some(slot), numbered, doubt: None })
    }

    /// `None`: the number has expired, and the command was certainly not executed under it.
    async fn write_numbered(&self, ticket: &mut Ticket, deadline: Instant) -> Option<End> {
        let sessions = &self.of_group.sessions;
        let mut attempts = Attempts::new(self, Operation::Numbered(&ticket.numbered), deadline);
        // For the next call, however this one ends.
        attempts.doubt = ticket.doubt.replace(Unknown::TimedOut);
        let (committed, receipt) = match attempts.run().await {
            End::Committed { index, answer, .. } => (index, answer),
            end => return Some(end),
        };
        match Receipt::from_bytes(&receipt) {
            Ok(Receipt::Answer(at, answer)) => {
                ticket.slot.take().into_iter().for_each(|slot| sessions.executed(slot, committed));
                Some(End::Committed {
                    index: at.index,
                    term: at.term,
                    answer: receipt.slice_ref(answer),
                })
            }
            Ok(Receipt::Digest(at, _)) => Some(End::Unknown(Unknown::AnswerLost(at.index))),
            Ok(Receipt::Expired) => {
                sessions.set_floor(Some(committed));
                attempts.doubt.map(End::Unknown)
            }
            Err(error) => Some(End::Unknown(Unknown::Malformed(error.to_string()))),
        }
    }
}

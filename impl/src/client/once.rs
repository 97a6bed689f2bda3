//! A write with a number: sent again until it is answered, and executed once.

use super::{
    GroupClient,
    outcome::Unknown,
    request::{Attempts, End},
};
use roadstead_spec::{
    GroupId,
    wire::body::{Operation, Receipt},
};
use tokio::time::Instant;

/// Numbers that a command may get. Then it goes without one, and no full table keeps it out.
const NUMBERS_MAX: usize = 3;

impl GroupClient {
    /// Writes with a number if the group takes one, and without otherwise.
    pub(super) async fn write_once(&self, command: &[u8], deadline: Instant) -> End {
        // The log of group 0 must remain one that the legacy header can carry.
        let numbers = if self.group == GroupId::DEFAULT { 0 } else { NUMBERS_MAX };
        for _ in 0..numbers {
            match self.write_numbered(command, deadline).await {
                Some(End::Unnumbered) => break,
                Some(end) => return end,
                None => {}
            }
        }
        Attempts::new(self, Operation::Write(command), deadline).run().await
    }

    /// `None`: the number has expired, and the command was certainly not executed under it.
    async fn write_numbered(&self, command: &[u8], deadline: Instant) -> Option<End> {
        let sessions = &self.of_group.sessions;
        let floor = match sessions.floor() {
            Some(floor) => floor,
            None => match Attempts::new(self, Operation::Floor, deadline).run().await {
                End::Answered(answer) => answer.applied,
                end => return Some(end),
            },
        };
        let (slot, numbered) = sessions.number(floor, command);
        let mut attempts = Attempts::new(self, Operation::Numbered(&numbered), deadline);
        let (committed, receipt) = match attempts.run().await {
            End::Committed { index, answer, .. } => (index, answer),
            end => return Some(end),
        };
        match Receipt::from_bytes(&receipt) {
            Ok(Receipt::Answer(at, answer)) => {
                sessions.executed(slot, committed);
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

//! Lets the tokens in the requests of native clients expire.

use crate::event_loop::EventLoop;
use roadstead_base::frame::Frame;
use roadstead_kv::Request;
use roadstead_spec::wire::{
    Header,
    body::{ClientRequest, Numbered, Operation},
};

impl EventLoop {
    /// Makes an expired token invalid, so that the group answers as for any other invalid token and
    /// the client logs in again.
    pub(crate) fn expire_token(&self, frame: &mut Frame) -> Option<()> {
        let Header::Extended(header) = frame.header else { return None };
        let command = match ClientRequest::decode(&header, &frame.body).ok()?.operation {
            Operation::Write(bytes) | Operation::Query { bytes, .. } => bytes,
            Operation::Numbered(bytes) => Numbered::from_bytes(bytes).ok()?.command,
            Operation::Floor | Operation::Epochs => return None,
        };
        let token = Request::token_in(command).filter(|it| !self.tokens.renew(it))?;
        // The commands of other services only look like these. Clients of PBFT sign theirs.
        let group = self.shard.reports().status(header.group)?;
        if group.service == roadstead_services::DEFAULT && group.consensus_protocol == "raft" {
            let start = token.as_ptr().addr() - frame.body.as_ptr().addr();
            let mut body = frame.body.to_vec();
            body[start..start + token.len()].fill(b'-');
            frame.body = body.into();
        }
        Some(())
    }
}

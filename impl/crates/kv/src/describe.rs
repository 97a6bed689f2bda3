//! Describes commands as text, for an operator who reads the log. Values and passwords are omitted.

use crate::{
    codec, encoding,
    message::{NodeRequest, Request},
    users::Asker,
};

/// Bytes of a key that are shown.
const SHOWN: usize = 48;

pub(super) fn describe(command: &[u8]) -> Option<String> {
    describe_node_request(command).or_else(|| describe_request(command))
}

fn describe_request(command: &[u8]) -> Option<String> {
    Some(match encoding::decode_request(command).ok()?.1 {
        Request::Put(put) => format!("put {}, {} bytes", shown(put.key), put.value.len()),
        Request::DeleteRange(it) if it.range_end.is_empty() => format!("delete {}", shown(it.key)),
        Request::DeleteRange(it) => {
            format!("delete from {} to {}", shown(it.key), shown(it.range_end))
        }
        Request::Txn(txn) => {
            let (compares, then, otherwise) =
                (txn.compare.len(), txn.success.len(), txn.failure.len());
            format!("txn: {compares} compares, then {then} operations, else {otherwise}")
        }
        Request::Compact(compact) => format!("compact at revision {}", compact.revision),
        Request::Sweep => "sweep".to_owned(),
        Request::Lease(_) => "leases".to_owned(),
        Request::Auth(_) => "users and roles".to_owned(),
        Request::Import(_) => "import".to_owned(),
        Request::Alarm(_) => "alarms".to_owned(),
        Request::Range(_) | Request::HashKv(_) | Request::Changes(_) | Request::Export(_) => {
            "read".to_owned()
        }
    })
}

/// Whether a command may hold a token, the hash of a password, or the key that signs tokens. Its
/// bytes are shown to nobody: users may be off today, and the secret may count again tomorrow.
pub fn holds_secrets(command: &[u8]) -> bool {
    if roadstead_base::restore::is_message(command) {
        return true;
    }
    match encoding::decode_request(command) {
        Ok((Some(Asker::Token(_)), _) | (_, Request::Auth(_))) => true,
        Ok((_, Request::Import(import))) => import.users.is_some(),
        Ok(_) => false,
        // A node's request, or one that a later release has written.
        Err(_) => matches!(command.first(), Some(&(codec::FORMAT..=encoding::FORMAT_NODE))),
    }
}

fn shown(key: &[u8]) -> String {
    let (head, rest) = key.split_at(key.len().min(SHOWN));
    format!("{}{}", head.escape_ascii(), if rest.is_empty() { "" } else { "…" })
}

/// A command in words, for an operator who reads the log; `None` if it is of another format.
fn describe_node_request(command: &[u8]) -> Option<String> {
    Some(match NodeRequest::decode(command)? {
        Ok(NodeRequest::BorrowLease { .. } | NodeRequest::ReturnLeases(_)) => "leases".to_owned(),
        Ok(NodeRequest::Publish { node, .. }) => format!("name and client URLs of node {node}"),
        Ok(NodeRequest::SetPeerUrls { node, .. }) => format!("peer URLs of node {node}"),
        Ok(NodeRequest::SetPolicy(policy)) => format!("tenant policy, version {}", policy.version),
        Ok(NodeRequest::Time(time)) => format!("time {time}"),
        Ok(NodeRequest::RestoreKeys { .. }) => "restored keys".to_owned(),
        Ok(NodeRequest::Restored(_)) => "end of a restore".to_owned(),
        _ => "users and roles".to_owned(),
    })
}

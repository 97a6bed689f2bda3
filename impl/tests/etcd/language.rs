//! Cases in text, and requests of the scripts as messages of etcd's protocol.

use bytes::Bytes;
use roadstead::service::kv::*;
use roadstead_proto::etcdserverpb::{self as pb, compare, request_op};

/// A request as it is sent.
#[derive(Clone, Debug)]
pub(crate) enum Sent {
    Range(pb::RangeRequest),
    Put(pb::PutRequest),
    DeleteRange(pb::DeleteRangeRequest),
    Txn(pb::TxnRequest),
    Compact(pb::CompactionRequest),
    HashKv(pb::HashKvRequest),
    Grant(pb::LeaseGrantRequest),
    Revoke(pb::LeaseRevokeRequest),
}

/// Called with a key, and the end of its range where it can have one.
type Visit<'a> = &'a mut dyn FnMut(&mut Bytes, Option<&mut Bytes>);

impl Sent {
    /// Whether a member answers from its own state. A transaction does so if all of its operations
    /// are serializable reads, so also if it has none.
    pub(crate) fn is_answered_locally(&self) -> bool {
        match self {
            Self::Range(range) => range.serializable,
            Self::Txn(txn) => txn.success.is_empty() && txn.failure.is_empty(),
            Self::HashKv(_) => true,
            _ => false,
        }
    }

    /// Puts a prefix before all keys, as the namespaces of etcd's clients do. An empty key stays
    /// the mistake that it is.
    pub(crate) fn move_under(&mut self, prefix: &str) {
        let under = |key: &Bytes| Bytes::from([prefix.as_bytes(), &key[..]].concat());
        self.visit_keys(&mut |key, end| {
            if key.is_empty() {
                return;
            }
            *key = under(key);
            if let Some(end) = end.filter(|end| !end.is_empty()) {
                *end = if end[..] == [0] { prefix_end(prefix.as_bytes()) } else { under(end) };
            }
        });
    }

    fn visit_keys(&mut self, visit: Visit<'_>) {
        match self {
            Self::Range(it) => visit(&mut it.key, Some(&mut it.range_end)),
            Self::Put(it) => visit(&mut it.key, None),
            Self::DeleteRange(it) => visit(&mut it.key, Some(&mut it.range_end)),
            Self::Txn(it) => visit_keys(it, visit),
            Self::Compact(_) | Self::HashKv(_) | Self::Grant(_) | Self::Revoke(_) => {}
        }
    }
}

fn visit_keys(txn: &mut pb::TxnRequest, visit: Visit<'_>) {
    for it in &mut txn.compare {
        visit(&mut it.key, Some(&mut it.range_end));
    }
    for operation in txn.success.iter_mut().chain(&mut txn.failure) {
        use request_op::Request::{RequestDeleteRange, RequestPut, RequestRange, RequestTxn};
        match &mut operation.request {
            Some(RequestRange(it)) => visit(&mut it.key, Some(&mut it.range_end)),
            Some(RequestPut(it)) => visit(&mut it.key, None),
            Some(RequestDeleteRange(it)) => visit(&mut it.key, Some(&mut it.range_end)),
            Some(RequestTxn(it)) => visit_keys(it, visit),
            None => {}
        }
    }
}

/// Clears the lease and flags of each put that follows a read at a revision, so that the put cannot
/// fail. `has_read` says whether such a read precedes the transaction; so does the result, for what
/// follows it.
pub(crate) fn make_later_puts_valid(txn: &mut pb::TxnRequest, has_read: bool) -> bool {
    use request_op::Request::{RequestPut, RequestRange, RequestTxn};
    let branch = |operations: &mut Vec<pb::RequestOp>| {
        operations.iter_mut().fold(has_read, |has_read, operation| match &mut operation.request {
            Some(RequestRange(it)) => has_read || it.revision != 0,
            Some(RequestTxn(it)) => make_later_puts_valid(it, has_read),
            Some(RequestPut(it)) if has_read => {
                (it.lease, it.ignore_value, it.ignore_lease) = (0, false, false);
                true
            }
            _ => has_read,
        })
    };
    branch(&mut txn.success) | branch(&mut txn.failure)
}

/// A name and its requests, one a line.
pub(crate) struct Case {
    pub(crate) name: String,
    pub(crate) lines: Vec<String>,
}

/// The cases of `cases.txt`.
pub(crate) fn own_cases(text: &str) -> Vec<Case> {
    let mut cases: Vec<Case> = Vec::new();
    for line in
        text.lines().map(str::trim).filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        match line.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
            Some(name) => cases.push(Case { name: name.to_owned(), lines: Vec::new() }),
            None => cases
                .last_mut()
                .expect("a name before the first request")
                .lines
                .push(line.to_owned()),
        }
    }
    cases
}

/// The scripts that the state machine's own tests run with written answers: what etcd answers now
/// is compared with ours, not with what is written.
pub(crate) fn scripts(source: &str) -> Vec<Case> {
    let mut cases = Vec::new();
    let mut rest = source;
    while let Some((head, tail)) = rest.split_once(": r\"") {
        let (script, after) = tail.split_once('"').expect("the end of a script");
        let name = head.rsplit(char::is_whitespace).next().expect("a name").to_owned();
        let requests = script.lines().filter_map(|line| line.trim().strip_prefix("> "));
        // A sweep is no request of etcd's.
        cases.push(Case {
            name,
            lines: requests.filter(|line| *line != "sweep").map(str::to_owned).collect(),
        });
        rest = after;
    }
    cases
}

/// The request of a line. `shift` is what the script's revisions are behind the server's.
pub(crate) fn sent(line: &str, shift: i64) -> Sent {
    if let Some(revision) = line.strip_prefix("hash ") {
        let revision = shifted(revision.parse().expect("a revision"), shift);
        return Sent::HashKv(pb::HashKvRequest { revision });
    }
    if let Some(id) = line.strip_prefix("grant ") {
        // Longer than any test.
        return Sent::Grant(pb::LeaseGrantRequest { id: id.parse().expect("an id"), ttl: 86_400 });
    }
    if let Some(id) = line.strip_prefix("revoke ") {
        return Sent::Revoke(pb::LeaseRevokeRequest { id: id.parse().expect("an id") });
    }
    let stale = line.strip_prefix("stale ");
    match crate::script::parse(stale.unwrap_or(line)) {
        Request::Range(request) => Sent::Range(range(request, stale.is_some(), shift)),
        Request::Put(request) => Sent::Put(put(request)),
        Request::DeleteRange(request) => Sent::DeleteRange(delete_range(request)),
        Request::Txn(request) => Sent::Txn(txn(request, shift)),
        Request::Compact(CompactRequest { revision }) => Sent::Compact(pb::CompactionRequest {
            revision: shifted(revision, shift),
            physical: true,
        }),
        request => panic!("etcd has no {request:?}"),
    }
}

/// Revision 0 and those below mean something of their own.
fn shifted(revision: i64, shift: i64) -> i64 {
    if revision > 0 { revision + shift } else { revision }
}

fn range(request: RangeRequest, serializable: bool, shift: i64) -> pb::RangeRequest {
    pb::RangeRequest {
        key: request.key,
        range_end: request.range_end,
        limit: request.limit,
        revision: shifted(request.revision, shift),
        sort_order: request.sort_order as i32,
        sort_target: request.sort_target as i32,
        serializable,
        keys_only: request.keys_only,
        count_only: request.count_only,
        min_mod_revision: shifted(request.min_mod_revision, shift),
        max_mod_revision: shifted(request.max_mod_revision, shift),
        min_create_revision: shifted(request.min_create_revision, shift),
        max_create_revision: shifted(request.max_create_revision, shift),
    }
}

fn put(request: PutRequest) -> pb::PutRequest {
    let PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease } = request;
    pb::PutRequest { key, value, lease, prev_kv, ignore_value, ignore_lease }
}

fn delete_range(request: DeleteRangeRequest) -> pb::DeleteRangeRequest {
    let DeleteRangeRequest { key, range_end, prev_kv } = request;
    pb::DeleteRangeRequest { key, range_end, prev_kv }
}

fn txn(request: TxnRequest, shift: i64) -> pb::TxnRequest {
    let ops = |ops: Vec<RequestOp>| ops.into_iter().map(|op| operation(op, shift)).collect();
    pb::TxnRequest {
        compare: request.compare.into_iter().map(|compare| compare_of(compare, shift)).collect(),
        success: ops(request.success),
        failure: ops(request.failure),
    }
}

fn operation(op: RequestOp, shift: i64) -> pb::RequestOp {
    let request = match op {
        RequestOp::Range(request) => {
            request_op::Request::RequestRange(range(request, false, shift))
        }
        RequestOp::Put(request) => request_op::Request::RequestPut(put(request)),
        RequestOp::DeleteRange(request) => {
            request_op::Request::RequestDeleteRange(delete_range(request))
        }
        RequestOp::Txn(request) => request_op::Request::RequestTxn(txn(request, shift)),
    };
    pb::RequestOp { request: Some(request) }
}

fn compare_of(compare: Compare, shift: i64) -> pb::Compare {
    let (target, given) = match compare.target {
        CompareTarget::Version(number) => (0, compare::TargetUnion::Version(number)),
        CompareTarget::Create(revision) => {
            (1, compare::TargetUnion::CreateRevision(shifted(revision, shift)))
        }
        CompareTarget::Mod(revision) => {
            (2, compare::TargetUnion::ModRevision(shifted(revision, shift)))
        }
        CompareTarget::Value(value) => (3, compare::TargetUnion::Value(value)),
        CompareTarget::Lease(lease) => (4, compare::TargetUnion::Lease(lease)),
    };
    let result = compare.result as i32;
    pb::Compare {
        key: compare.key,
        range_end: compare.range_end,
        result,
        target,
        target_union: Some(given),
    }
}

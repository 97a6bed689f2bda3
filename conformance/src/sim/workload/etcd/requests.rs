//! Builds requests for keys, with random options.

use super::{Etcd, Space, chance, history::EMPTY, pick};
use crate::sim::workload::draw;
use bytes::Bytes;
use roadstead_proto::etcdserverpb::{
    self as pb,
    compare::{CompareTarget, TargetUnion},
    request_op::Request,
};

/// The keys that all clients share. Activities with keys of their own put them behind these.
pub(super) const KEYS: i64 = 8;

/// A key and the end of its range, as etcd writes them.
pub(super) type Range = (Bytes, Bytes);

pub(super) fn only(key: &Bytes) -> Range {
    (key.clone(), Bytes::new())
}

pub(super) fn below(prefix: &str) -> Range {
    (prefix.to_owned().into(), format!("{prefix}~").into())
}

pub(super) fn read((key, range_end): Range) -> Request {
    Request::RequestRange(pb::RangeRequest { key, range_end, ..Default::default() })
}

pub(super) fn put(key: &Bytes, value: Bytes, lease: i64) -> Request {
    Request::RequestPut(pb::PutRequest { key: key.clone(), value, lease, ..Default::default() })
}

pub(super) fn delete((key, range_end): Range) -> Request {
    Request::RequestDeleteRange(pb::DeleteRangeRequest { key, range_end, prev_kv: chance(2) })
}

pub(super) fn equals((key, range_end): Range, value: TargetUnion) -> pb::Compare {
    let target = match value {
        TargetUnion::Version(_) => CompareTarget::Version,
        TargetUnion::CreateRevision(_) => CompareTarget::Create,
        TargetUnion::ModRevision(_) => CompareTarget::Mod,
        TargetUnion::Value(_) => CompareTarget::Value,
        TargetUnion::Lease(_) => CompareTarget::Lease,
    };
    pb::Compare { result: 0, target: target.into(), key, range_end, target_union: Some(value) }
}

pub(super) fn txn(
    compare: Vec<pb::Compare>,
    success: Vec<Request>,
    failure: Vec<Request>,
) -> Request {
    let [success, failure] = [success, failure]
        .map(|branch| branch.into_iter().map(|it| pb::RequestOp { request: Some(it) }).collect());
    Request::RequestTxn(pb::TxnRequest { compare, success, failure })
}

impl Space {
    pub(super) fn key(&self, name: impl std::fmt::Display) -> Bytes {
        format!("{}{name}", self.prefix).into()
    }

    pub(super) fn any_range(&self) -> Range {
        let first = draw(0..KEYS);
        match draw(0..5) {
            0 => (self.key(0), self.key(KEYS)),
            1 | 2 => (self.key(first), self.key(draw(first..KEYS) + 1)),
            _ => only(&self.key(first)),
        }
    }

    pub(super) fn recent_revision(&self) -> i64 {
        (self.highest() - draw(0..20)).max(EMPTY)
    }

    fn any_read(&self, revision: i64) -> Request {
        let (key, range_end) = self.any_range();
        let filter = || if chance(16) { self.recent_revision() } else { 0 };
        let (limit, sort_order) = (draw(-4..6).max(0), pick(&[0, 0, 0, 1, 2]));
        // Without an order, etcd applies the limit before it sorts.
        let has_target = sort_order > 0 || (limit == 0 && chance(4));
        Request::RequestRange(pb::RangeRequest {
            key,
            range_end,
            limit,
            revision,
            sort_order,
            sort_target: if has_target { draw(0..5) } else { 0 },
            serializable: chance(3),
            keys_only: chance(8),
            count_only: chance(12),
            min_mod_revision: filter(),
            max_mod_revision: filter(),
            min_create_revision: filter(),
            max_create_revision: filter(),
        })
    }

    fn any_compare(&self, lease: i64) -> pb::Compare {
        let value = match draw(0..5) {
            0 => TargetUnion::Version(draw(0..3)),
            1 => TargetUnion::CreateRevision(self.recent_revision()),
            2 => TargetUnion::ModRevision(self.recent_revision()),
            3 => TargetUnion::Lease(lease),
            _ => TargetUnion::Value("3".into()),
        };
        pb::Compare { result: draw(0..4), ..equals(self.any_range(), value) }
    }
}

impl Etcd {
    /// A value that no other request has.
    pub(super) fn value(&self) -> Bytes {
        let padding =
            if self.swarm.large_values && chance(30) { pick(&[5_000, 20_000, 70_000]) } else { 0 };
        format!("{}{}", self.unique(), ".".repeat(padding)).into()
    }

    /// Its puts may use `lease`.
    pub(super) fn any_request(&self, space: &Space, lease: i64) -> Request {
        match draw(0..20) {
            0 => delete(space.any_range()),
            1..7 => self.any_put(space.key(draw(0..KEYS)), lease),
            7..12 => {
                let first = draw(0..KEYS);
                self.any_txn(space, lease, &mut (first..first + KEYS))
            }
            12..14 => space.any_read(space.recent_revision() + draw(0..3)),
            _ => space.any_read(0),
        }
    }

    fn any_put(&self, key: Bytes, lease: i64) -> Request {
        let (ignore_value, ignore_lease) = (chance(12), chance(12));
        Request::RequestPut(pb::PutRequest {
            key,
            value: if ignore_value { Bytes::new() } else { self.value() },
            lease: if !ignore_lease && chance(3) { lease } else { 0 },
            prev_kv: chance(2),
            ignore_value,
            ignore_lease,
        })
    }

    /// Each operation takes one of the `unused` keys, since none may be written twice.
    fn any_txn(&self, space: &Space, lease: i64, unused: &mut std::ops::Range<i64>) -> Request {
        let mut operation = |_| {
            let key = space.key(unused.next()? % KEYS);
            Some(match draw(0..9) {
                0 => self.any_txn(space, lease, unused),
                1 => delete(only(&key)),
                2..6 => self.any_put(key, lease),
                _ => space.any_read(0),
            })
        };
        let [success, failure] =
            [5, 3].map(|most| (0..draw(0..most)).filter_map(&mut operation).collect());
        txn((0..draw(1..3)).map(|_| space.any_compare(lease)).collect(), success, failure)
    }

    /// A request that must fail with *InvalidArgument*.
    pub(super) fn any_invalid_request(&self) -> Request {
        let one = self.space.key(draw(0..KEYS));
        let write = |key| put(key, self.unique().to_string().into(), 0);
        let all = |requests| txn(Vec::new(), requests, Vec::new());
        match draw(0..5) {
            0 => all(vec![write(&one), all(vec![write(&one)])]),
            1 => all(vec![delete(only(&one)), write(&one)]),
            2 => all(vec![read(only(&one)); 129]),
            3 => write(&Bytes::new()),
            _ => Request::RequestRange(pb::RangeRequest {
                key: one,
                sort_order: 3,
                ..Default::default()
            }),
        }
    }
}

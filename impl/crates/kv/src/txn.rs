//! Executes transactions atomically. All comparisons and checks run first, on the data before the
//! transaction; then come the operations, which can no longer be refused. Source: etcd's
//! `compareToPath`, `checkTxn` and `executeTxn` (`server/etcdserver/txn`).

use crate::{
    cost::{Budget, Cost},
    error::{Failure, KvError},
    message::{DeleteRangeRequest, PutRequest, RequestOp, ResponseOp, TxnRequest, TxnResponse},
    view::View,
    write::Writer,
};

/// Where the operations of a transaction go.
pub(super) enum Target<'a, 'w> {
    /// A query.
    Read(View<'a>),
    /// A command, whether it writes or not.
    Write(&'w mut Writer<'a>),
}

impl<'a> Target<'a, '_> {
    fn view(&self) -> View<'_> {
        match self {
            Self::Read(view) => *view,
            Self::Write(writer) => writer.view(),
        }
    }

    fn writer(&mut self) -> Result<&mut Writer<'a>, KvError> {
        match self {
            Self::Read(_) => Err(KvError::QueryWrites),
            Self::Write(writer) => Ok(writer),
        }
    }
}

/// Carries out a transaction, which was [checked](super::Request::check).
pub(super) fn txn(
    request: &TxnRequest<&[u8]>,
    mut target: Target<'_, '_>,
    budget: Budget,
) -> Result<TxnResponse, Failure> {
    let branches = Plan::of(request, target.view(), budget)?;
    let mut response = execute(request, &mut branches.into_iter(), &mut target)?;
    response.revision = target.view().current;
    Ok(response)
}

/// The first pass, in the order of execution. It refuses what operations could not do, and a
/// transaction that costs too much.
pub(super) struct Plan<'a> {
    view: View<'a>,
    cost: Cost<'a>,
    /// For the transaction and those nested in the branches that are taken: whether their compares
    /// hold.
    branches: Vec<bool>,
    /// The lowest key from which on an operation before deletes everything.
    deleted_from: Option<&'a [u8]>,
}

impl<'a> Plan<'a> {
    /// Which branches are taken.
    pub(super) fn of(
        request: &TxnRequest<&'a [u8]>,
        view: View<'a>,
        budget: Budget,
    ) -> Result<Vec<bool>, Failure> {
        let mut plan =
            Self { view, cost: Cost::new(view, budget), branches: Vec::new(), deleted_from: None };
        plan.txn(request)?;
        Ok(plan.branches)
    }

    fn txn(&mut self, request: &TxnRequest<&'a [u8]>) -> Result<(), Failure> {
        let mut holds = true;
        for compare in &request.compare {
            if holds {
                self.cost.compare(compare)?;
                holds = self.view.holds(compare)?;
            }
        }
        self.branches.push(holds);
        for op in branch(request, holds) {
            match op {
                RequestOp::Range(request) => {
                    self.view.check_revision(request.revision)?;
                    self.cost.range(request)?;
                }
                RequestOp::Put(request) => self.put(request)?,
                RequestOp::DeleteRange(request) => self.delete_range(request)?,
                RequestOp::Txn(request) => self.txn(request)?,
            }
        }
        Ok(())
    }

    /// A put that needs its key after that was deleted ends etcd's process; here it is refused.
    fn put(&mut self, request: &PutRequest<&'a [u8]>) -> Result<(), KvError> {
        self.view.check_put(request, self.cost.counting())?;
        if request.needs_key() && self.deleted_from.is_some_and(|from| from <= request.key) {
            return Err(KvError::DuplicateKey);
        }
        self.cost.put(request)
    }

    fn delete_range(&mut self, request: &DeleteRangeRequest<&'a [u8]>) -> Result<(), KvError> {
        if request.range_end == [0] {
            self.deleted_from =
                Some(self.deleted_from.map_or(request.key, |from| from.min(request.key)));
        }
        self.cost.delete_range(request)
    }
}

fn execute(
    request: &TxnRequest<&[u8]>,
    branches: &mut impl Iterator<Item = bool>,
    target: &mut Target<'_, '_>,
) -> Result<TxnResponse, Failure> {
    // The plan has one branch for every transaction that comes by here.
    let succeeded = branches.next().unwrap_or(false);
    let operation = |op: &RequestOp<&[u8]>| {
        Ok::<_, Failure>(match op {
            RequestOp::Range(request) => ResponseOp::Range(match target {
                Target::Read(view) => view.range(request)?,
                Target::Write(writer) => writer.range(request)?,
            }),
            RequestOp::Put(request) => ResponseOp::Put(target.writer()?.put(request)?),
            RequestOp::DeleteRange(request) => {
                ResponseOp::DeleteRange(target.writer()?.delete_range(request)?)
            }
            RequestOp::Txn(request) => ResponseOp::Txn(execute(request, branches, target)?),
        })
    };
    let responses = branch(request, succeeded).iter().map(operation).collect::<Result<_, _>>()?;
    Ok(TxnResponse { revision: 0, succeeded, responses })
}

fn branch<'r, 'p>(request: &'r TxnRequest<&'p [u8]>, succeeded: bool) -> &'r [RequestOp<&'p [u8]>] {
    if succeeded { &request.success } else { &request.failure }
}

//! Charges a tenant for what a key-value request turns out to cost.

use crate::{
    asked::Asked,
    error::{self, Cause},
    groups::{Answered, Groups, query},
    limits::{
        Limiter,
        cost::{self, Reach},
    },
};
use roadstead_cluster::usage::Resource;
use roadstead_kv::{KvError, NodeRequest, Request, Response};
use roadstead_spec::{GroupId, version::Release};
use tokio::sync::SemaphorePermit;
use tonic::Status;

/// A request that is on its way to its group. Without a tenant, it only translates the response.
pub(super) struct Work<'a>(Option<Charged<'a>>);

struct Charged<'a> {
    limiter: &'a Limiter,
    reach: Reach,
    /// Charged on drop. The group completes a scan even if its caller has gone.
    cost: u64,
    /// The cost of its keys, if the group was asked for it in advance.
    estimate: u64,
    scan: Option<Scan<'a>>,
}

struct Scan<'a> {
    prepaid: u64,
    _permit: Option<SemaphorePermit<'a>>,
}

impl<'a> Work<'a> {
    /// A scan waits until the earlier ones are paid for. A transaction that costs more than the
    /// rate allows is rejected before it runs.
    pub(super) async fn begin(
        groups: &Groups,
        asked: &'a Asked,
        group: GroupId,
        request: &Request,
    ) -> Result<Self, Status> {
        let mut work = Self::admit(asked, request).await?;
        if let Some(charged) = &mut work.0
            && let Some(rate) = charged.limiter.allowance.rate()
            && cost::hides_work(request)
            && let Some(keys) = Box::pin(estimate_keys(groups, asked, group, request)).await
        {
            charged.estimate = cost::of_keys(keys);
            if matches!(request, Request::Txn(_)) && charged.estimate > cost::transaction_max(rate)
            {
                charged.limiter.allowance.reject(Resource::Rate);
                return Err(error::of_service(KvError::TooLarge));
            }
            charged.cost = charged.cost.max(charged.estimate);
        }
        Ok(work)
    }

    async fn admit(asked: &'a Asked, request: &Request) -> Result<Self, Status> {
        let Some(limiter) = asked.connection.as_ref().and_then(|it| it.charged()) else {
            return Ok(Self(None));
        };
        let (allowance, reach) = (&limiter.allowance, Reach::of(request));
        if reach == Reach::Keys || allowance.rate().is_none() {
            return Ok(Self(Some(Charged { limiter, reach, cost: 0, estimate: 0, scan: None })));
        }
        let cost = cost::of_unknown_work(allowance.rate());
        let admission = async {
            let _permit = allowance.scans.acquire().await.ok();
            Scan { prepaid: allowance.begin_scan(cost).await, _permit }
        };
        let scan = Box::pin(limiter.wait(Some(asked.left()), admission)).await?;
        Ok(Self(Some(Charged { limiter, reach, cost, estimate: 0, scan: Some(scan) })))
    }

    /// Decodes the group's response. `translate` returns `None` for that of another request.
    pub(super) async fn finish<T: Send + 'static>(
        self,
        answered: Result<Answered, Status>,
        translate: Translate<T>,
    ) -> Result<(Answered, T), Status> {
        if let Some(charged) = self.0 {
            return Box::pin(charged.finish(answered, translate)).await;
        }
        let answered = answered?;
        let message =
            translate(&answered, answered.response()?).ok_or_else(|| answered.foreign())?;
        Ok((answered, message))
    }
}

/// Asks the nearest replica how many keys a request touches. An error is left to the request
/// itself, which then costs what its response shows.
async fn estimate_keys(
    groups: &Groups,
    asked: &Asked,
    group: GroupId,
    request: &Request,
) -> Option<u64> {
    let version = groups.handle.internal().with_catalog(|it| it.intent.version())?;
    if version < Release::CURRENT {
        return None;
    }
    let request = groups.limits.query(request, asked.asker.as_deref()).ok()?;
    let estimate = query(NodeRequest::Cost(request).encode(), true);
    groups.ask(asked, group, estimate).await.ok()?.decode().ok()
}

type Translate<T> = fn(&Answered, Response<&[u8]>) -> Option<T>;

impl Charged<'_> {
    async fn finish<T: Send + 'static>(
        mut self,
        answered: Result<Answered, Status>,
        translate: Translate<T>,
    ) -> Result<(Answered, T), Status> {
        let answered = answered.inspect_err(|why| self.failed(why))?;
        let (bytes, reach, estimate) = (answered.bytes.len(), self.reach, self.estimate);
        let decode = move || {
            let response = answered.response()?;
            let cost = reach.cost(&response).max(estimate) + cost::of_response(bytes);
            let message = translate(&answered, response).ok_or_else(|| answered.foreign())?;
            Ok((cost, (answered, message)))
        };
        let decoded = self.limiter.convert(bytes, decode).await?;
        let (cost, finished) = decoded.inspect_err(|why| self.failed(why))?;
        self.cost = cost;
        Ok(finished)
    }

    fn failed(&mut self, why: &Status) {
        use KvError::{AnswerTooLarge, TooManyKeys};
        let may_have_scanned = matches!(
            Cause::of(why),
            Some(
                Cause::TimedOut | Cause::Overloaded | Cause::Service(TooManyKeys | AnswerTooLarge)
            )
        );
        if !may_have_scanned {
            self.cost = 0;
        }
    }
}

impl Drop for Charged<'_> {
    fn drop(&mut self) {
        match &self.scan {
            Some(scan) => self.limiter.allowance.end_scan(scan.prepaid, self.cost),
            None => self.limiter.allowance.charge(self.cost),
        }
    }
}

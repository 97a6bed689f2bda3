//! A read is refused by the size of its answer alone, before that is built.

use crate::support::{Cluster, NODES, default_group, group, put};
use roadstead::{
    Rejection, Response,
    config::Protocol,
    service::kv::{RangeRequest, Request, RequestOp, SortOrder, SortTarget, TxnRequest},
};
use roadstead_harness::embedded::DEADLINE;
use roadstead_shard::Operation;
use roadstead_spec::wire::body::Consistency;

#[tokio::test]
async fn a_limit_refuses_larger_answers_and_none_that_fits() {
    let groups = vec![(1, vec![NODES[0]])];
    let cluster = Cluster::laid_out(Protocol::Raft, DEADLINE, groups, default_group(1)).await;
    let mut kv = cluster.kv(NODES[0]).await;
    for n in 0..20 {
        kv.put(put(&format!("k{n:02}"), &"v".repeat(100 * n))).await.unwrap();
    }
    let ask = async |request: &Request, limit| {
        let query = Operation::Query { bytes: request.encode(), consistency: Consistency::Stale };
        let node = cluster.node(NODES[0]).handle().clone().with_answer_limit(limit);
        node.request(group(1), query, DEADLINE).await
    };
    let all = || RangeRequest::prefix("k");
    let first =
        |sort_order, sort_target| RangeRequest { limit: 3, sort_order, sort_target, ..all() };
    for range in [
        all(),
        RangeRequest { keys_only: true, ..all() },
        RangeRequest { min_mod_revision: 18, ..all() },
        first(SortOrder::None, SortTarget::Key),
        first(SortOrder::Descend, SortTarget::Mod),
        first(SortOrder::Ascend, SortTarget::Value),
    ] {
        let success = vec![RequestOp::Range(range.clone()); 2];
        let txn = Request::Txn(TxnRequest { success, ..TxnRequest::default() });
        for request in [Request::Range(range), txn] {
            let answer = ask(&request, None).await.answer().unwrap();
            assert_eq!(ask(&request, Some(answer.len())).await.answer().unwrap(), answer);
            let refused = ask(&request, Some(answer.len() * 9 / 10)).await;
            assert!(
                matches!(refused, Response::Rejected(Rejection::AnswerTooLarge { .. })),
                "{request:?}"
            );
        }
    }
    cluster.shutdown().await;
}

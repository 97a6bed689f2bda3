//! The limits and the usage of tenants on one node.

use super::*;
use roadstead_base::flow::AtomicQuota;
use roadstead_cluster::usage::{Allowance, Memory};
use roadstead_spec::tenant::{Policy, TenantState};

fn allowance(node: &Handle, policy: &Policy) -> Arc<Allowance> {
    let quota = AtomicQuota::new(0);
    node.internal().allowance_of(policy, || Memory::new(&quota, &quota))
}

fn publish(node: &Handle, policy: &Policy) {
    node.set_catalog(head(1, 1), [tenant_record(1, policy)]);
}

#[test]
fn connections_and_watches_count_against_the_current_limits() {
    let (node, mut policy) = (detached(), policy(1, 1));
    (policy.limits.connections, policy.limits.watches) = (Some(2), Some(3));
    publish(&node, &policy);
    let tenant = allowance(&node, &policy);
    let _revoked = tenant.open_connection(Some("cd".repeat(32).parse().unwrap())).unwrap();
    let watches = Vec::from_iter((0..9).filter_map(|_| tenant.open_watch()));
    let mut connections = Vec::from_iter((0..9).filter_map(|_| tenant.open_connection(None)));
    assert_eq!((connections.len(), watches.len()), (2, 3));
    policy.limits.connections = Some(1);
    publish(&node, &policy);
    assert!(connections[0].is_surplus() && !watches[0].is_surplus());
    connections.pop();
    let usage = node.internal().tenants().usage_of(policy.id).unwrap();
    assert_eq!((connections[0].is_surplus(), usage.connections, usage.watches), (false, 1, 3));
}

#[test]
fn requests_and_scans_share_the_rate_of_a_serving_tenant() {
    use futures_util::FutureExt;
    run(async {
        let (clock, node, mut policy) = (Clock::stop(), detached(), policy(1, 1));
        policy.limits.rate = Some(100);
        publish(&node, &policy);
        let tenant = allowance(&node, &policy);
        assert!(tenant.admit(2).now_or_never().is_some());
        tenant.end_scan(0, 1_000);
        assert!(
            tenant.admit(1).now_or_never().is_none()
                && tenant.begin_scan(5).now_or_never().is_none()
        );
        clock.advance_ms(20_000);
        assert_eq!(tenant.begin_scan(900).now_or_never(), Some(900));
        tenant.end_scan(900, 3);
        assert!(tenant.admit(4).now_or_never().is_some(), "the estimate was refunded");
        let usage = node.internal().tenants().usage_of(policy.id).unwrap();
        assert_eq!(
            (usage.requests, usage.cost, usage.delayed, tenant.rate()),
            (2, 1_009, 1, Some(100))
        );
        policy.state = TenantState::Suspended;
        publish(&node, &policy);
        assert_eq!(tenant.rate(), None);
    });
}

#[test]
fn new_connections_remove_idle_allowances_once_a_minute() {
    for steps in [
        [(599_999, true), (59_999, true), (1, false)],
        [(1, true), (539_999, true), (60_000, false)],
    ] {
        let (clock, node, idle) = (Clock::stop(), detached(), policy(1, 1));
        publish(&node, &idle);
        allowance(&node, &idle);
        for (millis, is_kept) in steps {
            clock.advance_ms(millis);
            allowance(&node, &policy(2, 1));
            assert_eq!(node.internal().tenants().usage_of(idle.id).is_some(), is_kept);
        }
    }
}

#[test]
fn a_survey_finds_the_active_tenants_on_all_pages() {
    run(async {
        let (node, active) = (start(options(&[])).await, [1, 500, 501]);
        node.set_catalog(head(1, 1), (1..=502).map(|it| tenant_record(it, &policy(it, 1))));
        let _watches = active.map(|it| allowance(&node, &policy(it, 1)).open_watch());
        let facts = node.internal().surveys().tenant_facts(None).await.unwrap().into_iter();
        assert_eq!(
            Vec::from_iter(facts.map(|(id, it)| (id.get(), it.load.unwrap().watches))),
            active.map(|it| (it, 1))
        );
    });
}

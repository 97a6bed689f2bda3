use super::*;
use crate::tests::{
    Clock, Stub, assert_says, group_record, head, id, node_record, policy, run, tenant_record,
};
use roadstead_spec::{
    Incarnation,
    cluster::{Replica, TenantChange, TenantRequest},
};

const PEER: NodeId = NodeId(2);

fn driver(handle: &ClusterHandle, head: Head) -> Driver<'_> {
    Driver {
        handle,
        started: Instant::now(),
        intent: Intent::default(),
        controller: Controller::of_catalog(60_000),
        own: watch::Sender::new(message::Controller { node: NodeId(1), head }),
        events: mpsc::channel(1).0,
        pollers: BTreeMap::new(),
        awaited: BTreeSet::new(),
        forget_ms: 0,
        policies: Policies::default(),
        clocks: tenants::Clocks::default(),
    }
}

/// Group 9 is the current catalog, and group 8 another one.
fn polled(head: Head) -> Event {
    let replicas = Vec::from([(1, "kv"), (8, CATALOG), (9, CATALOG)].map(|(group, service)| {
        let mut replica = Replica::default();
        replica.service = service.to_owned();
        (id(group), Some(replica))
    }));
    let (cursor, node) = Default::default();
    Event::Polled(
        PEER,
        Some(Box::new(Inventory { head, time: 5, cursor, has_more: false, node, replicas })),
    )
}

async fn store_node() -> (ClusterHandle, Head) {
    let (node, first) = (Stub::store(4_096).handle(), [node_record(1, "active")]);
    let head = store::write(&node, Head::default(), head(1, 0).lineage, &first).await.unwrap();
    (node, head)
}

#[test]
fn polls_update_what_the_controller_observes() {
    run(async {
        let (node, _clock) = (Stub::new().handle(), Clock::stop());
        let mut driver = driver(&node, head(2, 5));
        for (theirs, is_replaced) in
            [(Head::default(), false), (head(1, 9), true), (head(2, 4), false)]
        {
            driver.take(polled(theirs)).await.unwrap();
            let observed = driver.controller.observed();
            assert_eq!(observed.nodes()[&PEER].has_replaced_catalog, is_replaced);
            assert_eq!(
                [1, 8, 9].map(|it| observed.replica(id(it), PEER).is_some()),
                [true, false, true]
            );
            assert_eq!(driver.clocks.earliest(), 5);
        }
        driver.take(Event::Polled(PEER, None)).await.unwrap();
        assert!(driver.controller.observed().nodes().is_empty());
        driver.take(polled(head(3, 1))).await.unwrap_err();
    });
}

#[test]
fn a_node_is_polled_until_it_is_removed() {
    run(async {
        let node = Stub::new().handle();
        let mut driver = driver(&node, head(1, 1));
        for (state, expected) in
            [("active", (true, true)), ("draining", (true, false)), ("removed", (false, false))]
        {
            driver.intent.extend([node_record(2, state)]);
            driver.update_pollers();
            assert_eq!(
                (driver.pollers.contains_key(&PEER), driver.awaited.contains(&PEER)),
                expected
            );
            driver.take(polled(head(1, 1))).await.unwrap();
        }
    });
}

#[test]
fn only_the_current_incarnation_confirms_a_policy() {
    run(async {
        let (node, head) = store_node().await;
        let mut driver = driver(&node, head);
        driver.commit(vec![tenant_record(1, &policy(1, 2))]).await.unwrap();
        for (incarnation, policy, effective) in
            [(0, Err("timeout".to_owned()), 1), (7, Ok(policy(1, 2)), 1), (0, Ok(policy(1, 2)), 2)]
        {
            let confirmation =
                Confirmation { group: id(1), incarnation: Incarnation(incarnation), policy };
            driver.take(Event::Confirmed(Box::new(confirmation))).await.unwrap();
            assert_eq!(
                driver.intent.groups()[&id(1)].tenant.as_ref().unwrap().effective,
                effective
            );
        }
        let mut group = driver.intent.groups()[&id(1)].clone();
        driver.check_size(&Record::Group(id(1), group.clone())).unwrap();
        group.genesis = Some("g".repeat(4_096));
        assert_says(
            driver.check_size(&Record::Group(id(1), group)).unwrap_err().error,
            "does not fit",
        );
    });
}

#[test]
fn a_repeated_request_writes_nothing_but_detects_another_controller() {
    run(async {
        let (node, head) = store_node().await;
        let mut driver = driver(&node, head);
        driver.commit(vec![tenant_record(1, &policy(1, 1))]).await.unwrap();
        let mut call = async |tenant, change| {
            let (policy, (reply, mut replied)) = (policy(tenant, 1), oneshot::channel());
            let request = TenantRequest::new(policy.name, change);
            let seen = message::TenantVersion::of(&driver.intent, &request);
            let (caller, change) = Default::default();
            let call = message::TenantCall { caller, change, request, seen, new_id: policy.id };
            driver
                .change_tenant(call, reply)
                .await
                .map(|()| (driver.head(), replied.try_recv().ok()))
        };
        assert!(matches!(call(2, TenantChange::Purge).await, Ok((_, Some(Reply::Tenant(_))))));
        assert!(matches!(call(2, TenantChange::Suspend).await, Ok((_, Some(Reply::Failed(_))))));
        let (head, _) = call(1, TenantChange::Suspend).await.unwrap();
        assert_eq!(head.revision, 4, "the change and its audit entry");
        assert_eq!(call(1, TenantChange::Suspend).await.unwrap().0, head);
        store::write(&node, head, head.lineage, &[group_record(3, serde_json::json!({}))])
            .await
            .unwrap();
        for (tenant, change) in [(1, TenantChange::Suspend), (2, TenantChange::Purge)] {
            assert_says(call(tenant, change).await.unwrap_err().error, "another controller");
        }
    });
}

//! The right to restore the default group does not depend on that group.

use super::{Caller, GROUP, Site};
use roadstead::tls::Demands;
use roadstead_base::restore::{Asked, Begin};
use roadstead_harness::embedded::until;
use serde_json::json;

/// Removes the default group, creates it again, and begins its restore.
async fn begin_restore(site: &Site, caller: &Caller) {
    site.node.handle().remove_group(GROUP).await.unwrap();
    let spec = json!({"id": 1, "generation": 2, "members": [1], "consensus_protocol": "raft"});
    let created = caller.http("POST", "/v1/groups?closed=true", &spec).await;
    assert_eq!(created.status, 200, "{created:?}");
    let begin = Begin { first: [1; 32], origin: None };
    let request = json!(Asked { service: "kv".to_owned(), begin, check_only: false });
    until("the group to close", || async {
        let response = caller.http("POST", "/v1/groups/1/restore", &request).await;
        response.text.contains("loading").then_some(())
    })
    .await;
}

#[tokio::test]
async fn only_the_root_certificate_restores_lost_users() {
    let site = Site::start(Some(Demands::STRICT), |_| {}).await.with_operators().await;
    let site = site.with_users().await;
    begin_restore(&site, &site.caller(Some("root")).await).await;
    assert_eq!(site.caller(Some("guest")).await.ask("DELETE /v1/groups/9").await.status, 503);
}

#[tokio::test]
async fn a_closed_default_group_still_reports_that_authentication_is_disabled() {
    let site = Site::start(Some(Demands::STRICT), |_| {}).await;
    let guest = site.caller(Some("guest")).await;
    begin_restore(&site, &guest).await;
    assert_eq!(guest.ask("DELETE /v1/groups/9").await.status, 404);
}

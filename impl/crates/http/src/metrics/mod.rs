//! Renders metrics in the requested text format at scrape time. Each value is read from the
//! component that owns it, so nothing is counted twice.
//!
//! Names carry their unit. A counter's name ends in `_total`, which the encoder adds.

mod cluster;
mod encode;
mod etcd;
mod etcd_meter;
mod format;
mod groups;
mod node;
mod tenants;
mod transfers;

pub use etcd_meter::{EtcdMeter, Method};

use super::{cluster::Surveyor, error::ApiError, parameters::Parameters, process::Process};
use axum::{
    extract::State,
    http::{HeaderMap, Uri, header},
    response::IntoResponse,
};
use encode::{Kind, one};
use format::Format;
use prometheus_client::registry::Registry;
use roadstead_api::types::ErrorCode;
use roadstead_spec::GroupId;
use std::sync::Arc;

/// `GET /metrics`.
pub(super) async fn exposition(
    State(surveyor): State<Surveyor>,
    State(meter): State<Option<Arc<EtcdMeter>>>,
    uri: Uri,
    headers: HeaderMap,
) -> Result<impl IntoResponse, ApiError> {
    let query = Parameters::of(&uri);
    let (tenant_room, room) = (room(&query, "tenants")?, room(&query, "groups")?);
    let latest = super::cluster::for_scrape(&surveyor).await;
    let handle = surveyor.handle;
    if let Some(meter) = &meter {
        meter.probe(&handle).await;
    }
    let summaries =
        handle.internal().surveys().summaries(None).await.map_err(|_| ApiError::ending())?;
    let report =
        handle.internal().surveys().node_report(None).await.map_err(|_| ApiError::ending())?;
    let chosen = groups::choose(summaries.iter().collect(), room.min(summaries.len()));
    let ids = chosen.iter().filter_map(|it| GroupId::new(it.id)).collect();
    let observation = handle.internal().observe_some(ids).await.ok_or_else(ApiError::ending)?;
    let conditions = handle.internal().conditions();
    let tenants =
        handle.internal().surveys().tenant_facts(None).await.map_err(|_| ApiError::ending())?;
    let default = match conditions.default_group() {
        Some(group) => handle.group(group).await,
        None => None,
    };

    let (mut all, id) = (Registry::default(), observation.status.node);
    // What /proc says comes from memory.
    Process::read().iter().for_each(|process| node::of_process(&mut all, process));
    if let Some(meter) = &meter {
        etcd::server(&mut all, meter, &observation);
        etcd::calls(&mut all, meter);
        let summary = default.as_ref().and_then(|it| summaries.iter().find(|of| of.id == it.id));
        etcd::size(&mut all, meter, &observation, summary);
        default.iter().for_each(|group| etcd::member(&mut all, group, &conditions));
    }
    let registry = all.sub_registry_with_prefix("roadstead");
    node::node(registry, &observation);
    node::identity(registry, id, &report);
    node::alarms(registry, &observation.status);
    node::troubles(registry, &conditions);
    node::peers(registry, &observation);
    cluster::register(registry, latest.as_deref());
    transfers::register(registry, &observation.status.transfers, room);
    node::storage(registry, &observation.storage);
    groups::totals(registry, id, &summaries, chosen.len());
    groups::statuses(registry, &observation.groups, chosen.len() == summaries.len());
    groups::loads(registry, &chosen);
    tenants::usage(registry, &handle, &tenants, tenant_room);
    tenants::verdict(registry, latest.as_deref(), tenant_room);
    if let Some(age) = handle.internal().backups().backup_age() {
        let help =
            "Age of the newest restorable time of the group whose archive is furthest behind";
        one(registry, Kind::Gauge, "backup_age_seconds", help, age.as_secs_f64());
    }
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &all)
        .map_err(|error| ApiError::new(ErrorCode::Internal, error.to_string()))?;
    let format = Format::accepted(&headers);
    Ok((
        [(header::CONTENT_TYPE, format.content_type()), (header::VARY, "Accept")],
        format.convert(text),
    ))
}

/// How many groups or tenants a query asks for. Scrapers may add parameters of their own.
fn room(query: &Parameters, of: &str) -> Result<usize, ApiError> {
    match query.value(of) {
        None => Ok(groups::GROUPS_MAX),
        Some("all") => Ok(usize::MAX),
        Some(count) => count.parse().map_err(|_| {
            ApiError::new(
                ErrorCode::BadRequest,
                format!("{of}={count:?} is not a valid number of {of}"),
            )
            .with_hint("for example /metrics?groups=100, /metrics?groups=all, or ?tenants=all")
        }),
    }
}

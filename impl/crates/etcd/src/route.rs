//! `GET /v1/route` and `/v1/routes`: tell group-aware clients which groups keys are routed to.

use super::{Etcd, keyspace::NoGroup, routed::SHORT_WAIT};
use axum::{
    Json,
    extract::{RawQuery, State},
};
use bytes::Bytes;
use roadstead_base::{
    api_types::{ErrorCode, Routed, RoutedPart, RoutedParts},
    hex,
};
use roadstead_http::error::ApiError;

/// `GET /v1/route`.
pub(super) async fn route(
    State(etcd): State<Etcd>,
    RawQuery(query): RawQuery,
) -> Result<Json<Routed>, ApiError> {
    let ranges = ranges(query.as_deref().unwrap_or_default()).ok_or_else(malformed)?;
    undisputed(&etcd, &ranges).await?;
    match etcd.0.keyspace.group_of(ranges.iter().map(|(key, end)| (key, end))) {
        Ok(group) => Ok(Json(Routed { group: group.get() })),
        Err(NoGroup::Spans { first, first_group, second, second_group }) => {
            let error = format!(
                "the request spans group {first_group} ({first}) and group {second_group} \
                 ({second})"
            );
            Err(ApiError::new(ErrorCode::BadRequest, error).with_hint(
                "send a separate request to each group, or name the group for the whole request \
                 (`roadstead kv`: --group)",
            ))
        }
        Err(NoGroup::Unrouted(_) | NoGroup::NoDefault) => {
            let error =
                ApiError::new(ErrorCode::NoSuchGroup, "no group is configured for the request");
            Err(error.with_hint(
                "specify a group, set default_group under [etcd] in the nodes' configuration, or \
                 add a [[route]]",
            ))
        }
    }
}

/// `GET /v1/routes`.
pub(super) async fn routes(
    State(etcd): State<Etcd>,
    RawQuery(query): RawQuery,
) -> Result<Json<RoutedParts>, ApiError> {
    let ranges = ranges(query.as_deref().unwrap_or_default()).ok_or_else(malformed)?;
    let [(key, range_end)] = &ranges[..] else {
        let error = ApiError::new(ErrorCode::BadRequest, "specify exactly one key range");
        return Err(error.with_hint("for all keys: /v1/routes?range=00,00"));
    };
    undisputed(&etcd, &ranges).await?;
    let segments = Vec::from_iter(etcd.0.keyspace.segments_of(key, range_end));
    let ends = segments.iter().skip(1).map(|(start, _)| *start).chain([range_end]);
    let parts = segments.iter().zip(ends).map(|((start, group), end)| {
        RoutedPart::new(hex::encode(start), hex::encode(end), group.map(|group| group.get()))
    });
    Ok(Json(parts.collect()))
}

/// A new node that has not heard its cluster answers late, so clients take another node's response.
async fn undisputed(etcd: &Etcd, ranges: &[(Bytes, Bytes)]) -> Result<(), ApiError> {
    let ranges = Vec::from_iter(ranges.iter().map(|(key, end)| (key, end)));
    let settled = etcd.0.settled(&ranges, SHORT_WAIT).await;
    settled.map(drop).map_err(|why| ApiError::new(ErrorCode::Unavailable, why))
}

fn malformed() -> ApiError {
    let error = ApiError::new(
        ErrorCode::BadRequest,
        "invalid range: expected KEY or KEY,RANGE_END in hexadecimal",
    );
    error.with_hint("for example ?range=61,62")
}

fn ranges(query: &str) -> Option<Vec<(Bytes, Bytes)>> {
    let parts = query.split('&').filter(|part| !part.is_empty());
    parts
        .map(|part| {
            let (key, end) = part
                .strip_prefix("range=")
                .map(|range| range.split_once(',').unwrap_or((range, "")))?;
            Some((hex::decode(key)?, hex::decode(end)?))
        })
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn ranges_are_read_from_the_query() {
        let range = |key: &'static [u8], end: &'static [u8]| {
            (Bytes::from_static(key), Bytes::from_static(end))
        };
        assert_eq!(ranges(""), Some(vec![]));
        assert_eq!(
            ranges("range=61&range=2fFf,00"),
            Some(vec![range(b"a", b""), range(b"/\xff", b"\0")])
        );
        for malformed in ["range=6", "range=6x", "range=61,6", "key=61", "range=é"] {
            assert_eq!(ranges(malformed), None, "{malformed}");
        }
    }
}

//! The routes that save a group, and begin its restore.

use super::{
    audit::DryRun,
    error::ApiError,
    routes::{Admin, group_id},
};
use axum::{
    Extension, Json,
    body::Body,
    extract::{Path, RawQuery, State, rejection::JsonRejection},
    http::header,
    response::IntoResponse,
};
use bytes::Bytes;
use roadstead_backup::{Fault, Target, file::Writer};
use roadstead_base::{
    api_types::ErrorCode,
    env::{Worker, worker},
    restore::{Asked, Reached},
};
use roadstead_node::{GroupError, Restoring};
use roadstead_rt::time::Instant;
use roadstead_spec::wire::body::Consistency;
use std::{convert::Infallible, io, time::Duration};
use tokio::sync::mpsc::{self, error::TrySendError};

/// Records that wait for the client.
const RECORDS_MAX: usize = 4;
/// A client that reads nothing for so long loses its view.
const STALL_MAX: Duration = Duration::from_secs(60);
const LOOK_AGAIN: Duration = Duration::from_millis(2);

/// Answers with a whole backup of one group.
pub(super) async fn save(
    State(admin): State<Admin>,
    Path(id): Path<String>,
    RawQuery(query): RawQuery,
) -> Result<impl IntoResponse, ApiError> {
    let consistency = match query.as_deref().unwrap_or_default() {
        "" | "consistency=linearizable" => Consistency::Linearizable,
        "consistency=stale" => Consistency::Stale,
        _ => {
            return Err(ApiError::new(
                ErrorCode::BadRequest,
                "the only parameter is consistency=stale",
            ));
        }
    };
    let group = group_id(&id)?;
    admin.handle.group(group).await.ok_or(GroupError::NoSuchGroup(group))?;
    let saving = admin.handle.save(group, consistency).await.map_err(error)?;
    let (sender, mut records) = mpsc::channel(RECORDS_MAX);
    // After an error the backup lacks its end, by which the client knows.
    let write = move || {
        roadstead_node::lower_priority();
        let mut writer = Writer::new(Answering(sender))?;
        saving.write_to(&mut writer)?;
        writer.finish().map(drop)
    };
    let spawned = Worker::spawn("backup", || drop(write()));
    spawned.map_err(|error| ApiError::new(ErrorCode::Busy, format!("no thread: {error}")))?;
    let records = futures_util::stream::poll_fn(move |cx| {
        records.poll_recv(cx).map(|it| it.map(Ok::<_, Infallible>))
    });
    Ok(([(header::CONTENT_TYPE, "application/octet-stream")], Body::from_stream(records)))
}

/// The body of the answer, for a thread that may block.
struct Answering(mpsc::Sender<Bytes>);

impl io::Write for Answering {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let begun = Instant::now();
        loop {
            match self.0.try_reserve() {
                Ok(room) => break room.send(Bytes::copy_from_slice(bytes)),
                Err(TrySendError::Full(())) if begun.elapsed() < STALL_MAX => {
                    worker::sleep(LOOK_AGAIN)
                }
                Err(_) => return Err(io::ErrorKind::BrokenPipe.into()),
            }
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

pub(super) async fn restore(
    State(admin): State<Admin>,
    Path(id): Path<String>,
    asked: Result<Json<Asked>, JsonRejection>,
) -> Result<impl IntoResponse, ApiError> {
    let Json(Asked { service, begin, check_only }) =
        asked.map_err(|rejection| ApiError::new(ErrorCode::BadRequest, rejection.body_text()))?;
    let group = Restoring { handle: admin.handle, group: group_id(&id)?, service };
    let progress = if check_only { group.check(&begin).await } else { group.begin(&begin).await };
    Ok((
        check_only.then_some(Extension(DryRun)),
        Json(Reached { progress: progress.map_err(error)? }),
    ))
}

fn error(fault: Fault) -> ApiError {
    match fault {
        Fault::Transient(why) => ApiError::new(ErrorCode::Unavailable, why),
        Fault::Final(why) => ApiError::new(ErrorCode::BadRequest, why),
        Fault::Unsupported(why) => ApiError::new(ErrorCode::Forbidden, why),
    }
}

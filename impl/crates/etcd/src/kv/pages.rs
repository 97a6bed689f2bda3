//! `RangeStream`: reads a range page by page at one revision, each page when the client has taken
//! the one before. Source: etcd's `rangeStream` and `checkRangeStreamRequest`.

use super::work::Work;
use crate::{
    answer,
    asked::Asked,
    error::{self, Cause},
    groups::{Answered, Groups},
    translate,
};
use futures_util::stream;
use prost_reflect::prost::Message;
use roadstead_env::batch_size;
use roadstead_kv::{self as kv, KvError, RangeRequest, Request, SortOrder, SortTarget};
use roadstead_proto::{etcdserverpb as pb, mvccpb::KeyValue};
use roadstead_spec::GroupId;
use std::{sync::Arc, vec};
use tonic::{Code, Status, codegen::BoxStream};

/// Keys of the first page, while nothing is known of their size.
const FIRST_PAGE_KEYS: usize = 10;
/// Bytes that a page should have. The store counts the rest of the range for each page, so they
/// should be few.
const PAGE_BYTES: usize = 4 << 20;
/// Memory of a key beside its bytes and those of its value.
const KEY_BYTES: usize = 128;
/// How many times as many keys a page may have as the one before, whose sizes say only so much.
const GROWTH: usize = 4;
/// Bytes of a message, unless one key has more. Clients take 4 MiB by default.
const CHUNK_BYTES: usize = 1 << 20;

/// The answer to a request.
pub(super) async fn stream(
    groups: Arc<Groups>,
    asked: Asked,
    request: pb::RangeRequest,
) -> Result<BoxStream<pb::RangeStreamResponse>, Status> {
    let (group, serializable) = (groups.admitted_group(&asked)?, request.serializable);
    let rest = streamable(translate::range(request)?)?;
    let pages = Pages {
        groups,
        asked,
        group,
        serializable,
        // An order by anything but the key shows only in the whole.
        keys: if rest.sort_target == SortTarget::Key {
            batch_size(1, FIRST_PAGE_KEYS)
        } else {
            usize::MAX
        },
        rest: Some(rest),
        summary: None,
        unsent: vec::IntoIter::default(),
        held: None,
    };
    Ok(Box::pin(stream::try_unfold(pages, |mut pages| async move {
        let next = pages.next().await?;
        Ok::<_, Status>(
            next.map(|chunk| (pb::RangeStreamResponse { range_response: Some(chunk) }, pages)),
        )
    })))
}

/// Refuses what etcd refuses.
fn streamable(request: RangeRequest) -> Result<RangeRequest, Status> {
    if request.key.is_empty() {
        return Err(error::of_service(KvError::EmptyKey));
    }
    let order = (request.sort_order, request.sort_target);
    if !matches!(order, (SortOrder::None, _) | (SortOrder::Ascend, SortTarget::Key)) {
        return Err(Status::unimplemented("RangeStream does not support custom sort orders"));
    }
    let filters = [
        request.min_mod_revision,
        request.max_mod_revision,
        request.min_create_revision,
        request.max_create_revision,
    ];
    if filters != [0; 4] {
        return Err(Status::unimplemented("RangeStream does not support revision filters"));
    }
    // With an order that is named, the store would load all keys before it applies the limit.
    Ok(RangeRequest { sort_order: SortOrder::None, ..request })
}

struct Pages {
    groups: Arc<Groups>,
    asked: Asked,
    group: GroupId,
    serializable: bool,
    /// What is still to be read.
    rest: Option<RangeRequest>,
    /// Keys of the next page.
    keys: usize,
    /// What the last message says of the whole range; known from the first page on.
    summary: Option<pb::RangeResponse>,
    unsent: vec::IntoIter<KeyValue>,
    /// Keeps the memory of the page charged.
    held: Option<Answered>,
}

impl Pages {
    /// The next message; `None` behind the last.
    async fn next(&mut self) -> Result<Option<pb::RangeResponse>, Status> {
        if self.unsent.as_slice().is_empty() {
            self.held = None;
            let Some(rest) = self.rest.take() else { return Ok(None) };
            self.read(rest).await?;
        }
        let mut bytes = 0;
        let fitting = self.unsent.as_slice().iter().take_while(|kv| {
            bytes += kv.encoded_len();
            bytes <= batch_size(128, CHUNK_BYTES)
        });
        let count = fitting.count().max(1);
        let kvs = self.unsent.by_ref().take(count).collect();
        let is_last = self.unsent.as_slice().is_empty() && self.rest.is_none();
        let summary = self.summary.take_if(|_| is_last).unwrap_or_default();
        Ok(Some(pb::RangeResponse { kvs, ..summary }))
    }

    /// Reads the first page of `rest`, and notes what is left behind it.
    async fn read(&mut self, rest: RangeRequest) -> Result<(), Status> {
        self.groups.replicas().admit(&self.asked, self.group)?;
        let (answered, page) = loop {
            match self.ask(&rest).await {
                // Values may be far larger than those before them.
                Err(why) if why.code() == Code::ResourceExhausted && self.can_shrink(&rest) => {
                    self.keys = self.keys.div_ceil(GROWTH);
                }
                // Another member served an earlier page, and this one lacks its revision.
                Err(why) if self.serializable && self.is_behind_first_page(&why) => {
                    self.serializable = false;
                }
                outcome => break outcome?,
            }
        };
        let pb::RangeResponse { header, kvs, more, count } = page;
        let summary = self.summary.get_or_insert(pb::RangeResponse {
            header,
            count,
            ..pb::RangeResponse::default()
        });
        summary.more = more;
        let read = kvs.len() as i64;
        if let Some(last) = kvs.last().filter(|_| more && read != rest.limit) {
            let newest = summary.header.map_or(0, |header| header.revision);
            self.rest = Some(RangeRequest {
                key: [&last.key[..], &[0]].concat().into(),
                limit: (rest.limit.max(0) - read).max(0),
                revision: if rest.revision > 0 { rest.revision } else { newest },
                ..rest
            });
            let each = KEY_BYTES + answered.bytes.len() / kvs.len();
            self.keys = (batch_size(256, PAGE_BYTES) / each).clamp(1, GROWTH * kvs.len());
        }
        (self.unsent, self.held) = (kvs.into_iter(), Some(answered));
        Ok(())
    }

    fn is_behind_first_page(&self, why: &Status) -> bool {
        self.summary.is_some() && Cause::of(why) == Some(Cause::Service(KvError::FutureRevision))
    }

    fn can_shrink(&self, rest: &RangeRequest) -> bool {
        self.keys > 1 && rest.sort_target == SortTarget::Key
    }

    async fn ask(&self, rest: &RangeRequest) -> Result<(Answered, pb::RangeResponse), Status> {
        let keys = i64::try_from(self.keys).unwrap_or(i64::MAX);
        let limit = if rest.limit > 0 { keys.min(rest.limit) } else { keys };
        let request = Request::Range(RangeRequest { limit, ..rest.clone() });
        let mut asked = self.asked.clone();
        if let Some(connection) = asked.connection.as_mut().filter(|_| self.can_shrink(rest)) {
            connection.answer_bytes_max = GROWTH * PAGE_BYTES;
        }
        let work = Work::begin(&self.groups, &asked, self.group, &request).await?;
        let answered = self.groups.query(&asked, self.group, &request, self.serializable).await;
        work.finish(answered, |it, response| match response {
            kv::Response::Range(range) => Some(answer::range(it.from, range, &it.bytes)),
            _ => None,
        })
        .await
    }
}

//! Encodes watch events once, for reuse in the responses of all watches that send them.

use super::super::error;
use bytes::{BufMut, Bytes, BytesMut};
use prost_reflect::prost::Message;
use roadstead_env::batch_size;
use roadstead_proto::{
    etcdserverpb as pb,
    mvccpb::{Event, event::EventType},
};
use tonic::{
    Status,
    codec::{DecodeBuf, Decoder},
};

/// The field `events` of a `WatchResponse`: number 11, with a length.
const EVENTS_TAG: u8 = 11 << 3 | 2;

/// Whole revisions of changes as events.
#[derive(Debug)]
pub(super) struct Events {
    marks: Vec<Mark>,
    /// One after the other, without and with what was there before; the latter if it was asked for.
    plain: Bytes,
    with_previous: Option<Bytes>,
}

/// What decides whether a watch wants an event, and where the event ends.
#[derive(Debug)]
pub(super) struct Mark {
    pub(super) key: Bytes,
    pub(super) revision: i64,
    pub(super) is_deletion: bool,
    plain_end: usize,
    with_previous_end: usize,
}

impl Events {
    pub(super) fn new(events: impl Iterator<Item = Event>, with_previous: bool) -> Self {
        let (mut plain, mut previous, mut marks) = (BytesMut::new(), BytesMut::new(), Vec::new());
        for mut event in events {
            if with_previous {
                add(&mut previous, &event);
                event.prev_kv = None;
            }
            add(&mut plain, &event);
            let (is_deletion, kv) =
                (event.r#type == EventType::Delete as i32, event.kv.unwrap_or_default());
            marks.push(Mark {
                key: kv.key,
                revision: kv.mod_revision,
                is_deletion,
                plain_end: plain.len(),
                with_previous_end: previous.len(),
            });
        }
        let with_previous = with_previous.then(|| previous.freeze());
        Self { marks, plain: plain.freeze(), with_previous }
    }

    pub(super) fn marks(&self) -> &[Mark] {
        &self.marks
    }

    pub(super) fn has_previous(&self) -> bool {
        self.with_previous.is_some()
    }

    /// Memory that it takes.
    pub(super) fn bytes(&self) -> usize {
        let previous = self.with_previous.as_ref().map_or(0, Bytes::len);
        // The keys of the marks keep the store's answer, which is as large again.
        2 * (self.plain.len() + previous) + self.marks.capacity() * size_of::<Mark>()
    }

    /// The events that are wanted, in parts that fit a message where that is possible.
    pub(super) fn select(
        &self,
        with_previous: bool,
        wants: impl Fn(&Mark) -> bool,
        parts: &mut Vec<Bytes>,
    ) {
        let previous = self.with_previous.as_ref().filter(|_| with_previous);
        let buffer = previous.unwrap_or(&self.plain);
        let part_max = batch_size(32, error::MESSAGE_BYTES_MAX);
        let (mut start, mut part) = (0, 0..0);
        for mark in &self.marks {
            let end = if previous.is_some() { mark.with_previous_end } else { mark.plain_end };
            let is_wanted = wants(mark);
            if !part.is_empty() && (!is_wanted || end - part.start > part_max) {
                parts.push(buffer.slice(part.clone()));
                part = end..end;
            }
            if is_wanted {
                part = if part.is_empty() { start..end } else { part.start..end };
            }
            start = end;
        }
        if !part.is_empty() {
            parts.push(buffer.slice(part));
        }
    }
}

fn add(buffer: &mut BytesMut, event: &Event) {
    buffer.put_u8(EVENTS_TAG);
    // A buffer that grows takes everything.
    let _ = event.encode_length_delimited(buffer);
}

/// Reads requests.
pub(super) struct Requests;

impl Decoder for Requests {
    type Item = pb::WatchRequest;
    type Error = Status;

    fn decode(&mut self, buffer: &mut DecodeBuf<'_>) -> Result<Option<pb::WatchRequest>, Status> {
        let decoded = pb::WatchRequest::decode(buffer);
        decoded.map(Some).map_err(|error| Status::internal(error.to_string()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use roadstead_proto::mvccpb::KeyValue;

    fn event(number: i64) -> Event {
        let kv = |version| KeyValue {
            key: format!("k{number}").into(),
            mod_revision: number,
            version,
            ..Default::default()
        };
        Event { r#type: (number % 2) as i32, kv: Some(kv(2)), prev_kv: Some(kv(1)) }
    }

    /// Goal: what is sent is what the protocol's own encoding would be.
    #[test]
    fn parts_are_parts_of_a_response() {
        let events = Events::new((1..9).map(event), true);
        for with_previous in [false, true] {
            let mut parts = Vec::new();
            events.select(
                with_previous,
                |mark| mark.revision != 3 && mark.revision < 7,
                &mut parts,
            );
            assert_eq!(parts.len(), 2, "what follows each other is one part");
            let found = pb::WatchResponse::decode(&parts.concat()[..]).unwrap().events;
            let expected = [1, 2, 4, 5, 6]
                .map(event)
                .map(|event| Event { prev_kv: event.prev_kv.filter(|_| with_previous), ..event });
            assert_eq!(found, expected);
        }
    }
}

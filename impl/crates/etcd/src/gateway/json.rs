//! Keeps large JSON texts from being in memory as trees, which take up to a hundred times as much.

use crate::protobuf;
use prost_reflect::{DynamicMessage, Kind, MessageDescriptor, SerializeOptions};
use roadstead_env::batch_size;
use serde_json::Value;
use std::{collections::BTreeMap, io::Write};
use tonic::codegen::StdError;

/// A message up to this size is converted as a whole.
const WHOLE_BYTES: usize = 64 << 10;

/// Appends an encoded message as JSON. The messages nested in a large one are converted one by one.
pub(super) fn write(
    out: &mut Vec<u8>,
    of: &MessageDescriptor,
    message: &[u8],
) -> Result<(), StdError> {
    if message.len() <= batch_size(16, WHOLE_BYTES) {
        return Ok(serde_json::to_writer(out, &tree(of, message)?)?);
    }
    let (mut scalars, mut nested) = (Vec::new(), BTreeMap::new());
    for found in protobuf::fields(message) {
        match of.get_field(found.number).map(|field| (field.kind(), field)) {
            Some((Kind::Message(inner), field)) => {
                drop(nested.insert(found.number, (field, inner)))
            }
            _ => scalars.extend_from_slice(found.encoded),
        }
    }
    serde_json::to_writer(&mut *out, &tree(of, &scalars)?)?;
    out.pop(); // reopens the object
    for (number, (field, inner)) in nested {
        separate(out);
        write!(out, "\"{}\":", field.name())?;
        out.extend(field.is_list().then_some(b'['));
        for item in protobuf::fields(message).filter(|it| it.number == number) {
            separate(out);
            write(out, &inner, item.content)?;
        }
        out.extend(field.is_list().then_some(b']'));
    }
    out.push(b'}');
    Ok(())
}

fn separate(out: &mut Vec<u8>) {
    if !matches!(out.last(), Some(b'{' | b'[' | b':')) {
        out.push(b',');
    }
}

fn tree(of: &MessageDescriptor, message: &[u8]) -> Result<Value, StdError> {
    const OPTIONS: SerializeOptions = SerializeOptions::new().use_proto_field_name(true);
    let message = DynamicMessage::decode(of.clone(), message)?;
    Ok(message.serialize_with_options(serde_json::value::Serializer, &OPTIONS)?)
}

/// About how many values the largest of the JSON texts in `body` has.
pub(super) fn most_values(body: &[u8]) -> usize {
    let (mut most, mut values, mut depth, mut in_string) = (0, 0, 0_usize, false);
    let mut bytes = body.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'"' => in_string = !in_string,
            b'\\' => _ = bytes.next(),
            _ if in_string => continue,
            b'{' | b'[' => (values, depth) = (if depth == 0 { 1 } else { values + 1 }, depth + 1),
            b'}' | b']' => depth = depth.saturating_sub(1),
            b',' => values += 1,
            _ => {}
        }
        most = values.max(most);
    }
    most
}

#[cfg(test)]
mod tests {
    use super::*;
    use prost_reflect::prost::Message;
    use roadstead_proto::{etcdserverpb as pb, mvccpb::KeyValue};

    #[test]
    fn a_large_message_has_the_same_json_in_pieces() {
        let kv =
            |bytes| KeyValue { value: vec![7; bytes].into(), version: 2, ..Default::default() };
        let (header, kvs) = (Some(Default::default()), vec![kv(0), kv(2 * WHOLE_BYTES), kv(1)]);
        let range = pb::RangeResponse { header, kvs, more: true, count: 3 };
        let response = Some(pb::response_op::Response::ResponseRange(range));
        let responses = vec![pb::ResponseOp { response }; 2];
        let message = pb::TxnResponse { header, succeeded: false, responses }.encode_to_vec();
        let (of, mut text) = (crate::gateway::method("kv/txn").unwrap().output(), Vec::new());
        write(&mut text, &of, &message).unwrap();
        assert_eq!(serde_json::from_slice::<Value>(&text).unwrap(), tree(&of, &message).unwrap());
    }

    #[test]
    fn values_are_counted_per_text_and_not_in_strings() {
        assert_eq!(most_values(br#"{"a":"\",,,}"} {"a":[1,2,3]} {"b":1}"#), 4);
    }
}

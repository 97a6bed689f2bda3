//! As much of a name server as faults need (RFC 1035 §4.1).

use std::net::Ipv4Addr;

const HEADER_BYTES: usize = 12;

/// The answer to a query. `address` is given the name, with dots; it has no other record than that
/// address. `None`: there is no answer, because `address` has none or the query is cut short.
pub fn answer(query: &[u8], address: impl FnOnce(&str) -> Option<Ipv4Addr>) -> Option<Vec<u8>> {
    let (mut labels, mut at) = (Vec::new(), HEADER_BYTES);
    while let length @ 1.. = usize::from(*query.get(at)?) {
        labels.push(str::from_utf8(query.get(at + 1..at + 1 + length)?).ok()?);
        at += 1 + length;
    }
    // Behind the name's end: type and class.
    let question = query.get(HEADER_BYTES..at + 5)?;
    let is_v4 = query[at + 1..at + 3] == [0, 1];
    let address = address(&labels.join("."))?;
    let mut answer =
        [&query[..2], &[0x81, 0x80, 0, 1, 0, u8::from(is_v4), 0, 0, 0, 0], question].concat();
    if is_v4 {
        // The name of the question, A, IN, five seconds, four bytes.
        answer.extend([0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 5, 0, 4]);
        answer.extend(address.octets());
    }
    Some(answer)
}

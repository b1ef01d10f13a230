//! Mutates a protobuf message without its schema. Changing bytes alone would mostly break the nested lengths.

use fastrand::Rng;
use prost::encoding::{decode_varint, encode_varint};

#[derive(Clone)]
enum Value {
    Varint(u64),
    Bytes(Vec<u8>),
}

/// Changes, adds, moves or removes one field at any depth. `mutate_bytes` gets the values that are not messages, and
/// sometimes one that is.
pub fn mutate(
    message: &mut Vec<u8>,
    random: &mut Rng,
    mutate_bytes: &mut dyn FnMut(&mut Vec<u8>, &mut Rng),
) {
    let fields = decode(message).filter(|fields| !fields.is_empty() && random.u8(..16) != 0);
    let Some(mut fields) = fields else {
        return mutate_bytes(message, random);
    };
    let (at, other) = (random.usize(..fields.len()), random.usize(..fields.len()));
    match (random.u8(..20), &mut fields[at].1) {
        (0, _) => drop(fields.remove(at)),
        (1, _) => fields.insert(other, fields[at].clone()),
        (2, _) => fields.swap(at, other),
        (3, _) => fields[at].0 = random.u64(1..16),
        (4, _) => fields.push((random.u64(1..16), Value::Varint(number(0, random)))),
        (_, Value::Varint(value)) => *value = number(*value, random),
        (_, Value::Bytes(bytes)) => mutate(bytes, random, mutate_bytes),
    }
    message.clear();
    for (tag, value) in fields {
        match value {
            Value::Varint(value) => {
                encode_varint(tag << 3, message);
                encode_varint(value, message);
            }
            Value::Bytes(bytes) => {
                encode_varint(tag << 3 | 2, message);
                encode_varint(bytes.len() as u64, message);
                message.extend(bytes);
            }
        }
    }
}

/// A number near the old one or near the limit of an integer type, or a random one of any magnitude.
fn number(old: u64, random: &mut Rng) -> u64 {
    let any = random.u64(..) >> random.u8(..64);
    let near = [old, old, 0, 1 << 31, 1 << 32, 1 << 63, any][random.usize(..7)];
    near.wrapping_add_signed(random.i64(-2..=2))
}

/// The tags and values of a message that has only varints and length-delimited fields.
fn decode(mut rest: &[u8]) -> Option<Vec<(u64, Value)>> {
    let mut fields = Vec::new();
    while !rest.is_empty() {
        let key = decode_varint(&mut rest).ok()?;
        let number = decode_varint(&mut rest).ok()?;
        let value = match key & 7 {
            0 if key >> 3 != 0 => Value::Varint(number),
            2 => Value::Bytes(rest.split_off(..usize::try_from(number).ok()?)?.to_vec()),
            _ => return None,
        };
        fields.push((key >> 3, value));
    }
    Some(fields)
}

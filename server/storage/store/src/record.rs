//! One row of history: a put or a tombstone, in a compact encoding of our own.
//!
//! Layout: kind (1 byte: 0 put, 1 tombstone), then for a put the varints create revision,
//! version and lease; then the key's length as a varint, the key, and for a put the value to the
//! end of the row. Varints are LEB128. On disk: kinds are never reused.
//!
//! A put with Consul's attributes has them in front: kind 2, their length as a varint, and their protobuf message.

use bytes::{BufMut, Bytes};
use prost::Message as _;
use prost::encoding::{decode_varint, encode_varint, encoded_len_varint};
use quorate_proto::mvccpb::{ConsulAttributes, KeyValue};

use crate::error::StoreFault;
use crate::revision::Revision;

const PUT: u8 = 0;
const TOMBSTONE: u8 = 1;
const ATTRIBUTES: u8 = 2;

/// Adds Consul's attributes to the row of a put.
pub(crate) fn add_attributes(row: &mut Vec<u8>, attributes: Option<&ConsulAttributes>) {
    if let Some(attributes) = attributes {
        *row = [
            &[ATTRIBUTES][..],
            &attributes.encode_length_delimited_to_vec(),
            &row[..],
        ]
        .concat();
    }
}

/// Consul's attributes in a row that [decodes](Record::decode).
pub(crate) fn attributes(row: &[u8]) -> Option<Box<ConsulAttributes>> {
    let rest = row.strip_prefix(&[ATTRIBUTES])?;
    ConsulAttributes::decode_length_delimited(rest)
        .ok()
        .map(Box::new)
}

/// A row, borrowed from wherever it lies. A tombstone has only its key; the other fields are empty or 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Record<'a> {
    pub(crate) key: &'a [u8],
    pub(crate) value: &'a [u8],
    pub(crate) create_revision: i64,
    pub(crate) version: i64,
    pub(crate) lease: i64,
    pub(crate) is_tombstone: bool,
}

impl<'a> Record<'a> {
    pub(crate) fn tombstone(key: &'a [u8]) -> Self {
        Self {
            key,
            is_tombstone: true,
            ..Self::default()
        }
    }

    /// The put that stores `kv`.
    pub(crate) fn put(kv: &'a KeyValue) -> Self {
        Self {
            key: &kv.key,
            value: &kv.value,
            create_revision: kv.create_revision,
            version: kv.version,
            lease: kv.lease,
            is_tombstone: false,
        }
    }

    /// The same, as if its value were empty.
    pub(crate) fn without_value(self) -> Self {
        Self { value: b"", ..self }
    }

    /// Writes the row into `row`, replacing what it holds.
    pub(crate) fn encode(&self, row: &mut Vec<u8>) {
        row.clear();
        let Self { key, value, .. } = *self;
        if self.is_tombstone {
            row.put_u8(TOMBSTONE);
        } else {
            let numbers = [self.create_revision, self.version, self.lease].map(i64::cast_unsigned);
            let number_bytes: usize = numbers.map(encoded_len_varint).iter().sum();
            let key_bytes = encoded_len_varint(key.len() as u64) + key.len();
            row.reserve(1 + number_bytes + key_bytes + value.len());
            row.put_u8(PUT);
            for number in numbers {
                encode_varint(number, row);
            }
        }
        encode_varint(key.len() as u64, row);
        row.put_slice(key);
        row.put_slice(value);
    }

    /// Reads a row; anything [`Self::encode`] would not write is damage.
    pub(crate) fn decode(row: &'a [u8]) -> Result<Self, StoreFault> {
        Self::parse(row).ok_or_else(|| {
            StoreFault::damaged(format!("cannot decode a row of {} bytes", row.len()))
        })
    }

    fn parse(row: &'a [u8]) -> Option<Self> {
        let (&kind, mut rest) = row.split_first()?;
        match kind {
            PUT => {
                let create_revision = decode_varint(&mut rest).ok()?.cast_signed();
                let version = decode_varint(&mut rest).ok()?.cast_signed();
                let lease = decode_varint(&mut rest).ok()?.cast_signed();
                let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
                let (key, value) = rest.split_at_checked(length)?;
                Some(Self {
                    key,
                    value,
                    create_revision,
                    version,
                    lease,
                    is_tombstone: false,
                })
            }
            ATTRIBUTES => {
                ConsulAttributes::decode_length_delimited(&mut rest).ok()?;
                rest.starts_with(&[PUT]).then(|| Self::parse(rest))?
            }
            TOMBSTONE => {
                let length = usize::try_from(decode_varint(&mut rest).ok()?).ok()?;
                (rest.len() == length).then_some(Self::tombstone(rest))
            }
            _ => None,
        }
    }

    /// The row as the wire has it, without its [`attributes`]; key and value share one copy.
    pub(crate) fn to_key_value(self, revision: Revision) -> KeyValue {
        self.to_key_value_in(revision, |key, value| [key, value].concat().into())
    }

    /// As [`to_key_value`](Self::to_key_value). `join` returns a put's key followed by its value.
    pub(crate) fn to_key_value_in(
        self,
        revision: Revision,
        join: impl FnOnce(&[u8], &[u8]) -> Bytes,
    ) -> KeyValue {
        let (key, value) = if self.is_tombstone {
            (Bytes::copy_from_slice(self.key), Bytes::new())
        } else {
            let both = join(self.key, self.value);
            (both.slice(..self.key.len()), both.slice(self.key.len()..))
        };
        KeyValue {
            key,
            value,
            create_revision: self.create_revision,
            mod_revision: revision.main,
            version: self.version,
            lease: self.lease,
            consul: None,
        }
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    proptest! {
        #[test]
        fn rows_read_back(
            key in prop::collection::vec(any::<u8>(), 0..40),
            value in prop::collection::vec(any::<u8>(), 0..300),
            create_revision in any::<i64>(), version in any::<i64>(), lease in any::<i64>(),
        ) {
            let put = Record { key: &key, value: &value, create_revision, version, lease, is_tombstone: false };
            let mut row = Vec::new();
            put.encode(&mut row);
            prop_assert_eq!(Record::decode(&row).unwrap(), put);
            prop_assert_eq!(attributes(&row), None);
            let consul = ConsulAttributes { flags: lease.cast_unsigned(), ..ConsulAttributes::default() };
            add_attributes(&mut row, Some(&consul));
            prop_assert_eq!(Record::decode(&row).unwrap(), put);
            prop_assert_eq!(attributes(&row), Some(Box::new(consul)));
            let tombstone = Record::tombstone(&key);
            tombstone.encode(&mut row);
            prop_assert_eq!(Record::decode(&row).unwrap(), tombstone);
        }

        #[test]
        fn garbage_is_refused_or_read_but_never_panics(
            row in prop::collection::vec(any::<u8>(), 0..64)
        ) {
            let _ = Record::decode(&row);
        }
    }

    #[test]
    fn a_truncated_row_is_damage() {
        let mut row = Vec::new();
        Record {
            key: b"a long key",
            value: b"",
            create_revision: 300,
            version: 1,
            lease: 0,
            is_tombstone: false,
        }
        .encode(&mut row);
        for length in 0..row.len() {
            assert!(Record::decode(&row[..length]).is_err(), "{length}");
        }
        assert!(Record::decode(&[9, 0]).is_err());
    }
}

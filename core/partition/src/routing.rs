//! The worker that gets the calls for a key. Workers state their partitions in their instances' metadata, so callers
//! need only the registry and its caches.
//!
//! The value is `COUNT;TOKEN;OWNED;AWAITED`, and readers ignore further fields. Both lists are base64 without padding.
//! With a count, a list is a bitmap whose first byte's lowest bit is partition 0. With names, `COUNT` is 0, and a list
//! has the low 48 bits of each name's hash, little-endian. This format and the hash are stored: they never change.

use std::collections::HashMap;

use base64::Engine;
use base64::engine::general_purpose::STANDARD_NO_PAD as BASE64;
use xxhash_rust::xxh3::xxh3_64;

use crate::{MAX_COUNT, Share};

/// The metadata key.
pub const METADATA: &str = "quorate.partitions";
/// The most names that one instance states, so that they fit into its metadata.
pub const MAX_STATED_NAMES: usize = 700;
const NAME_HASH_BYTES: usize = 6;

/// The hash of a key, as a pick has it.
#[must_use]
pub fn hash(key: &[u8]) -> u64 {
    xxh3_64(key)
}

/// The partition of a hash among `count`.
#[must_use]
pub fn index(hash: u64, count: u32) -> u32 {
    (hash % u64::from(count.max(1))) as u32
}

/// The longest value that a worker of such a set states.
#[must_use]
pub fn max_bytes(count: Option<u32>) -> usize {
    let bitmaps = |count: u32| 2 * count.div_ceil(8) as usize;
    count.map_or(MAX_STATED_NAMES * NAME_HASH_BYTES, bitmaps) * 4 / 3 + 32
}

/// The value for a worker with this share.
#[must_use]
pub fn statement(count: Option<u32>, share: &Share) -> String {
    let mut room = MAX_STATED_NAMES;
    let mut list = |names: &mut dyn Iterator<Item = &str>| {
        let mut bytes = Vec::new();
        if let Some(count) = count {
            let indexes = names.filter_map(|name| name.parse::<usize>().ok());
            for index in indexes.filter(|&index| index < count as usize) {
                bytes.resize(bytes.len().max(index / 8 + 1), 0);
                bytes[index / 8] |= 1 << (index % 8);
            }
        } else {
            for name in names.take(room) {
                bytes.extend(&hash(name.as_bytes()).to_le_bytes()[..NAME_HASH_BYTES]);
                room -= 1;
            }
        }
        BASE64.encode(bytes)
    };
    let owned = list(&mut share.working().map(|(name, _)| name));
    let awaited = list(&mut share.awaited());
    let token = share.working().map(|(_, token)| token).max().unwrap_or(0);
    format!("{};{token};{owned};{awaited}", count.unwrap_or(0))
}

/// A decoded [`statement`].
struct Statement {
    count: u32,
    token: i64,
    /// The owned and the awaited partitions, by index or by hash.
    lists: [Vec<u64>; 2],
}

impl Statement {
    fn decode(value: &str) -> Option<Self> {
        let mut fields = value.split(';');
        let count = fields.next()?.parse().ok().filter(|&n| n <= MAX_COUNT)?;
        let token = fields.next()?.parse().ok()?;
        let mut list = || {
            let bytes = BASE64.decode(fields.next()?).ok()?;
            if count == 0 {
                let number = |hash: &[u8]| hash.iter().rfold(0, |sum, &b| sum << 8 | u64::from(b));
                return Some(bytes.chunks(NAME_HASH_BYTES).map(number).collect());
            }
            let filled = (0..).step_by(8).zip(bytes).filter(|&(_, byte)| byte != 0);
            let bits = |(first, byte): (u64, u8)| {
                let set = (0..8).filter(move |bit| byte >> bit & 1 == 1);
                set.map(move |bit| first + bit)
            };
            Some(filled.flat_map(bits).collect())
        };
        let lists = [list()?, list()?];
        Some(Self {
            count,
            token,
            lists,
        })
    }
}

/// The partitions of all instances of a service.
#[derive(Debug)]
pub struct Owners<T> {
    count: u32,
    instances: Vec<T>,
    /// For each partition, the position of its owner, and of the instance that waits for it.
    tables: [HashMap<u64, usize>; 2],
}

impl<T> Owners<T> {
    /// Takes each instance with its value of [`METADATA`]; `None` if no value is valid.
    ///
    /// A stalled worker can still state partitions that it has lost. Their next owner has a higher token, and wins.
    pub fn new<'a>(stated: impl IntoIterator<Item = (T, &'a str)>) -> Option<Self> {
        let decode = |(instance, value)| Some((instance, Statement::decode(value)?));
        let mut stated = Vec::from_iter(stated.into_iter().filter_map(decode));
        stated.sort_by_key(|(_, statement)| statement.token);
        let count = stated.last()?.1.count;
        stated.retain(|(_, statement)| statement.count == count);
        let (mut instances, mut tables) = (Vec::new(), [HashMap::new(), HashMap::new()]);
        for (position, (instance, statement)) in stated.into_iter().enumerate() {
            instances.push(instance);
            for (table, list) in tables.iter_mut().zip(statement.lists) {
                table.extend(list.into_iter().map(|partition| (partition, position)));
            }
        }
        Some(Self {
            count,
            instances,
            tables,
        })
    }

    /// The index of a hash's partition; `None` for a set of names.
    #[must_use]
    pub fn index(&self, hash: u64) -> Option<u32> {
        (self.count > 0).then(|| index(hash, self.count))
    }

    /// The owner of a hash's partition, and then the instance that waits for it. Either can be missing.
    pub fn candidates(&self, hash: u64) -> impl Iterator<Item = &T> + Clone {
        let name = hash & ((1 << (8 * NAME_HASH_BYTES)) - 1);
        let partition = self.index(hash).map_or(name, u64::from);
        (self.tables.iter()).filter_map(move |table| Some(&self.instances[*table.get(&partition)?]))
    }
}

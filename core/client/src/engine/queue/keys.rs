//! The keys of one queue. New items have the layout of etcd's Go recipes; see docs/reference/recipes.md.

use std::str::from_utf8;

use crate::engine::layout::state_prefix;
use crate::kv::{KeyValue, Order, RangeOptions, SortBy};
use crate::watch::{EventKind, KeyEvent};

// A waiting consumer watches from `OPEN` to `SETTINGS`, so the busy directories sort outside of that range.
pub(crate) const CLAIMED: &str = "claimed/";
pub(crate) const DEAD: &str = "dead/";
pub(crate) const DELAYS: &str = "delays/";
pub(crate) const IDEMPOTENCY: &str = "idempotency/";
pub(crate) const MARKERS: &str = "markers/";
pub(crate) const NAMES: &str = "names/";
pub(crate) const OPEN: &str = "open";
pub(crate) const OWNERS: &str = "owners/";
pub(crate) const RETURNED: &str = "returned/";
pub(crate) const SETTINGS: &str = "settings";
pub(crate) const WAITERS: &str = "waiters/";

const TIME_DIGITS: usize = 19;
const PRIORITY_DIGITS: usize = 5;
const SEQUENCE_DIGITS: usize = 16;
const MAX_SEQUENCE: u64 = 9_999_999_999_999_999;

/// The first key of a range, and the one after its last.
pub(crate) type Span = (Vec<u8>, Vec<u8>);

#[derive(Clone, Debug)]
pub(crate) struct Keys {
    /// The queue's name and a slash.
    items: String,
    state: String,
}

/// Names an item from its first claim on: `<priority>-<revision of the put>-<number>[-<tag>[-<name>]]`.
/// Ids sort in the order of delivery.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct ItemId(String);

impl ItemId {
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    pub(crate) fn priority(&self) -> u16 {
        let digits = self.0.get(..PRIORITY_DIGITS).unwrap_or_default();
        digits.parse().unwrap_or(0)
    }

    pub(crate) fn name(&self) -> Option<String> {
        let escaped = self.0.splitn(5, '-').nth(4)?;
        Some(escaped.replace("%2F", "/").replace("%25", "%"))
    }
}

fn escape(name: &str) -> String {
    name.replace('%', "%25").replace('/', "%2F")
}

fn suffix(tag: i64, name: Option<&str>) -> String {
    let name = name.map(|name| format!("-{}", escape(name)));
    format!("-{tag:x}{}", name.unwrap_or_default())
}

/// Splits off exactly `count` leading digits.
fn digits(text: &str, count: usize) -> Option<(&str, &str)> {
    let parts = text.split_at_checked(count)?;
    let are_digits = parts.0.bytes().all(|byte| byte.is_ascii_digit());
    are_digits.then_some(parts)
}

/// Whether `text` is a number of `count` digits, alone or with a suffix, and no directory.
fn is_number(text: &str, count: usize) -> bool {
    digits(text, count)
        .is_some_and(|(_, rest)| rest.is_empty() || (rest.starts_with('-') && !rest.contains('/')))
}

/// The keys under `prefix` that continue with a digit.
fn numbered(prefix: &str) -> Span {
    (format!("{prefix}0").into(), format!("{prefix}:").into())
}

impl Keys {
    pub(crate) fn new(name: &str) -> Self {
        Self {
            items: format!("{name}/"),
            state: state_prefix("queue", name),
        }
    }

    /// One of the keys or directories above.
    pub(crate) fn state(&self, part: &str) -> Vec<u8> {
        self.entry(part, "")
    }

    pub(crate) fn entry(&self, directory: &str, name: &str) -> Vec<u8> {
        format!("{}{directory}{name}", self.state).into()
    }

    pub(crate) fn directory(&self, directory: &str) -> RangeOptions {
        RangeOptions::prefix(self.state(directory))
    }

    /// The id in a key of `directory`.
    pub(crate) fn id_in(&self, directory: &str, key: &[u8]) -> ItemId {
        let id = key.get(self.state.len() + directory.len()..);
        ItemId(String::from_utf8_lossy(id.unwrap_or_default()).into_owned())
    }

    /// The range of new items. It can hold other keys, such as a lock's or a nested queue's.
    pub(crate) fn items(&self) -> Span {
        numbered(&self.items)
    }

    /// The id of a new item; `None` if the key does not have an item's shape.
    pub(crate) fn id_of_new(&self, kv: &KeyValue) -> Option<ItemId> {
        let rest = from_utf8(kv.key.strip_prefix(self.items.as_bytes())?).ok()?;
        let (priority, number) = if is_number(rest, TIME_DIGITS) {
            ("00000", rest)
        } else {
            let (priority, rest) = digits(rest, PRIORITY_DIGITS)?;
            let number = rest.strip_prefix('/')?;
            is_number(number, SEQUENCE_DIGITS).then_some((priority, number))?
        };
        let revision = kv.mod_revision;
        Some(ItemId(format!("{priority}-{revision:019}-{number}")))
    }

    /// The id of an item that is put with a delay, and so never has a key among the new ones.
    pub(crate) fn id_of_delayed(
        priority: u16,
        revision: i64,
        tag: i64,
        name: Option<&str>,
    ) -> ItemId {
        ItemId(format!(
            "{priority:05}-{revision:019}-0{}",
            suffix(tag, name)
        ))
    }

    /// The key of a new item of a FIFO queue. Go's keys have no tag, so its producers never overwrite one.
    pub(crate) fn fifo_item(&self, unix_nanos: u128, tag: i64, name: Option<&str>) -> Vec<u8> {
        self.tagged(&format!("{unix_nanos:019}"), tag, name)
    }

    /// Reads the last key of a priority.
    pub(crate) fn last_of(&self, priority: u16) -> RangeOptions {
        let (start, end) = numbered(&format!("{}{priority:05}/", self.items));
        let all = RangeOptions::between(start, end).keys_only();
        all.sort(SortBy::Key, Order::Descending).limit(1)
    }

    /// The key of a new item that follows `last`. Concurrent puts share a sequence number and differ in their tags.
    pub(crate) fn priority_item(
        &self,
        priority: u16,
        last: Option<&KeyValue>,
        tag: i64,
        name: Option<&str>,
    ) -> Vec<u8> {
        let previous = last.and_then(|last| {
            let number = last.key.get(self.items.len() + PRIORITY_DIGITS + 1..)?;
            let (sequence, _) = digits(from_utf8(number).ok()?, SEQUENCE_DIGITS)?;
            sequence.parse::<u64>().ok()
        });
        let sequence = previous.map_or(0, |previous| MAX_SEQUENCE.min(previous + 1));
        self.tagged(&format!("{priority:05}/{sequence:016}"), tag, name)
    }

    fn tagged(&self, number: &str, tag: i64, name: Option<&str>) -> Vec<u8> {
        format!("{}{number}{}", self.items, suffix(tag, name)).into()
    }

    /// The keys that stand for the ready items of this name.
    pub(crate) fn named(&self, name: &str) -> RangeOptions {
        RangeOptions::prefix(self.entry(NAMES, &format!("{}/", escape(name))))
    }

    /// A new item's key among [`Keys::named`].
    pub(crate) fn name_of_new(&self, name: &str, tag: i64) -> Vec<u8> {
        self.entry(NAMES, &format!("{}/{tag:x}", escape(name)))
    }

    /// The same key, from the item's id; `None` if the item has no name.
    pub(crate) fn name_of(&self, id: &ItemId) -> Option<Vec<u8>> {
        let (tag, escaped) = id.0.splitn(4, '-').nth(3)?.split_once('-')?;
        Some(self.entry(NAMES, &format!("{escaped}/{tag}")))
    }

    /// The ranges in which an event can make an item available.
    pub(crate) fn sources(&self) -> [Span; 2] {
        let state = (self.state(OPEN), self.entry(SETTINGS, "\0"));
        [self.items(), state]
    }

    /// Whether an event in [`Keys::sources`] can make an item available.
    pub(crate) fn may_supply(&self, event: &KeyEvent) -> bool {
        let is_put = event.kind == EventKind::Put;
        match event.kv.key.strip_prefix(self.state.as_bytes()) {
            None => is_put && self.id_of_new(&event.kv).is_some(),
            Some(part) if part.starts_with(OWNERS.as_bytes()) => !is_put,
            Some(part) => is_put || part == SETTINGS.as_bytes(),
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_proto::mvccpb;

    use super::*;

    fn kv(key: impl Into<Vec<u8>>) -> KeyValue {
        KeyValue::from(mvccpb::KeyValue {
            key: key.into().into(),
            ..mvccpb::KeyValue::default()
        })
    }

    #[test]
    fn only_keys_of_an_items_shape_are_items() {
        let is_item = |key: &str| Keys::new("jobs").id_of_new(&kv(key)).is_some();
        assert!(is_item("jobs/1766793600000000000"));
        assert!(is_item("jobs/00007/0000000000000012"));
        for other in [
            "jobs2/1766793600000000000",
            "jobs/42/1766793600000000000",
            "jobs/00007/1766793600000000000",
            "jobs/00007/00007/0000000000000012",
            "jobs/1766793600000000000-a/1766793600000000000",
            "jobs/694d77aa9e38260f",
            "jobs/1766é",
        ] {
            assert!(!is_item(other), "{other}");
        }
    }

    #[test]
    fn a_key_keeps_the_priority_and_any_name() {
        let keys = Keys::new("jobs");
        for name in [None, Some("a-b/c"), Some("%2F%25%"), Some("é ")] {
            let last = kv("jobs/00007/0000000000000012");
            let key = keys.priority_item(7, Some(&last), 255, name);
            assert!(key.starts_with(b"jobs/00007/0000000000000013-ff"));
            let id = keys.id_of_new(&kv(key)).unwrap();
            assert_eq!((id.priority(), id.name().as_deref()), (7, name));
            assert_eq!(keys.name_of(&id), name.map(|n| keys.name_of_new(n, 255)));
            let id = keys.id_of_new(&kv(keys.fifo_item(1, 1, name))).unwrap();
            assert_eq!((id.priority(), id.name().as_deref()), (0, name));
        }
    }
}

//! The keys of one queue, and the ids of its items. docs/reference/recipes.md describes them.

use std::str::from_utf8;

use quorate_types::recipe::state_prefix;

pub(crate) const ACCEPTED: &str = "accepted/";
pub(crate) const CLAIMED: &str = "claimed/";
pub(crate) const DEAD: &str = "dead/";
pub(crate) const DELAYED: &str = "delayed/";
pub(crate) const DUE: &str = "due/";
pub(crate) const IDEMPOTENCY: &str = "idempotency/";
/// Release 0.5.0 stores a delayed item as a claimed one with this key, on a lease that nobody renews.
pub(crate) const LEASED_DELAYS: &str = "delays/";
pub(crate) const MARKERS: &str = "markers/";
pub(crate) const NAMES: &str = "names/";
pub(crate) const OPEN: &str = "open";
pub(crate) const OWNERS: &str = "owners/";
pub(crate) const PAUSED: &str = "paused";
pub(crate) const READY: &str = "returned/";
pub(crate) const SETTINGS: &str = "settings";
pub(crate) const WAITERS: &str = "waiters/";

const TIME_DIGITS: usize = 15;
const PRIORITY_DIGITS: usize = 5;
/// In the inbox, an item's number is a time in nanoseconds, or a sequence number within its priority.
const NANOS_DIGITS: usize = 19;
const SEQUENCE_DIGITS: usize = 16;

/// The keys from `start` up to `end`, which is not one of them.
#[derive(Clone, Debug)]
pub struct Span {
    /// The first key.
    pub start: Vec<u8>,
    /// The key after the last.
    pub end: Vec<u8>,
}

impl Span {
    /// `directory` ends with a slash.
    fn under(directory: Vec<u8>) -> Self {
        let mut end = directory.clone();
        end.pop();
        end.push(b'/' + 1);
        let start = directory;
        Self { start, end }
    }

    /// The part that follows `key`.
    pub(crate) fn after(self, key: &[u8]) -> Self {
        let start = self.start.max([key, b"\0"].concat()).min(self.end.clone());
        Self { start, ..self }
    }
}

/// The keys of one queue.
#[derive(Clone, Debug)]
pub struct Layout {
    /// The queue's name and a slash. etcd's Go recipes and release 0.5.0 put their items here.
    inbox: String,
    state: String,
}

impl Layout {
    /// `name` has been checked.
    #[must_use]
    pub fn new(name: &str) -> Self {
        Self {
            inbox: format!("{name}/"),
            state: state_prefix("queue", name),
        }
    }

    /// All keys of the queue.
    #[must_use]
    pub fn prefixes(&self) -> [Span; 2] {
        [&self.inbox, &self.state].map(|prefix| Span::under(prefix.clone().into()))
    }

    /// The keys whose changes can make an item available.
    #[must_use]
    pub fn sources(&self) -> [Span; 2] {
        let (start, end) = (self.key(DUE, ""), self.key(SETTINGS, "\0"));
        [self.inbox(), Span { start, end }]
    }

    /// A key in one of the directories above, or with an empty `name` one of the single keys.
    pub(crate) fn key(&self, part: &str, name: impl AsRef<[u8]>) -> Vec<u8> {
        [self.state.as_bytes(), part.as_bytes(), name.as_ref()].concat()
    }

    pub(crate) fn of_lease(&self, directory: &str, lease: i64) -> Vec<u8> {
        self.key(directory, format!("{lease:x}"))
    }

    pub(crate) fn directory(&self, directory: &str) -> Span {
        Span::under(self.key(directory, ""))
    }

    /// The rest of a key in `directory`.
    pub(crate) fn name_in<'a>(&self, directory: &str, key: &'a [u8]) -> &'a [u8] {
        let start = self.state.len() + directory.len();
        key.get(start..).unwrap_or_default()
    }

    /// A delayed item's entry in the index of due times.
    pub(crate) fn due_key(&self, time_ms: u64, id: &[u8]) -> Vec<u8> {
        self.key(DUE, [format!("{time_ms:015}-").as_bytes(), id].concat())
    }

    /// The time and the id of such an entry.
    pub(crate) fn due_of<'a>(&self, key: &'a [u8]) -> (u64, &'a [u8]) {
        let entry = self.name_in(DUE, key);
        let time = number(entry.get(..TIME_DIGITS).unwrap_or_default());
        (time, entry.get(TIME_DIGITS + 1..).unwrap_or_default())
    }

    /// The entries whose time has come.
    pub(crate) fn due_until(&self, now_ms: u64) -> Span {
        Span {
            start: self.key(DUE, ""),
            end: self.due_key(now_ms.saturating_add(1), b""),
        }
    }

    /// The range of the inbox. It can hold other keys, such as a lock's or a nested queue's.
    pub(crate) fn inbox(&self) -> Span {
        let [start, end] = ["0", ":"].map(|digit| format!("{}{digit}", self.inbox).into());
        Span { start, end }
    }

    /// The id of an item in the inbox; `None` if the key does not have an item's shape.
    pub(crate) fn id_in_inbox(&self, key: &[u8], revision: i64) -> Option<Vec<u8>> {
        let rest = from_utf8(key.strip_prefix(self.inbox.as_bytes())?).ok()?;
        let (priority, number) = match rest.split_once('/') {
            None => is_number(rest, NANOS_DIGITS).then_some(("00000", rest))?,
            Some((priority, number)) => {
                let is_item = priority.len() == PRIORITY_DIGITS
                    && is_number(priority, PRIORITY_DIGITS)
                    && is_number(number, SEQUENCE_DIGITS);
                is_item.then_some((priority, number))?
            }
        };
        Some(format!("{priority}-{revision:019}-{number}").into())
    }

    /// The key that an item with this id would have in the inbox.
    pub(crate) fn key_in_inbox(&self, id: &[u8]) -> Option<Vec<u8>> {
        let mut parts = from_utf8(id).ok()?.splitn(3, '-');
        let (priority, number) = (parts.next()?, parts.nth(1)?);
        Some(match is_number(number, NANOS_DIGITS) {
            true => format!("{}{number}", self.inbox).into(),
            false => format!("{}{priority}/{number}", self.inbox).into(),
        })
    }

    /// The keys that stand for the ready items of this name.
    pub(crate) fn named(&self, name: &str) -> Span {
        Span::under(self.key(NAMES, escape(name) + "/"))
    }

    /// An item's key among those; `None` if it has no name.
    pub(crate) fn name_key(&self, id: &[u8]) -> Option<Vec<u8>> {
        let (tag, escaped) = tag_and_name(id)?;
        Some(self.key(NAMES, format!("{escaped}/{tag}")))
    }
}

/// `PRIORITY-REVISION-NUMBER[-TAG-NAME]`. Ids sort in the order of delivery, with delayed puts first in their priority, by due time.
pub(crate) fn new_id(
    priority: u32,
    (revision, index): (i64, usize),
    due_ms: Option<u64>,
    name: Option<&str>,
) -> String {
    let mut id = match due_ms {
        Some(due_ms) => format!("{priority:05}-0-{due_ms:015}{revision:019}{index:03}"),
        None => format!("{priority:05}-{revision:019}-{index:03}"),
    };
    id.extend(name.map(|name| format!("-{revision:x}{index:03x}-{}", escape(name))));
    id
}

pub(crate) fn priority_of(id: &[u8]) -> u32 {
    number(id.get(..PRIORITY_DIGITS).unwrap_or_default()) as u32
}

pub(crate) fn name_of(id: &[u8]) -> Option<String> {
    Some(tag_and_name(id)?.1.replace("%2F", "/").replace("%25", "%"))
}

fn tag_and_name(id: &[u8]) -> Option<(&str, &str)> {
    from_utf8(id).ok()?.splitn(4, '-').nth(3)?.split_once('-')
}

fn escape(name: &str) -> String {
    name.replace('%', "%25").replace('/', "%2F")
}

pub(crate) fn number(digits: &[u8]) -> u64 {
    from_utf8(digits).map_or(0, |digits| digits.parse().unwrap_or(0))
}

/// Whether `text` is a number of `count` digits, alone or with a suffix, and no directory.
fn is_number(text: &str, count: usize) -> bool {
    text.split_at_checked(count).is_some_and(|(digits, rest)| {
        digits.bytes().all(|byte| byte.is_ascii_digit())
            && (rest.is_empty() || (rest.starts_with('-') && !rest.contains('/')))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_keys_of_an_items_shape_are_in_the_inbox() {
        let layout = Layout::new("jobs");
        for key in [
            "jobs/1766793600000000000",
            "jobs/1766793600000000000-1f-a%2Fb",
            "jobs/00007/0000000000000012",
        ] {
            let id = layout.id_in_inbox(key.as_bytes(), 5).unwrap();
            assert_eq!(layout.key_in_inbox(&id).unwrap(), key.as_bytes());
        }
        for other in [
            "jobs2/1766793600000000000",
            "jobs/42/1766793600000000000",
            "jobs/00007/1766793600000000000",
            "jobs/00007/00007/0000000000000012",
            "jobs/1766793600000000000-a/1766793600000000000",
            "jobs/694d77aa9e38260f",
            "jobs/1766é",
        ] {
            assert_eq!(layout.id_in_inbox(other.as_bytes(), 5), None, "{other}");
        }
    }

    #[test]
    fn an_id_keeps_the_priority_and_any_name() {
        for name in [None, Some("a-b/c"), Some("%2F%25%"), Some("é ")] {
            for due_ms in [None, Some(5)] {
                let id = new_id(7, (12, 3), due_ms, name).into_bytes();
                assert_eq!((priority_of(&id), name_of(&id).as_deref()), (7, name));
            }
        }
    }
}

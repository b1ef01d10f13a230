//! Recognizes the keys of locks, elections and semaphores, for listings. Clients create them; the store treats them as
//! ordinary keys.

use crate::index::queue_of;

/// Under a lock's name: the wait queue of its shared contenders.
pub(crate) const SHARED: &str = "read/shared/";
/// Under a semaphore's name: the start of its wait queue's directory, which ends with the limit.
pub(crate) const PERMITS: &str = "permits=";
/// Under the name of an `RWMutex` of etcd's Go recipes: its writers and its readers.
pub(crate) const GO_DIRECTORIES: [&str; 2] = ["write/", "read/"];
/// Other recipes keep their own wait queues under a directory of this name.
const RECIPE_STATE: &[u8] = b"__quorate";

/// With whom a contender can hold a lock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum LockMode {
    /// With nobody.
    Exclusive,
    /// With other shared contenders.
    Shared,
    /// With other permits of a semaphore that has this limit.
    Permit(u32),
}

/// The name and mode of the lock that a key with this lease contends for, if it does.
#[must_use]
pub fn contender_of(key: &[u8], lease: i64) -> Option<(&[u8], LockMode)> {
    lock_of_queue(queue_of(key, lease)?)
}

/// The same for the prefix of a wait queue.
pub(crate) fn lock_of_queue(queue: &[u8]) -> Option<(&[u8], LockMode)> {
    let path = queue.strip_suffix(b"/")?;
    let mut segments = path.rsplit(|&byte| byte == b'/');
    let last = segments.next()?;
    if segments.any(|segment| segment == RECIPE_STATE) {
        return None;
    }
    let name_before = |rest: &[u8]| queue.strip_suffix(rest)?.strip_suffix(b"/");
    let shared = name_before(SHARED.as_bytes()).map(|name| (name, LockMode::Shared));
    let permit = || {
        let limit = number(last.strip_prefix(PERMITS.as_bytes())?)?;
        let name = name_before(&queue[path.len() - last.len()..])?;
        Some((name, LockMode::Permit(limit.try_into().ok()?)))
    };
    shared.or_else(permit).or(Some((path, LockMode::Exclusive)))
}

fn number(text: &[u8]) -> Option<u64> {
    std::str::from_utf8(text).ok()?.parse().ok()
}

impl LockMode {
    /// `exclusive`, `shared` or `permit`.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Exclusive => "exclusive",
            Self::Shared => "shared",
            Self::Permit(_) => "permit",
        }
    }

    /// A semaphore's limit.
    #[must_use]
    pub fn limit(self) -> Option<u32> {
        match self {
            Self::Permit(limit) => Some(limit),
            Self::Exclusive | Self::Shared => None,
        }
    }

    /// Whether a contender for `name` waits for an older key under `<name>/`, whatever the limit. An exclusive one
    /// waits for every key, the others only for contenders of another mode.
    #[must_use]
    pub fn waits_for(self, name: &[u8], key: &[u8], lease: i64) -> bool {
        if self == Self::Exclusive {
            return true;
        }
        let rest = key.get(name.len() + 1..).unwrap_or_default();
        let [is_go_writer, is_go_reader] = GO_DIRECTORIES.map(|directory| {
            let time = rest.strip_prefix(directory.as_bytes());
            lease != 0 && time.and_then(number).is_some()
        });
        is_go_writer
            || (is_go_reader && self != Self::Shared)
            || contender_of(key, lease).is_some_and(|(other, mode)| other == name && mode != self)
    }
}

//! Measures how long things have lasted, on a monotonic clock.

use std::collections::HashMap;
use std::hash::Hash;
use std::time::Duration;

/// Both clocks at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Now {
    /// For times that are stored or shown. It may step.
    pub unix_ms: u64,
    /// For durations: the time since any fixed moment.
    pub monotonic: Duration,
}

impl Now {
    /// The time since a stored Unix time, by the wall clock.
    pub(crate) fn since(self, unix_ms: u64) -> Duration {
        Duration::from_millis(self.unix_ms.saturating_sub(unix_ms))
    }
}

/// The ages of the keys that were read in the current round or the one before.
#[derive(Debug)]
pub(crate) struct Stopwatch<K> {
    /// The monotonic time of the first reading, and the age then.
    current: HashMap<K, (Duration, Duration)>,
    previous: HashMap<K, (Duration, Duration)>,
}

impl<K> Default for Stopwatch<K> {
    fn default() -> Self {
        Self {
            current: HashMap::new(),
            previous: HashMap::new(),
        }
    }
}

impl<K: Eq + Hash> Stopwatch<K> {
    pub(crate) fn next_round(&mut self) {
        self.previous = std::mem::take(&mut self.current);
    }

    /// `initial` is the age of a key that is new.
    pub(crate) fn age(&mut self, key: K, initial: Duration, now: Now) -> Duration {
        let start = self
            .previous
            .remove(&key)
            .unwrap_or((now.monotonic, initial));
        let (first_read, age) = *self.current.entry(key).or_insert(start);
        age.saturating_add(now.monotonic.saturating_sub(first_read))
    }

    pub(crate) fn reset(&mut self, key: &K) {
        self.current.remove(key);
    }

    pub(crate) fn keys(&self) -> impl Iterator<Item = &K> {
        self.current.keys()
    }
}

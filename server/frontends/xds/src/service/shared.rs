//! Values that live as long as a stream uses them.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;

/// Gives everybody who presents the same key the same value.
pub(super) struct Shared<K, V>(Mutex<HashMap<K, Weak<V>>>);

impl<K, V> Default for Shared<K, V> {
    fn default() -> Self {
        Self(Mutex::default())
    }
}

impl<K: Hash + Eq, V> Shared<K, V> {
    /// The value of a key. `make` runs under a lock, so it must be quick.
    pub(super) fn get_or_make<E>(
        &self,
        key: K,
        make: impl FnOnce() -> Result<V, E>,
    ) -> Result<Arc<V>, E> {
        let mut values = self.0.lock();
        if let Some(value) = values.get(&key).and_then(Weak::upgrade) {
            return Ok(value);
        }
        if values.len() == values.capacity() {
            values.retain(|_, value| value.strong_count() > 0);
            // Room for as many again, so that purging takes amortized constant time.
            let live = values.len();
            values.shrink_to(2 * live);
            values.reserve(live);
        }
        let value = Arc::new(make()?);
        values.insert(key, Arc::downgrade(&value));
        Ok(value)
    }

    pub(super) fn get_or_default(&self, key: K) -> Arc<V>
    where
        V: Default,
    {
        let Ok(value) = self.get_or_make(key, || Ok::<_, std::convert::Infallible>(V::default()));
        value
    }
}

//! The tokens that this member has verified. Reading takes no lock.
//!
//! It also keeps a simple token valid while it is in use, as etcd does. A token that finds no room here is verified at
//! each use, and ends at the expiry that it was issued with.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

use arc_swap::ArcSwap;
use parking_lot::Mutex;
use rpds::HashTrieMapSync;

use super::Identity;

const MAX_TOKENS: usize = 50_000;
/// Longer tokens are not kept. Together they take at most 100 MiB; simple ones about 15 MiB.
pub(super) const MAX_TOKEN_BYTES: usize = 2 << 10;
/// How often expired tokens are removed while new ones arrive.
const SWEEP_INTERVAL_MS: u64 = 30_000;
/// A smaller extension is not written, so that threads do not contend for a busy token.
const MIN_EXTENSION_MS: u64 = 10;

/// A token that has just been verified.
pub(super) struct Verified {
    pub(super) identity: Identity,
    /// Unix ms.
    pub(super) valid_until: u64,
    /// Each use keeps it valid for so much longer.
    pub(super) idle_ms: u64,
}

struct Entry {
    identity: Identity,
    /// The cluster's token key at the time. Disabling authentication ends it.
    key: Box<[u8]>,
    valid_until: AtomicU64,
    idle_ms: u64,
}

#[derive(Default)]
pub(super) struct TokenCache {
    /// The hash is keyed, so the time of a lookup says nothing about the tokens.
    entries: ArcSwap<HashTrieMapSync<Box<[u8]>, Entry>>,
    /// Held by a writer: the time of the last sweep.
    swept_at: Mutex<u64>,
}

impl TokenCache {
    pub(super) fn get(&self, token: &[u8], key: &[u8], now: u64) -> Option<Identity> {
        let entries = self.entries.load();
        let entry = entries.get(token)?;
        let valid_until = entry.valid_until.load(Relaxed);
        if now >= valid_until || *entry.key != *key {
            return None;
        }
        let extended = now.saturating_add(entry.idle_ms);
        if extended > valid_until.saturating_add(MIN_EXTENSION_MS) {
            entry.valid_until.store(extended, Relaxed);
        }
        Some(entry.identity.clone())
    }

    /// Until when a token is valid, and for how long after each use.
    pub(super) fn lifetime(&self, token: &[u8]) -> Option<(u64, u64)> {
        let entries = self.entries.load();
        let entry = entries.get(token)?;
        Some((entry.valid_until.load(Relaxed), entry.idle_ms))
    }

    /// Forgets the tokens of these senders, so that use no longer extends them.
    pub(super) fn remove_if(&self, is_ended: impl Fn(&Identity) -> bool) {
        let _writing = self.swept_at.lock();
        let old = self.entries.load_full();
        let mut entries = (*old).clone();
        for (token, _) in old.iter().filter(|(_, entry)| is_ended(&entry.identity)) {
            entries.remove_mut(token);
        }
        self.entries.store(Arc::new(entries));
    }

    pub(super) fn insert(&self, token: &[u8], key: &[u8], verified: Verified, now: u64) {
        let mut swept_at = self.swept_at.lock();
        let old = self.entries.load_full();
        let mut entries = (*old).clone();
        if now.abs_diff(*swept_at) >= SWEEP_INTERVAL_MS {
            *swept_at = now;
            for (token, entry) in old.iter() {
                if now >= entry.valid_until.load(Relaxed) || *entry.key != *key {
                    entries.remove_mut(token);
                }
            }
        }
        if entries.size() < MAX_TOKENS && token.len() <= MAX_TOKEN_BYTES {
            let entry = Entry {
                identity: verified.identity,
                key: key.into(),
                valid_until: AtomicU64::new(verified.valid_until),
                idle_ms: verified.idle_ms,
            };
            entries.insert_mut(token.into(), entry);
        }
        self.entries.store(Arc::new(entries));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn insert(cache: &TokenCache, token: &[u8], now: u64, idle_ms: u64) {
        let verified = Verified {
            identity: Identity::Anonymous,
            valid_until: now + 100,
            idle_ms,
        };
        cache.insert(token, b"key", verified, now);
    }

    #[test]
    fn use_extends_a_simple_token_but_no_jwt() {
        let cache = TokenCache::default();
        insert(&cache, b"simple", 0, 100);
        insert(&cache, b"jwt", 0, 0);
        let is_valid = |token: &[u8], now| cache.get(token, b"key", now).is_some();
        assert!(is_valid(b"simple", 90) && is_valid(b"jwt", 90));
        assert!(is_valid(b"simple", 180) && !is_valid(b"jwt", 180));
        assert!(cache.get(b"simple", b"another key", 181).is_none());
        assert!(!is_valid(b"simple", 280));
    }

    #[test]
    fn a_full_cache_keeps_its_tokens_and_makes_room_when_they_expire() {
        let cache = TokenCache::default();
        for number in 0..=MAX_TOKENS {
            insert(&cache, &number.to_le_bytes(), 0, 0);
        }
        assert_eq!(cache.entries.load().size(), MAX_TOKENS);
        assert!(cache.get(&0usize.to_le_bytes(), b"key", 1).is_some());
        insert(&cache, b"later", SWEEP_INTERVAL_MS, 0);
        assert_eq!(cache.entries.load().size(), 1);
    }
}

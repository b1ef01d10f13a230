//! Makes streams check their rights when a person's session ends.
//!
//! Other streams outlast their token. A person's must not: Quorate never learns that the provider has removed somebody.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_server_base::clock::now_ms;
use quorate_store::AuthFeed;

use super::Identity;

/// Expiry is by the wall clock, which can step, so it is polled.
const INTERVAL: Duration = Duration::from_secs(1);

/// The Unix seconds, rounded up, at which sessions end that this member has seen: at most one for each second of a
/// session's lifetime. Clones share them.
#[derive(Clone, Default)]
pub(super) struct SessionEnds(Arc<Mutex<BTreeSet<u64>>>);

impl SessionEnds {
    /// The identity of a session, whose end is signalled from now on.
    pub(super) fn begin(
        &self,
        user: Arc<str>,
        generation: u64,
        expires_at_ms: u64,
        login: u64,
    ) -> Identity {
        self.0.lock().insert(expires_at_ms.div_ceil(1_000));
        Identity::Session {
            user,
            generation,
            expires_at_ms,
            login,
        }
    }

    /// Runs until it is dropped.
    pub(super) async fn signal(self, feed: AuthFeed) {
        loop {
            tokio::time::sleep(INTERVAL).await;
            if self.remove_past() {
                feed.signal();
            }
        }
    }

    fn remove_past(&self) -> bool {
        let mut ends = self.0.lock();
        let later = ends.split_off(&(now_ms() / 1_000 + 1));
        !std::mem::replace(&mut *ends, later).is_empty()
    }
}

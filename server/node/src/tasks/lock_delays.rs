//! Ends the lock delays of Consul's sessions.
//!
//! Every member times a delay on its monotonic clock from when it first sees it, which is after its start. So a change of
//! leader or a restart can make a delay longer, but never shorter.

use std::collections::{BTreeMap, HashMap};
use std::time::Duration;

use quorate_auth::Actor;
use quorate_proto::log::ConsulEndDelays;
use quorate_proto::log::consul_write::Change;
use quorate_store::consul::delays;
use tokio::time::{Instant, sleep, timeout};

use crate::member::Member;

/// The pause between passes, which bounds their cost while many sessions end.
const MIN_PAUSE: Duration = Duration::from_millis(20);
/// The pause while a delay is over, and this member cannot end it.
const RETRY: Duration = Duration::from_millis(250);
/// Delays ended by one command, which must fit into a small `--max-request-size`.
const BATCH: usize = 128;

/// Runs until this future is dropped.
pub async fn end(member: Member) {
    let mut changes = member.store().catalog();
    let mut deadlines: HashMap<(String, i64), Instant> = HashMap::new();
    loop {
        let (catalog, now) = (changes.borrow_and_update().clone(), Instant::now());
        let timed = delays(&catalog).map(|(name, delay)| {
            let id = (name.to_owned(), delay.revision);
            let new = now + Duration::from_millis(delay.duration_ms.into());
            let deadline = deadlines.get(&id).copied().unwrap_or(new);
            (id, deadline)
        });
        deadlines = timed.collect();
        let over = deadlines.iter().filter(|(_, deadline)| **deadline <= now);
        let over: Vec<_> = over.map(|(id, _)| id.clone()).collect();
        if member.node().is_leader() && !catalog.is_standby() {
            for batch in over.chunks(BATCH) {
                let revisions = BTreeMap::from_iter(batch.iter().cloned());
                let change = Change::EndDelays(ConsulEndDelays { revisions });
                if let Err(status) = member.write_consul(Actor::Server, change).await {
                    tracing::warn!(%status, "cannot end the lock delay of a Consul session; will retry");
                    break;
                }
            }
        }
        let next = deadlines.values().min();
        let pause = next.map_or(Duration::MAX, |next| {
            next.checked_duration_since(now).unwrap_or(RETRY)
        });
        let _ = timeout(pause, changes.changed()).await;
        sleep(MIN_PAUSE).await;
    }
}

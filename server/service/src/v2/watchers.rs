//! Passes new v2 events to this member's watchers. One store watch feeds them all, and an event costs a lookup for each
//! segment of its path, however many watchers there are elsewhere.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::{Arc, Weak};
use std::time::Duration;

use parking_lot::Mutex;
use prost::Message as _;
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_server_base::service_error::ServiceError;
use quorate_server_node::member::Member;
use quorate_v2::{Path, V2Action, V2Event, Wait, index_of, layout, read, removes};
use tokio::sync::mpsc;

use crate::key_events::KeyEvents;

/// The number of unread events at which a watcher is dropped.
const MAX_QUEUED_EVENTS: usize = 4096;
/// The bytes of events that are kept for all watchers together. One that has not read an older event is dropped.
const MAX_KEPT_BYTES: usize = 32 << 20;
/// Bytes charged for each event in addition to its encoded size.
const EVENT_OVERHEAD: usize = 256;
/// The pause after the tree could not be read.
const RETRY: Duration = Duration::from_millis(500);

/// Owns the newest events that were queued, with their sizes. The queues only refer to them.
#[derive(Default)]
struct Kept {
    events: VecDeque<(Arc<V2Event>, usize)>,
    bytes: usize,
}

impl Kept {
    fn push(&mut self, event: Arc<V2Event>) {
        let bytes = event.encoded_len() + EVENT_OVERHEAD;
        self.bytes += bytes;
        while self.bytes > MAX_KEPT_BYTES
            && let Some((_, oldest)) = self.events.pop_front()
        {
            self.bytes -= oldest;
        }
        self.events.push_back((event, bytes));
    }
}

#[derive(Default)]
pub(super) struct Watchers {
    by_path: Mutex<BTreeMap<String, HashMap<u64, Entry>>>,
    kept: Mutex<Kept>,
    next_id: AtomicU64,
    expired: AtomicU64,
}

struct Entry {
    wait: Wait,
    queue: mpsc::Sender<Weak<V2Event>>,
}

/// The new events of one watcher, until this is dropped.
pub(super) struct Subscription {
    watchers: Arc<Watchers>,
    path: Path,
    id: u64,
    queue: mpsc::Receiver<Weak<V2Event>>,
}

impl Subscription {
    /// `None` if the next event was lost.
    pub(super) async fn next(&mut self) -> Option<Arc<V2Event>> {
        self.queue.recv().await?.upgrade()
    }
}

impl Drop for Subscription {
    fn drop(&mut self) {
        let mut by_path = self.watchers.by_path.lock();
        if let Some(entries) = by_path.get_mut(self.path.as_str()) {
            entries.remove(&self.id);
            if entries.is_empty() {
                by_path.remove(self.path.as_str());
            }
        }
    }
}

impl Watchers {
    pub(super) fn subscribe(self: &Arc<Self>, wait: Wait) -> Subscription {
        let (sender, queue) = mpsc::channel(MAX_QUEUED_EVENTS);
        let (id, path) = (self.next_id.fetch_add(1, Relaxed), wait.path.clone());
        let entry = Entry {
            wait,
            queue: sender,
        };
        let mut by_path = self.by_path.lock();
        let entries = by_path.entry(path.as_str().to_owned()).or_default();
        entries.insert(id, entry);
        Subscription {
            watchers: Arc::clone(self),
            path,
            id,
            queue,
        }
    }

    pub(super) fn count(&self) -> u64 {
        self.by_path
            .lock()
            .values()
            .map(HashMap::len)
            .sum::<usize>() as u64
    }

    /// The number of expiries since this member started.
    pub(super) fn expired(&self) -> u64 {
        self.expired.load(Relaxed)
    }

    /// Passes on the events after the index `last`, until this future is dropped.
    pub(super) async fn feed(&self, member: &Member, mut last: u64) {
        loop {
            if self.follow(member, &mut last).await.is_err() {
                tokio::time::sleep(RETRY).await;
            }
        }
    }

    /// Catches up from the history, then follows the store until a compaction or a snapshot leaves a gap.
    async fn follow(&self, member: &Member, last: &mut u64) -> Result<(), ServiceError> {
        let (revision, index) = member
            .small_v2(|keys| Ok((keys.revision(), read::index(keys)?)))
            .await?;
        let prefix = layout::EVENTS.as_bytes();
        let end = layout::prefix_end(prefix);
        let mut changes = KeyEvents::of(member, prefix.to_vec(), end, revision + 1);
        for next in (*last..index).map(|seen| seen + 1) {
            let Some(event) = member.small_v2(move |keys| read::event(keys, next)).await? else {
                break;
            };
            *last = next;
            self.notify(event, |_| true);
        }
        if std::mem::replace(last, index) != index {
            // Their clients ask again, and learn that the history is cleared.
            self.by_path.lock().clear();
        }
        while let Some(kv) = changes.next().await?.and_then(|change| change.kv)
            && let Ok(event) = V2Event::decode(kv.value)
            && last.checked_add(1) == Some(index_of(&event))
        {
            *last += 1;
            self.notify(event, |path| existed(member, path, kv.mod_revision - 1));
            tokio::task::coop::consume_budget().await;
        }
        Ok(())
    }

    /// Queues an event for the matching watchers. As in etcd, removing a directory concerns only the watchers of those
    /// descendants that `existed`.
    fn notify(&self, event: V2Event, existed: impl Fn(&Path) -> bool) {
        if event.action() == V2Action::Expire {
            self.expired.fetch_add(1, Relaxed);
        }
        let event = Arc::new(event);
        let Some(node) = &event.node else { return };
        let deliver = |entries: &mut HashMap<u64, Entry>| {
            entries.retain(|_, entry| {
                !entry.wait.matches(&event) || entry.queue.try_send(Arc::downgrade(&event)).is_ok()
            });
        };
        let (path, mut by_path) = (node.path.as_str(), self.by_path.lock());
        let ancestors = path.match_indices('/').map(|(at, _)| &path[..at]);
        for watched in ancestors.chain([path]) {
            if let Some(entries) = by_path.get_mut(watched) {
                deliver(entries);
            }
        }
        if node.dir && removes(&event) {
            for (_, entries) in by_path.range_mut(format!("{path}/")..format!("{path}0")) {
                let any = entries.values().next();
                if any.is_some_and(|entry| existed(&entry.wait.path)) {
                    deliver(entries);
                }
            }
        }
        // A watcher on another thread may have taken its reference already, and then needs the event no longer.
        if Arc::weak_count(&event) > 0 {
            self.kept.lock().push(Arc::clone(&event));
        }
    }
}

/// Whether a node existed at a revision, or that revision is compacted.
fn existed(member: &Member, path: &Path, revision: i64) -> bool {
    let found = member.range(&RangeRequest {
        key: layout::node(path),
        revision,
        count_only: true,
        ..RangeRequest::default()
    });
    !found.is_ok_and(|found| found.count == 0)
}

#[cfg(test)]
mod tests {
    use futures::FutureExt as _;
    use quorate_v2::V2Node;

    use super::*;

    /// How many of `count` events a watcher can read after all have been sent, and whether it is then dropped.
    fn read_late(count: usize, value_bytes: usize) -> (usize, bool) {
        let watchers = Arc::new(Watchers::default());
        let mut subscription = watchers.subscribe(Wait {
            path: Path::parse("/key").unwrap(),
            recursive: false,
        });
        let event = V2Event {
            node: Some(V2Node {
                path: "/key".to_owned(),
                value: vec![0; value_bytes],
                ..V2Node::default()
            }),
            ..V2Event::default()
        };
        for _ in 0..count {
            watchers.notify(event.clone(), |_| true);
        }
        assert!(watchers.kept.lock().bytes <= MAX_KEPT_BYTES);
        let mut read = 0;
        loop {
            match subscription.next().now_or_never() {
                Some(Some(_)) => read += 1,
                end => return (read, end.is_some()),
            }
        }
    }

    #[test]
    fn a_watcher_is_dropped_when_its_unread_events_exceed_a_bound() {
        assert_eq!(read_late(MAX_QUEUED_EVENTS, 1), (MAX_QUEUED_EVENTS, false));
        assert_eq!(
            read_late(MAX_QUEUED_EVENTS + 1, 1),
            (MAX_QUEUED_EVENTS, true)
        );
        assert_eq!(read_late(31, 1 << 20), (31, false));
        assert_eq!(read_late(32, 1 << 20), (0, true));
    }
}

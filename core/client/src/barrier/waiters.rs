//! A client's waiters at one barrier share their requests. Otherwise each of them would cost two reads and a watch, and
//! thousands would delay the client's other calls beyond their timeout.

use std::collections::HashMap;
use std::hash::Hash;
use std::sync::Arc;
use std::time::Duration;

use antidote::Mutex;
use futures::FutureExt;
use futures::future::{BoxFuture, Shared, WeakShared};
use quorate_types::Error;
use tokio_util::task::AbortOnDropHandle;

use crate::client::Inner;
use crate::driver::call::closed;
use crate::driver::protocol::{Mode, run};
use crate::engine::barrier::Removal;
use crate::engine::protocol::{Protocol, Step, first};
use crate::error::Operation;
use crate::kv::TxnResult;
use crate::waiting::{Contact, event, patient_txn};

/// How long a barrier's next read waits for the previous one, while more waiters join it.
const MAX_READ_DELAY: Duration = Duration::from_millis(100);

/// The shared requests of a client's barrier waiters.
#[derive(Default)]
pub(crate) struct Waiters {
    /// The pending reads, by barrier name. A waiter joins only a read that has not been sent: an earlier one could miss
    /// the barrier.
    unsent_reads: Tasks<String, Arc<TxnResult>>,
    sent_reads: Tasks<String, Arc<TxnResult>>,
    /// The tasks that wait for a barrier's removal, by its name and create revision.
    removals: Tasks<(String, i64), ()>,
}

/// Waits for the removal of the barrier that is set now. Returns `None` if it would have to wait in [`Mode::Try`].
pub(super) async fn wait(
    inner: &Arc<Inner>,
    name: &str,
    contact: &Contact,
    mode: Mode,
) -> Result<Option<()>, Error> {
    let result = contact.call(inner, || read(inner, name.to_owned())).await?;
    let mut removal = Removal::new(name);
    let (Step::Watch(wake), Some(barrier)) = (removal.next(&result)?, first(&result, 0)) else {
        return Ok(Some(()));
    };
    if mode == Mode::Try {
        return Ok(None);
    }
    let removals = &inner.barrier_waiters.removals;
    let barrier = (name.to_owned(), barrier.create_revision);
    let removed = removals.get(&barrier).unwrap_or_else(|| {
        removals.start(inner, barrier, |inner, entry| async move {
            let _entry = entry;
            event(&inner, wake).await?;
            run(&inner, removal, Mode::Continue).await.map(drop)
        })
    });
    removed.await.map(Some)
}

/// A read of the barrier that is sent after this call.
fn read(inner: &Arc<Inner>, name: String) -> Task<Arc<TxnResult>> {
    let unsent = &inner.barrier_waiters.unsent_reads;
    unsent.get(&name).unwrap_or_else(|| {
        unsent.start(inner, name.clone(), |inner, entry| async move {
            let sent = &inner.barrier_waiters.sent_reads;
            if let Some(previous) = sent.get(&name) {
                let _ = tokio::time::timeout(MAX_READ_DELAY, previous).await;
            }
            drop(entry);
            let txn = Removal::new(&name).read().into_wire()?;
            let read = sent.start(&inner, name, |inner, entry| async move {
                let _entry = entry;
                patient_txn(&inner, &txn, false).await.map(Arc::new)
            });
            read.await
        })
    })
}

/// The result of a task that starts at the first poll, and is aborted when the last clone is dropped.
type Task<T> = Shared<Work<T>>;
type Work<T> = BoxFuture<'static, Result<T, Error>>;

/// Tasks that callers can join. A missing entry only causes a second task.
struct Tasks<K, T>(Arc<Mutex<HashMap<K, WeakShared<Work<T>>>>>);

/// Dropping it stops callers from joining the key's task.
struct Entry<K: Hash + Eq, T>(Tasks<K, T>, K);

impl<K, T> Default for Tasks<K, T> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(HashMap::new())))
    }
}

impl<K: Hash + Eq + Clone, T: Clone + Send + 'static> Tasks<K, T> {
    fn get(&self, key: &K) -> Option<Task<T>> {
        self.0.lock().get(key)?.upgrade()
    }

    fn start<F>(
        &self,
        inner: &Arc<Inner>,
        key: K,
        work: impl FnOnce(Arc<Inner>, Entry<K, T>) -> F,
    ) -> Task<T>
    where
        F: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let entry = Entry(Self(Arc::clone(&self.0)), key.clone());
        let (runtime, work) = (inner.runtime.clone(), work(Arc::clone(inner), entry));
        let task = async move {
            let ended = AbortOnDropHandle::new(runtime.spawn(work)).await;
            ended.unwrap_or_else(|_| Err(closed(Operation::plain(super::KIND))))
        };
        let task = task.boxed().shared();
        self.0
            .lock()
            .extend(task.downgrade().map(|weak| (key, weak)));
        task
    }
}

impl<K: Hash + Eq, T> Drop for Entry<K, T> {
    fn drop(&mut self) {
        let Self(Tasks(tasks), key) = self;
        tasks.lock().remove(key);
    }
}

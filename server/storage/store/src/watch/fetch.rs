//! The rows that a stream reads for one response: in place if they are cached, and otherwise on another thread.

use std::sync::Arc;
use std::thread;

use quorate_proto::etcdserverpb::WatchResponse;

use super::history::{self, Read};
use super::queue::{Delivery, Watcher};
use super::response;
use super::stream::{Inbox, WatchLimits};
use crate::error::StoreFault;
use crate::file::{cold, pool};
use crate::store::Shared;

/// The rows to read for a watcher.
pub(super) enum Wanted {
    /// The previous versions of live changes, if it asks for them.
    Changes(Vec<Delivery>),
    /// The watcher's history from this revision on.
    History(i64),
}

pub(super) enum Rows {
    Changes(WatchResponse),
    History(Read),
}

/// A finished read. Its watcher may have been cancelled meanwhile.
pub(super) struct Fetched {
    pub(super) id: i64,
    pub(super) watcher: Watcher,
    pub(super) rows: Result<Rows, StoreFault>,
}

/// A stream's read on another thread. The stream sends nothing meanwhile, which keeps its responses in order.
#[derive(Default)]
pub(super) struct ColdRead {
    pub(super) queued: Option<pool::Queued>,
    pub(super) result: Option<Box<thread::Result<Fetched>>>,
}

impl Wanted {
    /// `None` if it has become the stream's [`ColdRead`], which wakes the stream when it ends.
    pub(super) fn fetch(
        self,
        shared: &Arc<Shared>,
        inbox: &Arc<Inbox>,
        id: i64,
        watcher: Watcher,
    ) -> Option<Fetched> {
        let limits = inbox.limits;
        if let Some(rows) = cold::if_cached(|| self.read(shared, &limits, &watcher)) {
            return Some(Fetched { id, watcher, rows });
        }
        let (shared, waiting) = (Arc::clone(shared), Arc::clone(inbox));
        let queued = pool::run(
            move || {
                let rows = self.read(&shared, &limits, &watcher);
                Fetched { id, watcher, rows }
            },
            move |result| {
                waiting.queue.lock().cold.result = Some(Box::new(result));
                waiting.wake();
            },
        );
        inbox.queue.lock().cold.queued = Some(queued);
        None
    }

    fn read(
        &self,
        shared: &Shared,
        limits: &WatchLimits,
        watcher: &Watcher,
    ) -> Result<Rows, StoreFault> {
        match self {
            Self::Changes(deliveries) => {
                let mut response = response::of_deliveries(deliveries);
                if watcher.prev_kv {
                    response::add_previous(&shared.view(), deliveries, &mut response)?;
                }
                Ok(Rows::Changes(response))
            }
            Self::History(next) => history::read(shared, limits, watcher, *next).map(Rows::History),
        }
    }
}

//! Defragmentation at a client's request: one at a time, to its end.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_server_base::service_error::{ServiceError, server_stopped};
use quorate_server_node::member::Member;
use tokio::sync::{Mutex, oneshot};

#[derive(Clone, Default)]
pub(super) struct Defragmenter(Arc<Turns>);

#[derive(Default)]
struct Turns {
    one: Mutex<()>,
    /// How many were done.
    done: AtomicU64,
}

impl Defragmenter {
    /// Defragments the store, or waits for the one that is under way.
    pub(super) async fn run(&self, member: &Member) -> Result<(), ServiceError> {
        let before = self.0.done.load(Ordering::Acquire);
        let (end, ended) = oneshot::channel();
        let (this, defragmenting) = (self.clone(), member.clone());
        member.spawn_chore(async move {
            let _turn = this.0.one.lock().await;
            let result = if this.0.done.load(Ordering::Acquire) == before {
                defragmenting.defragment().await
            } else {
                Ok(())
            };
            if result.is_ok() {
                this.0.done.fetch_add(1, Ordering::AcqRel);
            }
            // Its caller may have gone.
            let _ = end.send(result);
        });
        ended.await.unwrap_or_else(|_| Err(server_stopped()))
    }
}

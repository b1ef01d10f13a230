//! Defragmentation at a client's request: one at a time, to its end.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

use quorate_raft::DefragmentError;
use quorate_server_base::service_error::{ServiceError, from_code, server_stopped};
use quorate_server_node::member::Member;
use quorate_server_node::member::quota::Space;
use quorate_types::ErrorCode;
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
                defragment(&defragmenting).await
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

async fn defragment(member: &Member) -> Result<(), ServiceError> {
    if let Some(missing) = Space::of(member).missing_for_copy() {
        let why = format!(
            "not enough disk space for a copy of the store; free at least {missing} more bytes"
        );
        return Err(from_code(ErrorCode::ResourceExhausted, &why));
    }
    let stopping = member.stopping();
    let done = member.node().defragment(move || !stopping.is_cancelled());
    done.await.map_err(|error| match error {
        DefragmentError::GivenUp => server_stopped(),
        error => {
            tracing::warn!(%error, "defragmentation failed");
            from_code(ErrorCode::Io, &error.to_string())
        }
    })
}

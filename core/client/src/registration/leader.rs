//! Leader-bound registration: an instance that carries a leadership's token, and ends with it.

use std::sync::Arc;

use futures::future::join_all;
use quorate_types::Error;

use super::{Registered, Registration};
use crate::engine::leaders::{ELECTION_METADATA, TOKEN_METADATA};
use crate::fence::Fence;
use crate::holding::Hold;
use crate::kv::Txn;
use crate::waiting::WITHDRAWAL;

pub(super) fn metadata(hold: &Hold) -> [(String, String); 2] {
    [
        (TOKEN_METADATA.to_owned(), hold.token.to_string()),
        (ELECTION_METADATA.to_owned(), hold.name.clone()),
    ]
}

impl Fence {
    /// [`Leadership::register`](crate::election::Leadership::register), for the bindings.
    ///
    /// # Errors
    /// The same.
    #[doc(hidden)]
    pub async fn register(&self, mut registration: Registration) -> Result<Registered, Error> {
        let (client, hold) = (self.client()?, Arc::clone(&self.hold));
        // The registry cannot compare keys, so a loss that is not known yet is found out first.
        self.txn(Txn::new()).await?;
        registration.instance.metadata.extend(metadata(&hold));
        let registered = client.register_while(registration, Some(Arc::clone(&hold)));
        let registered = registered.await;
        self.client()?;
        let registered = registered?;

        let session = client.inner.session.clone();
        let closing = client.inner.closing.clone();
        let mut evicted = registered.standing.evicted.subscribe();
        let wake_at_end = async move {
            tokio::select! {
                () = hold.ended() => session.shared.wake.notify_one(),
                // Also when the handle is dropped.
                _ = evicted.wait_for(Option::is_some) => {}
            }
        };
        let task = closing.run_until_cancelled_owned(wake_at_end);
        client.inner.tasks.spawn_on(task, &client.inner.runtime);
        Ok(registered)
    }

    /// Deregisters the instances bound to the hold, and waits a moment for a server to confirm it.
    pub(crate) async fn deregister_all(&self) {
        let Ok(client) = self.client() else { return };
        let session = &client.inner.session;
        let bound = session.bound_to(&self.hold);
        let all = join_all(bound.iter().map(|standing| {
            standing.checking.lock().take();
            session.deregister(standing)
        }));
        // Without a confirmation, the session keeps trying.
        let _ = tokio::time::timeout(WITHDRAWAL, all).await;
    }
}

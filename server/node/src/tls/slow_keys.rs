//! Threads for the handshakes of a client port whose key takes long to sign with.
//!
//! Any stranger can make the server sign. With RSA or P-521 that takes milliseconds, so a burst of handshakes on a
//! serving thread would delay all requests of that thread.

use std::io;
use std::num::NonZero;
use std::sync::LazyLock;

use tokio::runtime::{Builder, Runtime};
use tokio_util::task::AbortOnDropHandle;

/// Handshakes get half of the cores at most. Their sockets stay with the runtime that has accepted them.
static THREADS: LazyLock<io::Result<Runtime>> = LazyLock::new(|| {
    let cores = std::thread::available_parallelism().map_or(1, NonZero::get);
    Builder::new_multi_thread()
        .worker_threads(cores.div_ceil(2))
        .thread_name("tls-signer")
        .build()
});

/// Runs a handshake on those threads, until the returned future is dropped. `None` if it panics.
pub(super) async fn run<T: Send + 'static>(
    handshake: impl Future<Output = T> + Send + 'static,
) -> Option<T> {
    match &*THREADS {
        Ok(threads) => AbortOnDropHandle::new(threads.spawn(handshake)).await.ok(),
        Err(_) => Some(handshake.await),
    }
}

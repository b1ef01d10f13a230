//! The sockets of a member that waits for the others before it can start.

use std::convert::Infallible;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use quorate_server_api::listening::{Incoming, Listening};
use quorate_server_base::service_error::{ServiceError, nothing_done};
use quorate_server_config::Config;
use tokio::runtime::Handle;
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::handshake::Port;
use super::{Listeners, peer_gate, rejection};

/// An ordinary start is quicker, and its clients should wait in the backlog instead of getting errors.
const PROBES_DELAY: Duration = Duration::from_secs(5);

/// A duplicate of a socket, for use before the server starts.
pub(crate) struct SharedListener(Incoming, Arc<Port>);

impl Listeners {
    /// Duplicates of the peer sockets on the current runtime.
    ///
    /// # Errors
    /// When there is no file descriptor.
    pub(crate) fn share_peers(&self) -> io::Result<Vec<SharedListener>> {
        self.peers.iter().map(share).collect()
    }

    /// The same for the sockets that serve `/livez`, under `--auto-repair`. Without it there are none: a connection that
    /// is accepted now cannot be passed on, so its request would fail where it otherwise waits for the start.
    pub(crate) fn share_probed(&self, config: &Config) -> io::Result<Vec<SharedListener>> {
        let probed = self.clients.iter().chain(&self.metrics);
        probed.filter(|_| config.auto_repair).map(share).collect()
    }
}

fn share((socket, port): &(Listening, Arc<Port>)) -> io::Result<SharedListener> {
    let listener = socket.duplicate()?.register()?;
    Ok(SharedListener(listener, Arc::clone(port)))
}

/// Responds to every request with `status`, until the future is dropped. Only `/livez` passes: a restart would not end
/// the wait.
pub(crate) async fn reject_all(listeners: Vec<SharedListener>, status: Status) -> Infallible {
    let (dealer, admitted, admitting) = peer_gate::new(Handle::current());
    let accepting = listeners.into_iter().map(|SharedListener(listener, port)| {
        dealer
            .clone()
            .accept_from(listener, port, CancellationToken::new())
    });
    let rejecting = admitted.for_each_concurrent(None, |connection| {
        rejection::reject(
            connection,
            status.clone(),
            http::StatusCode::SERVICE_UNAVAILABLE,
        )
    });
    tokio::join!(futures::future::join_all(accepting), admitting, rejecting);
    std::future::pending().await
}

/// Responds to clients and probes once the wait is longer than the `usual` one by [`PROBES_DELAY`].
pub(crate) async fn serve_probes(listeners: Vec<SharedListener>, usual: Duration) -> Infallible {
    tokio::time::sleep(usual + PROBES_DELAY).await;
    let why =
        "this member waits for the others before it starts; see its log, and use another member";
    let error = nothing_done(ServiceError::unavailable(why));
    Box::pin(reject_all(listeners, error.into())).await
}

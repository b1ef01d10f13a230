//! The connection state that an edge node's parts share: the current stream, and the tickets of its clients'
//! users.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use quorate_proto::v1::client_credentials::Kind;
use quorate_proto::v1::{ClientCredentials, ClientIdentity, edge_request, edge_response};
use quorate_server_base::dial::Outgoing;
use quorate_server_base::service_error::{ServiceError, from_code};
use quorate_server_node::auth::Verifier;
use quorate_types::ErrorCode;
use tokio::sync::{Notify, Semaphore, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::connection::Connection;

/// How long a client's request waits while the edge node moves to another member.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for identifying a client. A password check may have to queue.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(10);

/// Limits concurrent checks of credentials, so that a flood of wrong ones leaves the upstream room for the
/// registry's requests.
pub(super) const MAX_IDENTIFYING: usize = 64;

/// Maximum number of tickets per user, at the edge node and at its upstream. The newest are kept.
pub(crate) const MAX_TICKETS_PER_USER: usize = 16;

pub(crate) struct Link {
    /// `None` while no member is reached.
    pub(crate) current: watch::Sender<Option<Arc<Connection>>>,
    /// How connections to members use TLS.
    pub(crate) tls: watch::Receiver<Outgoing>,
    /// When the last connection ended.
    pub(super) lost_at: Mutex<Instant>,
    pub(super) identifying: Semaphore,
    /// Signals that the upstream does not respond to lease renewals.
    pub(crate) stalled: Notify,
    /// A token for each member's URL. It is cancelled and removed when that member is silent, which breaks the connections to it.
    pub(crate) silent: Mutex<HashMap<String, CancellationToken>>,
    /// Each user's tickets, oldest first.
    pub(super) tickets: Mutex<HashMap<String, Vec<String>>>,
}

impl Link {
    pub(crate) fn connection(&self) -> Option<Arc<Connection>> {
        self.current.borrow().clone()
    }

    /// The tickets of all users, each user's newest first.
    pub(super) fn tickets(&self) -> Vec<String> {
        let all = self.tickets.lock();
        let of_age = |age| {
            all.values()
                .filter_map(move |known| known.iter().nth_back(age))
        };
        (0..MAX_TICKETS_PER_USER)
            .flat_map(of_age)
            .cloned()
            .collect()
    }

    fn keep_ticket(&self, client: &ClientIdentity) {
        let mut all = self.tickets.lock();
        let known = all.entry(client.user.clone()).or_default();
        known.retain(|old| *old != client.ticket);
        if known.len() >= MAX_TICKETS_PER_USER {
            known.remove(0);
        }
        known.push(client.ticket.clone());
    }

    /// If there is none, waits until the edge node has had time to move. Then requests fail at once, so that their
    /// clients know that nothing was sent.
    pub(crate) async fn await_connection(&self) -> Result<Arc<Connection>, ServiceError> {
        let mut changes = self.current.subscribe();
        let deadline = *self.lost_at.lock() + RECONNECT_TIMEOUT;
        drop(tokio::time::timeout_at(deadline, changes.wait_for(Option::is_some)).await);
        self.connection().ok_or_else(cut_off)
    }
}

impl Verifier for Link {
    fn identify(
        &self,
        credentials: Kind,
    ) -> BoxFuture<'_, Result<Option<ClientIdentity>, ServiceError>> {
        Box::pin(async move {
            let request = edge_request::Body::Identify(ClientCredentials {
                kind: Some(credentials),
            });
            let turn = tokio::time::timeout(IDENTIFY_TIMEOUT, self.identifying.acquire());
            let _turn = turn.await.map_err(|_| {
                from_code(
                    ErrorCode::Unavailable,
                    "too many logins wait at this edge node; try again",
                )
            })?;
            let connection = self.await_connection().await?;
            match connection.outbox.call(request, IDENTIFY_TIMEOUT).await {
                Some(edge_response::Body::Identity(client)) => {
                    self.keep_ticket(&client);
                    // The next upstream may have got the tickets without this one.
                    match self
                        .connection()
                        .is_some_and(|now| Arc::ptr_eq(&now, &connection))
                    {
                        true => Ok(Some(client)),
                        false => Err(cut_off()),
                    }
                }
                Some(edge_response::Body::IsDenied(_)) => Ok(None),
                Some(edge_response::Body::Failure(why)) => {
                    Err(from_code(ErrorCode::Unavailable, &why))
                }
                _ => Err(cut_off()),
            }
        })
    }
}

pub(crate) fn cut_off() -> ServiceError {
    from_code(
        ErrorCode::Unavailable,
        "this edge node cannot reach a member, or the members reject it; see its log, or use another server",
    )
}

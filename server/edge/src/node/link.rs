//! What an edge node's parts share of its connection: the current stream, and the tickets of its clients' users.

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
use tokio::sync::watch;

use super::connection::Connection;

/// How long a client's request waits while the edge node moves to another member.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(2);
/// A password may wait for its turn.
const IDENTIFY_TIMEOUT: Duration = Duration::from_secs(10);

pub(crate) struct Link {
    /// `None` while no member is reached.
    pub(crate) current: watch::Sender<Option<Arc<Connection>>>,
    /// How connections to members use TLS.
    pub(crate) tls: watch::Receiver<Outgoing>,
    /// By user: the newest.
    pub(super) tickets: Mutex<HashMap<String, String>>,
}

impl Link {
    pub(crate) fn connection(&self) -> Option<Arc<Connection>> {
        self.current.borrow().clone()
    }

    /// Waits briefly if there is none.
    pub(crate) async fn await_connection(&self) -> Result<Arc<Connection>, ServiceError> {
        let mut changes = self.current.subscribe();
        drop(tokio::time::timeout(RECONNECT_TIMEOUT, changes.wait_for(Option::is_some)).await);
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
            let connection = self.await_connection().await?;
            match connection.outbox.call(request, IDENTIFY_TIMEOUT).await {
                Some(edge_response::Body::Identity(client)) => {
                    self.tickets
                        .lock()
                        .insert(client.user.clone(), client.ticket.clone());
                    Ok(Some(client))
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

fn cut_off() -> ServiceError {
    from_code(
        ErrorCode::Unavailable,
        "this edge node cannot reach a member; try again, or use another server",
    )
}

//! Authenticates an edge node's clients to the members by their certificates.

use http::{HeaderMap, HeaderValue};
use quorate_server_api::{Scope, caller};
use quorate_server_node::auth::{Auth, ticket_key};

#[derive(Clone)]
pub(crate) struct ClientCertificates {
    auth: Auth,
    key: String,
}

impl ClientCertificates {
    pub(super) fn new(auth: Auth, secret: &[u8]) -> Self {
        Self {
            auth,
            key: ticket_key(secret),
        }
    }

    /// Proves the certificate of the current request to the upstream, and gives the request its ticket unless it has a
    /// token. Only a member reads the ticket.
    pub(crate) async fn prove(&self, headers: &mut HeaderMap) {
        if let Some(certificate) = Scope::certificate()
            && let Some(ticket) = self.auth.prove(&certificate).await
            && !caller::from_headers(headers).credentials.has_token()
            && let Ok(token) = HeaderValue::try_from(format!("{ticket}.{}", self.key))
        {
            headers.insert("token", token);
        }
    }
}

//! Decides for each request to an edge node whether it is served here or forwarded.

use std::sync::Arc;

use http::Request;
use http::header::{AUTHORIZATION, COOKIE};
use quorate_server_api::forwarded::Upstream;
use quorate_server_api::request_body::RequestBody;
use quorate_server_api::{BrowserPolicy, IsLocal, Router, caller};
use quorate_server_base::service_error::nothing_done;
use quorate_server_node::auth::Auth;
use tonic::service::Routes;

use crate::forward::protocol::Protocol;
use crate::forward::{Forwarder, documents};
use crate::node::EdgeNode;
use crate::node::link::cut_off;

struct Gate {
    local: Router,
    is_local: Vec<IsLocal>,
    /// `None` on a front end's own port, which identifies its clients itself.
    auth: Option<Auth>,
    forwarder: Arc<Forwarder>,
}

/// The router of the client port, or of the front end's port with this name.
pub fn router(
    node: &EdgeNode,
    port: Option<&'static str>,
    local: Router,
    is_local: Vec<IsLocal>,
) -> Router {
    let certificates = Arc::new(node.certificates.clone());
    let mut outer = local.only(Routes::default());
    let forwarder = Forwarder::new(node, port, Arc::clone(local.browsers()));
    let gate = Arc::new(Gate {
        local,
        is_local,
        auth: port.is_none().then(|| node.auth.clone()),
        forwarder,
    });
    outer.set_transcoder(
        |_| true,
        move |request| {
            let (gate, certificates) = (Arc::clone(&gate), Arc::clone(&certificates));
            Box::pin(async move {
                let (mut head, body) = request.into_parts();
                certificates.prove(&mut head.headers).await;
                let is_served = gate.serves(&head).await;
                let request: Request<RequestBody> = Request::from_parts(head, body);
                match is_served {
                    true => gate.local.route(request).await,
                    false => Ok(gate.forwarder.forward(request).await),
                }
            })
        },
    );
    outer
}

/// The way to the members for the front end of the port with this name.
pub fn upstream(
    node: &EdgeNode,
    port: &'static str,
    browsers: Arc<BrowserPolicy>,
) -> Arc<dyn Upstream> {
    Forwarder::new(node, Some(port), browsers)
}

/// The routes of a port while the edge node has not joined: requests that `local` lacks are unavailable.
pub fn unjoined(local: axum::Router, port: Option<&'static str>) -> axum::Router {
    local.fallback(move |head: http::request::Parts| {
        let protocol = Protocol::of(&head, port);
        let mut response = protocol.respond(nothing_done(cut_off()));
        *response.status_mut() = protocol.status(response.status(), head.uri.path());
        std::future::ready(response)
    })
}

impl Gate {
    async fn serves(&self, head: &http::request::Parts) -> bool {
        let is_local = self
            .is_local
            .iter()
            .any(|is_local| is_local(&head.method, head.uri.path()));
        let is_copied = self.auth.is_some() && documents::is_read(head);
        if !(is_local || (is_copied && self.forwarder.is_cut_off().await)) {
            return false;
        }
        let Some(auth) = self.auth.as_ref().filter(|auth| auth.is_enabled()) else {
            return true;
        };
        let credentials = caller::from_headers(&head.headers).credentials;
        if !credentials.has_token() {
            // The console's cookie.
            return !head.headers.contains_key(COOKIE);
        }
        // A handler has a password checked itself. Without a member, forwarding fails in the request's protocol.
        let is_password = head
            .headers
            .get(AUTHORIZATION)
            .is_some_and(|value| value.as_bytes().starts_with(b"Basic "));
        is_password || auth.resolve(&credentials).await.is_ok()
    }
}

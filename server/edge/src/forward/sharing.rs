//! Streams to the member that several clients use. A *hub* is the task that owns one, and always reads it.
//!
//! Only clients with the same credentials share a hub, so the member checks each user's rights itself.

use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::{Context, Poll};

use futures::future::BoxFuture;
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Request, Response};
use parking_lot::Mutex;
use quorate_proto::codec::Protobuf;
use quorate_server_api::budget::StreamKind::Subscription;
use quorate_server_api::caller;
use quorate_server_api::grpc_stream::respond;
use quorate_server_api::http::is_grpc;
use quorate_server_api::request_body::RequestBody;
use quorate_server_node::member::MESSAGE_OVERHEAD;
use tokio::sync::{SetOnce, mpsc};
use tonic::body::Body;
use tonic::codec::Codec as _;
use tonic::{Status, Streaming};
use tower::Service;

use super::{Forwarder, KEEP_ALIVE, WATCH, renewals, watch};
use crate::node::connection::Connection;

/// The request headers that a member's response depends on.
const HEADERS: [&str; 4] = ["token", "authorization", "hasleader", "quorate-progress"];
/// Hubs share connections, below any usual `--max-streams-per-connection`.
const HUBS_PER_CONNECTION: usize = 16;

/// The values of [`HEADERS`].
type Sender = [Option<HeaderValue>; 4];

/// Sends gRPC calls with a client's credentials.
#[derive(Clone)]
pub(super) struct Channel {
    pub(super) forwarder: Arc<Forwarder>,
    sender: Sender,
    /// The client number under which the channel leases a connection from the pool.
    client: usize,
}

/// The hubs that have clients, by their member's URL and their sender.
pub(super) struct Hubs<C>(Arc<Mutex<Known<C>>>);

type Known<C> = HashMap<(String, Sender), (mpsc::WeakUnboundedSender<C>, Arc<SetOnce<Status>>)>;

/// A client's handle. The hub ends with the last one. Each client bounds its own commands.
pub(super) struct Hub<C> {
    pub(super) commands: mpsc::UnboundedSender<C>,
    /// The error that has ended it.
    pub(super) end: Arc<SetOnce<Status>>,
}

impl Channel {
    /// On the connection of the client whose request has these headers.
    pub(super) fn new(forwarder: &Arc<Forwarder>, headers: &HeaderMap) -> Self {
        Self {
            forwarder: Arc::clone(forwarder),
            sender: HEADERS.map(|name| headers.get(name).cloned()),
            client: quorate_server_api::Scope::connection(),
        }
    }

    /// The same for a stream that outlasts that client.
    pub(super) fn shared(&self) -> Self {
        static STARTED: AtomicUsize = AtomicUsize::new(0);
        Self {
            // Odd, unlike the number of a client's connection.
            client: (STARTED.fetch_add(1, Ordering::Relaxed) / HUBS_PER_CONNECTION) << 1 | 1,
            ..self.clone()
        }
    }
}

impl<C> Default for Hubs<C> {
    fn default() -> Self {
        Self(Arc::default())
    }
}

impl<C: Send + 'static> Hubs<C> {
    /// Joins the hub of this sender, or starts one. `run` returns when the commands end, or with an error.
    pub(super) fn join(
        &self,
        url: &str,
        channel: &Channel,
        run: fn(Channel, mpsc::UnboundedReceiver<C>) -> BoxFuture<'static, Result<(), Status>>,
    ) -> Hub<C> {
        let (key, mut all) = ((url.to_owned(), channel.sender.clone()), self.0.lock());
        if let Some((commands, end)) = all.get(&key)
            && let Some(commands) = commands.upgrade().filter(|one| !one.is_closed())
        {
            let end = Arc::clone(end);
            return Hub { commands, end };
        }
        let ((commands, received), end) = (mpsc::unbounded_channel(), Arc::<SetOnce<_>>::default());
        all.insert(key.clone(), (commands.downgrade(), Arc::clone(&end)));
        let channel = channel.shared();
        let (running, all, ended) = (
            run(channel, received),
            Arc::clone(&self.0),
            Arc::clone(&end),
        );
        tokio::spawn(async move {
            drop(ended.set(running.await.err().unwrap_or_else(closed)));
            let mut all = all.lock();
            if all
                .get(&key)
                .is_some_and(|(_, end)| Arc::ptr_eq(end, &ended))
            {
                all.remove(&key);
            }
        });
        Hub { commands, end }
    }
}

impl Forwarder {
    /// A stream outlasts its token, so the token of each client that joins it is checked here.
    pub(super) async fn may_share(&self, head: &Parts) -> bool {
        let encoding = head.headers.get("grpc-encoding");
        if !matches!(head.uri.path(), WATCH | KEEP_ALIVE)
            || self.port.is_some()
            || !is_grpc(&head.headers)
            || encoding.is_some_and(|encoding| encoding != "identity")
            || head.headers.contains_key("sec-websocket-protocol")
        {
            return false;
        }
        let credentials = caller::from_headers(&head.headers).credentials;
        !self.auth.is_enabled()
            || (self.auth.resolve(&credentials).await.is_ok()
                && self.auth.require_user(&credentials).is_ok())
    }

    pub(super) fn share(
        self: &Arc<Self>,
        member: &Connection,
        request: Request<RequestBody>,
    ) -> Response<Body> {
        let channel = Channel::new(self, request.headers());
        let max_bytes = Some(member.status.max_request_bytes as usize + MESSAGE_OVERHEAD);
        let (url, is_watch, body) = (
            member.url.clone(),
            request.uri().path() == WATCH,
            request.into_body(),
        );
        let mut response = match is_watch {
            true => {
                let decoder = Protobuf::<(), _>::default().decoder();
                let requests = Streaming::new_request(decoder, body, None, max_bytes);
                into_http(respond(
                    watch::serve(channel, url, requests),
                    Some(Subscription),
                ))
            }
            false => {
                let decoder = Protobuf::<(), _>::default().decoder();
                let requests = Streaming::new_request(decoder, body, None, max_bytes);
                into_http(respond(renewals::serve(&channel, requests), None))
            }
        };
        let grpc = HeaderValue::from_static("application/grpc");
        response
            .headers_mut()
            .insert(http::header::CONTENT_TYPE, grpc);
        response
    }
}

/// The router replaces the empty body.
fn into_http<T>(response: tonic::Response<T>) -> Response<Body> {
    let mut converted = Response::new(Body::empty());
    *converted.extensions_mut() = response.into_parts().2;
    converted
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = Infallible;
    type Future = BoxFuture<'static, Result<Response<Body>, Infallible>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Infallible>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        let Self {
            forwarder,
            sender,
            client,
        } = self.clone();
        let (mut head, body) = request.into_parts();
        add(&mut head.headers, sender);
        Box::pin(async move {
            let sending = async {
                let member = forwarder.member().await?;
                forwarder.sign(&mut head.headers, &member);
                let lease = forwarder.pool.lease(client, &member.url);
                forwarder.send(lease, head, body, false).await
            };
            let response = sending.await;
            Ok(response.unwrap_or_else(|error| Status::from(error).into_http()))
        })
    }
}

fn add(headers: &mut HeaderMap, sender: Sender) {
    for (name, value) in HEADERS.into_iter().zip(sender) {
        if let Some(value) = value {
            headers.insert(name, value);
        }
    }
}

pub(super) fn closed() -> Status {
    Status::unavailable("the member has closed the stream")
}

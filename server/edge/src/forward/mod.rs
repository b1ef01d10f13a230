//! Passes a request on to the upstream's client port, with the client's own credentials. No write is sent twice.
//!
//! - `pool`: the connections; `body`: a response on its way back; `websocket`: upgraded connections;
//! - `protocol`: errors in the form of a request's protocol; `read_only`: which requests cannot write;
//! - `consul_reads`: the reads that are repeated at the next member; `front_end`: requests that a front end sends;
//! - `sharing`: upstream streams that clients share, for `watch` and `renewals`; `documents`: copies of those that they read.

mod body;
mod consul_reads;
pub(crate) mod documents;
mod front_end;
mod pool;
pub(crate) mod protocol;
mod read_only;
mod renewals;
mod sharing;
mod watch;
mod websocket;

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use futures::{FutureExt as _, StreamExt as _};
use http::header::{CONNECTION, EXPECT, HOST, HeaderName, TE, TRANSFER_ENCODING, UPGRADE};
use http::request::Parts;
use http::{HeaderMap, HeaderValue, Method, Request, Response, Uri, Version};
use http_body_util::{BodyStream, StreamBody};
use hyper::upgrade::OnUpgrade;
use quorate_proto::succession::with_edge_identity;
use quorate_server_api::caller::FORWARDED_BY_EDGE;
use quorate_server_api::http::wants_websocket;
use quorate_server_api::request_body::RequestBody;
use quorate_server_api::{BrowserPolicy, Scope, forwarded, probes};
use quorate_server_base::service_error::{ServiceError, from_code, nothing_done, server_stopped};
use quorate_server_node::auth::Auth;
use quorate_server_node::edge::documents::Copies;
use quorate_types::ErrorCode;
use tokio_util::sync::CancellationToken;
use tonic::body::Body;

use self::body::Relayed;
use self::pool::{Lease, Pool};
use self::protocol::Protocol;
use self::sharing::Hubs;
use crate::node::connection::Connection;
use crate::node::link::Link;
use crate::node::{Directory, EdgeNode};

/// How long requests in flight may go on after the start of a drain.
const DRAIN_GRACE: Duration = Duration::from_secs(1);
/// The time between the failure of a request and the end of the stream to a member that stops.
const LOSS_NOTICED_WITHIN: Duration = Duration::from_secs(1);
const CALLS: &str = "/quorate.v1.Calls/Exchange";
const DESCRIBE: &str = "/quorate.v1.Edges/DescribeCluster";
const KEEP_ALIVE: &str = "/etcdserverpb.Lease/LeaseKeepAlive";
const WATCH: &str = "/etcdserverpb.Watch/Watch";
const PRESENT: HeaderValue = HeaderValue::from_static("1");

pub(crate) struct Forwarder {
    id: u64,
    link: Arc<Link>,
    directory: Arc<Directory>,
    auth: Auth,
    browsers: Arc<BrowserPolicy>,
    /// `None` for the client port.
    port: Option<&'static str>,
    is_read_only: bool,
    stopping: CancellationToken,
    pool: Arc<Pool>,
    watches: Hubs<watch::Command>,
    renewals: Hubs<renewals::Renewal>,
    documents: Arc<Copies>,
    followers: documents::Followers,
}

impl Forwarder {
    pub(crate) fn new(
        node: &EdgeNode,
        port: Option<&'static str>,
        browsers: Arc<BrowserPolicy>,
    ) -> Arc<Self> {
        Arc::new(Self {
            id: node.id,
            link: Arc::clone(&node.link),
            directory: Arc::clone(&node.directory),
            auth: node.auth.clone(),
            browsers,
            port,
            is_read_only: node.is_read_only,
            stopping: node.edge.stopping.clone(),
            pool: Pool::new(Arc::clone(&node.link)),
            watches: Hubs::default(),
            renewals: Hubs::default(),
            documents: Arc::clone(&node.edge.documents),
            followers: documents::Followers::default(),
        })
    }

    pub(crate) async fn forward(self: &Arc<Self>, request: Request<RequestBody>) -> Response<Body> {
        let (mut head, body) = request.into_parts();
        let protocol = Protocol::of(&head, self.port);
        let uri = head.uri.clone();
        let forwarding = async {
            match self.admit(&head) {
                Err(error) if head.uri.path() == DESCRIBE => {
                    let mut status = tonic::Status::from(error);
                    // An edge node without a member must not keep SDKs with an installation that may be gone.
                    if self.link.connection().is_some() {
                        status = with_edge_identity(status, self.directory.learned().cluster);
                    }
                    probes::advise(status.metadata_mut());
                    return Ok(status.into_http());
                }
                admitted => admitted?,
            }
            let member = self.member().await?;
            self.describe_client(&mut head);
            if self.may_share(&head).await {
                return Ok(self.share(&member, Request::from_parts(head, body)));
            }
            let (member, lease) = self.connect(member).await?;
            self.sign(&mut head.headers, &member);
            let upgrade = head.extensions.remove::<OnUpgrade>();
            if let Some(upgrade) = upgrade.filter(|_| wants_websocket(&head.headers)) {
                return Box::pin(websocket::relay(self, lease, head, upgrade)).await;
            }
            // Pausing renewals would let leases expire.
            let is_paced = head.uri.path() != KEEP_ALIVE;
            let mut body = self.request_body(&head, body);
            if self.port.is_none() && documents::is_read(&head) {
                body = self.follow_document(&head, body).await;
            }
            if matches!(protocol, Protocol::Consul) && head.method == Method::GET {
                let first = self.send(lease, head.clone(), body, is_paced).await;
                return self.repeat_after_move(first, head, &member).await;
            }
            self.send(lease, head, body, is_paced).await
        };
        let response = Box::pin(forwarding).await;
        let mut response = response.unwrap_or_else(|error| protocol.respond(error));
        *response.status_mut() = protocol.status(response.status(), uri.path());
        response
    }

    fn admit(&self, head: &Parts) -> Result<(), ServiceError> {
        if matches!(head.uri.path(), "/quorate.v1.Edges/Attach" | DESCRIBE) {
            let why = "this is an edge node; give --join the address of a member";
            return Err(from_code(ErrorCode::FailedPrecondition, why));
        }
        if self.is_read_only && !read_only::allows(&head.method, head.uri.path()) {
            return Err(quorate_server_service::read_only_edge());
        }
        Ok(())
    }

    /// Whether the edge node has had time to move to another member, and has found none.
    pub(crate) async fn is_cut_off(&self) -> bool {
        self.link.await_connection().await.is_err()
    }

    async fn member(&self) -> Result<Arc<Connection>, ServiceError> {
        if self.stopping.is_cancelled() {
            return Err(nothing_done(server_stopped()));
        }
        self.link.await_connection().await.map_err(nothing_done)
    }

    /// A connection to a member, or to the next one. A member that stops closes its port before it ends the stream.
    async fn connect(
        &self,
        member: Arc<Connection>,
    ) -> Result<(Arc<Connection>, Arc<Lease>), ServiceError> {
        let lease = self.pool.lease(Scope::connection(), &member.url);
        match lease.sender().await {
            Ok(_) => Ok((member, lease)),
            Err(error) => self.successor(&member).await.ok_or(error),
        }
    }

    /// The next upstream and a connection to it, if the edge node is leaving the one at which a request has failed.
    async fn successor(&self, failed: &Connection) -> Option<(Arc<Connection>, Arc<Lease>)> {
        let left = self.left(failed);
        tokio::time::timeout(LOSS_NOTICED_WITHIN, left).await.ok()?;
        let next = self.member().await.ok()?;
        let lease = self.pool.lease(Scope::connection(), &next.url);
        Some((next, lease))
    }

    /// Replaces whatever the client has put into our headers.
    fn describe_client(&self, head: &mut Parts) {
        let is_known_host = self.browsers.check_host(&head.uri, &head.headers).is_ok();
        let headers = &mut head.headers;
        let names = headers.keys();
        let forged = names.filter(|name| name.as_str().starts_with(FORWARDED_BY_EDGE));
        for name in Vec::from_iter(forged.cloned()) {
            headers.remove(name);
        }
        let source = Scope::source().and_then(|source| source.to_string().parse().ok());
        for (name, value) in [
            (forwarded::SOURCE, source),
            (forwarded::TLS, Scope::is_tls().then_some(PRESENT)),
            (forwarded::KNOWN_HOST, is_known_host.then_some(PRESENT)),
            (forwarded::PORT, self.port.map(HeaderValue::from_static)),
            (forwarded::READ_ONLY, self.is_read_only.then_some(PRESENT)),
        ] {
            if let Some(value) = value {
                headers.insert(name, value);
            }
        }
    }

    /// Adds the headers that every request to a member has.
    fn sign(&self, headers: &mut HeaderMap, member: &Connection) {
        headers.insert(FORWARDED_BY_EDGE, self.id.into());
        // The member rejects the substitute.
        let mut key = member.status.forwarding_key.parse().unwrap_or(PRESENT);
        key.set_sensitive(true);
        headers.insert(forwarded::KEY, key);
    }

    fn request_body(&self, head: &Parts, body: RequestBody) -> Body {
        let path = head.uri.path();
        if path == CALLS {
            // The member then responds to the calls that it has, so the SDK knows that it can repeat the others.
            let stopping = self.stopping.clone().cancelled_owned();
            return Body::new(StreamBody::new(BodyStream::new(body).take_until(stopping)));
        }
        match quorate_gateway::route(path) {
            Some(route) if route.streams_requests => Body::new(body.without_deadline()),
            _ => Body::new(body),
        }
    }

    /// Sends a signed request in HTTP/2. An error has [`nothing_done`] if the request has not left this process.
    async fn send(
        &self,
        lease: Arc<Lease>,
        mut head: Parts,
        body: Body,
        is_paced: bool,
    ) -> Result<Response<Body>, ServiceError> {
        let is_calls = head.uri.path() == CALLS;
        to_http2(&mut head)?;
        let mut drained = self.drained();
        if head.uri.path() == documents::LISTEN {
            // A member without a leader keeps this stream open, and a client with one server stays on it.
            drained = futures::future::select(drained, self.moved())
                .map(drop)
                .boxed();
        }
        let mut sender = lease.sender().await?;
        let response = tokio::select! {
            biased;
            response = sender.try_send_request(Request::from_parts(head, body)) => response,
            () = &mut drained => return Err(server_stopped()),
        };
        let response = response.map_err(|mut error| match error.take_message() {
            Some(_) => nothing_done(lost()),
            None => lost(),
        })?;
        let half_closed = is_calls.then(|| self.stopping.clone());
        Ok(Relayed::response(
            response,
            lease,
            drained,
            half_closed,
            is_paced,
        ))
    }

    /// Resolves when the stream to `member` has ended, or the edge node stops.
    fn left(&self, member: &Connection) -> BoxFuture<'static, ()> {
        let key = member.status.forwarding_key.clone();
        let is_other = move |now: &Option<Arc<Connection>>| {
            now.as_ref()
                .is_none_or(|now| now.status.forwarding_key != key)
        };
        let (mut changes, stopping) = (self.link.current.subscribe(), self.stopping.clone());
        async move {
            drop(
                stopping
                    .run_until_cancelled(changes.wait_for(is_other))
                    .await,
            )
        }
        .boxed()
    }

    /// Resolves when the upstream is another member than now.
    fn moved(&self) -> BoxFuture<'static, ()> {
        let id = |one: &Option<Arc<Connection>>| one.as_ref().map(|one| one.status.member_id);
        let mut changes = self.link.current.subscribe();
        let first = id(&changes.borrow());
        async move {
            drop(
                changes
                    .wait_for(|now| now.is_some() && id(now) != first)
                    .await,
            )
        }
        .boxed()
    }

    /// Resolves when forwarded requests have to end.
    fn drained(&self) -> BoxFuture<'static, ()> {
        let stopping = self.stopping.clone().cancelled_owned();
        stopping.then(|()| tokio::time::sleep(DRAIN_GRACE)).boxed()
    }
}

/// Keeps the host that the client has addressed, which the member compares with a page's origin.
fn to_http2(head: &mut Parts) -> Result<(), ServiceError> {
    head.extensions.clear();
    if std::mem::replace(&mut head.version, Version::HTTP_2) == Version::HTTP_2
        && head.uri.authority().is_some()
    {
        return Ok(());
    }
    let keep_alive = HeaderName::from_static("keep-alive");
    for name in [
        CONNECTION,
        EXPECT,
        TE,
        TRANSFER_ENCODING,
        UPGRADE,
        keep_alive,
    ] {
        head.headers.remove(name);
    }
    let host = head.headers.remove(HOST).filter(|host| !host.is_empty());
    let authority = match head.uri.authority() {
        Some(authority) => authority.as_str().as_bytes(),
        None => host
            .as_ref()
            .map_or(&b"localhost"[..], HeaderValue::as_bytes),
    };
    let path = head.uri.path_and_query().map_or("/", |path| path.as_str());
    let uri = Uri::builder().scheme("http").authority(authority);
    head.uri = uri.path_and_query(path).build().map_err(|_| {
        let why =
            "the Host header or the path is invalid; send HOST:PORT, and a path that begins with /";
        from_code(ErrorCode::InvalidArgument, why)
    })?;
    Ok(())
}

fn lost() -> ServiceError {
    ServiceError::unavailable(
        "this edge node has lost its connection to the member; a write may have been applied",
    )
}

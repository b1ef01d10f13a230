//! Serves the stream of one edge node.

use std::collections::VecDeque;
use std::convert::Infallible;
use std::future::poll_fn;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::{Duration, Instant};

use futures::stream::{self, BoxStream, FuturesUnordered};
use futures::{FutureExt as _, StreamExt as _};
use parking_lot::Mutex;
use prost::Message as _;
use quorate_auth::{AuthError, EDGE_ROLE};
use quorate_proto::v1::edge_message::Body;
use quorate_proto::v1::{
    EdgeHello, EdgeLoad, EdgeMessage, EdgeNode, EdgeRequest, HostAgent, UpstreamStatus,
    client_credentials, edge_request, edge_response,
};
use quorate_registry::EdgeRights as _;
use quorate_scheduler::{Lane, poll_turn};
use quorate_server_base::address;
use quorate_server_base::printable::printable;
use quorate_server_base::service_error::{denied, server_stopped};
use quorate_server_catalog::edge::pages;
use quorate_server_node::agent;
use quorate_server_node::auth::random_text;
use quorate_server_node::member::AttachedOutlook;
use quorate_server_service::Caller;
use quorate_types::ErrorCode;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::{Status, Streaming};

use super::governance::Governed;
use super::shares::{Credential, Held, Pool};
use super::users::{Users, may_be_edge};
use super::{Inner, Upstream};
use crate::outbox::Outbox;

const HELLO_TIMEOUT: Duration = Duration::from_secs(10);
/// An edge node reports its load every second or so. One that is silent for this long is gone.
const SILENCE_TIMEOUT: Duration = Duration::from_secs(15);
/// Requests of one edge node that are handled at a time. Further ones fail.
const MAX_IN_FLIGHT: usize = 512;
/// Maximum total size of one edge node's requests in flight and unsent responses. Further ones fail.
const MAX_BUFFERED_BYTES: usize = 128 << 20;
/// Interval between checks for a new challenge.
const CHALLENGE_POLL_INTERVAL: Duration = Duration::from_secs(60);
const MAX_ADDRESSES: usize = 8;
const MAX_TEXT: usize = 300;

/// A connected edge node.
pub(super) struct Connection {
    pub(super) node: EdgeNode,
    pub(super) agent: Option<HostAgent>,
    pub(super) load: Mutex<EdgeLoad>,
    pub(super) users: Users,
    pub(super) outbox: Outbox,
    pub(super) governed: Governed,
    pub(super) forwarding_key: String,
    pub(super) credential: Credential,
    /// The epoch in the edge node's first request to the registry.
    pub(super) epoch: OnceLock<u64>,
    outlook: AttachedOutlook,
    buffered: Pool,
    /// One for each queued response that has a body.
    unsent: Arc<Mutex<VecDeque<[Held; 2]>>>,
    caller: Caller,
    is_leaving: AtomicBool,
    since: Instant,
}

impl Connection {
    pub(super) fn describe(&self, upstream: &str) -> EdgeNode {
        let load = *self.load.lock();
        EdgeNode {
            upstream: upstream.to_owned(),
            connected_ms: self.since.elapsed().as_millis() as u64,
            sessions: load.sessions,
            instances: load.instances,
            ..self.node.clone()
        }
    }
}

/// Lists a connection until it is dropped.
struct Listed(Upstream, Arc<Connection>);

impl Drop for Listed {
    fn drop(&mut self) {
        let Self(upstream, edge) = self;
        edge.outbox.close();
        let mut all = upstream.0.connections.lock();
        all.remove(edge);
        if all.get(&edge.node.id).is_none() {
            let is_lost = !edge.is_leaving.load(Ordering::Relaxed);
            upstream
                .0
                .member
                .former_edges()
                .add(&edge.node, &edge.credential, is_lost);
        }
    }
}

impl Upstream {
    pub(super) async fn accept(
        &self,
        caller: Caller,
        mut messages: Streaming<EdgeMessage>,
    ) -> Result<BoxStream<'static, Result<EdgeMessage, Status>>, Status> {
        let Inner { member, auth, .. } = &*self.0;
        let admit = || {
            let own = auth.require_user(&caller.credentials)?;
            may_be_edge(auth, &own).map(|()| own)
        };
        if admit().is_err() {
            member.catch_up().await;
        }
        let own = admit().map_err(rejection)?;
        let credential: Credential = match (own.holder(), caller.login_source.address) {
            (Some(holder), _) => holder.into(),
            (None, address) => address
                .map(|one| one.to_string())
                .unwrap_or_default()
                .into(),
        };
        let stream = self.0.streams.take(&credential, 1).ok_or_else(|| {
            Status::resource_exhausted(
                "this member has too many edge nodes with this user or join token; raise its --max-connections, or add \
                 members",
            )
        })?;
        let first = tokio::time::timeout(HELLO_TIMEOUT, messages.message()).await;
        let Some(Body::Hello(hello)) = first
            .ok()
            .transpose()?
            .flatten()
            .and_then(|first| first.body)
        else {
            return Err(Status::invalid_argument(
                "the first message must be a hello",
            ));
        };
        // The edge node's rights would go back in time.
        if hello.cluster_id == member.options().cluster_id
            && member.catalog().version() < hello.catalog_version
            && !member.catch_up().await
        {
            return Err(Status::unavailable("this member is behind the others"));
        }
        let users = Users::new(auth.clone(), own, &hello.secret);
        for ticket in &hello.tickets {
            poll_fn(poll_turn).await;
            if let Some(identity) = users.attached.redeem(ticket) {
                users.add(identity);
            }
        }
        quorate_scheduler::prioritize();
        let (outbox, outgoing) = Outbox::new();
        let node = description(&hello);
        let agent = agent::identify(
            member,
            &node.name,
            hello.host.as_deref(),
            caller.login_source.address,
        )
        .await;
        let edge = Arc::new(Connection {
            agent,
            outlook: member.edge_outlooks().attach(&node.name, &credential),
            node,
            load: Mutex::default(),
            users,
            outbox,
            governed: Governed::default(),
            forwarding_key: random_text()?,
            credential,
            epoch: OnceLock::new(),
            buffered: Pool::new(MAX_BUFFERED_BYTES),
            unsent: Arc::default(),
            caller,
            is_leaving: AtomicBool::new(false),
            since: Instant::now(),
        });
        self.0.connections.lock().add(Arc::clone(&edge));
        let unsent = Arc::clone(&edge.unsent);
        let outgoing = ReceiverStream::new(outgoing).map(move |message| {
            // The queue can outlast the task, if the edge node does not read.
            let _kept = &stream;
            if matches!(&message.body, Some(Body::Response(response)) if response.body.is_some()) {
                unsent.lock().pop_front();
            }
            Ok(message)
        });
        let serving = Box::pin(Listed(self.clone(), edge).serve(messages, hello.catalog_version));
        let serving = AbortOnDropHandle::new(tokio::spawn(quorate_scheduler::inherit(
            Lane::Streams,
            serving,
        )));
        let end = serving
            .map(|end| Err(end.unwrap_or_else(|_| Status::internal("the stream's task failed"))));
        Ok(stream::select(outgoing, end.into_stream()).boxed())
    }
}

impl Listed {
    /// Returns the error that ends the stream.
    async fn serve(self, messages: Streaming<EdgeMessage>, catalog_version: u64) -> Status {
        let Self(upstream, edge) = &self;
        let stopping = upstream.0.member.stopping();
        let end = tokio::select! {
            biased;
            error = self.until_rejected() => rejection(error),
            () = stopping.cancelled() => server_stopped().into(),
            never = self.send_status() => match never {},
            () = self.send_catalog(catalog_version) => server_stopped().into(),
            never = edge.send_decisions(upstream.0.member.traffic()) => match never {},
            end = self.receive(messages) => end,
        };
        tracing::debug!(
            edge = edge.node.name,
            why = end.message(),
            "an edge node's stream ended"
        );
        end
    }

    async fn until_rejected(&self) -> AuthError {
        let Self(upstream, edge) = self;
        let (mut changes, mut is_first) = (upstream.0.auth.changes(), true);
        loop {
            let has_lost_user = match edge.users.check() {
                Ok(has_lost_user) => has_lost_user,
                Err(error) => return error,
            };
            if (std::mem::take(&mut is_first) || has_lost_user) && edge.users.is_enforced() {
                upstream.announce_users(edge, &edge.users.users());
            }
            // The sender lives as long as the member's `Auth`.
            drop(changes.changed().await);
        }
    }

    async fn send_status(&self) -> Infallible {
        let Self(upstream, edge) = self;
        let mut changes = upstream.0.status.subscribe();
        let (mut rights, mut sent) = (upstream.0.auth.changes(), None);
        upstream.update_status();
        loop {
            let status = UpstreamStatus {
                forwarding_key: edge.forwarding_key.clone(),
                user: edge.users.own_name().to_owned(),
                challenge: edge.users.attached.challenge(),
                ..changes.borrow_and_update().clone()
            };
            if sent.as_ref() != Some(&status) {
                sent = Some(status.clone());
                edge.outbox.send(Body::Status(status)).await;
            }
            // The senders live as long as `upstream`.
            tokio::select! {
                _ = changes.changed() => {}
                _ = rights.changed() => {}
                () = tokio::time::sleep(CHALLENGE_POLL_INTERVAL) => {}
            }
        }
    }

    async fn send_catalog(&self, mut since: u64) {
        let mut changes = self.0.0.member.store().catalog();
        let mut is_first = true;
        loop {
            let catalog = changes.borrow_and_update().clone();
            for page in pages(&catalog, since) {
                if is_first || page.is_listing || !page.documents.is_empty() {
                    self.1.outbox.send(Body::Catalog(page)).await;
                }
            }
            (since, is_first) = (catalog.version(), false);
            if changes.changed().await.is_err() {
                return;
            }
        }
    }

    async fn receive(&self, mut messages: Streaming<EdgeMessage>) -> Status {
        let edge = &self.1;
        let mut in_flight = FuturesUnordered::new();
        loop {
            poll_fn(poll_turn).await;
            let message = tokio::select! {
                Some(()) = in_flight.next() => continue,
                message = tokio::time::timeout(SILENCE_TIMEOUT, messages.message()) => message,
            };
            let body = match message {
                Ok(Ok(Some(message))) => message.body,
                Ok(Ok(None)) => return Status::cancelled("the edge node has left"),
                Ok(Err(status)) => return status,
                Err(_) => return Status::unavailable("the edge node has missed its heartbeats"),
            };
            match body {
                Some(Body::Request(request)) => {
                    let room = self.reserve(request.encoded_len());
                    if let Some(room) = room.filter(|_| in_flight.len() < MAX_IN_FLIGHT) {
                        in_flight.push(self.handle(*request, room));
                        continue;
                    }
                    // The requests in flight may be ahead in the queue, so they must go on.
                    let others = async {
                        while in_flight.next().await.is_some() {}
                        std::future::pending::<()>().await;
                    };
                    tokio::select! {
                        biased;
                        () = edge.outbox.respond(request.number, None) => {}
                        _ = tokio::time::timeout(SILENCE_TIMEOUT, others) => {
                            return Status::unavailable("the edge node does not read its responses");
                        }
                    }
                }
                Some(Body::Response(response)) => edge.outbox.complete(*response),
                Some(Body::Load(load)) => *edge.load.lock() = load,
                Some(Body::Outlook(outlook)) => edge.outlook.set(outlook),
                Some(Body::Report(report)) => edge.take_report(self.0.0.member.traffic(), report),
                Some(Body::Subscribers(all)) => {
                    edge.take_subscribers(&self.0.0.subscribers, all.subscribers)
                }
                _ => {}
            }
        }
    }

    fn reserve(&self, bytes: usize) -> Option<[Held; 2]> {
        let Self(upstream, edge) = self;
        let own = edge.buffered.take(&edge.credential, bytes)?;
        Some([own, upstream.0.buffered.take(&edge.credential, bytes)?])
    }

    async fn handle(&self, request: EdgeRequest, room: [Held; 2]) {
        let Self(upstream, edge) = self;
        let response = match request.body {
            Some(edge_request::Body::Registry(detour)) => {
                let relayed =
                    upstream.relay_from(edge, detour.to, detour.request.unwrap_or_default());
                relayed.await.map(edge_response::Body::Registry)
            }
            Some(edge_request::Body::IsLeaving(_)) => {
                edge.is_leaving.store(true, Ordering::Relaxed);
                Some(edge_response::Body::IsLeaving(true))
            }
            Some(edge_request::Body::Identify(credentials)) => match credentials.kind {
                Some(credentials) => Some(Box::pin(self.identify(credentials)).await),
                None => None,
            },
            _ => None,
        };
        drop(room);
        // The edge node treats one without room as lost.
        let response = response.filter(|body| {
            let room = self.reserve(body.encoded_len());
            room.map(|room| edge.unsent.lock().push_back(room))
                .is_some()
        });
        edge.outbox.respond(request.number, response).await;
    }

    async fn identify(&self, credentials: client_credentials::Kind) -> edge_response::Body {
        let (Inner { member, auth, .. }, edge) = (&*self.0.0, &self.1);
        let check = || {
            edge.users
                .attached
                .identify_client(edge.caller.login_source, credentials.clone())
        };
        let epoch = auth.epoch();
        let mut checked = check().await;
        // The user may have been added through another member a moment ago.
        if checked.is_err() && member.catch_up().await && auth.epoch() != epoch {
            checked = check().await;
        }
        match checked {
            Ok((identity, client)) => {
                edge.users.add(identity);
                edge_response::Body::Identity(client)
            }
            Err(error)
                if matches!(
                    error.code(),
                    ErrorCode::Unavailable | ErrorCode::ResourceExhausted
                ) =>
            {
                edge_response::Body::Failure(error.message().to_owned())
            }
            Err(_) => edge_response::Body::IsDenied(true),
        }
    }
}

/// The edge node's description from its hello, with texts made printable and limited in length.
fn description(hello: &EdgeHello) -> EdgeNode {
    let given = hello.node.clone().unwrap_or_default();
    let addresses = given.addresses.iter().take(MAX_ADDRESSES);
    let addresses =
        addresses.filter(|one| one.len() <= MAX_TEXT && address::defect(one, false).is_none());
    EdgeNode {
        id: crate::id_of(&hello.secret),
        name: printable(&given.name, MAX_TEXT).to_string(),
        zone: printable(&given.zone, MAX_TEXT).to_string(),
        version: printable(&given.version, MAX_TEXT).to_string(),
        addresses: addresses
            .map(|one| printable(one, MAX_TEXT).to_string())
            .collect(),
        is_read_only: given.is_read_only,
        takes_referrals: given.takes_referrals && !given.is_read_only,
        ..EdgeNode::default()
    }
}

/// Unauthenticated, unless the member cannot know yet: the edge node then stops serving.
fn rejection(error: AuthError) -> Status {
    Status::unauthenticated(match error {
        AuthError::NotReady => return denied(error).into(),
        AuthError::UserEmpty => format!(
            "authentication is enabled; give --join-user a user with the role {EDGE_ROLE}, or in a secure cluster \
            join with a token from 'quorate token create --role edge'"
        ),
        AuthError::CertificateRevoked => {
            let why = "the edge node's certificate or join token was revoked";
            format!("{why}; create a new token with 'quorate token create --role edge'")
        }
        AuthError::PermissionDenied => format!(
            "the edge node's user lacks the role {EDGE_ROLE}; grant it with 'quorate user grant-role'"
        ),
        _ => denied(error).message().to_owned(),
    })
}

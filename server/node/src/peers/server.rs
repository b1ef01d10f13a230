//! `quorate.v1.Peer`: what other members ask.

mod replacement;
mod snapshot;

use std::collections::HashSet;
use std::pin::Pin;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;

use futures::stream::{self, BoxStream, FuturesUnordered, StreamExt};
use parking_lot::Mutex;
use quorate_proto::v1::peer_server::{Peer, PeerServer};
use quorate_proto::v1::{
    Done, Envelope, GroupSizeRequest, GroupSizeResponse, History, IdentifyRequest,
    IdentifyResponse, PeerAnswer, PeerAnswers, PeerRequest, PeerRequests, RefusalReason,
    RegistryDetour, RegistryRequest, RemoveLostRequest, SnapshotAnswer, SnapshotMessage,
    peer_answer, peer_request, registry_request,
};
use quorate_server_base::blocking::away;
use quorate_server_base::group;
use quorate_server_base::peer_client::LARGEST_MESSAGE;
use quorate_server_data_dir::emptied_reason;
use tokio::sync::watch;
use tokio_util::task::AbortOnDropHandle;
use tonic::service::Routes;
use tonic::{Request, Response, Status, Streaming};

use super::refusal;
use crate::edge::EdgeRelay;
use crate::member::{Member, policy_census};
use crate::peers::{
    Admission, Bootstrapped, LinkMetrics, Outbox, Party, PeerLinks, Refused, split,
};

/// Requests of one member that are answered at a time; more wait in the connection.
const IN_FLIGHT: usize = 4096;
/// How long a member may take to answer what is passed on to it.
const PASSED_ON_WITHIN: Duration = Duration::from_secs(2);
/// Strangers whose refusal is remembered as told.
const STRANGERS: usize = 64;

/// Answers members of the same cluster only.
#[derive(Clone)]
struct PeerDoor {
    member: Member,
    party: Party,
    admission: Arc<Admission>,
    links: Arc<PeerLinks>,
    edges: Arc<dyn EdgeRelay>,
    bootstrapped: Option<Bootstrapped>,
    /// Whose refusal was logged: by cluster and member.
    strangers: Arc<Mutex<HashSet<(u64, u64)>>>,
    /// One snapshot is received at a time.
    receiving: Arc<tokio::sync::Mutex<()>>,
}

/// The routes of the peer listener: this service, beside `others`.
pub fn routes(
    others: Routes,
    member: Member,
    admission: Arc<Admission>,
    links: Arc<PeerLinks>,
    edges: Arc<dyn EdgeRelay>,
    bootstrapped: Option<Bootstrapped>,
) -> Routes {
    let party = Party::of(member.options());
    let door = PeerDoor {
        member,
        party,
        admission,
        links,
        edges,
        bootstrapped,
        strangers: Arc::default(),
        receiving: Arc::default(),
    };
    let service = PeerServer::new(door)
        .max_decoding_message_size(LARGEST_MESSAGE)
        .max_encoding_message_size(LARGEST_MESSAGE);
    let routes = others.add_service(service).into_axum_router();
    routes.fallback(wrong_port).into()
}

/// The response to any other service, whose caller takes this port for the client port.
async fn wrong_port() -> http::Response<axum::body::Body> {
    Status::failed_precondition(
        "this is the server's peer port; connect to its client port (--listen-client, 2379 by default)",
    )
    .into_http()
}

#[tonic::async_trait]
impl Peer for PeerDoor {
    /// A caller that does not know its cluster yet asks with 0.
    async fn identify(
        &self,
        request: Request<IdentifyRequest>,
    ) -> Result<Response<IdentifyResponse>, Status> {
        let caller = request.into_inner();
        if caller.cluster_id != 0 && caller.cluster_id != self.party.cluster_id {
            return Err(self.refuse(caller.cluster_id, caller.member_id, Refused::Cluster));
        }
        Ok(Response::new(IdentifyResponse {
            cluster_id: self.party.cluster_id,
            member_id: self.party.member_id,
            version: env!("CARGO_PKG_VERSION").to_owned(),
            members: self.member.node().members(),
            cluster_version: self.party.cluster_version.get(),
        }))
    }

    async fn group_size(
        &self,
        request: Request<GroupSizeRequest>,
    ) -> Result<Response<GroupSizeResponse>, Status> {
        self.member.read_barrier().await?;
        let found = self
            .member
            .small_range(&group::size_request(&request.get_ref().group))
            .await?;
        let size = group::size_in(&found);
        Ok(Response::new(GroupSizeResponse { size }))
    }

    async fn remove_lost(
        &self,
        request: Request<RemoveLostRequest>,
    ) -> Result<Response<Done>, Status> {
        self.admission.until_open().await;
        replacement::remove_lost(&self.member, request.into_inner()).await?;
        Ok(Response::new(Done {}))
    }

    async fn compare_history(
        &self,
        request: Request<History>,
    ) -> Result<Response<History>, Status> {
        let theirs = request.into_inner();
        if let (Some(own), Some(envelope)) = (self.bootstrapped, theirs.envelope)
            && self.admission.expects_other_directory(&theirs)
            && own.must_stop(&self.member)
        {
            self.admission
                .reject(emptied_reason(envelope.cluster_id, envelope.to));
            // After a refusal the caller would pause for longer than this server waits at its next empty start.
            return Err(Status::unavailable(
                "the member has lost its data directory and is stopping; replace it",
            ));
        }
        let from = self.sender(theirs.envelope.as_ref())?;
        self.admission.respond(from, &theirs).map(Response::new)
    }

    type ExchangeStream = BoxStream<'static, Result<PeerAnswers, Status>>;

    async fn exchange(
        &self,
        request: Request<Streaming<PeerRequests>>,
    ) -> Result<Response<Self::ExchangeStream>, Status> {
        let answers = Arc::new(Outbox::new());
        // What is known of the end, and of whom to address.
        let (ends, state) = watch::channel(State::default());
        let answering = tokio::spawn(self.clone().answer_all(
            request.into_inner(),
            Arc::clone(&answers),
            ends,
        ));
        let messages = Messages {
            party: self.party.clone(),
            admission: Arc::clone(&self.admission),
            answers,
            state,
            _answering: AbortOnDropHandle::new(answering),
        };
        let messages = stream::try_unfold(messages, |mut messages| async move {
            let message = messages.next().await.transpose()?;
            Ok(message.map(|message| (message, messages)))
        });
        Ok(Response::new(messages.boxed()))
    }

    async fn install_snapshot(
        &self,
        request: Request<Streaming<SnapshotMessage>>,
    ) -> Result<Response<SnapshotAnswer>, Status> {
        let received = self.receive(request.into_inner()).await;
        received.map(Response::new).inspect_err(
            |status| tracing::warn!(%status, "cannot install a snapshot from the leader"),
        )
    }
}

/// What the side that answers has to tell the side that sends.
#[derive(Clone, Default)]
struct State {
    /// The other member, once it has said who it is.
    from: u64,
    /// Those of the link to it, once it is a known member.
    metrics: Option<Arc<LinkMetrics>>,
    /// Why there is nothing more to answer.
    ended: Option<Result<(), Status>>,
}

/// The answers on their way back.
struct Messages {
    party: Party,
    admission: Arc<Admission>,
    answers: Arc<Outbox<PeerAnswer>>,
    state: watch::Receiver<State>,
    _answering: AbortOnDropHandle<()>,
}

impl Messages {
    async fn next(&mut self) -> Option<Result<PeerAnswers, Status>> {
        let answers = tokio::select! {
            biased;
            answers = self.answers.take() => answers,
            ended = self.state.wait_for(|state| state.ended.is_some()) => {
                let ended = ended.ok().and_then(|state| state.ended.clone());
                return ended?.err().map(Err);
            }
        };
        let state = self.state.borrow();
        let message = PeerAnswers {
            envelope: Some(self.party.to(state.from)),
            answers,
            mark: Some(self.admission.mark_for(state.from)),
        };
        if let Some(metrics) = &state.metrics {
            metrics.sent(&message);
        }
        Some(Ok(message))
    }
}

type Answering = Pin<Box<dyn Future<Output = PeerAnswer> + Send>>;

impl PeerDoor {
    /// Answers one member's requests until it has no more, or one is not for this member.
    async fn answer_all(
        self,
        mut requests: Streaming<PeerRequests>,
        answers: Arc<Outbox<PeerAnswer>>,
        state: watch::Sender<State>,
    ) {
        self.admission.until_open().await;
        let mut in_flight: FuturesUnordered<Answering> = FuturesUnordered::new();
        let mut open = None;
        let ended = loop {
            let answer = tokio::select! {
                message = next(&mut requests, &answers), if in_flight.len() < IN_FLIGHT => {
                    let message = match message {
                        Ok(Some(message)) => message,
                        Ok(None) => break Ok(()),
                        Err(status) => break Err(status),
                    };
                    let from = match self.sender(message.envelope.as_ref()) {
                        Ok(from) => from,
                        Err(status) => break Err(status),
                    };
                    state.send_if_modified(|state| {
                        state.metrics = state.metrics.take().or_else(|| self.links.metrics(from));
                        if let Some(metrics) = &state.metrics {
                            metrics.received(&message);
                        }
                        std::mem::replace(&mut state.from, from) != from
                    });
                    open.get_or_insert_with(|| { self.links.end_pause(from); self.member.node().stream_from(from) });
                    self.member.node().note_call(from);
                    self.admission.note(from, message.mark);
                    for request in message.requests {
                        let mut answering: Answering = Box::pin(self.clone().answer(from, request));
                        // Begun before the next one is looked at: that keeps them in order.
                        match futures::poll!(&mut answering) {
                            Poll::Ready(answer) => send(&answers, answer),
                            Poll::Pending => in_flight.push(answering),
                        }
                    }
                    continue;
                }
                Some(answer) = in_flight.next() => answer,
            };
            send(&answers, answer);
        };
        state.send_modify(|state| state.ended = Some(ended));
    }

    async fn answer(self, from: u64, request: PeerRequest) -> PeerAnswer {
        use peer_request::Body;
        let node = self.member.node();
        let refused = request.body.as_ref();
        if let Some(refused) = refused.and_then(|body| node.turns_away(from, body)) {
            self.tell_once(self.party.cluster_id, from, &refused.message);
            return PeerAnswer {
                number: request.number,
                body: Some(peer_answer::Body::Refused(refused)),
            };
        }
        let body = match request.body {
            Some(Body::LeaseRenew(request)) => self.member.answer_lease_renew(from, request).await,
            Some(Body::LeaseTimeLeft(request)) => {
                self.member.answer_lease_time_left(request.id).await
            }
            Some(Body::Hash(request)) => self.member.answer_hash(request).await,
            Some(Body::Version(_)) => peer_answer::Body::Version(self.member.version_support()),
            Some(Body::Report(_)) => self.member.answer_report().await,
            Some(Body::PolicyCensus(request)) => {
                Box::pin(policy_census::answer(&self.member, request)).await
            }
            Some(Body::ConfigCensus(request)) => peer_answer::Body::ConfigCensus(
                Box::pin(self.member.own_config_census(request)).await,
            ),
            Some(Body::QuotaReport(request)) => {
                Box::pin(crate::quotas::answer(self.member.clone(), from, request)).await
            }
            Some(Body::Registry(request)) => self.answer_registry(from, request).await,
            Some(
                body @ (Body::TrafficBatch(_) | Body::TrafficQuery(_) | Body::TrafficFetch(_)),
            ) => Box::pin(self.member.traffic().answer(from, body)).await,
            Some(Body::Detour(detour)) if detour.is_from_edge || detour.is_to_edge => {
                let answer = self.edges.relay(from, detour).await;
                peer_answer::Body::Registry(answer.unwrap_or_default())
            }
            Some(Body::AgentProbe(probe)) => peer_answer::Body::AgentProbe(
                Box::pin(crate::agent::relay(&self.member, *probe)).await,
            ),
            Some(Body::Edges(_)) => peer_answer::Body::Edges(self.edges.list()),
            Some(Body::Detour(detour)) => self.pass_on(detour).await,
            Some(body) => match self.member.rejects_join(from, &body) {
                Some(rejection) => rejection,
                None => node.answer(from, body).await,
            },
            None => refusal(
                RefusalReason::Invalid,
                "this version does not support the request",
            ),
        };
        PeerAnswer {
            number: request.number,
            body: Some(body),
        }
    }

    /// A preview can look at every instance, and must not hold up the stream's other requests.
    async fn answer_registry(&self, from: u64, request: RegistryRequest) -> peer_answer::Body {
        if !matches!(request.body, Some(registry_request::Body::Preview(_))) {
            return peer_answer::Body::Registry(self.member.registry().answer(from, request));
        }
        let registry = self.member.registry().clone();
        let answer = away(move || Ok(registry.answer(from, request))).await;
        peer_answer::Body::Registry(answer.unwrap_or_default())
    }

    /// Answers if it is for this member, or else asks the one it is for.
    async fn pass_on(&self, detour: RegistryDetour) -> peer_answer::Body {
        if detour.to == self.party.member_id {
            let request = detour.request.unwrap_or_default();
            return self.answer_registry(detour.from, request).await;
        }
        let call = self
            .member
            .peers()
            .call(detour.to, peer_request::Body::Detour(detour));
        match tokio::time::timeout(PASSED_ON_WITHIN, call).await {
            Ok(Ok(answer @ peer_answer::Body::Registry(_))) => answer,
            _ => refusal(
                RefusalReason::Timeout,
                "the target does not respond to the relaying member either",
            ),
        }
    }

    fn sender(&self, envelope: Option<&Envelope>) -> Result<u64, Status> {
        self.party.sender(envelope).map_err(|refused| {
            let envelope = envelope.copied().unwrap_or_default();
            self.refuse(envelope.cluster_id, envelope.from, refused)
        })
    }

    /// Says it to the log, and to the caller.
    fn refuse(&self, cluster_id: u64, member_id: u64, refused: Refused) -> Status {
        let why = refused.to_string();
        self.tell_once(cluster_id, member_id, &why);
        Status::failed_precondition(why)
    }

    /// Says to the log that a member was refused: once for each.
    fn tell_once(&self, cluster_id: u64, member_id: u64, why: &str) {
        let mut strangers = self.strangers.lock();
        if strangers.len() < STRANGERS && strangers.insert((cluster_id, member_id)) {
            tracing::warn!(
                cluster = format_args!("{cluster_id:016x}"),
                member = format_args!("{member_id:016x}"),
                "rejected a peer: {why}"
            );
        }
    }
}

/// More requests, once their sender has read enough of the answers to what it asked before.
async fn next(
    requests: &mut Streaming<PeerRequests>,
    answers: &Outbox<PeerAnswer>,
) -> Result<Option<PeerRequests>, Status> {
    answers.until_room().await;
    requests.message().await
}

fn send(answers: &Outbox<PeerAnswer>, answer: PeerAnswer) {
    for (bytes, part) in split(answer) {
        answers.push_anyway(bytes, part);
    }
}

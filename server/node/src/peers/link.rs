//! The stream to one member. It is made when there is something to send, and made again when it breaks.
//!
//! A request is answered, or its caller is told whether it may have arrived. While the member is out of reach, for
//! a short pause after each attempt, requests fail at once: whoever calls has other members to ask.

use std::collections::HashMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

use futures::{StreamExt as _, stream};
use parking_lot::Mutex;
use prost::Message as _;
use quorate_proto::v1::{self, PeerRequests};
use quorate_raft::{Member, PeerAnswer, PeerError, PeerRequest, answering};
use quorate_server_base::dial::{is_tls_failure, readable};
use quorate_server_base::peer_client::{CONNECT_WITHIN, client, connect};
use quorate_types::Backoff;
use tokio::sync::{Notify, oneshot};
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Channel;
use tonic::{Code, Status};

use super::link_metrics::{LinkMetrics, RequestKind};
use super::parts::Parts;
use super::{Admission, Outbox, Party, PeerLinks};

/// Pauses after attempts that failed.
const SHORTEST_PAUSE: Duration = Duration::from_millis(20);
const LONGEST_PAUSE: Duration = Duration::from_millis(500);
/// Pause after a refusal, which time alone does not mend.
const REFUSED_PAUSE: Duration = Duration::from_secs(2);

type Replier = oneshot::Sender<Result<PeerAnswer, PeerError>>;

/// The way to one member. Dropped, it ends, and with it what is under way.
pub(super) struct Link {
    shared: Arc<Shared>,
    _task: AbortOnDropHandle<()>,
}

struct Shared {
    /// This member.
    party: Party,
    admission: Arc<Admission>,
    /// The other one.
    to: u64,
    /// What it is called, and where it is reached.
    member: Mutex<Member>,
    outbox: Outbox<(PeerRequest, Replier)>,
    /// Why nothing can be sent at this moment.
    down: Mutex<Option<String>>,
    /// Notified when the other member opens a stream to this one.
    is_back: Notify,
    metrics: Arc<LinkMetrics>,
}

impl Link {
    pub(super) fn start(links: &PeerLinks, to: u64, member: &Member) -> Self {
        let shared = Arc::new(Shared {
            party: links.party.clone(),
            admission: Arc::clone(&links.admission),
            to,
            member: Mutex::new(member.clone()),
            outbox: Outbox::new(),
            down: Mutex::new(None),
            is_back: Notify::new(),
            metrics: Arc::default(),
        });
        let task = links.runtime.spawn(run(Arc::clone(&shared)));
        Self {
            shared,
            _task: AbortOnDropHandle::new(task),
        }
    }

    /// It is reached elsewhere from the next connection on. One that stands is left alone: what is under way there
    /// would be lost.
    pub(super) fn moved(&self, member: &Member) {
        let mut known = self.shared.member.lock();
        if *known != *member {
            known.clone_from(member);
        }
    }

    pub(super) fn end_pause(&self) {
        self.shared.is_back.notify_waiters();
    }

    pub(super) fn urls(&self) -> Vec<String> {
        self.shared.member.lock().peer_urls.clone()
    }

    pub(super) fn metrics(&self) -> Arc<LinkMetrics> {
        Arc::clone(&self.shared.metrics)
    }

    /// Queues a request; its answer is what is returned.
    pub(super) fn call(
        &self,
        request: PeerRequest,
    ) -> impl Future<Output = Result<PeerAnswer, PeerError>> + Send + use<> {
        let (replier, answered) = oneshot::channel();
        let refused = {
            let down = self.shared.down.lock();
            match &*down {
                Some(why) => Some(why.clone()),
                None => {
                    let bytes = request_bytes(&request);
                    let pushed = self.shared.outbox.push(bytes, (request, replier));
                    pushed
                        .is_err()
                        .then(|| "too many requests are queued for the peer".to_owned())
                }
            }
        };
        if refused.is_some() {
            self.shared.metrics.failed(1);
        }
        async move {
            match refused {
                Some(why) => Err(PeerError::not_sent(why)),
                None => answered
                    .await
                    .unwrap_or_else(|_| Err(PeerError::unanswered("the connection was closed"))),
            }
        }
    }
}

fn request_bytes(request: &PeerRequest) -> usize {
    match request {
        PeerRequest::Append(append) => append.encoded_len(),
        PeerRequest::Forward(forward) => forward.batch.len(),
        PeerRequest::Registry(registry) => registry.encoded_len(),
        PeerRequest::Detour(detour) => detour.encoded_len(),
        PeerRequest::TrafficBatch(batch) => batch.encoded_len(),
        PeerRequest::LeaseRenew(renew) => renew.encoded_len(),
        _ => 64,
    }
}

/// Connects whenever there is something to send, and after a connection broke: a stream shows that this process lives.
async fn run(shared: Arc<Shared>) {
    shared.admission.until_open().await;
    let mut backoff = Backoff::new(SHORTEST_PAUSE, LONGEST_PAUSE);
    let mut last_told = None;
    shared.outbox.until_waiting().await;
    for attempt in 0.. {
        let (status, was_up) = shared.connect_and_serve(attempt).await;
        let refused = status.code() == Code::FailedPrecondition;
        let why = status.message().to_owned();
        // A member that is away is away for long: once is enough.
        if was_up || last_told.as_ref() != Some(&why) {
            if refused {
                tracing::error!(
                    to = format_args!("{:x}", shared.to),
                    name = shared.name(),
                    %why,
                    "rejected by a peer; check that both members were started or restored with the same cluster flags, and \
                     that their addresses and data directories are right"
                );
            } else if is_tls_failure(&status) {
                tracing::warn!(to = format_args!("{:x}", shared.to), name = shared.name(), %why, "peer is unreachable");
            } else {
                tracing::info!(to = format_args!("{:x}", shared.to), name = shared.name(), %why, "peer is unreachable");
            }
            last_told = Some(why.clone());
        }
        if was_up {
            backoff.reset();
        }
        *shared.down.lock() = Some(why.clone());
        for (_, replier) in shared.outbox.drain() {
            shared.metrics.failed(1);
            // Those who gave up are gone.
            let _ = replier.send(Err(PeerError::not_sent(why.clone())));
        }
        let pause = backoff.pause();
        let this_time = if refused { REFUSED_PAUSE } else { pause };
        tokio::select! {
            () = tokio::time::sleep(this_time.mul_f64(0.5 + fastrand::f64() / 2.0)) => {}
            () = shared.is_back.notified(), if !refused && !was_up => {}
        }
        *shared.down.lock() = None;
        if !was_up {
            shared.outbox.until_waiting().await;
        }
    }
}

impl Shared {
    fn name(&self) -> String {
        self.member.lock().name.clone()
    }

    /// Addresses a message, and counts it as sent.
    fn message(&self, requests: Vec<v1::PeerRequest>) -> PeerRequests {
        let message = PeerRequests {
            envelope: Some(self.party.to(self.to)),
            requests,
            mark: Some(self.admission.mark_for(self.to)),
        };
        self.metrics.sent(&message);
        message
    }

    /// Serves until the connection ends; says why it did, and whether it ever stood.
    async fn connect_and_serve(self: &Arc<Self>, attempt: usize) -> (Status, bool) {
        let channel = match self.connect(attempt).await {
            Ok(channel) => channel,
            Err(status) => return (readable(status), false),
        };
        let under_way = Arc::new(UnderWay::default());
        // Ends the stream of requests with the connection, not whenever its task is cleaned up.
        let over = CancellationToken::new();
        let ends = over.clone().drop_guard();
        let requests = requests(Arc::clone(self), Arc::clone(&under_way), over);
        let mut client = client(channel);
        let opened = tokio::time::timeout(CONNECT_WITHIN, client.exchange(requests)).await;
        let (status, was_up) = match opened {
            Ok(Ok(answers)) => {
                tracing::debug!(
                    to = format_args!("{:x}", self.to),
                    name = self.name(),
                    "connected"
                );
                self.admission.connected.notify_one();
                self.metrics.connected();
                let ended = self.answers(answers.into_inner(), &under_way).await;
                self.metrics.disconnected();
                (ended, true)
            }
            Ok(Err(status)) => (readable(status), false),
            Err(_) => (Status::unavailable("the peer does not respond"), false),
        };
        drop(ends);
        under_way.end(status.message(), &self.metrics);
        (status, was_up)
    }

    async fn connect(&self, attempt: usize) -> Result<Channel, Status> {
        let url = {
            let member = self.member.lock();
            let urls = &member.peer_urls;
            urls.get(attempt % urls.len().max(1)).cloned()
        };
        let url = url.ok_or_else(|| Status::unavailable("the peer's address is unknown"))?;
        let channel = connect(&url).await?;
        let compared = self.admission.compare(self.to, channel.clone());
        let compared = tokio::time::timeout(CONNECT_WITHIN, compared).await;
        match compared.map_err(|_| Status::unavailable("the peer does not respond"))?? {
            None => Ok(channel),
            Some(why) => Err(Status::failed_precondition(format!(
                "the members have different histories: {why}"
            ))),
        }
    }

    /// Gives answers to those who wait, until there are no more; says why.
    async fn answers(
        &self,
        mut answers: tonic::Streaming<v1::PeerAnswers>,
        under_way: &UnderWay,
    ) -> Status {
        loop {
            let message = match answers.message().await {
                Ok(Some(message)) => message,
                Ok(None) => return Status::unavailable("the peer closed the connection"),
                Err(status) => return readable(status),
            };
            match self.party.sender(message.envelope.as_ref()) {
                Ok(from) if from == self.to => {}
                Ok(_) => {
                    return Status::failed_precondition(
                        "a different member responds at this address",
                    );
                }
                Err(refused) => return Status::failed_precondition(refused.to_string()),
            }
            self.metrics.received(&message);
            self.admission.note(self.to, message.mark);
            let now = Instant::now();
            answering::together(|| {
                for answer in message.answers {
                    under_way.answer(answer, now, &self.metrics);
                }
            });
        }
    }
}

/// The messages to send: whatever waits whenever the line has room.
fn requests(
    shared: Arc<Shared>,
    under_way: Arc<UnderWay>,
    over: CancellationToken,
) -> impl futures::Stream<Item = PeerRequests> + Send + 'static {
    // This message identifies the sender to the peer, also if nothing waits.
    let greeting = shared.message(Vec::new());
    stream::iter([greeting]).chain(stream::unfold(
        (shared, under_way, over),
        |(shared, under_way, over)| async {
            let taken = tokio::select! {
                biased;
                () = over.cancelled() => return None,
                taken = shared.outbox.take() => taken,
            };
            let message = shared.message(under_way.begin(taken));
            Some((message, (shared, under_way, over)))
        },
    ))
}

/// Requests that were sent over one connection, and who waits for their answers.
#[derive(Default)]
struct UnderWay {
    state: Mutex<UnderWayState>,
}

#[derive(Default)]
struct UnderWayState {
    last_number: u64,
    waiting: HashMap<u64, Waiting>,
    /// Why there will be no more answers.
    ended: Option<String>,
}

struct Waiting {
    replier: Replier,
    /// Of an answer that comes in parts.
    parts: Parts,
    kind: RequestKind,
    sent: Instant,
}

impl UnderWay {
    /// Numbers requests. Those whose caller has gone are not worth sending.
    fn begin(&self, taken: Vec<(PeerRequest, Replier)>) -> Vec<v1::PeerRequest> {
        let sent = Instant::now();
        let mut state = self.state.lock();
        let mut requests = Vec::with_capacity(taken.len());
        for (body, replier) in taken {
            if let Some(why) = &state.ended {
                // Those who gave up are gone.
                let _ = replier.send(Err(PeerError::not_sent(why.clone())));
                continue;
            }
            if replier.is_closed() {
                continue;
            }
            state.last_number += 1;
            let number = state.last_number;
            let waiting = Waiting {
                replier,
                parts: Parts::default(),
                kind: RequestKind::of(&body),
                sent,
            };
            state.waiting.insert(number, waiting);
            requests.push(v1::PeerRequest {
                number,
                body: Some(body),
            });
        }
        requests
    }

    fn answer(&self, answer: v1::PeerAnswer, now: Instant, metrics: &LinkMetrics) {
        let waiting = self.state.lock().waiting.remove(&answer.number);
        let Some(mut waiting) = waiting else { return };
        let whole = match answer.body {
            Some(PeerAnswer::Part(part)) => waiting.parts.add(&part),
            Some(body) => Ok(Some(body)),
            None => Err("the peer sent an empty response"),
        };
        let Some(answered) = whole.transpose() else {
            let mut state = self.state.lock();
            state.waiting.insert(answer.number, waiting);
            return;
        };
        metrics.responded(waiting.kind, now - waiting.sent);
        // Those who gave up are gone.
        let _ = waiting
            .replier
            .send(answered.map_err(PeerError::unanswered));
    }

    fn end(&self, why: &str, metrics: &LinkMetrics) {
        let waiting = {
            let mut state = self.state.lock();
            state.ended = Some(why.to_owned());
            std::mem::take(&mut state.waiting)
        };
        metrics.failed(waiting.len());
        for waiting in waiting.into_values() {
            let _ = waiting.replier.send(Err(PeerError::unanswered(why)));
        }
    }
}

//! Serves a client's stream of etcd watches. Its watches from the current revision share those of a `hub`.
//!
//! With any other watch, or when the client reads too slowly, the stream *detaches*: it continues all its watches on a
//! stream of its own to the member. So its watches are always on one upstream stream, whose progress holds for them all.

mod hub;

use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};

use futures::stream::{self, BoxStream};
use futures::{StreamExt as _, future};
use prost::Message as _;
use quorate_proto::etcdserverpb::watch_client::WatchClient;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{WatchCreateRequest, WatchRequest, WatchResponse};
use quorate_server_base::service_error::server_stopped;
use tokio::sync::{mpsc, oneshot};
use tonic::{Status, Streaming};

pub(super) use self::hub::Command;
use self::hub::{Action, Event};
use super::sharing::{Channel, Hub};

/// A larger request is not shared: one over the member's limit would end the hub's stream.
const MAX_SHARED_BYTES: usize = 4 << 10;
/// Maximum number of client-chosen watch ids that one stream tracks. A member has the same limit.
const MAX_CHOSEN_IDS: usize = 100_000;

type Responses = BoxStream<'static, Result<WatchResponse, Status>>;

pub(super) fn serve(channel: Channel, url: String, requests: Streaming<WatchRequest>) -> Responses {
    let client = Box::new(Client {
        channel,
        url,
        requests,
        has_more: true,
        ids: Ids::default(),
        joined: None,
        in_flight: None,
    });
    let parts = stream::unfold(Some(client), |client| async move {
        let mut client = client?;
        let once = |result| stream::once(future::ready(result)).boxed();
        Some(match client.next().await {
            Ok(Next::Response(response)) => (once(Ok(response)), Some(client)),
            Ok(Next::Detach(resumed)) => {
                let detached = Box::pin(client.detach(resumed)).await;
                (detached.unwrap_or_else(|status| once(Err(status))), None)
            }
            Err(status) => (once(Err(status)), None),
        })
    });
    parts.flatten().boxed()
}

struct Client {
    channel: Channel,
    url: String,
    requests: Streaming<WatchRequest>,
    /// Whether the client may send more requests. As in etcd, the watches go on after the client has closed its side.
    has_more: bool,
    ids: Ids,
    /// `None` before the first shared watch.
    joined: Option<Joined>,
    /// The request that the hub has not finished. The next one waits for it.
    in_flight: Option<RequestUnion>,
}

enum Next {
    Response(WatchResponse),
    Detach(Vec<WatchCreateRequest>),
}

impl Client {
    async fn next(&mut self) -> Result<Next, Status> {
        loop {
            let joined = &mut self.joined;
            let event = async {
                match joined {
                    Some(joined) => joined.next().await,
                    None => future::pending().await,
                }
            };
            let request = tokio::select! {
                () = self.channel.forwarder.stopping.cancelled() => return Err(server_stopped().into()),
                request = self.requests.message(), if self.has_more && self.in_flight.is_none() => request?,
                event = event => match event? {
                    Event::Response(response) => return Ok(Next::Response(response)),
                    Event::Detached(resumed) => return Ok(Next::Detach(resumed)),
                    Event::Done => {
                        self.in_flight = None;
                        continue;
                    }
                },
            };
            self.has_more = request.is_some();
            let Some(request) = request.and_then(|request| self.ids.complete(request)) else {
                continue;
            };
            let action = match &request {
                RequestUnion::CreateRequest(create) if is_shareable(create) => {
                    Action::Create(create.clone())
                }
                RequestUnion::CreateRequest(_) => Action::Detach,
                RequestUnion::CancelRequest(cancel) => Action::Cancel(cancel.watch_id),
                RequestUnion::ProgressRequest(_) => Action::Progress,
            };
            self.in_flight = Some(request);
            if self.joined.is_none() && matches!(action, Action::Detach) {
                return Ok(Next::Detach(Vec::new()));
            }
            let joined = self
                .joined
                .get_or_insert_with(|| Joined::new(&self.channel, &self.url));
            joined.send(action);
        }
    }

    async fn detach(
        self: Box<Self>,
        mut resumed: Vec<WatchCreateRequest>,
    ) -> Result<Responses, Status> {
        let Self {
            channel,
            requests,
            mut ids,
            in_flight,
            joined,
            ..
        } = *self;
        drop(joined);
        // The member chooses the id 0 for the first watch.
        resumed.sort_by_key(|create| create.watch_id != 0);
        let mut unconfirmed = VecDeque::from_iter(resumed.iter().map(|create| create.watch_id));
        let first = Vec::from_iter(
            resumed
                .into_iter()
                .map(RequestUnion::CreateRequest)
                .chain(in_flight),
        );
        let (failed, failure) = oneshot::channel();
        let mut failed = Some(failed);
        let later = requests.filter_map(move |request| {
            future::ready(match request {
                Ok(request) => ids.complete(request),
                Err(status) => {
                    drop(failed.take().map(|failed| failed.send(status)));
                    None
                }
            })
        });
        let responses = open(channel, stream::iter(first).chain(later).boxed()).await?;
        let responses = responses.filter_map(move |response| {
            future::ready(match response {
                Ok(response) if response.created && unconfirmed.pop_front().is_some() => {
                    // The token may have expired. A client then logs in and resumes by itself.
                    let why =
                        "this edge node cannot continue the stream's watches; open a new stream";
                    response.canceled.then(|| Err(Status::unavailable(why)))
                }
                response => Some(response),
            })
        });
        let failure =
            stream::once(failure).filter_map(|status| future::ready(status.ok().map(Err)));
        Ok(stream::select(responses, failure).boxed())
    }
}

fn is_shareable(create: &WatchCreateRequest) -> bool {
    create.start_revision == 0 && create.watch_id >= 0 && create.encoded_len() <= MAX_SHARED_BYTES
}

/// Opens a stream to the member.
fn open(
    channel: Channel,
    requests: BoxStream<'static, RequestUnion>,
) -> future::BoxFuture<'static, Result<Streaming<WatchResponse>, Status>> {
    let requests = requests.map(|request| WatchRequest {
        request_union: Some(request),
    });
    let requests: BoxStream<'static, WatchRequest> = requests.boxed();
    let requests = Outgoing(requests);
    Box::pin(async move {
        let mut client = WatchClient::new(channel).max_decoding_message_size(usize::MAX);
        Ok(client.watch(requests).await?.into_inner())
    })
}

/// Hides a trait object's lifetime, with which the compiler cannot prove that the call is `Send`.
struct Outgoing(BoxStream<'static, WatchRequest>);

impl futures::Stream for Outgoing {
    type Item = WatchRequest;

    fn poll_next(
        mut self: std::pin::Pin<&mut Self>,
        context: &mut std::task::Context<'_>,
    ) -> std::task::Poll<Option<WatchRequest>> {
        self.0.poll_next_unpin(context)
    }
}

/// Chooses watch ids as a member does, and also after the stream has detached, so that none is used twice.
#[derive(Default)]
struct Ids {
    next: i64,
    /// The ids that the client has chosen itself, from `next` on.
    chosen: BTreeSet<i64>,
}

impl Ids {
    fn complete(&mut self, request: WatchRequest) -> Option<RequestUnion> {
        let mut request = request.request_union?;
        match &mut request {
            RequestUnion::CreateRequest(create) if create.watch_id == 0 => {
                while self.chosen.remove(&self.next) {
                    self.next += 1;
                }
                create.watch_id = self.next;
                self.next += 1;
            }
            RequestUnion::CreateRequest(create) if create.watch_id >= self.next => {
                self.chosen.insert(create.watch_id);
                if self.chosen.len() > MAX_CHOSEN_IDS {
                    self.chosen.pop_last();
                }
            }
            _ => {}
        }
        Some(request)
    }
}

/// A client's place in a hub, until it is dropped.
struct Joined {
    hub: Hub<Command>,
    number: u64,
    events: mpsc::UnboundedReceiver<(Event, usize)>,
    /// The bytes in `events`.
    backlog: Arc<AtomicUsize>,
}

impl Joined {
    fn new(channel: &Channel, url: &str) -> Self {
        static JOINED: AtomicU64 = AtomicU64::new(0);
        let (sender, events) = mpsc::unbounded_channel();
        let joined = Self {
            hub: channel.forwarder.watches.join(url, channel, hub::run),
            number: JOINED.fetch_add(1, Ordering::Relaxed),
            events,
            backlog: Arc::default(),
        };
        joined.send(Action::Join(sender, Arc::clone(&joined.backlog)));
        joined
    }

    /// If the hub has ended, [`next`](Self::next) reports it.
    fn send(&self, action: Action) {
        drop(self.hub.commands.send(Command(self.number, action)));
    }

    async fn next(&mut self) -> Result<Event, Status> {
        let Some((event, bytes)) = self.events.recv().await else {
            return Err(self.hub.end.wait().await.clone());
        };
        self.backlog.fetch_sub(bytes, Ordering::Relaxed);
        Ok(event)
    }
}

impl Drop for Joined {
    fn drop(&mut self) {
        self.send(Action::Leave);
    }
}

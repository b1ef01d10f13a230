//! One stream of watches to the member, on which equal watches of its clients exist once.
//!
//! A progress request serves as a barrier: its response names a revision that is at least the member's at the time of the
//! request, and follows all events up to it. A client joins an existing watch, or detaches, at such a revision.

use std::collections::{HashMap, HashSet, VecDeque};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::StreamExt as _;
use futures::future::BoxFuture;
use prost::Message as _;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{
    ResponseHeader, WatchCancelRequest, WatchCreateRequest, WatchProgressRequest, WatchResponse,
};
use tokio::sync::mpsc::{self, UnboundedReceiver, UnboundedSender};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::Status;

use crate::forward::sharing::{Channel, closed};

/// A client detaches beyond any of these.
const MAX_BACKLOG_BYTES: usize = 1 << 20;
const MAX_WATCHES_PER_CLIENT: usize = 1_000;
const MAX_WATCHES: usize = 50_000;
/// Approximate memory of a queued response beyond its encoded size, in bytes.
const RESPONSE_OVERHEAD: usize = 256;
/// The watch id of the response to a progress request.
const ALL_WATCHES: i64 = -1;

/// A client's number, and what it wants.
pub(in crate::forward) struct Command(pub(super) u64, pub(super) Action);

pub(super) enum Action {
    Join(UnboundedSender<(Event, usize)>, Arc<AtomicUsize>),
    Create(WatchCreateRequest),
    Cancel(i64),
    Progress,
    Detach,
    Leave,
}

pub(super) enum Event {
    Response(WatchResponse),
    /// The client's last action has taken effect.
    Done,
    /// The last event: the requests that continue the client's watches. An action that is not done has had no effect.
    Detached(Vec<WatchCreateRequest>),
}

struct Client {
    events: UnboundedSender<(Event, usize)>,
    backlog: Arc<AtomicUsize>,
    /// Maps each of the client's watch ids to the id on the hub's stream, and the first revision that was withheld.
    watches: HashMap<i64, (i64, Option<i64>)>,
    /// Whether the client has read too slowly, and is about to detach.
    is_behind: bool,
}

impl Client {
    fn send(&self, event: Event) {
        let bytes = match &event {
            Event::Response(response) => response.encoded_len() + RESPONSE_OVERHEAD,
            _ => 0,
        };
        self.backlog.fetch_add(bytes, Ordering::Relaxed);
        drop(self.events.send((event, bytes)));
    }

    fn finish(&self, response: WatchResponse) {
        self.send(Event::Response(response));
        self.send(Event::Done);
    }
}

struct Shared {
    /// The request that creates the watch, with the watch id set to 0.
    request: WatchCreateRequest,
    /// Each client's number and watch id.
    subscribers: HashSet<(u64, i64)>,
    /// Whether the last response was a fragment with more to follow.
    is_in_fragments: bool,
}

struct Hub {
    requests: UnboundedSender<RequestUnion>,
    clients: HashMap<u64, Client>,
    watches: HashMap<i64, Shared>,
    /// The ids of the shared watches, keyed by the encoded request.
    ids: HashMap<Vec<u8>, i64>,
    last_id: i64,
    /// The watches that the member has not confirmed, in order, each with its first subscriber.
    creating: VecDeque<(i64, (u64, i64))>,
    /// The actions that wait for the progress request in flight, and those that came after it.
    at_barrier: Vec<Command>,
    after_barrier: Vec<Command>,
    header: Option<ResponseHeader>,
}

pub(super) fn run(
    channel: Channel,
    mut commands: UnboundedReceiver<Command>,
) -> BoxFuture<'static, Result<(), Status>> {
    Box::pin(async move {
        let (requests, outgoing) = mpsc::unbounded_channel();
        let mut responses =
            super::open(channel, UnboundedReceiverStream::new(outgoing).boxed()).await?;
        let mut hub = Hub {
            requests,
            clients: HashMap::new(),
            watches: HashMap::new(),
            ids: HashMap::new(),
            last_id: 0,
            creating: VecDeque::new(),
            at_barrier: Vec::new(),
            after_barrier: Vec::new(),
            header: None,
        };
        loop {
            tokio::select! {
                command = commands.recv() => match command {
                    Some(command) => hub.command(command),
                    None => return Ok(()),
                },
                response = responses.message() => hub.response(response?.ok_or_else(closed)?),
            }
            if hub.at_barrier.is_empty() && !hub.after_barrier.is_empty() {
                hub.at_barrier = std::mem::take(&mut hub.after_barrier);
                hub.request(RequestUnion::ProgressRequest(WatchProgressRequest {}));
            }
        }
    })
}

impl Hub {
    /// If the stream has ended, its responses show why.
    fn request(&self, request: RequestUnion) {
        drop(self.requests.send(request));
    }

    fn command(&mut self, Command(number, action): Command) {
        match action {
            Action::Join(events, backlog) => {
                let client = Client {
                    events,
                    backlog,
                    watches: HashMap::new(),
                    is_behind: false,
                };
                self.clients.insert(number, client);
            }
            Action::Create(create) => self.create(number, create),
            Action::Cancel(id) => self.cancel(number, id),
            Action::Leave => drop(self.remove(number)),
            Action::Progress | Action::Detach => self.after_barrier.push(Command(number, action)),
        }
    }

    fn create(&mut self, number: u64, create: WatchCreateRequest) {
        let Some(client) = self.clients.get(&number) else {
            return;
        };
        // On the client's own stream, the member also rejects an id that is in use.
        if client.watches.contains_key(&create.watch_id)
            || client.watches.len() >= MAX_WATCHES_PER_CLIENT
            || self.watches.len() >= MAX_WATCHES
        {
            return self.after_barrier.push(Command(number, Action::Detach));
        }
        let request = without_id(&create);
        let encoded = request.encode_to_vec();
        if self.ids.contains_key(&encoded) {
            return self
                .after_barrier
                .push(Command(number, Action::Create(create)));
        }
        self.last_id += 1;
        self.creating
            .push_back((self.last_id, (number, create.watch_id)));
        self.request(RequestUnion::CreateRequest(WatchCreateRequest {
            watch_id: self.last_id,
            ..create
        }));
        self.ids.insert(encoded, self.last_id);
        let shared = Shared {
            request,
            subscribers: HashSet::new(),
            is_in_fragments: false,
        };
        self.watches.insert(self.last_id, shared);
    }

    fn cancel(&mut self, number: u64, watch_id: i64) {
        let Some(client) = self.clients.get_mut(&number) else {
            return;
        };
        let Some((id, _)) = client.watches.remove(&watch_id) else {
            return client.send(Event::Done);
        };
        client.finish(WatchResponse {
            header: self.header,
            watch_id,
            canceled: true,
            ..WatchResponse::default()
        });
        self.unsubscribe(id, (number, watch_id));
    }

    /// Returns the client, and the request of each of its watches. Its start is 0 unless events were withheld.
    fn remove(&mut self, number: u64) -> Option<(Client, Vec<WatchCreateRequest>)> {
        let client = self.clients.remove(&number)?;
        let mut requests = Vec::new();
        for (&watch_id, &(id, withheld)) in &client.watches {
            requests.extend(self.watches.get(&id).map(|shared| WatchCreateRequest {
                watch_id,
                start_revision: withheld.unwrap_or_default(),
                ..shared.request.clone()
            }));
            self.unsubscribe(id, (number, watch_id));
        }
        Some((client, requests))
    }

    fn subscribe(&mut self, id: i64, (number, watch_id): (u64, i64)) {
        let (Some(client), Some(shared)) =
            (self.clients.get_mut(&number), self.watches.get_mut(&id))
        else {
            return self.unsubscribe(id, (number, watch_id));
        };
        shared.subscribers.insert((number, watch_id));
        client.watches.insert(watch_id, (id, None));
        client.finish(WatchResponse {
            header: self.header,
            watch_id,
            created: true,
            ..WatchResponse::default()
        });
    }

    fn unsubscribe(&mut self, id: i64, subscriber: (u64, i64)) {
        let Some(shared) = self.watches.get_mut(&id) else {
            return;
        };
        shared.subscribers.remove(&subscriber);
        if shared.subscribers.is_empty() {
            self.forget(id);
            self.request(RequestUnion::CancelRequest(WatchCancelRequest {
                watch_id: id,
            }));
        }
    }

    fn forget(&mut self, id: i64) {
        if let Some(shared) = self.watches.remove(&id) {
            self.ids.remove(&shared.request.encode_to_vec());
        }
    }

    fn response(&mut self, response: WatchResponse) {
        self.header = response.header;
        if response.created {
            let Some((id, subscriber)) = self.creating.pop_front() else {
                return;
            };
            if !response.canceled {
                return self.subscribe(id, subscriber);
            }
            self.forget(id);
            if let Some(client) = self.clients.get(&subscriber.0) {
                client.finish(response);
            }
        } else if response.watch_id == ALL_WATCHES {
            for command in std::mem::take(&mut self.at_barrier) {
                self.pass_barrier(command, &response);
            }
        } else {
            self.deliver(&response);
        }
    }

    fn pass_barrier(&mut self, Command(number, action): Command, progress: &WatchResponse) {
        match action {
            Action::Create(create) => {
                let id = self.ids.get(&without_id(&create).encode_to_vec()).copied();
                // Without subscribers, it was created after the barrier.
                let is_live = |id: &i64| {
                    self.watches
                        .get(id)
                        .is_some_and(|one| !one.subscribers.is_empty())
                };
                match id.filter(is_live) {
                    Some(id) => self.subscribe(id, (number, create.watch_id)),
                    None => self.create(number, create),
                }
            }
            Action::Progress => {
                if let Some(client) = self.clients.get(&number).filter(|one| !one.is_behind) {
                    client.finish(progress.clone());
                }
            }
            _ => {
                let Some((client, mut requests)) = self.remove(number) else {
                    return;
                };
                let next = progress.header.map_or(0, |header| header.revision) + 1;
                for request in requests.iter_mut().filter(|one| one.start_revision == 0) {
                    request.start_revision = next;
                }
                client.send(Event::Detached(requests));
            }
        }
    }

    fn deliver(&mut self, response: &WatchResponse) {
        let Some(shared) = self.watches.get_mut(&response.watch_id) else {
            return;
        };
        let continues = std::mem::replace(&mut shared.is_in_fragments, response.fragment);
        let first = response.events.first().and_then(|event| event.kv.as_ref());
        for &(number, watch_id) in &shared.subscribers {
            let Some(client) = self.clients.get_mut(&number) else {
                continue;
            };
            if !client.is_behind && client.backlog.load(Ordering::Relaxed) > MAX_BACKLOG_BYTES {
                client.is_behind = true;
                self.after_barrier.push(Command(number, Action::Detach));
            }
            if response.canceled {
                client.watches.remove(&watch_id);
            } else if let Some((_, withheld)) = client.watches.get_mut(&watch_id)
                // The fragments of one response are delivered or withheld together.
                && (withheld.is_some() || (client.is_behind && !continues))
            {
                *withheld = withheld.or(first.map(|kv| kv.mod_revision));
                continue;
            }
            client.send(Event::Response(WatchResponse {
                watch_id,
                ..response.clone()
            }));
        }
        if response.canceled {
            self.forget(response.watch_id);
        }
    }
}

fn without_id(create: &WatchCreateRequest) -> WatchCreateRequest {
    WatchCreateRequest {
        watch_id: 0,
        ..create.clone()
    }
}

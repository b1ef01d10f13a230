//! One stream to one server, or the search for one.

use std::future::{Future, pending};
use std::ops::Range;
use std::pin::Pin;
use std::time::Duration;

use futures::StreamExt;
use futures::stream::BoxStream;
use quorate_proto::v1;
use quorate_proto::v1::registry_client::RegistryClient;
use quorate_types::ErrorCode;
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::Status;

use crate::driver::call::MAX_ANSWER;
use crate::driver::channel::{Channel, StreamLogin};
use crate::driver::duplex::inbound;
use crate::driver::servers::{ServerId, Servers};
use crate::driver::silence::Awaiting;

/// Messages that may wait for HTTP/2 to take them. What else is to be said waits in the engine,
/// where newer replaces older.
const ROOM: usize = 2;
/// Longest pauses between attempts to connect, in milliseconds; each is drawn from here, so that
/// clients that all wait their longest do not come back together. Well below the time in which a
/// restarted server holds absence to mean nothing (15 s by default): a registration that came back
/// later would be gone in between.
const LONGEST_PAUSE_MS: Range<u64> = 5_000..10_000;

type Search = Pin<Box<dyn Future<Output = (ServerId, Channel)> + Send>>;

/// Where the stream stands.
pub(super) enum Link {
    None,
    Searching(Search),
    Open {
        server: ServerId,
        login: StreamLogin,
        _awaiting: Awaiting,
        outgoing: mpsc::Sender<v1::SessionRequest>,
        incoming: BoxStream<'static, Result<v1::SessionResponse, Status>>,
    },
}

/// What came of it.
pub(super) enum LinkEvent {
    Found,
    Message(v1::SessionResponse),
    Ended(Option<Status>),
    Room,
}

fn has_denial(message: &v1::SessionResponse) -> bool {
    let denied = u32::from(ErrorCode::PermissionDenied.number());
    let mut bodies = message.events.iter().flat_map(|event| &event.body);
    bodies.any(|body| matches!(body, v1::session_event::Body::Ack(ack) if ack.code == denied))
}

impl Link {
    /// Looks for a server: pauses first if the last ones failed.
    pub(super) fn search(servers: Servers, random: &mut fastrand::Rng) -> Self {
        Self::search_within(servers, Duration::from_millis(random.u64(LONGEST_PAUSE_MS)))
    }

    /// The same, with a pause of at most `longest`.
    pub(super) fn search_within(servers: Servers, longest: Duration) -> Self {
        Self::Searching(Box::pin(async move {
            let (server, connection) = servers.connection_after_backoff(longest).await;
            (server, connection.channel())
        }))
    }

    fn open(server: ServerId, channel: Channel) -> Self {
        let (outgoing, requests) = mpsc::channel(ROOM);
        let _awaiting = channel.awaiting();
        let (channel, login) = channel.for_stream();
        let mut client = RegistryClient::new(channel).max_decoding_message_size(MAX_ANSWER);
        let call = async move { client.session(ReceiverStream::new(requests)).await };
        Self::Open {
            server,
            login,
            _awaiting,
            outgoing,
            incoming: inbound(call),
        }
    }

    /// The server at the other end.
    pub(super) fn server(&self) -> Option<ServerId> {
        match self {
            Self::Open { server, .. } => Some(*server),
            _ => None,
        }
    }

    /// Whether a message can be sent now.
    pub(super) fn has_room(&self) -> bool {
        matches!(self, Self::Open { outgoing, .. } if outgoing.capacity() > 0)
    }

    /// Sends, if there is room. A closed stream shows itself as ended.
    pub(super) fn send(&self, message: v1::SessionRequest) {
        if let Self::Open { outgoing, .. } = self {
            let _ = outgoing.try_send(message);
        }
    }

    /// The next thing that happens. Safe to drop. `awaits_room`: also when there is room again.
    pub(super) async fn event(&mut self, awaits_room: bool) -> LinkEvent {
        match self {
            Self::None => pending().await,
            Self::Searching(search) => {
                let (server, channel) = search.await;
                *self = Self::open(server, channel);
                LinkEvent::Found
            }
            Self::Open {
                outgoing,
                incoming,
                login,
                ..
            } => {
                tokio::select! {
                    message = incoming.next() => match message {
                        Some(Ok(message)) if login.was_skipped() && has_denial(&message) => {
                            LinkEvent::Ended(Some(Status::permission_denied("authentication was enabled")))
                        }
                        Some(Ok(message)) => LinkEvent::Message(message),
                        Some(Err(status)) => LinkEvent::Ended(Some(status)),
                        None => LinkEvent::Ended(None),
                    },
                    permit = outgoing.reserve(), if awaits_room && !outgoing.is_closed() => {
                        drop(permit);
                        LinkEvent::Room
                    }
                }
            }
        }
    }
}

//! Keeps a copy of each document that clients read, for the time in which no member is reachable.
//!
//! A client's own request is forwarded like any other, so that a release counts and chooses it. A *follower* then reads the
//! current version with the credentials of that user's latest request.

use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;

use futures::{StreamExt as _, stream};
use http::request::Parts;
use http_body_util::{BodyStream, StreamBody};
use parking_lot::Mutex;
use prost::Message as _;
use quorate_proto::v1::configs_client::ConfigsClient;
use quorate_proto::v1::{ConfigForm, ReadConfigRequest, ServiceKey};
use quorate_server_api::caller;
use quorate_server_node::edge::documents::Name;
use quorate_share::Tally;
use quorate_types::{ErrorCode, input};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};
use tokio_stream::wrappers::ReceiverStream;
use tonic::body::Body;
use tonic::{Code, Status};

use super::Forwarder;
use super::sharing::Channel;

pub(super) const LISTEN: &str = "/quorate.v1.Configs/ListenConfig";
const RPCS: [&str; 2] = [LISTEN, "/quorate.v1.Configs/ReadConfig"];
/// Maximum number of followers, shared among all users.
const MAX_FOLLOWERS: usize = 1_000;
/// A copy stays for so long after its last reader, which may be restarting.
const IDLE_TIMEOUT: Duration = Duration::from_secs(3_600);
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// A longer first request is forwarded without being read.
const MAX_REQUEST_BYTES: usize = 64 << 10;
/// Length of a gRPC message's prefix: a compression flag and a length.
const PREFIX_BYTES: usize = 5;

type Interests = HashMap<Name, Weak<Interest>>;

/// The followed documents, and the number of followers of each user.
#[derive(Default)]
pub(super) struct Followers(Mutex<(Interests, Tally<String>)>);

/// A user's interest in a document. The follower holds one reference, and so does each open stream.
struct Interest {
    /// The channel with the credentials of the latest request, and the time of that request.
    latest: Mutex<(Channel, Instant)>,
}

/// Whether a request reads a document's content, as a program does.
pub(crate) fn is_read(head: &Parts) -> bool {
    RPCS.contains(&head.uri.path()) || http_name(head).is_some()
}

fn http_name(head: &Parts) -> Option<&str> {
    let name = head
        .uri
        .path()
        .strip_prefix("/v1/configs/")?
        .strip_suffix("/content");
    name.filter(|name| head.method == http::Method::GET && !name.contains('/'))
}

fn http_request(head: &Parts) -> Option<ReadConfigRequest> {
    let name = percent_encoding::percent_decode_str(http_name(head)?)
        .decode_utf8()
        .ok()?;
    let query = HashMap::<_, _>::from_iter(url::form_urlencoded::parse(
        head.uri.query().unwrap_or_default().as_bytes(),
    ));
    let text = |name| {
        query
            .get(name)
            .map_or(String::new(), |value| value.to_string())
    };
    let has_values = query
        .get("values")
        .is_some_and(|value| input::boolean(value).unwrap_or(true));
    Some(ReadConfigRequest {
        document: Some(ServiceKey {
            namespace: text("namespace"),
            name: name.into_owned(),
        }),
        form: if has_values {
            ConfigForm::Values
        } else {
            ConfigForm::Content
        }
        .into(),
        profiles: vec![text("profiles")],
        ..ReadConfigRequest::default()
    })
}

impl Forwarder {
    /// Has the document of a [read](is_read) followed, and returns the request's body.
    pub(super) async fn follow_document(self: &Arc<Self>, head: &Parts, body: Body) -> Body {
        let credentials = caller::from_headers(&head.headers).credentials;
        let identity = match self.auth.is_enabled() {
            true if self.auth.resolve(&credentials).await.is_err() => return body,
            true => match self.auth.require_user(&credentials) {
                Ok(identity) => Some(identity),
                Err(_) => return body,
            },
            false => None,
        };
        let channel = Channel::new(self, &head.headers);
        let follow = move |request: &ReadConfigRequest| {
            let name = Name::new(identity.as_ref().and_then(|one| one.name()), request).ok()?;
            channel.forwarder.followers.add(name, channel.clone())
        };
        if let Some(request) = http_request(head) {
            follow(&request);
            return body;
        }
        let (mut start, mut interest) = (Some(Vec::new()), None);
        Body::new(StreamBody::new(BodyStream::new(body).inspect(
            move |frame| {
                let data = frame.as_ref().ok().and_then(|frame| frame.data_ref());
                let Some((known, data)) = start.as_mut().zip(data) else {
                    return;
                };
                known.extend_from_slice(data);
                let length = known
                    .get(1..PREFIX_BYTES)
                    .and_then(|bytes| bytes.try_into().ok())
                    .map(u32::from_be_bytes);
                let message =
                    length.and_then(|length| known[PREFIX_BYTES..].get(..length as usize));
                if let Some(Ok(request)) = message.map(ReadConfigRequest::decode) {
                    drop(std::mem::replace(&mut interest, follow(&request)));
                }
                if message.is_some() || known.len() > MAX_REQUEST_BYTES {
                    start = None;
                }
            },
        )))
    }
}

impl Followers {
    fn add(&self, name: Name, channel: Channel) -> Option<Arc<Interest>> {
        let (all, counts) = &mut *self.0.lock();
        if let Some(interest) = all.get(&name).and_then(Weak::upgrade) {
            *interest.latest.lock() = (channel, Instant::now());
            return Some(interest);
        }
        if !counts.usage(&name.user, false).admits(1, MAX_FOLLOWERS) {
            return None;
        }
        let forwarder = Arc::clone(&channel.forwarder);
        let interest = Arc::new(Interest {
            latest: Mutex::new((channel, Instant::now())),
        });
        counts.add(name.user.clone(), 1);
        all.insert(name.clone(), Arc::downgrade(&interest));
        let own = Arc::clone(&interest);
        tokio::spawn(async move {
            forwarder
                .stopping
                .run_until_cancelled(Box::pin(forwarder.keep(&name, &own)))
                .await;
            let (all, counts) = &mut *forwarder.followers.0.lock();
            forwarder.documents.set(&name, None);
            counts.remove(&name.user, 1);
            all.remove(&name);
        });
        Some(interest)
    }
}

impl Interest {
    /// Whether no stream is open, and no request has come for so long.
    fn is_idle(self: &Arc<Self>, time: Duration) -> bool {
        let (_, at) = &mut *self.latest.lock();
        if Arc::strong_count(self) > 1 {
            *at = Instant::now();
        }
        at.elapsed() >= time
    }
}

impl Forwarder {
    /// Returns when the copy is no longer wanted. It never is while no member is reachable.
    async fn keep(&self, name: &Name, interest: &Arc<Interest>) {
        loop {
            let Err(status) = self.listen(name, interest).await else {
                return;
            };
            if matches!(
                status.code(),
                Code::PermissionDenied | Code::Unauthenticated | Code::InvalidArgument
            ) {
                self.documents.set(name, None);
            }
            if self.documents.get(name).is_none() && interest.is_idle(RETRY_INTERVAL) {
                return;
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Follows one stream, until it fails or the copy is no longer wanted.
    async fn listen(&self, name: &Name, interest: &Arc<Interest>) -> Result<(), Status> {
        let (replies, received) = mpsc::channel(1);
        let requests = stream::iter([name.request()]).chain(ReceiverStream::new(received));
        let client = ConfigsClient::new(interest.latest.lock().0.shared());
        let mut events = client
            .max_decoding_message_size(usize::MAX)
            .listen_config(requests)
            .await?
            .into_inner();
        while let Some(event) = events.message().await? {
            let is_behind = event.is_stale
                && self
                    .documents
                    .get(name)
                    .is_some_and(|old| old.catalog_version > event.catalog_version);
            let code = event.refusal.as_ref().map(|refusal| refusal.code);
            if !is_behind
                && (event.update.is_some()
                    || code.is_some_and(|code| code != u32::from(ErrorCode::Unavailable.number())))
            {
                self.documents
                    .set(name, event.update.is_some().then_some(event));
            }
            let timeout = if self.documents.get(name).is_some() {
                IDLE_TIMEOUT
            } else {
                RETRY_INTERVAL
            };
            if interest.is_idle(timeout) {
                return Ok(());
            }
            drop(replies.try_send(ReadConfigRequest::default()));
        }
        Err(super::sharing::closed())
    }
}

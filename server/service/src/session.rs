//! A client's registry session: opens it, hands it the client's commands, and streams its events back.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::{self, StreamExt, TryStreamExt};
use quorate_proto::v1;
use quorate_registry::{Session, SessionEnd};
use quorate_scheduler::Lane;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_types::{Error, ErrorCode};
use tokio_util::task::AbortOnDropHandle;

use super::{Caller, RegistryService, Requests, Responses};

const COMMANDS_IN_TURN: usize = 8;

impl RegistryService {
    /// Serves a session stream, whose first request must arrive within `open_timeout`.
    pub fn session(
        &self,
        caller: Caller,
        requests: impl Requests<v1::SessionRequest>,
        open_timeout: Duration,
    ) -> Responses<v1::SessionResponse> {
        caller.exempt();
        quorate_scheduler::prioritize();
        // A stranger is not waited for.
        let caller = match self.pin(caller) {
            Ok(caller) => caller,
            Err(error) => return stream::iter([Err(self.status(error))]).boxed(),
        };
        // The stream exists before the first request: some clients wait for the response headers before they send.
        let opening = converse(self.clone(), caller, requests, open_timeout);
        stream::once(opening).try_flatten().boxed()
    }
}

/// Both directions of an open session's stream.
struct Conversation {
    session: Arc<Session>,
    /// The task that reads requests. It is separate so that a large response to a slow client cannot block heartbeats.
    _reader: AbortOnDropHandle<()>,
}

/// Waits for the client to open its session, after which the stream carries the session's events.
async fn converse(
    service: RegistryService,
    caller: Caller,
    mut requests: impl Requests<v1::SessionRequest>,
    open_within: Duration,
) -> Result<Responses<v1::SessionResponse>, ServiceError> {
    let Ok(first) = tokio::time::timeout(open_within, requests.try_next()).await else {
        let why =
            format!("no command arrived within {open_within:?}; the first command must be Open");
        return Err(Error::new(ErrorCode::Timeout, why).into());
    };
    let Some(first) = first? else {
        return Ok(stream::empty().boxed());
    };
    let (registry, user) = service.admit_user(&caller)?;
    let session = match registry.open_as(service.session_rights(user), first) {
        Ok(session) => Arc::new(session),
        Err(error) => {
            let referral = registry.referral().into_iter().map(Ok);
            return Ok(stream::iter(referral.chain([Err(from_error(error))])).boxed());
        }
    };
    if let Some(source) = caller.source {
        session.set_source(source);
    }
    let reader = Box::pin(listen(session.clone(), requests));
    let reader = tokio::spawn(quorate_scheduler::inherit(Lane::Streams, reader));
    let conversation = Conversation {
        session,
        _reader: AbortOnDropHandle::new(reader),
    };
    let responses = stream::unfold(Some(conversation), |conversation| async {
        let conversation = conversation?;
        match conversation.session.next().await {
            Ok(response) => Some((Ok(response), Some(conversation))),
            Err(end) => end.error().map(|error| (Err(from_error(error)), None)),
        }
    });
    Ok(responses.boxed())
}

/// Passes the client's requests to the session, as fast as the client reads the responses. When the request stream
/// ends, the connection is detached: only `Close` ends a session.
async fn listen(session: Arc<Session>, mut requests: impl Requests<v1::SessionRequest>) {
    loop {
        session.ready().await;
        match requests.try_next().await {
            Ok(Some(request)) => {
                if handle(&session, request).await.is_err() {
                    return; // Its `next` says why.
                }
            }
            Ok(None) => break,
            Err(status) => {
                tracing::debug!(session = session.id(), %status, "session connection lost");
                break;
            }
        }
    }
    session.detach();
}

/// Handles a heavy sender's message in parts, so that other senders' requests can run between them.
async fn handle(session: &Session, request: v1::SessionRequest) -> Result<(), SessionEnd> {
    std::future::poll_fn(quorate_scheduler::poll_turn).await;
    if !quorate_scheduler::has_turns() {
        return session.handle(request);
    }
    let mut commands = request.commands.into_iter();
    loop {
        session.handle(v1::SessionRequest {
            commands: commands.by_ref().take(COMMANDS_IN_TURN).collect(),
        })?;
        if commands.len() == 0 {
            return Ok(());
        }
        std::future::poll_fn(quorate_scheduler::poll_turn).await;
    }
}

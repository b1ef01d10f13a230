//! Sends a queue's requests, with the settings that its handle states.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};

use quorate_proto::queue::NEEDS_VERSION;
use quorate_proto::v1::queue_change::Action;
use quorate_proto::v1::queues_client::QueuesClient;
use quorate_proto::v1::{QueueChange, QueueOutcome, QueueSettings};
use quorate_types::{Error, ErrorCode};
use tonic::{Request, Response, Status};

use crate::Client;
use crate::driver::call::{Calls, MAX_ANSWER, Repeat, timed};
use crate::driver::channel::Channel;
use crate::driver::connection::Connection;
use crate::error::{CallError, Operation};

pub(super) type Queues = QueuesClient<Channel>;

/// A queue on the servers.
#[derive(Clone)]
pub(super) struct Remote {
    pub(super) client: Client,
    pub(super) name: Arc<str>,
    pub(super) stated: QueueSettings,
    /// Whether the servers have had the stated settings. A later program's `max_deliveries` then stays.
    pub(super) has_stated: Arc<AtomicBool>,
}

/// etcd and release 0.5.0 do not know the request.
fn explain(error: Error) -> Error {
    match error.code() {
        ErrorCode::Unimplemented => Error::new(
            ErrorCode::FailedPrecondition,
            format!(
                "{NEEDS_VERSION}; upgrade the servers first: {}",
                error.message()
            ),
        ),
        _ => error,
    }
}

/// Makes a call that changes nothing.
pub(super) async fn read<R: Clone, T, F>(
    calls: &Calls,
    operation: Operation<'_>,
    request: R,
    call: impl Fn(Queues, Request<R>) -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<Response<T>, Status>>,
{
    let attempt = move |connection: Arc<Connection>, time| {
        let client = QueuesClient::new(connection.channel()).max_decoding_message_size(MAX_ANSWER);
        call(client, timed(request.clone(), time))
    };
    let result = Box::pin(calls.call(operation, Repeat::Safe, attempt)).await;
    result.map_err(explain)
}

impl Remote {
    pub(super) fn error(&self, code: ErrorCode, cause: impl std::fmt::Display) -> Error {
        Error::new(code, format!("queue \"{}\": {cause}", self.name))
    }

    pub(super) fn operation(&self, verb: &'static str) -> Operation<'_> {
        Operation::on(verb, self.name.as_bytes())
    }

    pub(super) fn change(&self, action: Action) -> QueueChange {
        QueueChange {
            queue: self.name.to_string(),
            stated: Some(self.stated.clone()).filter(|stated| *stated != QueueSettings::default()),
            replaces: !self.has_stated.load(Relaxed),
            action: Some(action),
        }
    }

    /// Sends a change. A refusal is left in the outcome.
    pub(super) async fn send(
        &self,
        repeat: Repeat,
        change: &QueueChange,
    ) -> Result<QueueOutcome, CallError> {
        let calls = &self.client.inner.calls;
        let operation = self.operation(match change.action {
            Some(Action::Put(_)) => "put in queue",
            Some(Action::Round(_)) => "claim in queue",
            _ => "change queue",
        });
        let sent = calls.send_with_reach(operation, repeat, change);
        let outcome = Box::pin(sent).await.map_err(|failed| CallError {
            error: explain(failed.error),
            ..failed
        })?;
        if outcome.refusal.is_none() && !matches!(change.action, Some(Action::Control(_))) {
            self.has_stated.store(true, Relaxed);
        }
        Ok(outcome)
    }

    pub(super) fn accepted(&self, outcome: QueueOutcome) -> Result<QueueOutcome, Error> {
        match &outcome.refusal {
            Some(refusal) => Err(refusal.to_error(&self.name)),
            None => Ok(outcome),
        }
    }
}

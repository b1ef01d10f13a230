//! Small calls to one server on one stream (`quorate.v1.Calls`): all that wait at a moment are one message.
//!
//! The stream is opened by the first call, and closed when there was none for a while. Nothing is sent before the
//! server has taken it, so a call that fails until then was certainly not made. It is not the registry's stream:
//! discovery must not stand behind writes that wait for a quorum.
//!
//! A proxy counts a whole stream as one request body, and limits its size. So a stream takes [`STREAM_BYTES`] of calls;
//! later ones open the next, and the full one ends with its last response.

use std::collections::HashMap;
use std::error::Error as _;
use std::sync::Arc;
use std::time::{Duration, Instant};

use antidote::Mutex;
use quorate_proto::calls::{LARGEST_MESSAGE, MOST_UNANSWERED, has_done_nothing, nothing_done};
use quorate_proto::v1::call_answer::Body as Answer;
use quorate_proto::v1::call_request::Body as Call;
use quorate_proto::v1::calls_client::CallsClient;
use quorate_proto::v1::{CallAnswers, CallRequest, CallRequests};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, mpsc, oneshot};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Code, Status, Streaming};

use super::call::MAX_ANSWER;
use super::channel::{Channel, StreamLogin};
use super::now;
use crate::error::{Failure, Rejection, root_cause};

/// Largest call, in bytes. A larger one gains nothing here, and would hold up the others.
pub(super) const LARGEST_CALL: usize = 8 << 10;
/// The most that is sent on one stream: half of nginx's default `client_max_body_size`.
const STREAM_BYTES: usize = 512 << 10;
const _: () = assert!(STREAM_BYTES <= LARGEST_MESSAGE);
/// An upper bound for the bytes around a call, and those of its withdrawal.
const CALL_OVERHEAD: usize = 48;
/// Most calls in a message.
const MOST_AT_ONCE: usize = 128;
/// A stream without calls for this long is closed; after twice as long at the latest.
const IDLE: Duration = Duration::from_secs(10);
/// A stream gets half of its first call's time to open, within these bounds. Its calls then move to another connection.
const MIN_OPEN_TIMEOUT: Duration = Duration::from_secs(2);
const MAX_OPEN_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a server that has no such stream, as etcd, is not asked for one again.
const REFUSED_FOR: Duration = Duration::from_secs(60);

/// An answer, or `None` for a call that was not sent and has to go by itself.
type Outcome = Option<Result<Answer, Status>>;

/// The stream to one server, if there is one. Dropped, it ends.
#[derive(Debug)]
pub(super) struct Multiplex {
    queue: Mutex<Option<Queue>>,
    places: Arc<Semaphore>,
    refused: Refused,
}

/// The way to the stream that takes new calls.
#[derive(Debug)]
struct Queue {
    /// Unbounded in type, bounded by `places`.
    calls: mpsc::UnboundedSender<Queued>,
    bytes_left: usize,
    somebody_left: Arc<Notify>,
}

/// When the server last responded that it has no such stream.
type Refused = Arc<Mutex<Option<Instant>>>;

/// A caller's wait for its outcome.
struct Waiting {
    told: oneshot::Receiver<Outcome>,
    somebody_left: Arc<Notify>,
}

impl Drop for Waiting {
    fn drop(&mut self) {
        if !self.told.is_terminated() {
            self.told.close();
            self.somebody_left.notify_one();
        }
    }
}

struct Queued {
    call: Call,
    deadline: Instant,
    caller: Caller,
}

struct Caller {
    outcome: oneshot::Sender<Outcome>,
    is_withdrawn: bool,
    /// Held until the server has answered, whether or not anybody waits.
    _place: OwnedSemaphorePermit,
}

impl Caller {
    fn tell(self, outcome: Outcome) {
        // Those who gave up are gone.
        let _ = self.outcome.send(outcome);
    }
}

impl Multiplex {
    pub(super) fn new() -> Self {
        Self {
            queue: Mutex::default(),
            places: Arc::new(Semaphore::new(MOST_UNANSWERED)),
            refused: Arc::default(),
        }
    }

    /// Makes a call whose answer is awaited for this time. Dropping the future withdraws it.
    pub(super) async fn call(&self, channel: &Channel, call: Call, time: Duration) -> Outcome {
        let (outcome, told) = oneshot::channel();
        let _place = Arc::clone(&self.places).try_acquire_owned().ok()?;
        let caller = Caller {
            outcome,
            is_withdrawn: false,
            _place,
        };
        let somebody_left = self.enqueue(
            channel,
            Queued {
                call,
                deadline: now() + time,
                caller,
            },
        )?;
        let ended = |_| {
            Some(Err(Status::unavailable(
                "the connection's runtime has shut down",
            )))
        };
        let mut waiting = Waiting {
            told,
            somebody_left,
        };
        (&mut waiting.told).await.unwrap_or_else(ended)
    }

    /// Returns the signal by which the caller notifies the call's stream that it has left.
    fn enqueue(&self, channel: &Channel, mut queued: Queued) -> Option<Arc<Notify>> {
        let bytes = queued.call.encoded_len() + CALL_OVERHEAD;
        let mut queue = self.queue.lock();
        if let Some(open) = queue.as_mut().filter(|open| open.bytes_left >= bytes) {
            open.bytes_left -= bytes;
            match open.calls.send(queued) {
                Ok(()) => return Some(Arc::clone(&open.somebody_left)),
                Err(ended) => queued = ended.0,
            }
        }
        if self
            .refused
            .lock()
            .is_some_and(|at| now() < at + REFUSED_FOR)
        {
            return None;
        }
        let time = queued.deadline.saturating_duration_since(now());
        let open_timeout = (time / 2).clamp(MIN_OPEN_TIMEOUT, MAX_OPEN_TIMEOUT);
        let (calls, receiver) = mpsc::unbounded_channel();
        calls.send(queued).ok()?;
        let somebody_left = Arc::new(Notify::new());
        let (refused, left) = (Arc::clone(&self.refused), Arc::clone(&somebody_left));
        tokio::spawn(run(channel.clone(), open_timeout, receiver, refused, left));
        *queue = Some(Queue {
            calls,
            bytes_left: STREAM_BYTES - bytes,
            somebody_left: Arc::clone(&somebody_left),
        });
        Some(somebody_left)
    }
}

/// One stream, from opening it until everybody who wanted it is told.
async fn run(
    channel: Channel,
    open_timeout: Duration,
    mut queue: mpsc::UnboundedReceiver<Queued>,
    refused: Refused,
    somebody_left: Arc<Notify>,
) {
    let (messages, outbound) = mpsc::unbounded_channel();
    let (channel, login) = channel.for_stream();
    let mut client = CallsClient::new(channel).max_decoding_message_size(MAX_ANSWER);
    let mut unsent = None;
    // Headers alone do not mean that the server has the call: etcd over TLS sends them before any error.
    let opening = async {
        let response = client
            .exchange(UnboundedReceiverStream::new(outbound))
            .await?;
        let mut answers = response.into_inner();
        match answers.message().await? {
            Some(_greeting) => Ok(answers),
            None => Err(Status::unavailable("the server ended the stream")),
        }
    };
    match tokio::time::timeout(open_timeout, opening).await {
        Err(_) => {
            let cause = format!("no response within {} ms", open_timeout.as_millis());
            unsent = Some(Err(nothing_done(Status::deadline_exceeded(cause))));
        }
        Ok(Ok(answers)) => {
            let mut open = Open {
                messages,
                sent: HashMap::new(),
                last_number: 0,
                login,
            };
            let ended = open.serve(&mut queue, answers, &somebody_left).await;
            queue.close();
            if let Err(status) = ended {
                open.fail(&status);
            }
        }
        Ok(Err(status)) if Failure::from_status(&status).rejection.is_some() => {
            // With a token that a login can replace, each call goes by itself, and does that.
            if Failure::from_status(&status).rejection != Some(Rejection::Final)
                || !login.rejected()
            {
                unsent = Some(Err(status));
            }
        }
        Ok(Err(status)) if status.source().is_some() => {
            unsent = Some(Err(nothing_done(Status::unavailable(root_cause(&status)))));
        }
        // The login failed.
        Ok(Err(status)) if !login.was_sent() => unsent = Some(Err(status)),
        // Each call hears for itself what there is to say.
        Ok(Err(status)) if matches!(status.code(), Code::Unavailable | Code::PermissionDenied) => {}
        Ok(Err(_)) => *refused.lock() = Some(now()),
    }
    queue.close();
    while let Some(queued) = queue.recv().await {
        queued.caller.tell(unsent.clone());
    }
}

/// A stream that the server has taken.
struct Open {
    messages: mpsc::UnboundedSender<CallRequests>,
    sent: HashMap<u64, Caller>,
    last_number: u64,
    login: StreamLogin,
}

impl Open {
    /// Sends and receives until it is not needed, or breaks.
    async fn serve(
        &mut self,
        queue: &mut mpsc::UnboundedReceiver<Queued>,
        mut answers: Streaming<CallAnswers>,
        somebody_left: &Notify,
    ) -> Result<(), Status> {
        let mut looks = tokio::time::interval_at((now() + IDLE).into(), IDLE);
        let mut at_last_look = 0;
        let mut taken = Vec::new();
        let mut takes_more = true;
        while takes_more || self.sent.values().any(|caller| !caller.is_withdrawn) {
            tokio::select! {
                // Nothing is sent into a stream that is known to have ended.
                biased;
                message = answers.message() => {
                    let message = message?.ok_or_else(|| Status::unavailable("the server ended the stream"))?;
                    if !self.hand_out(message) {
                        // Later calls open a stream with the new identity.
                        queue.close();
                    }
                }
                () = somebody_left.notified() => self.withdraw(),
                count = queue.recv_many(&mut taken, MOST_AT_ONCE), if takes_more => match count {
                    0 => takes_more = false,
                    _ => self.send(&mut taken),
                },
                _ = looks.tick() => {
                    if self.sent.is_empty() && self.last_number == at_last_look {
                        return Ok(());
                    }
                    at_last_look = self.last_number;
                }
            }
        }
        Ok(())
    }

    fn send(&mut self, taken: &mut Vec<Queued>) {
        let now = now();
        let mut requests = Vec::with_capacity(taken.len());
        for queued in taken
            .drain(..)
            .filter(|queued| !queued.caller.outcome.is_closed())
        {
            self.last_number += 1;
            self.sent.insert(self.last_number, queued.caller);
            let left = queued.deadline.saturating_duration_since(now);
            requests.push(CallRequest {
                number: self.last_number,
                timeout_ms: u32::try_from(left.as_millis() + 1).unwrap_or(u32::MAX),
                body: Some(queued.call),
            });
        }
        // Fails only if the stream has just broken, which its answers will tell.
        let _ = self.messages.send(CallRequests {
            requests,
            withdrawn: Vec::new(),
        });
    }

    /// Tells the server who has left: a write that still waits there for a leader must not be made later.
    fn withdraw(&mut self) {
        let mut message = CallRequests::default();
        for (number, caller) in &mut self.sent {
            if caller.outcome.is_closed() && !std::mem::replace(&mut caller.is_withdrawn, true) {
                message.withdrawn.push(*number);
            }
        }
        if !message.withdrawn.is_empty() {
            let _ = self.messages.send(message);
        }
    }

    /// Returns whether the server still accepts the stream's identity.
    fn hand_out(&mut self, message: CallAnswers) -> bool {
        let mut is_accepted = true;
        for answer in message.answers {
            let Some(caller) = self.sent.remove(&answer.number) else {
                continue;
            };
            caller.tell(match answer.body {
                Some(Answer::Failure(failure)) => {
                    let status = Status::from(failure);
                    let is_rejected = self.login.is_rejected_by(&status);
                    is_accepted &= !is_rejected;
                    // The call then goes by itself, after a new login.
                    (!(is_rejected && self.login.rejected())).then_some(Err(status))
                }
                Some(body) => Some(Ok(body)),
                None => Some(Err(Status::internal(
                    "the server returned an empty response",
                ))),
            });
        }
        is_accepted
    }

    /// Tells those without an answer. What the transport says of the stream says nothing of the calls on it: only the
    /// server can know that they were not begun.
    fn fail(self, status: &Status) {
        if self.login.is_rejected_by(status) {
            self.login.rejected();
        }
        let mut told = Status::unavailable(root_cause(status));
        if has_done_nothing(status) {
            told = nothing_done(told);
        }
        for caller in self.sent.into_values() {
            caller.tell(Some(Err(told.clone())));
        }
    }
}

//! A channel to a service: one connection per instance, one pick per call.

use std::fmt;
use std::sync::Arc;
use std::task::{Context, Poll};

use antidote::Mutex;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::HeaderMap;
use http::request::Parts;
use quorate_balance::Outcome;
use quorate_policy::REFUSED_HEADER;
use quorate_types::{Error, Instance};
use tokio::time::Instant;
use tonic::body::Body;
use tonic::codegen::{Service, StdError};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Status};

use super::body::{Replayed, Reported};
use super::deadline;
use crate::Client;
use crate::adapters::attempts::{Sending, timed_out, within};
use crate::adapters::endpoints::Endpoints;
use crate::adapters::failure::outcome_of;
use crate::adapters::outgoing::{Outgoing, Protocol};
use crate::adapters::race::{Finished, race};
use crate::discovery::{Pick, ServiceHandle};
use crate::exchange::{GrpcStatus, HedgeOffer, PUSHBACK_TRAILER, Retry, Verdict};

/// What makes the endpoint of an instance.
type Connect = dyn Fn(&Instance) -> Result<Endpoint, tonic::transport::Error> + Send + Sync;

/// Calls a service's instances; to be given to a generated client. Cheap to clone; clones share
/// their connections, which last as long as their instance is known.
///
/// A call that never left, because its instance could not be reached, is tried elsewhere; any other
/// failure only if the channel is [`idempotent`](Self::idempotent). Without an instance, calls fail
/// with `UNAVAILABLE`. A request's timeout covers discovery and all attempts.
///
/// A traffic policy sees a call as `POST /package.Service/Method`. Its `try_timeout` ends when the
/// response begins; its `timeout` includes a stream. Both fail with `DEADLINE_EXCEEDED`.
#[derive(Clone)]
pub struct ServiceChannel {
    service: ServiceHandle,
    connect: Arc<Connect>,
    channels: Arc<Endpoints<Channel>>,
    idempotent: bool,
    hedge: bool,
}

/// A channel to a service, over plain HTTP/2. The first call waits until something is known of it.
///
/// # Errors
/// [`ErrorCode::InvalidArgument`](crate::ErrorCode); [`ErrorCode::Closed`](crate::ErrorCode).
pub fn channel(client: &Client, service: &str) -> Result<ServiceChannel, Error> {
    channel_with(client, service, |instance| {
        Endpoint::from_shared(format!("http://{}", instance.address))
    })
}

/// A channel to a service that connects as told: with TLS, timeouts, limits. `endpoint` is asked
/// once per instance, and again when its address, version, zone or metadata change. What it gives is
/// connected when it is first needed.
///
/// # Errors
/// As [`channel()`].
pub fn channel_with(
    client: &Client,
    service: &str,
    endpoint: impl Fn(&Instance) -> Result<Endpoint, tonic::transport::Error> + Send + Sync + 'static,
) -> Result<ServiceChannel, Error> {
    Ok(ServiceChannel {
        service: client.service(service)?,
        connect: Arc::new(endpoint),
        channels: Arc::new(Endpoints::new()),
        idempotent: false,
        hedge: false,
    })
}

/// What a call and its hedged copy have in common.
struct Shared<'a> {
    sending: Mutex<Sending<'a>>,
    head: Parts,
    /// The earlier of the caller's deadline and `end`.
    deadline: Option<Instant>,
    /// The end of the policy's `timeout`.
    end: Option<Instant>,
}

impl ServiceChannel {
    /// The same, for calls that may be done twice: they are tried elsewhere also when an instance
    /// failed or was overloaded before its first response. What was
    /// sent is kept for that, up to 256 KiB a call; a call that has sent more is not repeated.
    #[must_use]
    pub fn idempotent(mut self) -> Self {
        self.idempotent = true;
        self
    }

    /// Also sends a late call to another instance if it has the label
    /// [`SAFE_TO_RACE_LABEL`](crate::exchange::SAFE_TO_RACE_LABEL), unless the service's policy sets `hedge`.
    #[must_use]
    pub fn hedged(mut self) -> Self {
        self.hedge = true;
        self
    }

    async fn call(
        self,
        mut request: http::Request<Body>,
    ) -> Result<http::Response<Body>, StdError> {
        let mut call = Outgoing::prepare(&self.service.client(), Some((&mut request).into()));
        call.protocol = Protocol::Grpc;
        let deadline = deadline::of(request.headers());
        let (head, body) = request.into_parts();
        let offer = HedgeOffer {
            is_idempotent: self.idempotent,
            by_default: self.hedge,
        };
        let begin = Sending::begin(&self.service, call, Some(&head.headers), deadline, offer);
        let begun = match deadline {
            Some(deadline) => tokio::time::timeout_at(deadline, begin)
                .await
                .map_err(|_| tonic::TimeoutExpired(()))?,
            None => begin.await,
        };
        let (sending, pick) = begun.map_err(|error| Status::unavailable(error.to_string()))?;
        let rules = sending.attempts.rules();
        let end = (sending.attempts.remaining()).and_then(|left| Instant::now().checked_add(left));
        let delay = sending.attempts.hedge_delay();
        let may_repeat = self.idempotent || rules.retry_on().is_some() || delay.is_some();
        let body = Replayed::new(body, may_repeat);
        let call = Shared {
            sending: Mutex::new(sending),
            head,
            deadline: deadline.into_iter().chain(end).min(),
            end,
        };
        let first = self.run(&call, body.clone(), pick);
        let Some(delay) = delay else {
            return first.await.0;
        };
        let copy = || Some(self.run(&call, body.copy()?, call.sending.lock().attempts.hedge()?));
        Box::pin(race(first, delay, copy)).await
    }

    /// Sends an attempt and its retries.
    async fn run(
        &self,
        call: &Shared<'_>,
        body: Replayed,
        mut pick: Pick,
    ) -> Finished<Result<http::Response<Body>, StdError>> {
        let (sending, head, end) = (&call.sending, &call.head, call.end);
        loop {
            let mut request = http::Request::from_parts(head.clone(), body.to_send());
            let attempt = sending.lock().start(pick, Some(request.headers_mut()));
            if let Some(deadline) = call.deadline {
                deadline::set(request.headers_mut(), deadline);
            }
            let result = within(attempt.limit, self.send(attempt.pick.instance(), request)).await;
            let result = result.unwrap_or_else(|| Err(tonic::TimeoutExpired(()).into()));
            let latency = attempt.started.elapsed();
            let (verdict, is_final) =
                match result.as_ref().map(|answer| status_in(answer.headers())) {
                    Ok(Some(ended)) => ended,
                    // The status comes in the trailers.
                    Ok(None) => {
                        let reported = |body| Body::new(Reported::new(body, attempt, latency, end));
                        return (result.map(|answer| answer.map(reported)), true);
                    }
                    Err(error) => (outcome_of(&**error).into(), false),
                };
            // The provider's timer or tonic's may have fired first, and both say `CANCELLED`.
            let has_expired = attempt.has_expired(verdict.outcome);
            let (result, verdict) = if has_expired {
                let status = Status::deadline_exceeded(timed_out(&self.service));
                (Err(status.into()), Outcome::Timeout.into())
            } else {
                (result, verdict)
            };
            let instance = Arc::clone(attempt.pick.instance());
            attempt.finish(verdict, Some(latency));
            if is_final || !body.can_be_sent_again() {
                return (result, verdict.is_good());
            }
            let last = Retry {
                instance: &instance.id,
                verdict,
                is_idempotent: self.idempotent,
                has_expired,
            };
            let next = sending.lock().retry(last, None);
            match next {
                Some(next) => pick = next,
                None => return (result, verdict.is_good()),
            }
        }
    }

    async fn send(
        &self,
        instance: &Arc<Instance>,
        request: http::Request<Body>,
    ) -> Result<http::Response<Body>, StdError> {
        let mut channel = self.channels.of(&self.service, instance, |instance| {
            Ok::<_, tonic::transport::Error>((self.connect)(instance)?.connect_lazy())
        })?;
        std::future::poll_fn(|context| Service::poll_ready(&mut channel, context)).await?;
        Ok(Service::call(&mut channel, request).await?)
    }
}

/// The end of the call, if these headers or trailers hold a status. Also returns whether the server forbids a retry.
pub(super) fn status_in(headers: &HeaderMap) -> Option<(Verdict, bool)> {
    let code = Code::from_bytes(headers.get("grpc-status")?.as_bytes());
    // Decoding copies the headers, and only this code's message matters.
    let decoded = (code == Code::ResourceExhausted)
        .then(|| Status::from_header_map(headers))
        .flatten();
    let pushback = headers.get(PUSHBACK_TRAILER);
    let status = GrpcStatus {
        code: code as i32,
        message: decoded.as_ref().map_or("", Status::message),
        pushback: pushback.and_then(|value| value.to_str().ok()),
    };
    let verdict = Verdict {
        outcome: status.outcome(),
        status: Some(code as u16),
        is_marked: headers.contains_key(REFUSED_HEADER),
    };
    Some((verdict, status.forbids_retry()))
}

impl Service<http::Request<Body>> for ServiceChannel {
    type Response = http::Response<Body>;
    type Error = StdError;
    type Future = BoxFuture<'static, Result<http::Response<Body>, StdError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        // Whether an instance is ready shows when one is picked.
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: http::Request<Body>) -> Self::Future {
        self.clone().call(request).boxed()
    }
}

impl fmt::Debug for ServiceChannel {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("ServiceChannel")
            .field("service", self.service.key())
            .field("idempotent", &self.idempotent)
            .finish_non_exhaustive()
    }
}

//! One call: an attempt on the chosen server, more attempts elsewhere where that is safe, all
//! within one deadline.
//!
//! What may be repeated:
//! - a request that was certainly not taken is always repeated: there was no connection, or the server says so;
//! - a request whose outcome is unknown (the connection broke, the server lost its leader, no
//!   answer in time) is repeated only if doing it twice is the same as doing it once
//!   ([`Repeat::Safe`]); otherwise the caller gets the error, which says that the outcome is unknown;
//! - a request that an overloaded server has rejected is repeated after the pause that the server names;
//! - any other answer, good or bad, ends the call, and so does a TLS failure or a leaderless server's rejection, once it
//!   has happened with every server.

use std::convert::Infallible;
use std::future::Future;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use quorate_types::{Error, ErrorCode};
use tokio_util::sync::CancellationToken;
use tonic::Status;

use super::connection::{Access, Connection, Request};
use super::servers::{ServerId, Servers};
use super::sites::Sites;
use super::watch_starts::{PinnedStart, WatchStarts};
use super::{leader_check, now};
use crate::engine::watches::WatchKey;
use crate::error::{
    CallError, Failure, LEADER_CHANGED, NO_LEADER, Operation, Reach, Rejection, is_outage,
    is_standby, pause_after_overload,
};
use crate::metrics::{Counters, count};

/// The largest answer that is accepted, in bytes.
pub(crate) const MAX_ANSWER: usize = 256 * 1024 * 1024;
/// With less time than this left, another attempt is not worth its noise.
const SHORTEST_ATTEMPT: Duration = Duration::from_millis(10);
/// How long a write waits for the confirmation of a new watch before it pins the watch's start with a read.
const WATCH_CONFIRMATION_WAIT: Duration = Duration::from_millis(50);

/// Whether a request may be sent again when its outcome is unknown.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Repeat {
    /// It reads, or doing it twice is the same as doing it once.
    Safe,
    /// It writes: twice may be wrong.
    IfNotTaken,
}

/// Makes calls; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Calls {
    sites: Sites,
    /// From the first attempt to the last answer.
    timeout: Duration,
    /// Ends calls with [`ErrorCode::Closed`].
    gate: CancellationToken,
    counters: Arc<Counters>,
    watch_starts: WatchStarts,
}

impl Calls {
    pub(crate) fn new(
        sites: Sites,
        timeout: Duration,
        gate: CancellationToken,
        counters: Arc<Counters>,
    ) -> Self {
        Self {
            sites,
            timeout,
            gate,
            counters,
            watch_starts: WatchStarts::default(),
        }
    }

    /// The same, ended by another token.
    pub(crate) fn with_gate(&self, gate: CancellationToken) -> Self {
        Self {
            gate,
            ..self.clone()
        }
    }

    /// The same, also after the client is closed.
    pub(crate) fn ungated(&self) -> Self {
        self.with_gate(CancellationToken::new())
    }

    /// The same, with another request timeout.
    pub(crate) fn with_timeout(self, timeout: Duration) -> Self {
        Self { timeout, ..self }
    }

    /// The same, always to this cluster.
    pub(crate) fn to(&self, servers: &Servers) -> Self {
        Self {
            sites: Sites::single(servers.clone()),
            ..self.clone()
        }
    }

    pub(crate) fn sites(&self) -> &Sites {
        &self.sites
    }

    /// The servers that calls go to now.
    pub(crate) fn servers(&self) -> &Servers {
        self.sites.active()
    }

    pub(crate) fn gate(&self) -> &CancellationToken {
        &self.gate
    }

    pub(crate) fn counters(&self) -> &Arc<Counters> {
        &self.counters
    }

    /// How many calls have failed, and leases were lost, because no server responded or the cluster was a standby.
    pub(crate) fn outages(&self) -> u64 {
        self.counters.outages.load(Ordering::Relaxed)
    }

    /// How many attempts of all calls were repeats.
    pub(crate) fn retries(&self) -> u64 {
        self.counters.retries.load(Ordering::Relaxed)
    }

    fn count_outage<T>(&self, result: Result<T, CallError>) -> Result<T, CallError> {
        result.inspect_err(|CallError { error, .. }| {
            if is_outage(error) || is_standby(error) {
                count(&self.counters.outages);
            }
        })
    }

    pub(super) fn watch_starts(&self) -> &WatchStarts {
        &self.watch_starts
    }

    /// [Makes a call](Self::call) of a request. The client's existing watches see what it writes.
    pub(crate) async fn send<R: Request>(
        &self,
        operation: Operation<'_>,
        repeat: Repeat,
        request: &R,
    ) -> Result<R::Answer, Error> {
        Ok(self.send_with_reach(operation, repeat, request).await?)
    }

    /// The same, for a caller that must know whether a failed write may have taken effect.
    pub(crate) async fn send_with_reach<R: Request>(
        &self,
        operation: Operation<'_>,
        repeat: Repeat,
        request: &R,
    ) -> Result<R::Answer, CallError> {
        if self.gate.is_cancelled() {
            return Err(CallError::not_taken(closed(operation)));
        }
        let operation = match request.access() {
            Access::StaleRead => operation.without_quorum(),
            Access::Read | Access::Write => operation,
        };
        let call = async {
            let deadline = now() + self.timeout;
            if request.access() == Access::Write
                && let Some(newest) = self.watch_starts.newest()
            {
                Box::pin(self.start_watches(operation, newest, deadline))
                    .await
                    .map_err(CallError::not_taken)?;
            }
            let attempt = |connection: Arc<Connection>, time| async move {
                connection.send(request, time).await
            };
            self.attempts(operation, repeat, deadline, attempt).await
        };
        tokio::select! {
            biased;
            () = self.gate.cancelled() => Err(CallError { error: closed(operation), reach: Reach::Unknown }),
            result = call => self.count_outage(result),
        }
    }

    /// Returns when all watches so far have a start revision.
    pub(crate) async fn watches_started(&self) -> Result<(), Error> {
        let Some(newest) = self.watch_starts.newest() else {
            return Ok(());
        };
        // Closing the client ends the watches, and so this wait.
        let deadline = now() + self.timeout;
        let Err(error) = self
            .start_watches(Operation::plain("watch"), newest, deadline)
            .await
        else {
            return Ok(());
        };
        // Whatever has rejected the read also ends the watch, whose reader gets that error.
        let ended = tokio::time::timeout_at(deadline.into(), self.watch_starts.wait(newest));
        ended.await.map_err(|_| error)
    }

    /// Returns when all watches up to `newest` have a start revision.
    async fn start_watches(
        &self,
        operation: Operation<'_>,
        newest: WatchKey,
        deadline: Instant,
    ) -> Result<(), Error> {
        let read = async {
            tokio::time::sleep(WATCH_CONFIRMATION_WAIT.min(self.timeout / 4)).await;
            let attempt = |connection: Arc<Connection>, time| async move {
                connection.read_revision(time).await
            };
            self.attempts(operation, Repeat::Safe, deadline, attempt)
                .await
        };
        let response = tokio::select! {
            biased;
            () = self.watch_starts.wait(newest) => return Ok(()),
            response = read => response?,
        };
        let start = PinnedStart {
            revision: response.revision + 1,
            replaced: self.servers().cluster_replaced(),
        };
        self.watch_starts.pin(newest, &start);
        Ok(())
    }

    /// Makes the call. `attempt` sends it over the connection it is given, within the time it is
    /// given; use [`timed`] to tell the server too.
    ///
    /// # Errors
    /// What the server answered; [`ErrorCode::Unavailable`] or [`ErrorCode::Timeout`] if none did
    /// in time; [`ErrorCode::Closed`].
    pub(crate) async fn call<T, F, A>(
        &self,
        operation: Operation<'_>,
        repeat: Repeat,
        attempt: F,
    ) -> Result<T, Error>
    where
        F: FnMut(Arc<Connection>, Duration) -> A,
        A: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        tokio::select! {
            biased;
            () = self.gate.cancelled() => Err(closed(operation)),
            result = self.attempts(operation, repeat, now() + self.timeout, attempt) => Ok(self.count_outage(result)?),
        }
    }

    async fn attempts<T, F, A>(
        &self,
        operation: Operation<'_>,
        repeat: Repeat,
        deadline: Instant,
        mut attempt: F,
    ) -> Result<T, CallError>
    where
        F: FnMut(Arc<Connection>, Duration) -> A,
        A: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        self.sites.decided().await;
        let active = self.sites.active();
        let (mut servers, mut server, mut connection) = match active.asked_until() {
            None => {
                let (server, connection) = active.connection_now();
                (active, server, connection)
            }
            Some(until) if until < deadline => {
                Box::pin(self.sites.connection_after_backoff(Duration::ZERO)).await
            }
            Some(until) => {
                let pause = until.saturating_duration_since(now()).as_millis();
                let cause =
                    format!("{operation}: the servers requested a backoff; retry in {pause} ms");
                let error = Error::new(ErrorCode::Unavailable, cause);
                return Err(CallError::not_taken(error));
            }
        };
        let mut tries = 1u32;
        let mut previous: Option<Failure> = None;
        let mut may_have_applied = false;
        // A server without a leader explains the failure better than the dead ones that are tried after it.
        let mut leaderless: Option<ServerId> = None;
        // So does one that rejects the client.
        let mut untrusted: Option<(ServerId, String)> = None;
        loop {
            let time = self.attempt_time(deadline, repeat);
            let outcome = {
                let _awaiting = connection.awaiting();
                let mut first = pin!(attempt(Arc::clone(&connection), time));
                let interval = leader_check::interval(time);
                match tokio::time::timeout(interval, &mut first).await {
                    Err(_) => {
                        let check = watch_leader(&connection, server, interval, &mut leaderless);
                        let hedges = repeat == Repeat::Safe && servers.len() == 1;
                        let wait = if hedges { time / 2 } else { time };
                        let rest = async {
                            match tokio::time::timeout(wait - interval, &mut first).await {
                                Err(_) if hedges => {
                                    let left = time - wait;
                                    let hedged =
                                        self.hedge(servers, &mut server, first, &mut attempt, left);
                                    tokio::time::timeout(left, hedged).await
                                }
                                outcome => outcome,
                            }
                        };
                        let (rest, check) = (Box::pin(rest), Box::pin(check));
                        tokio::select! {
                            biased;
                            outcome = rest => outcome,
                            never = check, if operation.needs_quorum => match never {},
                        }
                    }
                    outcome => outcome,
                }
            };
            let failure = match outcome {
                Ok(Ok(response)) => {
                    servers.succeeded(server);
                    return Ok(response.into_inner());
                }
                Ok(Err(status)) => {
                    // Only this call waits: the server is healthy, and renewals and heartbeats must reach it.
                    let pause =
                        pause_after_overload(&status).map(|it| it.mul_f64(1.0 + fastrand::f64()));
                    if let Some(pause) =
                        pause.filter(|it| now() + *it + SHORTEST_ATTEMPT < deadline)
                    {
                        Box::pin(tokio::time::sleep(pause)).await;
                        tries += 1;
                        count(&self.counters.retries);
                        continue;
                    }
                    let failure = servers.failure(server, &connection.channel(), &status);
                    if Failure::from_status(&status)
                        .rejection
                        .is_some_and(Rejection::is_local)
                    {
                        untrusted = Some((server, failure.cause.clone()));
                    }
                    failure
                }
                Err(_) => Failure::no_answer(self.timeout),
            };
            // The timer that ends an attempt may be this one, the channel's or the server's.
            let timed_out = failure.code == ErrorCode::Timeout && failure.reach == Reach::Unknown;
            let failure = match previous.take() {
                // The attempt only got the last moments of the call, so the failure before it is the cause.
                Some(previous) if timed_out && time < self.timeout / 8 => Failure {
                    reach: Reach::Unknown,
                    retry_after: None,
                    ..previous
                },
                _ => failure,
            };
            may_have_applied |= failure.reach == Reach::Unknown;
            if failure.reach == Reach::Answered {
                servers.succeeded(server);
            } else if tries > 1 || !failure.cause.starts_with(LEADER_CHANGED) {
                // A server that reports one change of the leader works, and the next one may be that leader.
                servers.failed(server, failure.retry_after);
            }
            if failure.cause == NO_LEADER {
                leaderless = Some(server);
            }
            let left = deadline.saturating_duration_since(now());
            let too_late = left < SHORTEST_ATTEMPT
                || servers.asked_until().is_some_and(|until| until >= deadline);
            if !may_repeat(repeat, failure.reach) || too_late || failure.rejection.is_some() {
                let writes = repeat == Repeat::IfNotTaken;
                let (server, failure) = match (leaderless, untrusted) {
                    _ if failure.reach == Reach::Answered => (server, failure),
                    (Some(server), _) => (server, failure.for_lack_of_quorum()),
                    (_, Some((server, cause))) if failure.reach == Reach::NotTaken => {
                        (server, Failure { cause, ..failure })
                    }
                    _ => (server, failure),
                };
                let address = &servers.address(server);
                let reach = if may_have_applied {
                    Reach::Unknown
                } else {
                    failure.reach
                };
                let error = after_attempts(failure.into_error(operation, address, writes), tries);
                return Err(CallError { error, reach });
            }
            previous = Some(failure);
            // Half of what is left at most, so that there is always time for one more attempt.
            let before = servers;
            (servers, server, connection) =
                Box::pin(self.sites.connection_after_backoff(left / 2)).await;
            if !std::ptr::eq(before, servers) {
                (leaderless, untrusted) = (None, None);
            }
            tries += 1;
            count(&self.counters.retries);
        }
    }

    /// Races a slow attempt against a second one on a new connection. With one address there may be no other server,
    /// so the slow attempt keeps its full time. Sets `server` to the second attempt's, if that wins.
    async fn hedge<T, A>(
        &self,
        servers: &Servers,
        server: &mut ServerId,
        first: Pin<&mut A>,
        attempt: &mut impl FnMut(Arc<Connection>, Duration) -> A,
        time: Duration,
    ) -> Result<tonic::Response<T>, Status>
    where
        A: Future<Output = Result<tonic::Response<T>, Status>>,
    {
        servers.failed(*server, None);
        count(&self.counters.retries);
        let (other, connection) = servers.connection_now();
        let second = attempt(connection, time);
        let second = async {
            match second.await {
                Err(status) if Failure::from_status(&status).reach != Reach::Answered => {}
                result => return result,
            }
            std::future::pending().await
        };
        tokio::select! {
            biased;
            result = first => result,
            result = second => {
                *server = other;
                result
            }
        }
    }

    /// A call that can go elsewhere does not spend all its time on one silent server.
    fn attempt_time(&self, deadline: Instant, repeat: Repeat) -> Duration {
        let left = deadline.saturating_duration_since(now());
        if repeat == Repeat::Safe && self.servers().len() > 1 {
            (left / 2).max(SHORTEST_ATTEMPT)
        } else {
            left
        }
    }
}

/// Keeps `leaderless` up to date while an attempt on this server is slow.
async fn watch_leader(
    connection: &Connection,
    server: ServerId,
    interval: Duration,
    leaderless: &mut Option<ServerId>,
) -> Infallible {
    loop {
        if let Some(has_leader) = connection.has_leader().await {
            *leaderless = (!has_leader).then_some(server);
        }
        tokio::time::sleep(interval).await;
    }
}

fn may_repeat(repeat: Repeat, reach: Reach) -> bool {
    match reach {
        Reach::NotTaken => true,
        Reach::Unknown => repeat == Repeat::Safe,
        Reach::Answered => false,
    }
}

fn after_attempts(error: Error, tries: u32) -> Error {
    if tries == 1 {
        return error;
    }
    Error::new(
        error.code(),
        format!("{} (attempt {tries})", error.message()),
    )
}

/// The error of every call after the client was closed.
pub(crate) fn closed(operation: Operation<'_>) -> Error {
    Error::new(
        ErrorCode::Closed,
        format!("{operation}: the client is closed"),
    )
}

/// A request that tells the server how long its answer is awaited.
pub(crate) fn timed<T>(message: T, time: Duration) -> tonic::Request<T> {
    let mut request = tonic::Request::new(message);
    request.set_timeout(time);
    request
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_what_is_safe_is_repeated() {
        for (repeat, reach, expected) in [
            (Repeat::Safe, Reach::NotTaken, true),
            (Repeat::Safe, Reach::Unknown, true),
            (Repeat::Safe, Reach::Answered, false),
            (Repeat::IfNotTaken, Reach::NotTaken, true),
            (Repeat::IfNotTaken, Reach::Unknown, false),
            (Repeat::IfNotTaken, Reach::Answered, false),
        ] {
            assert_eq!(may_repeat(repeat, reach), expected, "{repeat:?} {reach:?}");
        }
    }
}

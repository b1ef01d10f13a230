//! How recipes wait: with a deadline, with a lease, through outages, for an event, and in a queue of tickets.
//!
//! Each waiter has a lease of its own, so that its loss affects nothing else. If it is lost while
//! waiting, which takes an outage longer than its time to live, the waiter starts again with a new one.
//! A waiter that has a timeout, or has reached a server, retries through any outage. A waiter that
//! stops drops its lease, and with it its keys.

use std::sync::Arc;
use std::time::Duration;

use antidote::Mutex;
use futures::TryFutureExt;
use quorate_proto::etcdserverpb::{RangeRequest, TxnRequest};
use quorate_proto::queue::NEEDS_VERSION;
use quorate_types::{Backoff, Error, ErrorCode};

use crate::client::Inner;
use crate::driver::call::{Repeat, closed};
use crate::driver::tls_outage::{TlsOutage, is_tls_failure};
use crate::driver::{leader_check, now};
use crate::engine::protocol::Wake;
use crate::engine::watches::WatchSpec;
use crate::error::{NO_LEADER, NO_QUORUM, Operation, is_outage, is_standby};
use crate::holding::{DEFAULT_TTL, Grant, HoldLimits, Supervision};
use crate::kv::{RangeResult, TxnResult, range, txn_call};
use crate::lease::{Lease, grant};
use crate::watch::{EventKind, KeyEvent, watch};

/// How long a failed wait awaits the revocation of its lease, which then continues in the background.
pub(crate) const WITHDRAWAL: Duration = Duration::from_millis(500);
/// The longest pause between a waiter's attempts: until the next one, the lock may have no holder.
const MAX_BACKOFF: Duration = Duration::from_secs(1);

/// The options of a wait that needs a lease.
#[derive(Clone, Debug)]
pub(crate) struct Wait {
    /// The recipe's name in messages, such as `lock`.
    pub(crate) kind: &'static str,
    pub(crate) name: String,
    pub(crate) ttl: Duration,
    /// `None` waits as long as it takes; zero tries once.
    pub(crate) timeout: Option<Duration>,
    pub(crate) limits: HoldLimits,
}

impl Wait {
    /// With the default TTL, and without a timeout or limits.
    pub(crate) fn new(kind: &'static str, name: String) -> Self {
        Self {
            kind,
            name,
            ttl: DEFAULT_TTL,
            timeout: None,
            limits: HoldLimits::new(),
        }
    }

    pub(crate) fn waits(&self) -> bool {
        self.timeout != Some(Duration::ZERO)
    }

    /// Grants a lease and runs `attempt` with its id. Starts again with a new lease if that returns
    /// `None` or `NotFound`, or if the lease is lost or the health check fails. Only a success leaves a lease behind.
    /// `failure` says what has not happened when the time is up.
    pub(crate) async fn with_lease<T, F>(
        &self,
        inner: &Arc<Inner>,
        failure: &str,
        attempt: impl FnMut(i64) -> F,
    ) -> Result<(Grant, T), Error>
    where
        F: Future<Output = Result<Option<T>, Error>>,
    {
        let mut lease = None;
        let failure = format!("{} \"{}\": {failure}", self.kind, self.name);
        let supervision = self.limits.start()?;
        let contact = Contact::new(self.timeout, false);
        let attempts = Box::pin(self.attempts(inner, &supervision, &contact, &mut lease, attempt));
        let result = tokio::select! {
            biased;
            () = supervision.stopped() => {
                let message = format!("{} \"{}\" was cancelled", self.kind, self.name);
                Err(Error::new(ErrorCode::Cancelled, message))
            }
            result = contact.within(inner, &failure, attempts) => result,
        };
        if let Some(lease) = lease {
            // If it fails or takes longer, the dropped lease is revoked in the background.
            let _ = tokio::time::timeout(WITHDRAWAL, lease.revoke()).await;
        }
        result.map(|(lease, outcome)| (Grant { lease, supervision }, outcome))
    }

    /// The lease is kept in `slot` during an attempt, where the caller can withdraw it.
    async fn attempts<T, F>(
        &self,
        inner: &Arc<Inner>,
        supervision: &Supervision,
        contact: &Contact,
        slot: &mut Option<Lease>,
        mut attempt: impl FnMut(i64) -> F,
    ) -> Result<(Lease, T), Error>
    where
        F: Future<Output = Result<Option<T>, Error>>,
    {
        let mut backoff = Backoff::default();
        let operation = Operation::on(self.kind, self.name.as_bytes());
        loop {
            supervision.healthy(inner, operation, self.waits()).await?;
            let granted = contact.call(inner, || grant(inner, self.ttl));
            let lease = slot.insert(granted.await?);
            let outcome = tokio::select! {
                biased;
                () = lease.lost() => None,
                () = supervision.unhealthy() => None,
                result = attempt(lease.id()) => match result {
                    // The lease ended before a key could be attached to it.
                    Err(error) if error.code() == ErrorCode::NotFound => None,
                    result => result?,
                },
            };
            if let Some(both) = slot.take().filter(|lease| !lease.is_lost()).zip(outcome) {
                return Ok(both);
            }
            if inner.closing.is_cancelled() {
                return Err(closed(operation));
            }
            tracing::info!(
                name = self.name,
                "lost the position in the wait queue; queueing again"
            );
            pause(inner, &mut backoff).await;
        }
    }
}

/// Whether a wait has reached a server. Before that, only a wait with a timeout retries, so that a wrong address fails.
pub(crate) struct Contact {
    timeout: Option<Duration>,
    /// Until a server has responded: the latest failure, if any.
    unreached: Mutex<Option<Option<Error>>>,
}

impl Contact {
    pub(crate) fn new(timeout: Option<Duration>, is_reached: bool) -> Self {
        let unreached = Mutex::new((!is_reached).then_some(None));
        Self { timeout, unreached }
    }

    /// Makes an idempotent call that may be the wait's first.
    pub(crate) async fn call<T, F>(&self, inner: &Inner, call: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let is_reached = self.unreached.lock().is_none();
        let retries = self
            .timeout
            .map_or(is_reached, |timeout| !timeout.is_zero());
        let recorded = || {
            call().inspect_err(|error| {
                if let Some(latest) = &mut *self.unreached.lock() {
                    *latest = Some(error.clone());
                }
            })
        };
        let result = retry_if(retries, is_reached, inner, recorded).await;
        *self.unreached.lock() = None;
        result
    }

    /// Runs `work` until the timeout. If no server has responded in that time, the error is the latest failure: `Timeout` would pass for
    /// a lock that is taken.
    pub(crate) async fn within<T>(
        &self,
        inner: &Inner,
        failure: &str,
        work: impl Future<Output = Result<T, Error>>,
    ) -> Result<T, Error> {
        let result = within(inner, self.timeout, failure, work).await;
        result.map_err(|error| self.unreached.lock().take().flatten().unwrap_or(error))
    }
}

/// Runs `work` until `timeout`; `None` and zero set no deadline. `failure` starts the error's message.
pub(crate) async fn within<T>(
    inner: &Inner,
    timeout: Option<Duration>,
    failure: &str,
    work: impl Future<Output = Result<T, Error>>,
) -> Result<T, Error> {
    let Some(timeout) = timeout.filter(|timeout| !timeout.is_zero()) else {
        return work.await;
    };
    let mut cause = String::new();
    let check = Box::pin(async {
        tokio::time::sleep(timeout - leader_check::interval(timeout)).await;
        let servers = inner.calls.servers();
        // Before the check, which may not return in time.
        cause = inner.timeout_cause();
        match servers.connection_now().1.has_leader().await {
            Some(true) => cause.clear(),
            Some(false) => cause = format!(": {NO_LEADER}; {NO_QUORUM}"),
            None => {}
        }
        std::future::pending::<()>().await;
    });
    tokio::select! {
        biased;
        result = tokio::time::timeout(timeout, work) => if let Ok(result) = result {
            return result;
        },
        () = check => {}
    }
    let message = format!("{failure} within {} ms{cause}", timeout.as_millis());
    Err(Error::new(ErrorCode::Timeout, message))
}

/// Makes an idempotent transaction; with `retry`, through any outage.
pub(crate) async fn patient_txn(
    inner: &Arc<Inner>,
    txn: &TxnRequest,
    retry: bool,
) -> Result<TxnResult, Error> {
    let call = || txn_call(&inner.calls, txn, Repeat::Safe);
    retry_if(retry, true, inner, call).await
}

/// A read that is retried through any outage. The caller's lease or timeout bounds it.
pub(crate) async fn patient_range(
    inner: &Arc<Inner>,
    request: &RangeRequest,
) -> Result<RangeResult, Error> {
    retry_if(true, true, inner, || range(&inner.calls, request)).await
}

/// Makes an idempotent call; with `retry`, repeats it until a server responds or the client closes. With
/// `awaits_renewal`, a TLS failure is repeated too, for as long as a renewed certificate may be on its way.
pub(crate) async fn retry_if<T, F>(
    retry: bool,
    awaits_renewal: bool,
    inner: &Inner,
    call: impl Fn() -> F,
) -> Result<T, Error>
where
    F: Future<Output = Result<T, Error>>,
{
    let mut backoff = Backoff::default();
    let mut tls = TlsOutage::default();
    loop {
        match call().await {
            Err(error) if retry && is_tls_failure(&error) => {
                let is_certain = error.code() == ErrorCode::Unauthenticated;
                if tls.is_final(now()) || (is_certain && !awaits_renewal) {
                    return Err(Error::new(ErrorCode::Unauthenticated, error.message()));
                }
            }
            Err(error) if retry && is_outage(&error) => {
                tracing::debug!(%error, "retrying a request");
            }
            result => return result,
        }
        pause(inner, &mut backoff).await;
    }
}

/// Whether a `run` outlasts this error: a retry can cure it, a promotion or an upgrade is to come, or the password file has yet to
/// follow a new password.
pub(crate) fn may_pass(inner: &Inner, error: &Error) -> bool {
    error.is_retryable()
        || is_standby(error)
        || error.message().contains(NEEDS_VERSION)
        || (error.code() == ErrorCode::Unauthenticated
            && inner.calls.servers().dialer().awaits_password())
}

pub(crate) async fn pause(inner: &Inner, backoff: &mut Backoff) {
    let wait = backoff.jittered(inner.fork_rng().f64()).min(MAX_BACKOFF);
    tokio::time::sleep(wait).await;
}

/// Waits until the key is deleted at `revision` or later, or that history is compacted.
pub(crate) async fn deletion(inner: &Arc<Inner>, key: Vec<u8>, revision: i64) -> Result<(), Error> {
    let wake = Wake {
        key,
        range_end: Vec::new(),
        revision,
        on_put: false,
    };
    event(inner, wake).await
}

/// Waits until `wake` happens, or its history is compacted. Either way the caller must read again.
pub(crate) async fn event(inner: &Arc<Inner>, wake: Wake) -> Result<(), Error> {
    let wakes = |event: &KeyEvent| wake.on_put || event.kind == EventKind::Delete;
    let spec = WatchSpec::after_read(wake.key, wake.range_end);
    let mut watch = watch(inner, spec, wake.revision);
    while let Some(batch) = watch.next().await {
        match batch {
            Ok(batch) if batch.events.iter().any(wakes) => break,
            Ok(_) => {}
            Err(error) if error.code() == ErrorCode::OutOfRange => break,
            Err(error) => return Err(error),
        }
    }
    Ok(())
}

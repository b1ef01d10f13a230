//! The two tasks behind all leases of a client: one renews them over one stream, one revokes those
//! that nobody wants any more.

mod status;

use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::Duration;

use futures::future::{OptionFuture, join};
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::{
    LeaseKeepAliveRequest, LeaseKeepAliveResponse, LeaseRevokeRequest,
};
use quorate_types::{Backoff, Error, ErrorCode};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

pub(crate) use self::status::{LeaseStatus, boot_time};
use super::call::{Calls, Repeat};
use super::channel::Channel;
use super::connection::Connection;
use super::duplex::{Duplex, Event, Inbound, Outbound, inbound, requiring_leader};
use super::sites::Sites;
use crate::client::Inner;
use crate::engine::denied_lease::DenialSearch;
use crate::engine::leases::{BootTime, Command, LeaseBook, Loss, MAX_PATIENCE};
use crate::error::{Operation, Reach};
use crate::metrics::{Counters, count};
use crate::waiting::pause;

/// While leases are held, a server is tried at least this often: they expire otherwise.
const LONGEST_WAIT: Duration = Duration::from_secs(1);
/// Timers stop during a suspend, so the clock is read at least this often while leases are held.
const MAX_SLEEP: Duration = Duration::from_secs(1);
/// How many revocations are under way at once.
const REVOCATIONS_AT_ONCE: usize = 16;
/// How many revocations wait for the end of an outage. Further leases are left to expire.
const MAX_RETRIED_REVOCATIONS: usize = 4096;

/// Tells the tasks what to do; cheap to clone. The queues hold at most a few messages for each
/// lease of the program.
#[derive(Clone, Debug)]
pub(crate) struct LeaseKeeper {
    renewals: mpsc::UnboundedSender<Message>,
    revocations: mpsc::UnboundedSender<i64>,
}

#[derive(Debug)]
enum Message {
    Ask(i64),
    Add {
        id: i64,
        ttl: Duration,
        sent: BootTime,
        status: Arc<LeaseStatus>,
    },
    Remove(i64),
}

impl LeaseKeeper {
    /// Spawns the task that renews, until `closing`: then every lease is lost, and revoked unless it guards work.
    /// Also returns the task that revokes, with `calls`, which must outlive `closing`.
    pub(crate) fn start(
        calls: &Calls,
        tasks: &TaskTracker,
        closing: CancellationToken,
        finish: CancellationToken,
    ) -> (Self, impl Future<Output = ()> + Send + use<>) {
        let (renewals, messages) = mpsc::unbounded_channel();
        let (revocations, queue) = mpsc::unbounded_channel();
        let renewal = Renewal {
            asked: HashSet::new(),
            book: LeaseBook::default(),
            denials: DenialSearch::default(),
            statuses: HashMap::new(),
            sites: calls.sites().clone(),
            stream: Duplex::new(calls, LONGEST_WAIT, keep_alive),
            counters: calls.counters().clone(),
            revocations: revocations.clone(),
        };
        tasks.spawn(renewal.run(messages, closing.clone()));
        let (failed, retries) = mpsc::channel(MAX_RETRIED_REVOCATIONS);
        let retrying = closing.run_until_cancelled_owned(retry_revocations(calls.clone(), retries));
        let revoking = join(revoke_all(calls.clone(), queue, failed, finish), retrying);
        let keeper = Self {
            renewals,
            revocations,
        };
        (keeper, revoking.map(drop))
    }

    /// A server is about to be asked for this lease: whatever comes of it, it is added or removed
    /// later, and does not outlive the client. Answers whether the client is still open.
    #[must_use]
    pub(crate) fn ask(&self, id: i64) -> bool {
        self.renewals.send(Message::Ask(id)).is_ok()
    }

    /// Renews this lease from now on, and keeps `status` up to date. `sent` is when the request
    /// that granted it was sent.
    pub(crate) fn add(&self, id: i64, ttl: Duration, sent: BootTime, status: Arc<LeaseStatus>) {
        let add = Message::Add {
            id,
            ttl,
            sent,
            status,
        };
        if let Err(refused) = self.renewals.send(add)
            && let Message::Add { status, .. } = refused.0
        {
            // The client was closed.
            status.close();
        }
    }

    /// Renews it no more.
    pub(crate) fn remove(&self, id: i64) {
        // Refused only when the client was closed, which renews nothing.
        let _ = self.renewals.send(Message::Remove(id));
    }

    /// Renews it no more and revokes it in the background; its keys go with it.
    pub(crate) fn revoke(&self, id: i64) {
        // Refused only when the client was closed, which has revoked everything it knew of; and
        // until the next line it knows of this one.
        let _ = self.revocations.send(id);
        self.remove(id);
    }
}

struct Renewal {
    /// Leases that a server may have granted already, and nobody has yet.
    asked: HashSet<i64>,
    book: LeaseBook,
    denials: DenialSearch,
    statuses: HashMap<i64, Arc<LeaseStatus>>,
    sites: Sites,
    stream: Duplex<LeaseKeepAliveRequest, LeaseKeepAliveResponse>,
    counters: Arc<Counters>,
    revocations: mpsc::UnboundedSender<i64>,
}

impl Renewal {
    async fn run(
        mut self,
        mut messages: mpsc::UnboundedReceiver<Message>,
        closing: CancellationToken,
    ) {
        let mut cluster_replaced = self.sites.active().cluster_replaced();
        loop {
            let left = |at: BootTime| at.saturating_sub(boot_time()).min(MAX_SLEEP);
            let sleep = self.book.next_wakeup().map(left).map(tokio::time::sleep);
            tokio::select! {
                biased;
                () = closing.cancelled() => break,
                message = messages.recv() => match message {
                    Some(message) => self.heard(message),
                    None => break,
                },
                () = cluster_replaced.cancelled() => {
                    cluster_replaced = self.sites.active().cluster_replaced();
                    for id in self.book.ids().collect::<Vec<_>>() {
                        self.remove_if_lost(id, Loss::ClusterReplaced);
                    }
                }
                event = self.stream.next() => self.happened(event),
                Some(()) = OptionFuture::from(sleep) => {}
            }
            self.act();
        }
        messages.close();
        while let Some(message) = messages.recv().await {
            self.heard(message);
        }
        for id in self.book.ids().chain(self.asked.iter().copied()) {
            self.lose(id, true, LeaseStatus::close);
        }
    }

    /// Signals the loss. A lease that `may_exist` on the server is revoked, because others wait for its keys to go,
    /// unless it guards work.
    fn lose(&self, id: i64, may_exist: bool, signal: fn(&LeaseStatus)) {
        let status = self.statuses.get(&id).inspect(|status| signal(status));
        if may_exist && !status.is_some_and(|status| status.is_guarding()) {
            let _ = self.revocations.send(id);
        }
    }

    fn heard(&mut self, message: Message) {
        match message {
            Message::Ask(id) => {
                self.asked.insert(id);
            }
            Message::Add {
                id,
                ttl,
                sent,
                status,
            } => {
                self.asked.remove(&id);
                self.book.add(id, ttl, sent);
                self.statuses.insert(id, status);
            }
            Message::Remove(id) => {
                // The owner may have seen the loss first; it still has to be logged.
                self.remove_if_lost(id, Loss::NotRenewed);
                self.asked.remove(&id);
                self.book.remove(id);
                self.denials.forget(id);
                self.statuses.remove(&id);
            }
        }
    }

    fn happened(&mut self, event: Event<LeaseKeepAliveResponse>) {
        match event {
            Event::Opened => {
                self.book.connected();
                self.denials.connected(|id| self.statuses.contains_key(&id));
            }
            Event::Broken(failure) => {
                if failure.code == ErrorCode::PermissionDenied
                    && let Some(id) = self.denials.denied(self.book.awaiting())
                    && self.book.remove(id)
                {
                    self.carry_out(Command::Lost(id, Loss::Denied));
                }
                self.book.disconnected();
            }
            Event::Message(answer) => {
                self.denials.accepted(answer.id);
                let ttl = u64::try_from(answer.ttl).ok().filter(|&ttl| ttl > 0);
                let lost = self.book.renewed(answer.id, ttl.map(Duration::from_secs));
                if let Some(command) = lost {
                    self.carry_out(command);
                } else if let Some(deadline) = self.book.deadline(answer.id)
                    && let Some(status) = self.statuses.get(&answer.id)
                {
                    status.renewed(deadline);
                }
            }
        }
    }

    fn act(&mut self) {
        for command in self.book.poll(boot_time()) {
            self.carry_out(command);
        }
        while let Some(id) = self.denials.next() {
            if self.statuses.contains_key(&id) {
                self.stream.send(LeaseKeepAliveRequest { id });
            } else {
                self.denials.accepted(id);
            }
        }
        if self.book.is_empty() {
            self.stream.close();
            self.book.disconnected();
        } else {
            self.stream.open();
        }
    }

    /// Stops renewing a lease whose status already reports a loss. Returns whether it does.
    fn remove_if_lost(&mut self, id: i64, loss: Loss) -> bool {
        let status = self.statuses.get(&id);
        let lost = status.is_some_and(|status| status.is_lost());
        if lost {
            self.book.remove(id);
            self.carry_out(Command::Lost(id, loss));
        }
        lost
    }

    fn carry_out(&mut self, command: Command) {
        match command {
            Command::Renew(id) => {
                if !self.remove_if_lost(id, Loss::NotRenewed) && self.denials.admits(id) {
                    self.stream.send(LeaseKeepAliveRequest { id });
                }
            }
            Command::Reconnect => {
                self.stream.give_up();
                self.book.disconnected();
            }
            Command::Lost(id, loss) => {
                let status = self.statuses.get(&id).filter(|status| !status.is_lost());
                if let (Some(ttl), Loss::NotRenewed) =
                    (status.and_then(|status| status.patience()), loss)
                {
                    // As if its renewal were due.
                    return self.book.add(id, ttl, boot_time().saturating_sub(ttl / 3));
                }
                tracing::warn!(lease = format_args!("{id:x}"), ?loss, "lease lost");
                if matches!(loss, Loss::NotRenewed | Loss::ClusterReplaced) {
                    count(&self.counters.outages);
                }
                self.lose(id, loss != Loss::Gone, LeaseStatus::lose);
                self.statuses.remove(&id);
            }
        }
    }
}

fn keep_alive(
    channel: Channel,
    outbound: Outbound<LeaseKeepAliveRequest>,
) -> Inbound<LeaseKeepAliveResponse> {
    inbound(async move {
        let mut client = LeaseClient::new(channel);
        client.lease_keep_alive(requiring_leader(outbound)).await
    })
}

/// Revokes what comes in, until nobody can send more or `finish` says that nobody will. A lease
/// that cannot be revoked within the request timeout goes to `failed`.
async fn revoke_all(
    calls: Calls,
    mut queue: mpsc::UnboundedReceiver<i64>,
    failed: mpsc::Sender<i64>,
    finish: CancellationToken,
) {
    let (calls, failed) = (&calls, &failed);
    let attempt = |id| async move {
        if !revoke_quietly(calls, id).await {
            let _ = failed.try_send(id);
        }
    };
    let mut running = FuturesUnordered::new();
    let mut open = true;
    while open || !running.is_empty() {
        tokio::select! {
            biased;
            Some(()) = running.next(), if !running.is_empty() => {}
            id = queue.recv(), if open && running.len() < REVOCATIONS_AT_ONCE => match id {
                Some(id) => running.push(attempt(id)),
                None => open = false,
            },
            () = finish.cancelled(), if !queue.is_closed() => queue.close(),
        }
    }
}

/// Servers that return keep a lease for a whole TTL, during which others would wait for its keys to go.
async fn retry_revocations(calls: Calls, failed: mpsc::Receiver<i64>) {
    let calls = &calls;
    let retry = |id| async move {
        while !revoke_quietly(calls, id).await {
            tokio::time::sleep(LONGEST_WAIT).await;
        }
    };
    ReceiverStream::new(failed)
        .for_each_concurrent(REVOCATIONS_AT_ONCE, retry)
        .await;
}

/// Renews a lease once, without the renewal task. Returns whether the server still has it.
pub(crate) async fn renew(calls: &Calls, id: i64) -> Result<bool, Error> {
    let attempt = |connection: Arc<Connection>, _| async move {
        let (requests, outbound) = mpsc::unbounded_channel();
        let _ = requests.send(LeaseKeepAliveRequest { id });
        let response = keep_alive(connection.channel(), outbound.into())
            .next()
            .await;
        let ended = || Err(tonic::Status::unavailable("the stream ended"));
        response.unwrap_or_else(ended).map(tonic::Response::new)
    };
    let operation = Operation::plain("renew lease");
    Ok(calls.call(operation, Repeat::Safe, attempt).await?.ttl > 0)
}

/// Renews a lease that the renewal task has given up, through any outage, until a server no longer has it.
pub(crate) async fn keep_renewing(inner: &Inner, id: i64, ttl: Duration) {
    // A call pauses for up to half of its timeout, and servers that return keep the lease for only one TTL.
    let timeout = (ttl / 2).clamp(LONGEST_WAIT, MAX_PATIENCE);
    let calls = inner.calls.ungated().with_timeout(timeout);
    let mut backoff = Backoff::default();
    loop {
        match renew(&calls, id).await {
            Ok(true) => tokio::time::sleep(ttl / 3).await,
            Ok(false) => return,
            Err(_) => pause(inner, &mut backoff).await,
        }
    }
}

/// Returns `false` if another attempt may help.
pub(crate) async fn revoke_quietly(calls: &Calls, id: i64) -> bool {
    let Err(error) = revoke(calls, id).await else {
        return true;
    };
    if error.code() != ErrorCode::NotFound {
        tracing::debug!(%error, "cannot revoke a lease");
    }
    !error.is_retryable()
}

/// Revokes a lease.
///
/// # Errors
/// [`ErrorCode::NotFound`] if there is none; those of every call.
pub(crate) async fn revoke(calls: &Calls, id: i64) -> Result<(), Error> {
    let name = format!("{id:x}");
    let operation = Operation::on("revoke lease", name.as_bytes());
    let request = &LeaseRevokeRequest { id };
    let revoked = calls.send_with_reach(operation, Repeat::Safe, request);
    match revoked.await {
        // Revoked by an attempt whose response was lost.
        Err(failed)
            if failed.error.code() == ErrorCode::NotFound && failed.reach == Reach::Unknown =>
        {
            Ok(())
        }
        result => Ok(result.map(drop)?),
    }
}

//! The task of a consumer.
//!
//! A round carries all claims that have ended since the last one, and asks for an item for each lane that wants one. It is
//! repeated until it has an outcome, since only that says which items the lease holds.

use std::collections::VecDeque;
use std::mem::take;
use std::sync::Arc;
use std::time::Duration;

use antidote::Mutex;
use quorate_proto::queue::{MAX_CONCURRENCY, TURN_WAIT};
use quorate_proto::v1::queue_change::Action;
use quorate_proto::v1::queue_finish::{Result as Finished, Verb};
use quorate_proto::v1::{QueueFinish, QueueItem, QueueOutcome, QueueRound, QueueTurnRequest};
use quorate_types::{Backoff, Error, ErrorCode};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, timeout};

use super::{Arrival, Consumer, Finish, Message, Ticket, Want};
use crate::driver::call::Repeat;
use crate::driver::leases::boot_time;
use crate::error::{Reach, UNKNOWN_OUTCOME, is_outage};
use crate::identity::host_name;
use crate::lease::{Lease, grant};
use crate::queue::remote::{Queues, Remote, read};
use crate::waiting::{may_pass, pause};

/// An idle consumer keeps its lease for this long.
const IDLE_TIME: Duration = Duration::from_secs(1);
/// How long a consumer that the program has dropped goes on repeating a round.
const LAST_ATTEMPTS: Duration = Duration::from_secs(60);
/// The size at which a round takes no further finish.
const MAX_ROUND_BYTES: usize = 32 << 10;

pub(super) struct Task {
    remote: Remote,
    ttl: Duration,
    inbox: mpsc::UnboundedReceiver<Message>,
    own: mpsc::WeakUnboundedSender<Message>,
    early: Arc<Mutex<Option<VecDeque<Arrival>>>>,
    /// Each claim has it too, and it is revoked when the last has ended.
    lease: Option<Arc<Lease>>,
    /// Why no server has granted that lease, which the next round then asks for.
    refusal: Option<Error>,
    /// The fields that outlast a round.
    round: QueueRound,
    is_waiter: bool,
    /// The leader's time in the last outcome, and its arrival.
    leader_clock: (u64, Instant),
    wants: VecDeque<Want>,
    finishes: VecDeque<Finish>,
    settling: Vec<oneshot::Sender<()>>,
}

impl Task {
    pub(super) fn new(
        remote: &Remote,
        ttl: Duration,
        shares: bool,
        consumer: &Consumer,
        inbox: mpsc::UnboundedReceiver<Message>,
    ) -> Self {
        Self {
            remote: remote.clone(),
            ttl,
            inbox,
            own: consumer.messages.downgrade(),
            early: consumer.early.clone(),
            lease: None,
            refusal: None,
            round: QueueRound {
                shares,
                holder: format!("{}:{}", host_name(), std::process::id()),
                ..QueueRound::default()
            },
            is_waiter: false,
            leader_clock: (0, Instant::now()),
            wants: VecDeque::new(),
            finishes: VecDeque::new(),
            settling: Vec::new(),
        }
    }

    pub(super) async fn run(mut self) {
        // Paces the calls that find no item, as when a member's clock is ahead.
        let (mut idle_calls, mut was_in_vain) = (Backoff::default(), false);
        loop {
            self.take_messages();
            if self.needs_round() {
                self.play_round().await;
            } else if self.wants.is_empty() {
                self.settling.clear();
                let has_lease = self.lease.is_some();
                let wait = if has_lease { IDLE_TIME } else { Duration::MAX };
                match timeout(wait, self.inbox.recv()).await {
                    Ok(Some(message)) => self.take(message),
                    Ok(None) => return,
                    Err(_) => _ = self.lease.take_if(|lease| Arc::strong_count(lease) == 1),
                }
            } else if self
                .await_turn(was_in_vain.then_some(&mut idle_calls))
                .await
            {
                was_in_vain = self.play_round().await == 0;
            } else {
                (idle_calls, was_in_vain) = (Backoff::default(), false);
            }
        }
    }

    fn take(&mut self, message: Message) {
        match message {
            Message::Want(want) => self.wants.push_back(want),
            Message::Finish(finish, want) => {
                self.finishes.push_back(finish);
                self.wants.extend(want);
            }
            Message::Settle(settled) => self.settling.push(settled),
        }
    }

    fn take_messages(&mut self) {
        while let Ok(message) = self.inbox.try_recv() {
            self.take(message);
        }
        self.wants.retain(|want| !want.reply.is_closed());
    }

    fn needs_round(&self) -> bool {
        let is_urgent = |want: &Want| !want.waits || want.first_try.is_some();
        !self.finishes.is_empty()
            || self.wants.is_empty() == self.is_waiter
            || self.wants.iter().any(is_urgent)
    }

    /// Returns true if the servers call this waiter, and false if they do not yet, or the program has news.
    async fn await_turn(&mut self, backoff: Option<&mut Backoff>) -> bool {
        let (remote, (then_ms, then)) = (self.remote.clone(), self.leader_clock);
        let (inner, lease) = (&remote.client.inner, self.lease.clone());
        let turn = async {
            // Room for two attempts.
            let calls = inner.calls.clone().with_timeout(4 * TURN_WAIT + IDLE_TIME);
            let request = QueueTurnRequest {
                queue: remote.name.to_string(),
                lease: lease.as_ref().map_or(0, |lease| lease.id()),
                now_ms: then_ms + then.elapsed().as_millis() as u64,
            };
            let operation = remote.operation("wait in queue").without_quorum();
            let call =
                |mut queues: Queues, request| async move { queues.await_queue_turn(request).await };
            match (read(&calls, operation, request, call).await, backoff) {
                (Ok(turn), Some(backoff)) if turn.is_called => {
                    pause(inner, backoff).await;
                    Some(turn.overtakes)
                }
                (Ok(turn), _) => turn.is_called.then_some(turn.overtakes),
                // A round reports any other error, such as a denial.
                (Err(error), _) => {
                    tokio::time::sleep(IDLE_TIME / 4).await;
                    (!is_outage(&error)).then_some(false)
                }
            }
        };
        let mut turn = Box::pin(turn);
        while !self.needs_round() {
            let Some(first) = self.wants.front_mut() else {
                break;
            };
            tokio::select! {
                overtakes = &mut turn => {
                    self.round.overtakes = overtakes == Some(true);
                    return overtakes.is_some();
                }
                () = first.reply.closed() => {}
                Some(message) = self.inbox.recv() => self.take(message),
            }
            self.take_messages();
        }
        false
    }

    fn fail_wants(&mut self, error: &Error) {
        self.take_messages();
        self.settling.clear();
        for want in self.wants.drain(..) {
            let _ = want.reply.send(Err(error.clone()));
        }
    }

    /// Takes a lease if the wants need one. Finishes go first, since they need none.
    async fn renew_lease(&mut self) {
        if self.lease.take_if(|lease| lease.is_lost()).is_some() {
            self.is_waiter = false;
        }
        if self.lease.is_some() || self.wants.is_empty() || !self.finishes.is_empty() {
            return;
        }
        let inner = &self.remote.client.inner;
        let lease = match Box::pin(grant(inner, self.ttl)).await {
            Ok(lease) => lease,
            Err(error) if error.code() == ErrorCode::ResourceExhausted => {
                self.refusal = Some(error);
                Lease::unasked(inner, self.ttl)
            }
            Err(error) => return self.fail_wants(&error),
        };
        lease.status().outlast_outages(lease.ttl());
        self.lease = Some(Arc::new(lease));
    }

    /// Returns the number of items that it has claimed.
    async fn play_round(&mut self) -> usize {
        self.renew_lease().await;
        self.take_messages();
        let lease = self.lease.clone();
        let mut finishes = Vec::new();
        let mut bytes = 0;
        while bytes < MAX_ROUND_BYTES
            && let Some(finish) = self.finishes.pop_front()
        {
            bytes += 32 + finish.request.id.len() + finish.request.error().len();
            finishes.push(finish);
        }
        if lease.is_none() && finishes.is_empty() {
            return 0;
        }
        // A lane is free only when its finish is sent.
        let free = self.wants.len().saturating_sub(self.finishes.len());
        let wanted = lease
            .as_ref()
            .map_or(0, |_| free.min(MAX_CONCURRENCY as usize));
        self.round.sequence += 1;
        let refusal = self.refusal.take();
        let ungranted = lease.as_ref().filter(|_| refusal.is_some());
        let round = QueueRound {
            lease: lease.as_ref().map_or(0, |lease| lease.id()),
            finishes: finishes
                .iter()
                .map(|finish| finish.request.clone())
                .collect(),
            wanted: wanted as u32,
            waits: self.wants.iter().take(wanted).any(|want| want.waits),
            overtakes: take(&mut self.round.overtakes),
            grant_seconds: ungranted.map_or(0, |lease| lease.ttl().as_secs().cast_signed()),
            ..self.round.clone()
        };
        let waits = round.waits;
        // Wants that come during the round are not part of it.
        let asked = Vec::from_iter(self.wants.drain(..wanted));
        let (outcome, was_repeated, asked) = match self.exchange(round, asked).await {
            Ok(sent) => sent,
            Err(error) => {
                for finish in finishes {
                    let _ = finish.reply.send(Err(error.clone()));
                }
                // The end of the lease returns their items.
                (self.lease, self.is_waiter) = (None, false);
                return 0;
            }
        };
        self.leader_clock = (outcome.now_ms, Instant::now());
        self.is_waiter = waits && outcome.is_drained && outcome.has_lease;
        match ungranted {
            Some(lease) if outcome.has_lease => lease.begin(boot_time()),
            _ if outcome.has_lease => {}
            _ => self
                .lease
                .take()
                .iter()
                .for_each(|lease| lease.status().lose()),
        }
        let results = Vec::from_iter(outcome.results());
        let (has_lease, count) = (outcome.has_lease, outcome.claimed.len());
        let refusal = (outcome.refusal.as_ref())
            .map(|refusal| refusal.to_error(&self.remote.name))
            .or(refusal.filter(|_| !has_lease));
        self.deliver(outcome, lease, asked, refusal);
        for (finish, result) in finishes.into_iter().zip(results) {
            let _ = finish.reply.send(match result {
                // The marker that says whose acknowledgement it was has gone with the lease.
                Finished::Absent if was_repeated && !has_lease => Err(self.remote.error(
                    ErrorCode::Unavailable,
                    format_args!("a response was lost{UNKNOWN_OUTCOME}"),
                )),
                result => Ok(result == Finished::Done),
            });
        }
        count
    }

    /// Repeats a round through any outage. Also returns whether it may have run twice, and the wants that are left: each
    /// failure ends all wants, whose callers decide whether to go on.
    async fn exchange(
        &mut self,
        round: QueueRound,
        mut asked: Vec<Want>,
    ) -> Result<(QueueOutcome, bool, Vec<Want>), Error> {
        let (change, began) = (self.remote.change(Action::Round(round)), Instant::now());
        let (mut backoff, mut was_repeated) = (Backoff::default(), false);
        loop {
            let inner = &self.remote.client.inner;
            let retries = inner.calls.retries();
            let failed = match self.remote.send(Repeat::Safe, &change).await {
                Ok(outcome) => {
                    was_repeated |= inner.calls.retries() != retries;
                    return Ok((outcome, was_repeated, asked));
                }
                Err(failed) => failed,
            };
            was_repeated |= failed.reach == Reach::Unknown;
            let is_final = !may_pass(inner, &failed.error)
                || (self.inbox.is_closed() && began.elapsed() > LAST_ATTEMPTS);
            self.wants.extend(take(&mut asked));
            self.fail_wants(&failed.error);
            if is_final {
                return Err(failed.error);
            }
            pause(&self.remote.client.inner, &mut backoff).await;
        }
    }

    fn deliver(
        &mut self,
        outcome: QueueOutcome,
        lease: Option<Arc<Lease>>,
        asked: Vec<Want>,
        refusal: Option<Error>,
    ) {
        let asked_count = asked.len();
        for want in asked.into_iter().rev() {
            self.wants.push_front(want);
        }
        if let Some(error) = refusal {
            return self.fail_wants(&error);
        }
        let (mut claimed, mut left) = (outcome.claimed.into_iter(), asked_count);
        if let (Some(lease), Some(messages)) = (lease, self.own.upgrade()) {
            let early = self.early.clone();
            let consumer = Consumer { messages, early };
            for item in claimed.by_ref() {
                let mut ticket = Some(Ticket {
                    consumer: consumer.clone(),
                    item,
                    token: outcome.token,
                    lease: lease.clone(),
                    is_open: true,
                });
                while ticket.is_some()
                    && !lease.is_lost()
                    && let Some(want) = self.wants.pop_front()
                {
                    left = left.saturating_sub(1);
                    ticket = want
                        .reply
                        .send(Ok(ticket))
                        .err()
                        .and_then(Result::ok)
                        .flatten();
                }
            }
        } else {
            // Nobody is left to receive them.
            for item in claimed {
                self.finishes.extend(self.unwanted(item, outcome.token));
            }
        }
        if outcome.is_drained && outcome.has_lease {
            let unserved = Vec::from_iter(self.wants.drain(..left));
            for mut want in unserved.into_iter().rev() {
                want.first_try = None;
                match want.waits {
                    true => self.wants.push_front(want),
                    false => _ = want.reply.send(Ok(None)),
                }
            }
        }
    }

    fn unwanted(&self, item: QueueItem, token: i64) -> Option<Finish> {
        let lease = self.lease.clone()?;
        Some(Finish {
            request: QueueFinish {
                id: item.id,
                lease: lease.id(),
                token,
                verb: Verb::Postpone.into(),
                ..QueueFinish::default()
            },
            reply: oneshot::channel().0,
            _lease: lease,
        })
    }
}

//! `quorate.v1.Queues`: changes and reads of work queues, and the wait of a consumer for its turn.

use std::time::Duration;

use futures::future::select_all;
use quorate_auth::{Actor, Rights};
use quorate_proto::queue::{TURN_WAIT, check_limit};
use quorate_proto::v1;
use quorate_proto::v1::queue_change::Action;
use quorate_queue::{Layout, Outlook, Queue, may_change, may_read};
use quorate_server_base::blocking::away;
use quorate_server_base::clock::now_ms;
use quorate_server_base::service_error::{ServiceError, denied, refused};
use quorate_server_node::member::Member;
use quorate_store::{QueueKeys, QueueReadError};
use quorate_types::recipe::check_name;
use tokio::time::{Instant, timeout_at};

use crate::key_events::KeyEvents;
use crate::{Caller, Service};

/// The first waiter has stalled if it leaves an available item alone for this long.
const STALL: Duration = Duration::from_secs(1);
/// The other waiters check for that so often.
const STALL_CHECK: Duration = Duration::from_millis(400);

/// Reads the member's state as it is, and returns the revision too.
async fn read<R: Send + 'static>(
    member: &Member,
    name: &str,
    now_ms: u64,
    read: impl Fn(&Queue<QueueKeys<'_>>) -> Result<R, QueueReadError> + Send + 'static,
) -> Result<(R, i64), ServiceError> {
    let (store, name) = (member.store().clone(), name.to_owned());
    away(move || store.read_queue(&name, now_ms, read).map_err(refused)).await
}

impl Service {
    /// A refusal by the queue's rules is part of the outcome.
    pub async fn change_queue(
        &self,
        caller: &Caller,
        change: v1::QueueChange,
    ) -> Result<v1::QueueOutcome, ServiceError> {
        caller.require_writable()?;
        let is_allowed = |rights: &Rights<'_>| may_change(rights, &change.queue);
        let (member, identity) = self.admit_keys(caller, is_allowed).await?;
        change.check()?;
        member.change_queue(identity.actor(), change).await
    }

    /// An id for the lease of a consumer that cannot choose one.
    pub async fn new_consumer_lease(
        &self,
        caller: &Caller,
        queue: &str,
    ) -> Result<i64, ServiceError> {
        let is_allowed = |rights: &Rights<'_>| may_change(rights, queue);
        Ok(self.admit_keys(caller, is_allowed).await?.0.new_lease_id())
    }

    /// Reads the newest state, after a sweep if it needs one and this member can write.
    async fn read_queue<R: Send + 'static>(
        &self,
        caller: &Caller,
        name: &str,
        look: impl Fn(&Queue<QueueKeys<'_>>) -> Result<R, QueueReadError> + Send + 'static,
    ) -> Result<R, ServiceError> {
        let is_allowed = |rights: &Rights<'_>| may_read(rights, name);
        let (member, identity) = self.admit_keys(caller, is_allowed).await?;
        check_name("queue", name)?;
        member.read_barrier().await?;
        if read(member, name, now_ms(), |queue| queue.needs_sweep())
            .await?
            .0
        {
            let sweep = v1::QueueChange {
                queue: name.to_owned(),
                action: Some(Action::Control(v1::QueueControl::default())),
                ..v1::QueueChange::default()
            };
            let _ = Box::pin(member.change_queue(Actor::Server, sweep)).await;
        }
        let (found, _) = read(member, name, now_ms(), look).await?;
        self.auth().recheck(&identity, is_allowed).map_err(denied)?;
        Ok(found)
    }

    pub async fn get_queue(
        &self,
        caller: &Caller,
        request: v1::GetQueueRequest,
    ) -> Result<v1::QueueSummary, ServiceError> {
        let (name, stated) = (request.queue.clone(), request.stated.unwrap_or_default());
        self.read_queue(caller, &request.queue, move |queue| {
            queue.summary(&name, stated.clone())
        })
        .await
    }

    pub async fn list_queue_items(
        &self,
        caller: &Caller,
        request: v1::ListQueueItemsRequest,
    ) -> Result<v1::QueueItems, ServiceError> {
        let (state, limit, after) = (request.state(), request.limit as usize, request.after);
        check_limit(limit)?;
        self.read_queue(caller, &request.queue, move |queue| {
            queue.items(state, limit, &after)
        })
        .await
    }

    /// Only the first waiter watches the items, so an item wakes few of many.
    pub async fn await_queue_turn(
        &self,
        caller: &Caller,
        request: v1::QueueTurnRequest,
    ) -> Result<v1::QueueTurn, ServiceError> {
        let (name, lease, began) = (&request.queue, request.lease, Instant::now());
        let is_allowed = |rights: &Rights<'_>| may_read(rights, name);
        let (member, _) = self.admit_keys(caller, is_allowed).await?;
        check_name("queue", name)?;
        member.read_barrier().await?;
        let (mut turn, mut stall) = (v1::QueueTurn::default(), None);
        while began.elapsed() < TURN_WAIT && !turn.is_called {
            // Either clock may be behind the leader's, and a round too early does no harm.
            let elapsed = began.elapsed().as_millis() as u64;
            let now = now_ms().max(request.now_ms.saturating_add(elapsed));
            let (outlook, revision) =
                read(member, name, now, move |queue| queue.outlook(lease)).await?;
            let (spans, pause) = match outlook {
                Outlook::Called => {
                    turn.is_called = true;
                    break;
                }
                Outlook::First { until_ms } => {
                    let spans = Layout::new(name)
                        .sources()
                        .map(|span| (span.start, span.end));
                    let left = until_ms.map(|until| Duration::from_millis(until - now));
                    (spans.to_vec(), left.unwrap_or(TURN_WAIT))
                }
                Outlook::Behind { key, unserved } => {
                    let known = stall.filter(|(first, _)| Some(*first) == unserved);
                    stall = known.or(unserved.map(|first| (first, Instant::now())));
                    turn.overtakes = stall.is_some_and(|(_, since)| since.elapsed() >= STALL);
                    turn.is_called = turn.overtakes;
                    (vec![(key, Vec::new())], STALL_CHECK)
                }
            };
            let changes = spans.into_iter().map(|(start, end)| {
                Box::pin(
                    async move { KeyEvents::of(member, start, end, revision + 1).next().await },
                )
            });
            let until = (Instant::now() + pause.min(TURN_WAIT)).min(began + TURN_WAIT);
            if !turn.is_called
                && let Ok((change, ..)) = timeout_at(until, select_all(changes)).await
            {
                change?;
            }
        }
        Ok(turn)
    }
}

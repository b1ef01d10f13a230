//! Producers of unique items, and consumers that acknowledge, release, drop or lose their claims.

use std::time::Duration;

use quorate::Client;
use quorate::queue::{Claim, ItemOptions, Queue};

use super::TTL;
use super::completions::Outcome;
use super::worker::Worker;

/// Producers wait at this backlog, so that draining the queue is quick however slow the consumers were.
const MAX_PENDING: usize = 6;

pub(super) fn handle(client: &Client) -> Queue {
    // Few deliveries, so that some items are set aside and requeued.
    client.queue("recipes/jobs").ttl(TTL).max_deliveries(2)
}

pub(super) async fn produce(mut worker: Worker, queue: Queue, has_priorities: bool) {
    while worker.pause(400).await {
        let is_full = worker.history.lock().items.pending() >= MAX_PENDING;
        if is_full {
            worker.tolerate(queue.requeue_dead_letters().await);
            continue;
        }
        let item = format!("{:032x}", worker.random.u128(..));
        let mut options = ItemOptions::new();
        if has_priorities {
            options = options.priority(worker.random.u16(..3));
        }
        if worker.one_in(3) {
            options = options.idempotency_key(&item);
            // The first of two puts, whose outcome the producer may never learn.
            worker
                .acquire(queue.put_with(item.clone(), options.clone()))
                .await;
        }
        let put = queue.put_with(item.clone(), options).await;
        if worker.count("put", put) {
            worker.history.lock().items.require(item);
        }
    }
}

pub(super) async fn consume(mut worker: Worker, queue: Queue) {
    while worker.pause(20).await {
        let Some(claim) = worker.acquire(queue.claim(None)).await else {
            continue;
        };
        worker.maybe_lose(&claim).await;
        if !worker.one_in(5) {
            acknowledge(&worker, claim).await;
            continue;
        }
        worker
            .history
            .lock()
            .items
            .attempt(item(&claim), claim.token(), Outcome::NotCompleted);
        // Otherwise it is dropped.
        if worker.one_in(2) {
            worker.tolerate(claim.release().await);
        }
    }
}

/// Acknowledges items until the queue has none in any state.
pub(super) async fn drain(worker: &mut Worker, queue: &Queue) {
    loop {
        while let Some(claim) = worker.tolerate(queue.claim(Some(Duration::ZERO)).await) {
            acknowledge(worker, claim).await;
        }
        worker.tolerate(queue.requeue_dead_letters().await);
        let status = worker.tolerate(queue.status().await);
        if status.is_some_and(|status| status.ready + status.claimed + status.dead == 0) {
            return;
        }
        worker.pause(50).await;
    }
}

async fn acknowledge(worker: &Worker, claim: Claim) {
    let (item, token) = (item(&claim), claim.token());
    let result = claim.ack().await;
    worker
        .history
        .lock()
        .items
        .attempt(item, token, Outcome::of(&result));
    worker.count("ack", result);
}

fn item(claim: &Claim) -> String {
    String::from_utf8_lossy(claim.value()).into_owned()
}

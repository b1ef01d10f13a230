//! `etcdserverpb.Watch`: a relay. What a watch means is the store's business.

mod guard;
mod tally;

use std::time::Duration;

use futures::future::BoxFuture;
use futures::stream::{self, FuturesUnordered, StreamExt, TryStreamExt};
use quorate_proto::etcdserverpb::{WatchRequest, WatchResponse};
use quorate_server_base::service_error::ServiceError;
use quorate_server_node::member::{MESSAGE_OVERHEAD, Member};
use quorate_store::{Counter, WatchLimits, WatchStream};
use tokio::sync::watch::Receiver;
use tokio::time::{Instant, Interval, MissedTickBehavior};

use self::guard::Guard;
use self::tally::Counted;
use super::{Caller, Requests, Responses, Service};

/// About how many bytes are sent before the client's requests are looked at again.
const BURST: usize = 32 << 10;
/// What a response takes beside keys and values, about.
const FRAMING: usize = 64;

impl Service {
    pub async fn watch(
        &self,
        caller: &Caller,
        requests: impl Requests<WatchRequest>,
    ) -> Result<Responses<WatchResponse>, ServiceError> {
        // As in etcd, the stream opens for anyone, and each watch is checked.
        let member = self.admit_anyone(caller)?;
        let end = caller.end_of_stream(member);
        let relay = Relay {
            guard: Guard::new(self.auth(), &caller.credentials),
            counted: Counted::new(member),
            requests,
            asks_on: true,
            burst: 0,
            watches: member.store().watch_stream(WatchLimits {
                fragment_bytes: member.options().max_request_bytes + MESSAGE_OVERHEAD,
                ..WatchLimits::default()
            }),
            progress: progress_interval(member.options().watch_progress_interval),
            compaction: FuturesUnordered::from_iter(
                caller
                    .wants_compaction_progress
                    .then(|| next_compaction(member, self.compaction_requests().subscribe())),
            ),
            end,
            member: member.clone(),
        };
        // Only asked for more when the client has room: a slow one holds up nobody.
        let responses = stream::try_unfold(Box::new(relay), |mut relay| async move {
            Ok(Some((relay.next().await?, relay)))
        });
        Ok(responses.boxed())
    }
}

struct Relay<R> {
    guard: Guard,
    counted: Counted,

    requests: R,
    /// The client has not closed its side yet. When it has, as in etcd, its watches go on.
    asks_on: bool,
    /// What is left of a [`BURST`].
    burst: usize,
    watches: WatchStream,
    progress: Interval,
    /// Empty unless the caller wants progress after a compaction. In this set it is polled only when it is woken.
    compaction: FuturesUnordered<BoxFuture<'static, Receiver<()>>>,
    end: BoxFuture<'static, ServiceError>,
    member: Member,
}

impl<R: Requests<WatchRequest>> Relay<R> {
    /// The next response, or the error that ends the stream.
    async fn next(&mut self) -> Result<WatchResponse, ServiceError> {
        let mut response = loop {
            let ready = (self.burst > 0).then(|| self.watches.try_next());
            let response = match ready.flatten() {
                Some(response) => response,
                None => {
                    self.burst = BURST;
                    self.wait().await?
                }
            };
            // After the events were taken, so that none is sent that was written after its right was revoked.
            let cancelled = self.guard.enforce(&self.watches)?;
            if response.events.is_empty() || !cancelled.contains(&response.watch_id) {
                break response;
            }
        };
        let kvs = response
            .events
            .iter()
            .flat_map(|event| event.kv.iter().chain(&event.prev_kv));
        let bytes: usize = kvs.map(|kv| kv.key.len() + kv.value.len()).sum();
        self.burst = self.burst.saturating_sub(FRAMING + bytes);
        let operations = self.member.store().operations();
        operations.add(Counter::WatchEvents, response.events.len());
        if response.canceled {
            self.counted.set(self.guard.user(), self.watches.watchers());
        }
        self.member.complete(&mut response.header);
        Ok(response)
    }

    async fn wait(&mut self) -> Result<WatchResponse, ServiceError> {
        loop {
            tokio::select! {
                            status = &mut self.end => return Err(status),
                            request = self.requests.try_next(), if self.asks_on => match request? {
                                Some(request) => {
                                    // There may be more of them.
                                    self.burst = 0;
                                    self.guard.request(&self.member, &self.watches, request).await?;
            self.counted.set(self.guard.user(), self.watches.watchers());
                                }
                                None => self.asks_on = false,
                            },
                            () = self.guard.changed() => drop(self.guard.enforce(&self.watches)?),
                            _ = self.progress.tick() => self.watches.progress_tick(),
                            Some(requests) = self.compaction.next(), if !self.compaction.is_empty() => {
                                self.compaction.push(next_compaction(&self.member, requests));
                                // The first tick marks every watcher as quiet, and the second notifies it.
                                self.watches.progress_tick();
                                self.watches.progress_tick();
                            }
                            response = self.watches.next() => return Ok(response),
                        }
        }
    }
}

/// Resolves when watchers need their progress, so that they do not resume from a compacted revision: when this member
/// receives a compaction request, which is ahead of the response, and when any compaction has finished.
fn next_compaction(
    member: &Member,
    mut requests: Receiver<()>,
) -> BoxFuture<'static, Receiver<()>> {
    let (member, next) = (member.clone(), member.store().compacted_revision() + 1);
    Box::pin(async move {
        tokio::select! {
            Ok(()) = requests.changed() => {}
            () = member.store().compaction_finished(next) => {}
        }
        requests
    })
}

/// Up to a tenth longer, so that streams opened together are not told together.
fn progress_interval(period: Duration) -> Interval {
    let period = period + period.mul_f64(fastrand::f64() / 10.0);
    let mut interval = tokio::time::interval_at(Instant::now() + period, period);
    interval.set_missed_tick_behavior(MissedTickBehavior::Delay);
    interval
}

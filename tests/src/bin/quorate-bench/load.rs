//! Closed loops: so many callers, each with one request under way, for so long.

use std::future::Future;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use hdrhistogram::Histogram;
use quorate_tests::process::Usage;
use tokio::task::JoinSet;

use crate::generator::Connections;
use crate::side::Side;

/// How long the last answers are waited for.
const PATIENCE: Duration = Duration::from_secs(4);

/// Callers got no answer. etcd's lock service watches through a pipe inside the process, whose two directions can end up
/// waiting for each other for good.
#[derive(Debug)]
pub(crate) struct Stuck;

impl std::fmt::Display for Stuck {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "no response within {PATIENCE:?}")
    }
}

/// How much there is to do at a time, and for how long.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Load {
    pub(crate) callers: usize,
    pub(crate) duration: Duration,
}

/// What a workload did.
#[derive(Clone, Debug)]
pub(crate) struct Measure {
    /// Operations that succeeded.
    pub(crate) operations: u64,
    /// How long it ran.
    pub(crate) elapsed: Duration,
    /// Median latency.
    pub(crate) p50: Duration,
    /// 99th percentile of the latencies.
    pub(crate) p99: Duration,
    /// 99.9th percentile of the latencies.
    pub(crate) p999: Duration,
    /// The longest: in a closed loop few meet a stall, so only this shows it.
    pub(crate) longest: Duration,
    /// CPU time the servers spent meanwhile, all threads.
    pub(crate) server_cpu: Duration,
    /// The same of this process, where it was measured.
    pub(crate) own_cpu: Option<Duration>,
}

impl Measure {
    /// Operations per second.
    pub(crate) fn rate(&self) -> f64 {
        self.operations as f64 / self.elapsed.as_secs_f64()
    }

    /// Server CPU-seconds per 10,000 operations.
    pub(crate) fn cpu_per_10k(&self) -> f64 {
        self.per_10k(self.server_cpu)
    }

    /// The same of this process.
    pub(crate) fn own_cpu_per_10k(&self) -> Option<f64> {
        self.own_cpu.map(|cpu| self.per_10k(cpu))
    }

    fn per_10k(&self, cpu: Duration) -> f64 {
        cpu.as_secs_f64() * 10_000.0 / self.operations.max(1) as f64
    }
}

/// One loop's latencies. The first tenth of the time warms up and is not counted.
pub(crate) struct Record {
    /// Each with how many had it. A histogram for each loop would not fit into the cache.
    latencies: Vec<(u64, u64)>,
    /// When the last operation ended.
    now: Instant,
    counted_from: Instant,
    end: Instant,
}

impl Record {
    /// Whether the loop's time is over.
    pub(crate) fn is_over(&self) -> bool {
        self.now >= self.end
    }

    /// Counts operations that began then and have ended now, which it returns.
    pub(crate) fn count(&mut self, began: Instant, operations: u64) -> Instant {
        self.now = Instant::now();
        if began >= self.counted_from {
            let latency = nanoseconds(self.now - began);
            self.latencies.push((latency, operations));
        }
        self.now
    }
}

/// Runs loops side by side until their time is over; each returns the record it was given.
pub(crate) async fn side_by_side<F>(
    loops: usize,
    duration: Duration,
    cpu: impl Fn() -> Result<Duration>,
    mut one: impl FnMut(usize, Record) -> F,
) -> Result<Measure>
where
    F: Future<Output = Result<Record>> + Send + 'static,
{
    let counted_from = Instant::now() + duration / 10;
    let end = counted_from + duration;
    let mut running = JoinSet::new();
    for number in 0..loops {
        let record = Record {
            latencies: Vec::new(),
            now: Instant::now(),
            counted_from,
            end,
        };
        running.spawn(one(number, record));
    }
    tokio::time::sleep_until(counted_from.into()).await;
    let own = || Usage::of(std::process::id()).map(|usage| usage.cpu);
    let (cpu_before, own_before) = (cpu()?, own()?);
    tokio::time::sleep_until(end.into()).await;
    let server_cpu = cpu()? - cpu_before;
    let own_cpu = Some(own()? - own_before);
    let mut latencies = histogram();
    while let Ok(Some(record)) = tokio::time::timeout(PATIENCE, running.join_next()).await {
        for (latency, operations) in record??.latencies {
            latencies.saturating_record_n(latency, operations);
        }
    }
    ensure!(running.is_empty(), Stuck);
    Ok(Measure {
        own_cpu,
        ..measure(&latencies, duration, server_cpu)
    })
}

/// Runs one loop for each caller; `call` is given the caller's number and a count, and is one operation.
pub(crate) async fn closed_loop<C, F>(
    load: Load,
    cpu: impl Fn() -> Result<Duration>,
    call: C,
) -> Result<Measure>
where
    C: Fn(usize, u64) -> F + Clone + Send + 'static,
    F: Future<Output = Result<()>> + Send,
{
    side_by_side(load.callers, load.duration, cpu, |caller, mut record| {
        let call = call.clone();
        async move {
            for count in 0.. {
                if record.is_over() {
                    break;
                }
                let began = Instant::now();
                call(caller, count).await?;
                record.count(began, 1);
            }
            Ok(record)
        }
    })
    .await
}

/// The same with calls of etcd's protocol: `call` is given the connections, too.
pub(crate) async fn calls<C, F>(
    side: &Side,
    load: Load,
    connections: Connections,
    call: C,
) -> Result<Measure>
where
    C: Fn(Connections, usize, u64) -> F + Clone + Send + 'static,
    F: Future<Output = Result<()>> + Send,
{
    closed_loop(
        load,
        || side.cpu(),
        move |caller, count| call(connections.clone(), caller, count),
    )
    .await
}

/// Latencies taken one after the other.
pub(crate) fn sequence(latencies: &[Duration], server_cpu: Duration) -> Measure {
    let mut recorded = histogram();
    for latency in latencies {
        recorded.saturating_record(nanoseconds(*latency));
    }
    measure(&recorded, latencies.iter().sum(), server_cpu)
}

fn measure(latencies: &Histogram<u64>, elapsed: Duration, server_cpu: Duration) -> Measure {
    let at = |quantile| Duration::from_nanos(latencies.value_at_quantile(quantile));
    Measure {
        operations: latencies.len(),
        elapsed,
        p50: at(0.5),
        p99: at(0.99),
        p999: at(0.999),
        longest: at(1.0),
        server_cpu,
        own_cpu: None,
    }
}

/// Nanoseconds up to a minute, three digits.
fn histogram() -> Histogram<u64> {
    Histogram::new_with_bounds(1, 60_000_000_000, 3).expect("the bounds are valid")
}

fn nanoseconds(latency: Duration) -> u64 {
    latency.as_nanos().try_into().unwrap_or(u64::MAX)
}

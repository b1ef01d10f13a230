//! What a lock costs: nobody else wants it; hundreds stand in line.

use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use quorate::Client;
use quorate::kv::RangeOptions;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

use crate::load::{Measure, sequence};
use crate::programs::Programs;
use crate::side::Side;

/// Locks taken one after the other, here and in `tests/bench/lock.*`.
const LOCKS: usize = 1_000;
/// Clients among which those in line are spread.
const CLIENTS: usize = 8;
/// Nothing expires meanwhile.
pub(crate) const TTL: Duration = Duration::from_secs(60);

/// Latencies of acquiring and of releasing an uncontended lock.
pub(crate) async fn alone(side: &Side) -> Result<[Measure; 2]> {
    let client = connected(side).await?;
    let (mut acquired, mut released) = (Vec::new(), Vec::new());
    for _ in 0..LOCKS {
        let begin = Instant::now();
        let guard = client.lock("bench/alone").acquire().await?;
        acquired.push(begin.elapsed());
        let begin = Instant::now();
        guard.unlock().await?;
        released.push(begin.elapsed());
    }
    client.close().await;
    Ok([acquired, released].map(|latencies| sequence(&latencies, Duration::ZERO)))
}

/// The same in another language, whose program prints both latencies of every lock in seconds.
pub(crate) fn alone_in(program: &Programs, side: &Side) -> Result<[Measure; 2]> {
    let seconds: [f64; 2 * LOCKS] = program.numbers("lock", &[side.address()])?;
    Ok([0, 1].map(|column| {
        let latencies: Vec<_> = seconds
            .chunks(2)
            .map(|lock| Duration::from_secs_f64(lock[column]))
            .collect();
        sequence(&latencies, Duration::ZERO)
    }))
}

/// With `waiting` waiters: the latencies from a release to the next waiter's acquisition, and the
/// server's CPU time from the first waiter's arrival to the last release.
pub(crate) async fn in_line(side: &Side, waiting: usize) -> Result<Measure> {
    let mut clients = Vec::new();
    for _ in 0..CLIENTS {
        clients.push(connected(side).await?);
    }
    let name = "bench/line";
    let first = clients[0].lock(name).ttl(TTL).acquire().await?;
    let (has_it, mut holders) = mpsc::unbounded_channel();
    let cpu_before = side.cpu()?;
    let mut tasks = JoinSet::new();
    for number in 0..waiting {
        let request = clients[number % CLIENTS].lock(name).ttl(TTL);
        let has_it = has_it.clone();
        tasks.spawn(async move {
            let guard = request.acquire().await?;
            has_it.send((guard, Instant::now())).ok().context("ended")
        });
    }
    let line = RangeOptions::prefix(format!("{name}/")).count_only();
    while clients[0].range(line.clone()).await?.count <= waiting as u64 {
        tokio::time::sleep(Duration::from_millis(5)).await;
    }
    let mut handed_over = Vec::new();
    let mut holder = first;
    for _ in 0..waiting {
        let token = holder.token();
        let begin = Instant::now();
        holder.unlock().await?;
        let (next, at) = holders
            .recv()
            .await
            .context("no waiter acquired the lock")?;
        ensure!(
            next.token() > token,
            "waiters acquired the lock out of order"
        );
        handed_over.push(at - begin);
        holder = next;
    }
    holder.unlock().await?;
    while let Some(done) = tasks.join_next().await {
        done??;
    }
    let spent = side.cpu()? - cpu_before;
    for client in clients {
        client.close().await;
    }
    Ok(sequence(&handed_over, spent))
}

pub(crate) async fn connected(side: &Side) -> Result<Client> {
    let client = Client::builder()
        .endpoints([side.address()])
        .request_timeout(TTL)
        .build()?;
    client.connected().await?;
    Ok(client)
}

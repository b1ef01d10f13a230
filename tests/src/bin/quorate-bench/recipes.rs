//! The recipes: a queue's throughput, and how their cost grows with the number of waiters and items.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use quorate::Client;
use quorate::kv::RangeOptions;
use quorate::lock::LockRequest;
use quorate::queue::Queue;

use crate::lock::{TTL, connected};
use crate::side::Side;

const CONSUMERS: usize = 64;
/// The waiters are spread over this many clients.
const CLIENTS: usize = 8;
/// The items of one run.
const ITEMS: usize = 50 * CONSUMERS;
/// etcd's Go queue slows down with its length, and would take many minutes for [`ITEMS`].
const GO_ITEMS: usize = 5 * CONSUMERS;
const POLL: Duration = Duration::from_millis(100);

/// The elapsed time and the server's CPU time of one operation.
struct Cost {
    time: Duration,
    server_cpu: Duration,
}

impl Cost {
    async fn of(side: &Side, count: usize, work: impl Future<Output = Result<()>>) -> Result<Self> {
        let (begin, cpu_before) = (Instant::now(), side.cpu()?);
        work.await?;
        let count = u32::try_from(count)?;
        Ok(Self {
            time: begin.elapsed() / count,
            server_cpu: (side.cpu()? - cpu_before) / count,
        })
    }
}

fn print_growth(name: &str, small: &Cost, large: &Cost) {
    let columns = |small: Duration, large: Duration| {
        let ratio = large.div_duration_f64(small);
        format!("{small:>9.0?} {large:>9.0?} {ratio:>5.2}x")
    };
    let time = columns(small.time, large.time);
    let cpu = columns(small.server_cpu, large.server_cpu);
    println!("  {name:<28} {time}   {cpu}");
}

async fn clients(side: &Side, count: usize) -> Result<Vec<Client>> {
    try_join_all((0..count).map(|_| connected(side))).await
}

/// Runs the futures as tasks, so that each is polled only when it is woken.
async fn all<F>(futures: impl Iterator<Item = F>) -> Result<()>
where
    F: Future<Output = Result<()>> + Send + 'static,
{
    let tasks = try_join_all(futures.map(tokio::spawn)).await?;
    tasks.into_iter().collect()
}

async fn fill(queue: &Queue, items: usize) -> Result<()> {
    all((0..CONSUMERS).map(|first| {
        let queue = queue.clone();
        async move {
            for _ in (first..items).step_by(CONSUMERS) {
                queue.put([b'x'; 256]).await?;
            }
            Ok(())
        }
    }))
    .await
}

async fn consume(queue: Queue, items: usize) -> Result<()> {
    for _ in 0..items {
        queue.claim(None).await?.ack().await?;
    }
    Ok(())
}

/// The cost of taking [`ITEMS`] items from a queue of `length`, with the consumers spread over the clients.
async fn take(side: &Side, client_count: usize, length: usize) -> Result<Cost> {
    let clients = clients(side, client_count).await?;
    let name = format!("bench/items-{client_count}-{length}-");
    let queues: Vec<_> = clients.iter().map(|one| one.queue(&name)).collect();
    fill(&queues[0], length).await?;
    let consumers = queues.iter().cycle().take(CONSUMERS);
    let work = all(consumers.map(|queue| consume(queue.clone(), ITEMS / CONSUMERS)));
    let cost = Cost::of(side, ITEMS, work).await?;
    let left = queues[0].purge().await?;
    ensure!(left == (length - ITEMS) as u64, "{left} items were left");
    futures::future::join_all(clients.iter().map(Client::close)).await;
    Ok(cost)
}

fn go_rate(program: &Path, side: &Side) -> Result<f64> {
    let output = Command::new(program)
        .args([side.address(), "bench"])
        .args([CONSUMERS, GO_ITEMS].map(|number| number.to_string()))
        .output()
        .with_context(|| format!("cannot run {}", program.display()))?;
    let stderr = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "the Go queue failed: {stderr}");
    let result: serde_json::Value = serde_json::from_slice(&output.stdout)?;
    let rate = result["items_per_second"].as_f64();
    rate.context("the Go queue printed no rate")
}

/// Prints the items that 64 consumers take in a second, beside etcd's Go queue if its program is given.
pub(crate) async fn throughput(ours: &Side, theirs: &Side, go: Option<&Path>) -> Result<()> {
    println!("\nItems that {CONSUMERS} consumers take from a queue of {ITEMS}, per second:");
    let peer = go.map(|go| go_rate(go, theirs)).transpose()?;
    if let Some(rate) = peer {
        let name = format!("etcd's Go queue on etcd, of {GO_ITEMS}");
        println!("  {name:<38} {rate:>8.0}");
    }
    for (name, clients) in [("Rust, one client", 1), ("Rust, a client each", CONSUMERS)] {
        let rate = take(ours, clients, ITEMS).await?.time.as_secs_f64().recip();
        let ratio = peer.map(|peer| format!(" {:>6.1}x", rate / peer));
        println!("  {name:<38} {rate:>8.0}{}", ratio.unwrap_or_default());
    }
    Ok(())
}

/// The recipe that the waiters block on.
#[derive(Clone, Copy)]
enum Awaited {
    /// A lock or a permit, by the number of the waiter.
    Guard(fn(&Client, &str, usize) -> LockRequest),
    Item,
    DoubleBarrier,
}

/// The cost per waiter, from the arrival of the first until the last has finished. All wait at the same time.
async fn wait(side: &Side, awaited: Awaited, name: &str, waiters: usize) -> Result<Cost> {
    let clients = clients(side, CLIENTS).await?;
    let each = || (0..waiters).map(|number| (number, &clients[number % CLIENTS]));
    let work = async {
        match awaited {
            Awaited::Guard(request) => {
                let first = clients[0].lock(name).ttl(TTL).acquire().await?;
                let waiting = all(each().map(|(number, client)| {
                    let request = request(client, name, number).ttl(TTL);
                    async move { Ok(request.acquire().await?.unlock().await?) }
                }));
                let release = async {
                    let tickets = RangeOptions::prefix(format!("{name}/")).count_only();
                    while clients[0].range(tickets.clone()).await?.count <= waiters as u64 {
                        tokio::time::sleep(POLL).await;
                    }
                    Ok(first.unlock().await?)
                };
                tokio::try_join!(waiting, release).map(drop)
            }
            Awaited::Item => {
                let queues: Vec<_> = clients.iter().map(|one| one.queue(name).ttl(TTL)).collect();
                let consumers = queues.iter().cycle().take(waiters);
                let waiting = all(consumers.map(|queue| consume(queue.clone(), 1)));
                let produce = async {
                    while queues[0].status().await?.waiting < waiters as u64 {
                        tokio::time::sleep(POLL).await;
                    }
                    for _ in 0..waiters {
                        queues[0].put("x").await?;
                    }
                    Ok(())
                };
                tokio::try_join!(waiting, produce).map(drop)
            }
            Awaited::DoubleBarrier => {
                let count = u32::try_from(waiters)?;
                all(each().map(|(_, client)| {
                    let barrier = client.double_barrier(name, count).ttl(TTL);
                    async move { Ok(barrier.enter().await?.leave(None).await?) }
                }))
                .await
            }
        }
    };
    let cost = Cost::of(side, waiters, work).await?;
    futures::future::join_all(clients.iter().map(Client::close)).await;
    Ok(cost)
}

/// Prints the cost of an operation with ten times the waiters, and ten times the items.
pub(crate) async fn growth(side: &Side) -> Result<()> {
    println!("\nTime and server CPU per waiter, with 1,000 and with 10,000 waiters:");
    let lock = Awaited::Guard(|client, name, _| client.lock(name));
    let semaphore = Awaited::Guard(|client, name, _| client.semaphore(name, 8));
    let mixed = Awaited::Guard(|client, name, number| match number % 4 {
        0 => client.lock(name),
        _ => client.lock(name).shared(),
    });
    for (name, awaited) in [
        ("lock", lock),
        ("three readers to a writer", mixed),
        ("semaphore of 8", semaphore),
        ("queue", Awaited::Item),
        ("double barrier", Awaited::DoubleBarrier),
    ] {
        let small = wait(side, awaited, &format!("bench/few/{name}"), 1_000).await?;
        let large = wait(side, awaited, &format!("bench/many/{name}"), 10_000).await?;
        print_growth(name, &small, &large);
    }
    println!("\nTime and server CPU per item, with 10,000 and with 100,000 items in the queue:");
    let small = take(side, CLIENTS, 10_000).await?;
    let large = take(side, CLIENTS, 100_000).await?;
    print_growth("claim and acknowledgement", &small, &large);
    Ok(())
}

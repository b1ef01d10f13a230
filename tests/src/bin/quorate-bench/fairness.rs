//! The latency and failures that a quiet team sees while another team floods each API in turn.
//!
//! The server has half of the cores. The teams share the others, where the flood runs only when they are idle, as if it
//! came from another machine.

use std::path::Path;
use std::process::Command;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, anyhow, ensure};
use futures::future::try_join_all;
use quorate_tests::server::Server;
use reqwest::header::{AUTHORIZATION, HeaderMap};
use rustix::thread::{CpuSet, gettid, sched_getaffinity, sched_setaffinity};
use tokio::time::sleep;

use crate::floods::{FLOODS, Flood, ITEMS, Ports, Team};
use crate::generator::Generator;
use crate::load::sequence;
use crate::ports::free_addresses;
use crate::rows::Plan;

const CALLERS: u64 = 512;
const CONNECTIONS: usize = 16;
const PASSWORD: &str = "bench-password";
/// The quiet team's calls, which it makes in turns.
const CALLS: [&str; 4] = ["get", "put", "register", "discover"];
/// The pause between two of the quiet team's calls.
const PAUSE: Duration = Duration::from_millis(1);
const WARM_UP: Duration = Duration::from_millis(500);

pub(crate) async fn beside_floods(binary: &Path, plan: &Plan) -> Result<()> {
    crate::fleet::allow_connections(CALLERS)?;
    let allowed = sched_getaffinity(None)?;
    let cores = Vec::from_iter((0..CpuSet::MAX_CPU).filter(|core| allowed.is_set(*core)));
    ensure!(cores.len() > 1, "the part 'flood' needs two cores");
    let (servers, teams) = cores.split_at(cores.len() / 2);
    let [consul, dns] = free_addresses()?;
    let ports = Ports { consul, dns };
    let listeners = [
        format!("--listen-consul={consul}"),
        format!("--listen-dns={dns}"),
    ];
    // The server inherits this thread's cores.
    confine(servers)?;
    let server = Server::start_binary(binary, &[&listeners[0], &listeners[1], "--dns-user=flood"]);
    sched_setaffinity(None, &allowed)?;
    let mut server = server?;
    server.enable_auth().await?;
    for name in ["quiet", "flood"] {
        let (root, keys) = (server.credentials(), format!("{name}/"));
        root.add_user(server.address(), name, PASSWORD, &keys)
            .await?;
        let rights = format!("role grant-service {name} discover,register,operate * -n {name}");
        server.command(&rights).await?;
        let team = team(&server, ports, name, 1).await?;
        for number in 0..ITEMS {
            tokio::try_join!(team.put(number), team.register(number))?;
        }
    }

    println!(
        "\nA quiet team's p99 in ms, alone and beside another team's {CALLERS} callers:\n{:<24} {:>9} {:>8} {} {:>7}",
        "flood",
        "calls/s",
        "rejected",
        CALLS.map(|call| format!("{call:>20}")).concat(),
        "failed"
    );
    let duration = plan.duration * 5;
    for (name, flood) in FLOODS.iter().filter(|(name, _)| plan.wants(name)) {
        let quiet = || on_cores(teams, quiet(&server, ports, duration));
        let (alone, _) = std::thread::scope(|scope| joined(scope.spawn(quiet)))?;
        let ((flooded, failed), [rate, rejected]) = std::thread::scope(|scope| {
            let flooding = scope.spawn(|| {
                run_only_when_idle()?;
                on_cores(teams, flooding(&server, ports, *flood, duration))
            });
            anyhow::Ok((joined(scope.spawn(quiet))?, joined(flooding)?))
        })?;
        let column = |(alone, flooded): (f64, f64)| {
            format!("{alone:>7.2}{flooded:>7.2}{:>5.1}x", flooded / alone)
        };
        let columns = String::from_iter(alone.into_iter().zip(flooded).map(column));
        println!("{name:<24} {rate:>9.0} {rejected:>8.0} {columns} {failed:>7}");
    }
    Ok(())
}

/// A thread that is merely nice may finish its time slice before a woken one runs.
fn run_only_when_idle() -> Result<()> {
    let thread = gettid().as_raw_nonzero().to_string();
    let status = Command::new("chrt")
        .args(["--idle", "--pid", "0", &thread])
        .status();
    ensure!(
        status.context("chrt, of util-linux")?.success(),
        "chrt has failed"
    );
    Ok(())
}

fn confine(cores: &[usize]) -> Result<()> {
    let mut set = CpuSet::new();
    cores.iter().for_each(|core| set.set(*core));
    Ok(sched_setaffinity(None, &set)?)
}

/// Runs a future on this thread, which moves to these cores.
fn on_cores<T>(cores: &[usize], work: impl Future<Output = Result<T>>) -> Result<T> {
    confine(cores)?;
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    runtime.enable_all().build()?.block_on(work)
}

fn joined<T>(thread: std::thread::ScopedJoinHandle<'_, Result<T>>) -> Result<T> {
    thread
        .join()
        .map_err(|_| anyhow!("a team's thread has panicked"))?
}

async fn team(
    server: &Server,
    ports: Ports,
    name: &'static str,
    connections: usize,
) -> Result<Team> {
    let credentials = server.credentials().with_login(name, PASSWORD);
    let token = format!("Bearer {}", credentials.token(server.address()).await?);
    let headers = HeaderMap::from_iter([(AUTHORIZATION, token.parse()?)]);
    let url = server.url();
    Ok(Team {
        name,
        connections: Generator::Lean
            .connect(&[&url], connections, &credentials)
            .await?,
        sdk: credentials
            .client(server.address())
            .namespace(name)
            .build()?,
        http: reqwest::Client::builder()
            .no_proxy()
            .default_headers(headers)
            .build()?,
        url,
        ports,
        counts: Default::default(),
    })
}

/// The p99 of each of [`CALLS`] in milliseconds, and the number of calls that have failed.
async fn quiet(server: &Server, ports: Ports, duration: Duration) -> Result<([f64; 4], u64)> {
    let team = team(server, ports, "quiet", 1).await?;
    let (mut latencies, mut failed) = (CALLS.map(|_| Vec::new()), 0);
    let counted_from = Instant::now() + WARM_UP;
    for number in (0..).take_while(|_| Instant::now() < counted_from + duration) {
        sleep(PAUSE).await;
        let (call, number, began) = (number as usize % CALLS.len(), number / 4, Instant::now());
        let outcome = match call {
            0 => team.get(number).await,
            1 => team.put(number).await,
            2 => team.register(number).await,
            _ => team.discover(number).await,
        };
        failed += u64::from(outcome.is_err());
        if began >= counted_from {
            latencies[call].push(began.elapsed());
        }
    }
    let p99 = |all: Vec<Duration>| sequence(&all, Duration::ZERO).p99.as_secs_f64() * 1e3;
    Ok((latencies.map(p99), failed))
}

/// The calls that have succeeded in a second, and those that have failed.
async fn flooding(
    server: &Server,
    ports: Ports,
    flood: Flood,
    duration: Duration,
) -> Result<[f64; 2]> {
    let team = Arc::new(team(server, ports, "flood", CONNECTIONS).await?);
    let callers = (0..CALLERS).map(|caller| tokio::spawn(flood(Arc::clone(&team), caller)));
    let callers = try_join_all(callers.map(|caller| async { caller.await? }));
    let duration = duration + 2 * WARM_UP;
    if let Ok(ended) = tokio::time::timeout(duration, callers).await {
        ended?;
    }
    let rate = |count: &std::sync::atomic::AtomicU64| {
        count.load(Ordering::Relaxed) as f64 / duration.as_secs_f64()
    };
    let rates = team.counts.each_ref().map(rate);
    ensure!(rates[0] > 0.0, "no call of the flood has succeeded");
    Ok(rates)
}

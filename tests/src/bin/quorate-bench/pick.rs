//! What a pick costs: 1,000 endpoints, one thread.

use std::path::Path;
use std::time::{Duration, Instant};

use anyhow::Result;
use futures::future::try_join_all;
use quorate::{Algorithm, Client, Instance, InstanceUpdate, Outcome, PickOptions, Registration};
use quorate_tests::server::Server;

const ENDPOINTS: u16 = 1_000;
const PICKS: u32 = 1_000_000;
const RUNS: usize = 5;

fn client(algorithm: Algorithm) -> Result<Client> {
    let instances = (0..ENDPOINTS)
        .map(|number| {
            let mut instance = Instance::new(format!("127.0.0.1:{}", 1_000 + number));
            instance.weight = 1 + number % 5;
            instance
        })
        .collect();
    // Port 1: nobody is there, the static instances serve.
    Ok(Client::builder()
        .endpoints(["127.0.0.1:1"])
        .algorithm(algorithm)
        .static_instances("bench", instances)
        .build()?)
}

/// Nanoseconds of a pick that is reported at once, per algorithm; the median of the runs.
pub(crate) async fn rust() -> Result<Vec<(&'static str, f64)>> {
    let mut figures = Vec::new();
    for (name, algorithm) in [
        ("weighted random", Algorithm::WeightedRandom),
        ("weighted round robin", Algorithm::WeightedRoundRobin),
        ("weighted P2C, peak EWMA", Algorithm::P2c),
        ("maglev", Algorithm::Maglev),
    ] {
        let client = client(algorithm)?;
        client.discover("bench").await?;
        let service = client.service("bench")?;
        let mut runs = Vec::new();
        for _ in 0..RUNS {
            let begin = Instant::now();
            for count in 0..PICKS {
                let options = PickOptions {
                    // A hash would make every algorithm pick as Maglev does.
                    hash: (algorithm == Algorithm::Maglev)
                        .then_some(u64::from(count).wrapping_mul(0x9E37_79B9_7F4A_7C15)),
                    ..PickOptions::default()
                };
                let pick = service.pick(&options)?;
                std::hint::black_box(pick.address());
                pick.report(Outcome::Ok, None);
            }
            runs.push(begin.elapsed().as_nanos() as f64 / f64::from(PICKS));
        }
        runs.sort_by(f64::total_cmp);
        figures.push((name, runs[RUNS / 2]));
        client.close().await;
    }
    Ok(figures)
}

/// The pick by itself, while a server pushes a hundred changes a second, each at once.
pub(crate) async fn under_updates(binary: &Path) -> Result<()> {
    /// Picks timed together, and then reported.
    const BATCH: usize = 200;
    const TIME: Duration = Duration::from_secs(2);
    println!(
        "\nPick without its report, 1,000 endpoints, 100 updates/s; p50, p99 and p99.9 of batches of {BATCH}:"
    );
    let server = Server::start_binary(binary, &["--push-interval", "0s"])?;
    let builder = Client::builder().endpoints([server.address()]);
    let program = builder.clone().build()?;
    let all = (1..=ENDPOINTS)
        .map(|port| program.register(Registration::new("bench", format!("h:{port}"))));
    let all = try_join_all(all).await?;
    let changing = tokio::spawn(async move {
        let mut pace = tokio::time::interval(Duration::from_millis(10));
        for (number, one) in all.iter().cycle().enumerate() {
            pace.tick().await;
            one.update(InstanceUpdate {
                weight: Some(101 + (number % 7) as u16),
                ..Default::default()
            })
            .await?;
        }
        anyhow::Ok(())
    });
    let timed_by_caller =
        Algorithm::ALL.map(|algorithm| (algorithm, Some(Duration::from_millis(3))));
    for (algorithm, latency) in timed_by_caller.into_iter().chain([(Algorithm::P2c, None)]) {
        let client = builder.clone().algorithm(algorithm).build()?;
        client.discover("bench").await?;
        let service = client.service("bench")?;
        let (mut picks, mut times) = (Vec::with_capacity(BATCH), Vec::new());
        let (end, mut random) = (Instant::now() + TIME, fastrand::Rng::new());
        while Instant::now() < end {
            let begin = Instant::now();
            for _ in 0..BATCH {
                picks.push(service.pick(&PickOptions {
                    hash: (algorithm == Algorithm::Maglev).then_some(random.u64(..)),
                    ..PickOptions::default()
                })?);
            }
            times.push(begin.elapsed() / BATCH as u32);
            picks
                .drain(..)
                .for_each(|pick| pick.report(Outcome::Ok, latency));
        }
        times.sort_unstable();
        println!(
            "  {:<38} {:>8?} {:>8?} {:>8?}",
            algorithm.to_string() + latency.map_or(", timing the call too", |_| ""),
            times[times.len() / 2],
            times[times.len() * 99 / 100],
            times[times.len() * 999 / 1000]
        );
        client.close().await;
    }
    anyhow::ensure!(!changing.is_finished(), "the changes have stopped");
    changing.abort();
    program.close().await;
    Ok(())
}

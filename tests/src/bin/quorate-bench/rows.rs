//! The rows of both servers under load: what is done, and how they are printed.

use std::time::Duration;

use anyhow::Result;
use futures::FutureExt as _;
use futures::future::BoxFuture;

use crate::load::{Load, Measure, Stuck};
use crate::side::Side;
use crate::{gateway, kv, leases, watches};

/// Something to do, on either side.
pub(crate) struct Row {
    name: &'static str,
    run: Run,
    callers: Callers,
}

impl Row {
    /// All callers are on one thread. Spread over the cores they write each request by itself, and take more of the
    /// machine than the server does.
    fn turn(&self, side: &Side, load: Load) -> Result<Measure> {
        tokio::task::block_in_place(|| {
            let runtime = tokio::runtime::Builder::new_current_thread()
                .enable_all()
                .build()?;
            runtime.block_on((self.run)(side, load))
        })
    }
}

type Run = for<'a> fn(&'a Side, Load) -> BoxFuture<'a, Result<Measure>>;

/// For how many callers a row is measured.
enum Callers {
    /// For those the user names.
    AsAsked,
    /// For those, and for one alone.
    AlsoOne,
    /// It has a number of its own.
    Fixed,
}

macro_rules! rows {
    ($($name:literal: $run:path, $callers:ident;)*) => {
        [$(Row {
            name: $name,
            run: |side, load| $run(side, load).boxed(),
            callers: Callers::$callers,
        }),*]
    };
}

/// For one server.
pub(crate) fn alone() -> impl IntoIterator<Item = Row> {
    rows! {
        "put": kv::put, AlsoOne;
        "put, SDK": kv::put_by_sdk, AsAsked;
        "compare and swap": kv::compare_and_swap, AsAsked;
        "linearizable get": kv::get, AlsoOne;
        "gateway put": gateway::put, AsAsked;
        "gateway get": gateway::get, AsAsked;
        "lease grant": leases::grant, AsAsked;
        "keep-alive, 16 streams": leases::keep_alive, AsAsked;
        "lock and unlock": leases::lock, AsAsked;
        "lock and unlock, two want it": leases::contended_lock, AsAsked;
        "watch events, 16 streams of 64": watches::multiplexed, Fixed;
        "watch events, 256 streams": watches::with_a_stream_each, Fixed;
        "watch events, 1,000 watchers": watches::one_thousand, Fixed;
        "watch events, 10,000 watchers": watches::ten_thousand, Fixed;
        "put, a watcher does not read": watches::put_beside_a_sleeper, AsAsked;
        "lease grant, SDK": leases::grant_by_sdk, AsAsked;
        "an empty call beside a grant": leases::nothing_beside_grant, AsAsked;
    }
}

/// For three servers.
pub(crate) fn together() -> impl IntoIterator<Item = Row> {
    rows! {
        "put": kv::put, AsAsked;
        "put, SDK": kv::put_by_sdk, AsAsked;
        "linearizable get": kv::get, AsAsked;
        "linearizable get, followers": kv::get_at_followers, AsAsked;
        "gateway put": gateway::put, AsAsked;
        "gateway get": gateway::get, AsAsked;
        "lease grant": leases::grant, AsAsked;
        "lock and unlock": leases::lock, AsAsked;
        "lock and unlock, two want it": leases::contended_lock, AsAsked;
        "keep-alive, followers": leases::keep_alive_at_followers, AsAsked;
        "lease grant, SDK": leases::grant_by_sdk, AsAsked;
        "an empty call beside a grant": leases::nothing_beside_grant, AsAsked;
    }
}

/// For one server or three with TLS and authentication.
pub(crate) fn secured() -> impl IntoIterator<Item = Row> {
    rows! {
        "put": kv::put, AsAsked;
        "put, SDK": kv::put_by_sdk, AsAsked;
        "linearizable get": kv::get, AsAsked;
    }
}

/// How rows are measured.
#[derive(Clone, Debug)]
pub(crate) struct Plan {
    /// How many callers there are at a time, in turns.
    pub(crate) clients: Vec<usize>,
    /// How long a turn takes.
    pub(crate) duration: Duration,
    /// Turns of each side.
    pub(crate) turns: usize,
    /// Only rows with one of these in their name, if there are any.
    pub(crate) only: Vec<String>,
}

impl Plan {
    pub(crate) fn wants(&self, row: &str) -> bool {
        self.only.is_empty() || self.only.iter().any(|part| row.contains(part))
    }

    /// Measures rows on both sides in turns, and prints them.
    pub(crate) async fn measure(
        &self,
        rows: impl IntoIterator<Item = Row>,
        ours: &Side,
        theirs: &mut Side,
    ) -> Result<()> {
        for row in rows {
            let clients = match row.callers {
                Callers::AsAsked => self.clients.clone(),
                Callers::AlsoOne => [&[1], &self.clients[..]].concat(),
                Callers::Fixed => vec![0],
            };
            for callers in clients {
                let name = match callers {
                    0 => row.name.to_owned(),
                    callers => format!("{}, {callers}", row.name),
                };
                if !self.wants(&name) {
                    continue;
                }
                let duration = self.duration;
                let load = Load { callers, duration };
                let (mut first, mut second) = (Vec::new(), Vec::new());
                for _ in 0..self.turns {
                    match row.turn(theirs, load) {
                        Err(error) if error.is::<Stuck>() => theirs.replace().await?,
                        turn => second.push(turn?),
                    }
                    first.push(row.turn(ours, load)?);
                }
                let stuck = self.turns - second.len();
                if second.is_empty() {
                    println!("{name:<36} {}", columns(&median(first)));
                } else {
                    print(&name, &median(first), &median(second));
                }
                if stuck > 0 {
                    println!(
                        "  etcd hung and was replaced in {stuck} of these runs, which are not counted"
                    );
                }
            }
        }
        Ok(())
    }
}

/// What the columns are.
pub(crate) fn heading(what: &str) {
    heading_beside("etcd", what);
}

/// The same, with another peer.
pub(crate) fn heading_beside(peer: &str, what: &str) {
    println!(
        "\n{what:<36} {:>9} {:>28} {:>7}   {:>9} {:>28} {:>7}   {:>6} {:>6} {:>7}",
        "ops/s",
        "p50/p99/p99.9/max ms",
        "CPU",
        peer,
        "p50/p99/p99.9/max ms",
        "CPU",
        "ops",
        "CPU",
        "bench"
    );
}

/// One row: ours, theirs, and the ratios.
pub(crate) fn print(name: &str, ours: &Measure, theirs: &Measure) {
    let own = ours.own_cpu_per_10k().map(|cpu| format!("{cpu:>7.3}"));
    println!(
        "{name:<36} {}   {}   {:>5.2}x {:>5.2}x {}",
        columns(ours),
        columns(theirs),
        ours.rate() / theirs.rate(),
        ours.cpu_per_10k() / theirs.cpu_per_10k(),
        own.unwrap_or_default()
    );
}

fn columns(measure: &Measure) -> String {
    format!(
        "{:>9.0} {}/{:>4} {:>7.3}",
        measure.rate(),
        percentiles(measure),
        measure.longest.as_millis(),
        measure.cpu_per_10k()
    )
}

/// p50, p99 and p99.9, in milliseconds.
pub(crate) fn percentiles(measure: &Measure) -> String {
    [measure.p50, measure.p99, measure.p999]
        .map(|latency| format!("{:>7.2}", latency.as_secs_f64() * 1e3))
        .join("/")
}

/// The turn with the median rate.
pub(crate) fn median(mut turns: Vec<Measure>) -> Measure {
    turns.sort_by(|a, b| a.rate().total_cmp(&b.rate()));
    turns.swap_remove(turns.len() / 2)
}

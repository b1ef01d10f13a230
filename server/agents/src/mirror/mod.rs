//! `quorate mirror`: follows one cluster into another.
//!
//! A session connects to both sides, checks that the destination continues the source's history, and writes until
//! something fails. The position is stored in the destination, so the next session or process starts the same way.
//!
//! - `side`: the flags of each side, and connecting; `cluster`: its calls; `keys`: paged reads; `history`: its watch;
//! - `to_standby`, `plan`, `documents`, `handover`: writing to Quorate;
//! - `to_etcd`, `etcd_leases`: writing with etcd's calls;
//! - `lag`: progress and metrics; `verify`: comparing the sides; `stop`: why a session ends.

mod cluster;
mod documents;
mod etcd_leases;
mod handover;
mod history;
mod keys;
mod lag;
mod plan;
mod side;
mod stop;
mod to_etcd;
mod to_standby;
mod verify;

use std::cell::Cell;
use std::sync::Arc;
use std::time::Duration;

use clap::Args;
use quorate_http::Backoff;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_base::standby_lag::DATA_ONLY;
use quorate_server_cli::job::Signals;
use quorate_server_cli::output::{Output, Printer};
use quorate_server_cli::{Ending, failed, progress, seconds};
use serde_json::json;
use tokio::time::Instant;

use self::cluster::Cluster;
use self::lag::Lag;
use self::side::{DestinationFlags, Side, SourceFlags};
use self::stop::Stop;

pub(super) const EXAMPLES: &str = "\
Examples:
  quorate mirror --from etcd-1:2379,etcd-2:2379 --to quorate-1:2379
      Copy the keys and leases of etcd, and follow its changes until interrupted
  quorate mirror --from east:2379 --from-credentials east.pem --to west:2379 --to-credentials west.pem
      Keep a standby of a Quorate cluster, with its policies and other records
  quorate mirror --from etcd-1:2379 --to quorate-1:2379 --verify
      List every difference; exits with 1 if there is one

A Quorate destination must be empty or a standby. It keeps the source's revisions and rejects other writers until \
'quorate standby promote'. An etcd destination must be empty or restored from a snapshot of the source. The position \
is stored in the destination, so a mirror continues after any interruption. Users and roles are not mirrored: to \
carry them over, start from 'quorate snapshot restore --standby'. Both users need the role root.";

const MAX_PAUSE: Duration = Duration::from_secs(2);
/// The longest pause of a mirror's background work.
const MAX_REPEAT_PAUSE: Duration = Duration::from_secs(10);
/// How long `--once` retries without progress.
const ONCE_RETRY_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Args, Debug)]
pub struct MirrorArguments {
    /// Exit when the destination has everything that the source had at the start
    #[arg(long)]
    once: bool,
    /// Discard a demoted primary's writes that the source lacks
    ///
    /// That primary is the destination. The keys that those writes changed are written again in the source, with the same values.
    #[arg(long, conflicts_with = "verify")]
    discard_writes: bool,
    /// Make a copy that never replaces the source, as for a drill
    ///
    /// Its promotion does not demote the source, and it takes over neither the region and its links nor the edge nodes.
    #[arg(long, conflicts_with = "verify")]
    data_only: bool,
    /// Copy a source that has authentication into a destination that has none
    #[arg(long, env = "QUORATE_INSECURE", value_name = "BOOL", num_args = 0..=1, default_missing_value = "true", hide_env_values = true)]
    insecure: Option<bool>,
    /// With --once, announce the standby, so that its promotion demotes the source, and it takes over the links and edge nodes [default: only if
    /// the source is demoted, or knows the standby already]
    #[arg(long, requires = "once", conflicts_with = "data_only")]
    announce: bool,
    /// Write nothing, and list every difference in keys, revisions, leases and mirrored documents, such as policies
    #[arg(long, conflicts_with_all = ["once", "metrics_listen"])]
    verify: bool,
    /// With --verify, do not compare revisions and versions, which an etcd destination assigns itself
    #[arg(long, requires = "verify")]
    ignore_revisions: bool,
    /// Serve the mirror's lag at /metrics on this address
    #[arg(long, value_name = "HOST:PORT")]
    metrics_listen: Option<String>,
    /// Timeout for each request, in seconds or with a unit
    #[arg(long, env = "QUORATE_REQUEST_TIMEOUT", value_name = "DURATION", default_value = "10", value_parser = seconds)]
    request_timeout: Duration,
    #[command(flatten)]
    output: Output,
    #[command(flatten)]
    source: SourceFlags,
    #[command(flatten)]
    destination: DestinationFlags,
}

/// The mirror's settings, and the state that it keeps across sessions.
struct Mirror {
    /// Tells this process from other mirrors of the same clusters.
    id: u64,
    once: bool,
    discards_writes: bool,
    is_data_only: bool,
    is_insecure: bool,
    /// Whether a working primary is told of a new standby. A single run often makes a clone.
    announces: bool,
    /// The source's endpoints, for people.
    source: String,
    lag: Arc<Lag>,
    /// Set once this process has checked the destination and taken it over.
    is_attached: Cell<bool>,
    /// The revision of an etcd destination's position key when this process last saw it.
    position_key_revision: Cell<i64>,
    handover_warning: Cell<String>,
}

pub(super) async fn run(arguments: MirrorArguments) -> Ending {
    let source = arguments.source.side(arguments.request_timeout)?;
    let destination = arguments.destination.side(arguments.request_timeout)?;
    let printer = Printer::new(arguments.output);
    if arguments.verify {
        let verify = async {
            let (source, destination) = connect(&source, &destination).await?;
            verify::run(&source, destination, arguments.ignore_revisions, &printer).await
        };
        return Box::pin(verify).await.map_err(Stop::into_failure);
    }
    let mirror = Mirror {
        id: fastrand::u64(1..),
        once: arguments.once,
        discards_writes: arguments.discard_writes,
        is_data_only: arguments.data_only,
        is_insecure: arguments.insecure.unwrap_or_default(),
        announces: arguments.announce || !arguments.once,
        handover_warning: Cell::default(),
        source: source.description() + if arguments.data_only { DATA_ONLY } else { "" },
        lag: Arc::default(),
        is_attached: Cell::new(false),
        position_key_revision: Cell::new(0),
    };
    if let Some(address) = &arguments.metrics_listen {
        mirror.lag.serve(address).await?;
    }
    let mut signals = Signals::catch()?;
    let work = Box::pin(mirror.run(&source, &destination));
    tokio::select! {
        done = progress::during(|| mirror.lag.describe(), work) => done?,
        _ = signals.next() => if mirror.once {
            return Err(failed("interrupted before the destination had caught up; run it again to continue"));
        },
    }
    if let Some(revision) = mirror.lag.position() {
        let text = format!("mirrored up to revision {revision}");
        printer.step(&[&text], &json!({ "revision": revision }))?;
    }
    Ok(0.into())
}

async fn connect(source: &Side, destination: &Side) -> Result<(Cluster, Cluster), Stop> {
    let (source, destination) = (source.connect().await?, destination.connect().await?);
    if source.id == destination.id {
        return Err(Stop::refused(format!(
            "--from and --to are the same cluster, {:x}; if they are not, bootstrap the destination with another \
             --initial-cluster-token",
            source.id
        )));
    }
    Ok((source, destination))
}

impl Mirror {
    /// Runs sessions until one completes `--once`, or fails for good.
    async fn run(&self, source: &Side, destination: &Side) -> Result<(), Failure> {
        let (mut backoff, mut reported) = (Backoff::up_to(MAX_PAUSE), String::new());
        let mut progressed = Instant::now();
        loop {
            let writes = self.lag.writes();
            let stop = match Box::pin(self.session(source, destination)).await {
                Ok(()) => return Ok(()),
                Err(Stop::Fatal(failure)) => return Err(failure),
                Err(stop) => stop,
            };
            if self.lag.writes() > writes {
                progressed = Instant::now();
            }
            let is_hopeless = match stop {
                Stop::Unreachable(_) if !self.is_attached.get() => true,
                _ => progressed.elapsed() > ONCE_RETRY_TIMEOUT,
            };
            if self.once && is_hopeless {
                return Err(stop.into_failure());
            }
            let why = stop.to_string();
            if why != reported || self.lag.writes() > writes {
                warn(format_args!("{why}; retrying"));
            }
            self.lag.set_activity(Some(format!("retrying: {why}")));
            reported = why;
            backoff.wait().await;
        }
    }

    async fn session(&self, from: &Side, to: &Side) -> Result<(), Stop> {
        let (source, mut destination) = connect(from, to).await?;
        let status = destination.probe_standby().await?;
        if !self.is_insecure
            && source.has_authentication().await?
            && !destination.has_authentication().await?
        {
            return Err(Stop::refused(
                "the source needs a login, but the destination would serve its keys to anybody; enable authentication \
                 there first. To accept the risk, pass --insecure (QUORATE_INSECURE=true)",
            ));
        }
        let work = async {
            match status {
                Some(status) => {
                    Box::pin(to_standby::run(self, &source, &destination, status)).await
                }
                None => Box::pin(to_etcd::run(self, &source, &destination)).await,
            }
        };
        let learn = repeat(async || {
            from.learn_members(&source).await;
            to.learn_members(&destination).await;
            Ok(())
        });
        tokio::select! {
            ended = work => ended,
            stop = Box::pin(learn) => Err(stop),
        }
    }

    /// Reads the source's revision, which must not be below one that the destination has.
    async fn source_revision(&self, source: &Cluster, position: i64) -> Result<i64, Stop> {
        let asked = Instant::now();
        let revision = source.revision().await?;
        if revision < position {
            return Err(Stop::diverged(format!(
                "the destination has revision {position}, but the source only {revision}"
            )));
        }
        self.lag.observe(asked, revision);
        Ok(revision)
    }
}

/// Such as `no keys`, `1 key` or `2 keys`.
fn counted(count: usize, noun: &str) -> String {
    match count {
        0 => format!("no {noun}s"),
        1 => format!("1 {noun}"),
        _ => format!("{count} {noun}s"),
    }
}

fn announce_copy(revision: i64, changed: usize, deleted: usize) {
    let (changed, deleted) = (counted(changed, "key"), counted(deleted, "key"));
    warn(format_args!(
        "copying the source at revision {revision}: {changed} to write, {deleted} to delete"
    ));
}

/// Repeats background work about once a second, or less often if it takes long. Returns only its failure.
async fn repeat(mut work: impl AsyncFnMut() -> Result<(), Stop>) -> Stop {
    loop {
        let start = Instant::now();
        if let Err(stop) = work().await {
            return stop;
        }
        let pause = start.elapsed() * 4;
        tokio::time::sleep(pause.clamp(Duration::from_secs(1), MAX_REPEAT_PAUSE)).await;
    }
}

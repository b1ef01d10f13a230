//! Reads the reports of the leaders, and waits for their expiring copies.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate::kv::{KeyValue, RangeOptions};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_cli::{Context, failure};
use tokio::time::{Instant, sleep_until};

use crate::bridge::prefix;
use crate::bridge::report::{Finding, Kind, Report};

/// The registry's title until a leader has published a report.
pub(super) const UNKNOWN: &str = "the old registry";
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// The status of one bridge.
pub(super) struct Status {
    pub(super) processes: usize,
    pub(super) report: Report,
    /// Whether only copies that began to expire during this command can be unsafe.
    pub(super) was_safe: bool,
    /// The leader's token. Each leader counts its own rounds.
    term: i64,
}

/// Waits if only expiring copies are unsafe. A problem does not end that wait, because each new leader starts with one.
pub(super) async fn settled(
    context: &Context,
    only: Option<&str>,
    wait: Duration,
) -> Result<BTreeMap<String, Status>, Failure> {
    let deadline = Instant::now() + wait;
    let (mut last_rounds, mut is_waiting) = (BTreeMap::new(), false);
    loop {
        let mut bridges = read(context, only).await;
        for one in bridges.iter_mut().flat_map(BTreeMap::values_mut) {
            let (first, last) = one.report.expiring_rounds.take().unwrap_or((u64::MAX, 0));
            one.was_safe = one.report.is_safe_but_for(&[Kind::Expiring])
                && first > *last_rounds.entry(one.term).or_insert(last);
        }
        let may_become_safe = match &bridges {
            Ok(bridges) => {
                let passing: &[_] = match is_waiting {
                    true => &[Kind::Expiring, Kind::Problem],
                    false => &[Kind::Expiring],
                };
                let reports = || bridges.values().map(|one| &one.report);
                reports().any(|one| !one.safe) && reports().all(|one| one.is_safe_but_for(passing))
            }
            Err(failure) => is_waiting && !matches!(failure.exit(), Exit::NotFound),
        };
        if !may_become_safe || Instant::now() >= deadline {
            return bridges;
        }
        if !is_waiting {
            warn(format_args!(
                "waiting for up to {wait:?} (--wait) until the removed copies have expired in r-nacos"
            ));
            is_waiting = true;
        }
        sleep_until(deadline.min(Instant::now() + POLL_INTERVAL)).await;
    }
}

/// Reads the status of each running bridge, by name.
async fn read(context: &Context, only: Option<&str>) -> Result<BTreeMap<String, Status>, Failure> {
    let prefix = prefix(context, "leaders");
    let keys = Box::pin(context.client.range(RangeOptions::prefix(prefix.clone()))).await;
    let keys = keys.map_err(|error| failure(&error))?.kvs;
    let mut running = BTreeMap::<&str, Vec<&KeyValue>>::new();
    for key in &keys {
        let rest = str::from_utf8(&key.key[prefix.len()..]).unwrap_or_default();
        let name = rest.split('/').next().unwrap_or_default();
        running.entry(name).or_default().push(key);
    }
    let selected = (running.iter()).filter(|(name, _)| only.is_none_or(|only| only == **name));
    let bridges = BTreeMap::from_iter(selected.map(|(name, keys)| ((*name).into(), status(keys))));
    if !bridges.is_empty() {
        return Ok(bridges);
    }
    let which = only.map_or_else(String::new, |name| format!(" {name}"));
    let advice = match running.keys().next() {
        Some(_) => "leave out the name to see those that are",
        None => "start one with 'quorate bridge run'",
    };
    let why = format!(
        "no bridge{which} is running in the namespace {} (not_found); {advice}",
        context.connection.namespace
    );
    Err(Failure::new(Exit::NotFound, why))
}

fn status(processes: &[&KeyValue]) -> Status {
    let leader = processes.iter().min_by_key(|key| key.create_revision);
    let report = leader.and_then(|key| serde_json::from_slice(&key.value).ok());
    Status {
        processes: processes.len(),
        report: report.unwrap_or_else(|| {
            let starting = Finding::problem("the leader has not compared the registries yet");
            Report::new(UNKNOWN, [0, 0], vec![starting])
        }),
        was_safe: false,
        term: leader.map_or(0, |key| key.create_revision),
    }
}

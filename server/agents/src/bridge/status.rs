//! `quorate bridge status`: prints the reports of the leaders.

use std::collections::BTreeMap;
use std::mem::replace;
use std::time::Duration;

use quorate::kv::{KeyValue, RangeOptions};
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::printable::printable;
use quorate_server_cli::output::Format;
use quorate_server_cli::{Context, Ending, failure};
use serde_json::json;
use tokio::time::{Instant, sleep_until};

use super::prefix;
use super::report::{Finding, Kind, Report};

const MAX_LINE: usize = 1024;
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Of one bridge.
struct Status {
    processes: usize,
    /// The leader's token. Each leader counts its own rounds.
    term: i64,
    report: Report,
}

pub(super) async fn run(context: &Context, only: Option<&str>, wait: Duration) -> Ending {
    let bridges = Box::pin(await_expiry(context, only, wait)).await?;
    let (mut lines, mut objects, mut is_safe) = (Vec::new(), Vec::new(), true);
    for (name, status) in bridges {
        is_safe &= status.report.safe;
        lines.extend(describe(&name, status.processes, &status.report));
        let mut object = json!(status.report);
        (object["name"], object["processes"]) = (name.into(), status.processes.into());
        objects.push(object);
    }
    if context.printer.format() == Format::Json {
        context.printer.json(&objects.into())?;
    } else {
        let lines = Vec::from_iter(lines.iter().map(|line| printable(line, MAX_LINE)));
        context
            .printer
            .raw(lines.join("\n").trim_end().as_bytes())?;
    }
    Ok(if is_safe { 0 } else { Exit::Unhealthy as u8 }.into())
}

/// Waits while only expiring copies are unsafe. Those that a bridge removes after the first reading do not count, or
/// a fleet whose instances keep changing would never be safe.
async fn await_expiry(
    context: &Context,
    only: Option<&str>,
    wait: Duration,
) -> Result<BTreeMap<String, Status>, Failure> {
    let (deadline, mut last_rounds, mut has_warned) =
        (Instant::now() + wait, BTreeMap::new(), false);
    loop {
        let mut bridges = read(context, only).await?;
        for Status { term, report, .. } in bridges.values_mut() {
            if let Some((first, last)) = report.expiring_rounds.take() {
                let awaited = *last_rounds.entry(*term).or_insert(last);
                report.safe = first > awaited && report.is_safe_after_expiry();
            } else {
                last_rounds.entry(*term).or_insert(0);
            }
        }
        let reports = || bridges.values().map(|one| &one.report);
        let is_decided =
            reports().all(|one| one.safe) || !reports().all(Report::is_safe_after_expiry);
        if is_decided || Instant::now() >= deadline {
            return Ok(bridges);
        }
        if !replace(&mut has_warned, true) {
            warn(
                "waiting for the removed copies to expire in r-nacos, up to 35 s with its default timeouts; --wait 0 shows them at once",
            );
        }
        sleep_until(deadline.min(Instant::now() + POLL_INTERVAL)).await;
    }
}

/// By name.
async fn read(context: &Context, only: Option<&str>) -> Result<BTreeMap<String, Status>, Failure> {
    let prefix = prefix(context, "leaders");
    let keys = Box::pin(context.client.range(RangeOptions::prefix(prefix.clone()))).await;
    let keys = keys.map_err(|error| failure(&error))?.kvs;
    let mut bridges = BTreeMap::<&str, Vec<&KeyValue>>::new();
    for key in &keys {
        let rest = str::from_utf8(&key.key[prefix.len()..]).unwrap_or_default();
        let name = rest.split('/').next().unwrap_or_default();
        if only.is_none_or(|only| only == name) {
            bridges.entry(name).or_default().push(key);
        }
    }
    if bridges.is_empty() {
        let which = only.map_or_else(String::new, |name| format!(" {name}"));
        let why = format!(
            "no bridge{which} is running in the namespace {} (not_found); start one with 'quorate bridge run'",
            context.connection.namespace
        );
        return Err(Failure::new(Exit::NotFound, why));
    }
    let status = |processes: &[&KeyValue]| {
        let leader = processes.iter().min_by_key(|key| key.create_revision);
        let report = leader.and_then(|key| serde_json::from_slice(&key.value).ok());
        Status {
            processes: processes.len(),
            term: leader.map_or(0, |key| key.create_revision),
            report: report.unwrap_or_else(|| {
                let starting = Finding::problem("the leader has not compared the registries yet");
                Report::new("the old registry", [0, 0], vec![starting])
            }),
        }
    };
    let bridges = bridges.iter();
    Ok(bridges
        .map(|(name, keys)| ((*name).to_owned(), status(keys)))
        .collect())
}

fn describe(name: &str, processes: usize, report: &Report) -> Vec<String> {
    let (old, here, there) = (
        &report.registry,
        report.copies_in_quorate,
        report.copies_in_old,
    );
    let mut lines = vec![format!(
        "Bridge {name}: processes {processes}, copies in Quorate {here}, copies in {old} {there}"
    )];
    for (&kind, &count) in &report.counts {
        let heading = match kind {
            Kind::Problem => "Problems".to_owned(),
            Kind::OnlyInOld => format!("Registered only in {old}"),
            Kind::Subscriber => format!("Subscribed in {old}"),
            Kind::ConfigConflict => "Configurations in conflict".to_owned(),
            Kind::ConfigNotCopied => "Configurations that cannot be copied".to_owned(),
            Kind::Expiring if report.safe => {
                "Copies that began to expire during this command".to_owned()
            }
            Kind::Expiring => "Expiring copies, which may be programs".to_owned(),
            Kind::Unchecked => "Not checked".to_owned(),
            Kind::InBoth => "Registered in both".to_owned(),
            Kind::DiffersInQuorate => "Differences in Quorate".to_owned(),
            Kind::DiffersInOld => format!("Differences in {old}"),
            Kind::ConfigEdited => "Configurations edited in Quorate".to_owned(),
            Kind::ConfigDeleted => format!("Configurations deleted in {old}"),
        };
        lines.push(format!("{heading} ({count}):"));
        let shown = Vec::from_iter(report.findings.iter().filter(|one| one.kind == kind));
        for one in &shown {
            let fields = [&*one.name, &one.address, &one.detail].into_iter();
            let fields = Vec::from_iter(fields.filter(|field| !field.is_empty()));
            lines.push(format!("  {}", fields.join("  ")));
        }
        if count > shown.len() {
            lines.push(format!("  and {} more", count - shown.len()));
        }
    }
    lines.push(match report.safe {
        true => format!("It is safe to turn off {old}, apart from what is not checked."),
        false => format!("It is not safe to turn off {old}."),
    });
    lines.push(String::new());
    lines
}

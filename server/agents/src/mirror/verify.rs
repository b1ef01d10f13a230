//! `quorate mirror --verify`: lists every difference between the source and the destination, and writes nothing.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::process::ExitCode;
use std::time::Duration;

use quorate_proto::mvccpb::KeyValue;
use quorate_proto::v1::{DecisionsResponse, Override};
use quorate_server_base::failure::Exit;
use quorate_server_base::readable::lease_id;
use quorate_server_catalog::catalog::{effect_text, target_text};
use quorate_server_cli::output::{Format, Printer, bytes};
use quorate_server_cli::progress;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::cluster::Cluster;
use super::keys::Scan;
use super::stop::Stop;
use super::to_etcd::{POSITION_KEY, Position};
use super::{counted, policies, registry};

/// How long a running mirror may take to make progress, or to mirror a lease.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// One difference. Values may be secret, so only their sizes are shown.
#[derive(Serialize)]
struct Difference {
    /// `key`, `lease`, `override`, `instance` or `cluster`.
    kind: &'static str,
    name: Value,
    /// `missing` from the destination, `extra` in it, or the field that differs.
    difference: &'static str,
    source: Value,
    destination: Value,
}

impl Difference {
    fn new(
        kind: &'static str,
        name: Value,
        difference: &'static str,
        [source, destination]: [Value; 2],
    ) -> Self {
        Self {
            kind,
            name,
            difference,
            source,
            destination,
        }
    }

    /// Something that only one side has.
    fn lone(kind: &'static str, name: Value, is_in_source: bool) -> Self {
        let difference = if is_in_source { "missing" } else { "extra" };
        Self::new(kind, name, difference, [Value::Null, Value::Null])
    }

    fn identity(&self) -> String {
        format!("{} {} {}", self.kind, self.name, self.difference)
    }

    fn text(&self) -> String {
        match self.difference {
            "missing" => "missing from the destination".to_owned(),
            "extra" => "only in the destination".to_owned(),
            field if self.source.is_null() => format!("{field} differs"),
            field => {
                let [source, destination] = [&self.source, &self.destination].map(plain);
                format!("{field} differs: {source} in the source, {destination} in the destination")
            }
        }
    }
}

fn plain(value: &Value) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

/// Prints each difference as a line, or collects them for one JSON document.
struct Report<'a> {
    printer: &'a Printer,
    count: usize,
    collected: Vec<Difference>,
}

impl Report<'_> {
    fn add(&mut self, one: Difference) -> Result<(), Stop> {
        self.count += 1;
        match self.printer.format() {
            Format::Json => self.collected.push(one),
            Format::Table => {
                (self.printer).step(&[one.kind, &plain(&one.name), &one.text()], &Value::Null)?
            }
        }
        Ok(())
    }
}

pub(super) async fn run(
    source: &Cluster,
    mut destination: Cluster,
    ignore_revisions: bool,
    printer: &Printer,
) -> Result<ExitCode, Stop> {
    let is_quorate = destination.probe_standby().await?.is_some();
    let destination = &destination;
    let mut report = Report {
        printer,
        count: 0,
        collected: Vec::new(),
    };
    let ([revision, destination_revision], is_followed) = revisions(source, destination).await?;
    let keys = Cell::new(0_usize);
    let compare = async {
        let mut theirs = Scan::new(source, revision, true);
        let mut ours = Scan::new(destination, destination_revision, true);
        while let Some((key, theirs, ours)) = theirs.next_with(&mut ours).await? {
            if !is_quorate && key == POSITION_KEY {
                continue;
            }
            keys.set(keys.get() + usize::from(theirs.is_some()));
            let (Some(theirs), Some(ours)) = (&theirs, &ours) else {
                report.add(Difference::lone("key", bytes(&key), theirs.is_some()))?;
                continue;
            };
            for (field, values) in fields(theirs, ours, ignore_revisions) {
                report.add(Difference::new("key", bytes(&key), field, values))?;
            }
        }
        Ok::<_, Stop>(())
    };
    progress::during(
        || format!("compared {} keys", keys.get()),
        Box::pin(compare),
    )
    .await?;
    if revision != destination_revision && !ignore_revisions {
        let values = [revision.into(), destination_revision.into()];
        let name = format!("{:x}", destination.id).into();
        report.add(Difference::new("cluster", name, "revision", values))?;
    }
    // Leases and the registry have no history, so a difference counts only if a mirror does not remove it soon.
    let (leases, mut lasting) = Box::pin(unversioned(source, destination)).await?;
    let deadline = Instant::now() + SETTLE_TIMEOUT;
    while is_followed && !lasting.is_empty() && Instant::now() < deadline {
        tokio::time::sleep(POLL_INTERVAL * 5).await;
        let (_, again) = Box::pin(unversioned(source, destination)).await?;
        let again: BTreeSet<_> = again.iter().map(Difference::identity).collect();
        lasting.retain(|one| again.contains(&one.identity()));
    }
    lasting.into_iter().try_for_each(|one| report.add(one))?;
    let (count, keys) = (report.count, keys.get());
    let text = format!(
        "{} at revision {revision}: compared {} and {}",
        counted(count, "difference"),
        counted(keys, "key"),
        counted(leases, "lease")
    );
    let result = json!({
        "equal": count == 0,
        "revision": revision,
        "destination_revision": destination_revision,
        "keys": keys,
        "leases": leases,
        "differences": report.collected,
    });
    printer.step(&[&text], &result)?;
    Ok(ExitCode::from(if count == 0 {
        0
    } else {
        Exit::Failed as u8
    }))
}

/// The revisions of the source and the destination to compare, and whether a mirror may be writing to the latter.
///
/// It waits for as long as a mirror makes progress toward the source's current revision.
async fn revisions(source: &Cluster, destination: &Cluster) -> Result<([i64; 2], bool), Stop> {
    let target = source.revision().await?;
    let (mut last, mut deadline) = (0, Instant::now());
    loop {
        let (revision, position) = match destination.standby_status().await? {
            Some(status) => {
                let revision = status.header.unwrap_or_default().revision;
                let state = status.state.filter(|state| state.mirror != 0);
                (
                    revision,
                    state.map(|state| {
                        if state.copying_revision == 0 {
                            revision
                        } else {
                            0
                        }
                    }),
                )
            }
            None => {
                let (revision, position) = Position::read(destination).await?;
                (revision, position.map(|position| position.revision))
            }
        };
        if revision != last {
            (last, deadline) = (revision, Instant::now() + SETTLE_TIMEOUT);
        }
        match position {
            Some(position) if position >= target => {
                return Ok(([position.min(source.revision().await?), revision], true));
            }
            Some(_) if Instant::now() < deadline => tokio::time::sleep(POLL_INTERVAL).await,
            _ => return Ok(([target, revision], false)),
        }
    }
}

/// The fields in which two records of a key differ.
fn fields(a: &KeyValue, b: &KeyValue, ignore_revisions: bool) -> Vec<(&'static str, [Value; 2])> {
    let mut all = Vec::new();
    if a.value != b.value {
        all.push((
            "value",
            [a, b].map(|kv| format!("{} bytes", kv.value.len()).into()),
        ));
    }
    if a.lease != b.lease {
        all.push(("lease", [a, b].map(|kv| lease_id(kv.lease).into())));
    }
    let numbers = [
        ("create_revision", a.create_revision, b.create_revision),
        ("mod_revision", a.mod_revision, b.mod_revision),
        ("version", a.version, b.version),
    ];
    let numbers = numbers
        .into_iter()
        .filter(|(_, a, b)| a != b && !ignore_revisions);
    all.extend(numbers.map(|(field, a, b)| (field, [a.into(), b.into()])));
    all
}

/// The number of the source's leases, and the differences in leases, overrides, persistent instances and policies.
async fn unversioned(
    source: &Cluster,
    destination: &Cluster,
) -> Result<(usize, Vec<Difference>), Stop> {
    let mut all = Vec::new();
    let (theirs, ours) = (ttls(source).await?, ttls(destination).await?);
    compare("lease", &theirs, &ours, &mut all, |a, b| {
        ("ttl", [(*a).into(), (*b).into()])
    });
    if let Some(wanted) = source.registry().await? {
        let present = destination.registry().await?.unwrap_or_default();
        let changed = || ("definition", [Value::Null, Value::Null]);
        compare(
            "override",
            &overrides(&wanted),
            &overrides(&present),
            &mut all,
            |_, _| changed(),
        );
        let [wanted, present] = [&wanted, &present].map(registry::instances);
        compare("instance", &wanted, &present, &mut all, |_, _| changed());
        let sides = [
            source.policies(true).await?,
            destination.policies(true).await?,
        ];
        let [wanted, present] = sides.map(|mut all| {
            all.retain(policies::is_live);
            policies::by_name(all)
        });
        compare("policy", &wanted, &present, &mut all, |_, _| changed());
    }
    Ok((theirs.len(), all))
}

async fn ttls(cluster: &Cluster) -> Result<BTreeMap<String, i64>, Stop> {
    let ids = cluster.lease_ids().await?.into_iter().collect();
    let leases = cluster.lease_ttls(ids).await?.into_iter();
    let live = leases.filter(|lease| lease.ttl_seconds > 0);
    Ok(live
        .map(|lease| (lease_id(lease.id), lease.ttl_seconds))
        .collect())
}

fn overrides(registry: &DecisionsResponse) -> BTreeMap<String, &Override> {
    let name = |one: &Override| {
        let target = target_text(&one.target.clone().unwrap_or_default());
        format!("{}: {target}", effect_text(one.effect))
    };
    registry
        .overrides
        .iter()
        .map(|one| (name(one), one))
        .collect()
}

fn compare<T: PartialEq>(
    kind: &'static str,
    source: &BTreeMap<String, T>,
    destination: &BTreeMap<String, T>,
    all: &mut Vec<Difference>,
    describe: impl Fn(&T, &T) -> (&'static str, [Value; 2]),
) {
    for name in source
        .keys()
        .chain(destination.keys())
        .collect::<BTreeSet<_>>()
    {
        match (source.get(name), destination.get(name)) {
            (Some(a), Some(b)) if a == b => {}
            (Some(a), Some(b)) => {
                let (field, values) = describe(a, b);
                all.push(Difference::new(kind, name.as_str().into(), field, values));
            }
            (theirs, _) => all.push(Difference::lone(
                kind,
                name.as_str().into(),
                theirs.is_some(),
            )),
        }
    }
}

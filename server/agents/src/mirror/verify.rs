//! `quorate mirror --verify`: lists every difference between the source and the destination, and writes nothing.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::process::ExitCode;
use std::time::Duration;

use prost::Message;
use quorate_proto::mvccpb::{ConsulAttributes, KeyValue};
use quorate_proto::v1::Override;
use quorate_server_base::failure::Exit;
use quorate_server_base::readable::lease_id;
use quorate_server_catalog::catalog::{effect_text, target_text};
use quorate_server_cli::output::{Format, Printer, bytes};
use quorate_server_cli::progress;
use quorate_store::kinds::Kind;
use serde::Serialize;
use serde_json::{Value, json};
use tokio::time::Instant;

use super::cluster::Cluster;
use super::documents::Catalogs;
use super::keys::Scan;
use super::stop::Stop;
use super::to_etcd::{POSITION_KEY, Position};
use super::{MAX_REPEAT_PAUSE, counted};

/// A mirror that has written nothing for so long does not run.
const IDLE_TIMEOUT: Duration = MAX_REPEAT_PAUSE.saturating_add(Duration::from_secs(2));
/// How long a running mirror may take to copy a lease or a document, on a busy machine.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// One difference. Values may be secret, so only their sizes are shown.
#[derive(Serialize)]
struct Difference {
    /// `key`, `lease`, `cluster`, or the noun of a kind of document.
    kind: &'static str,
    name: Value,
    /// `missing` from the destination, `extra` in it, or the field that differs.
    difference: &'static str,
    source: Value,
    destination: Value,
    /// Hashes of what the source and the destination have, for what has no revisions.
    #[serde(skip)]
    contents: [u64; 2],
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
            contents: [0; 2],
        }
    }

    /// Something that only one side has.
    fn lone(kind: &'static str, name: Value, is_in_source: bool) -> Self {
        let difference = if is_in_source { "missing" } else { "extra" };
        Self::new(kind, name, difference, [Value::Null, Value::Null])
    }

    fn identity(&self) -> String {
        format!("{} {}", self.kind, self.name)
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
    let (leases, lasting) = Box::pin(lasting(source, destination, is_followed)).await?;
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

/// How far a mirror has got in the destination. It changes about once a second while one writes to a standby.
#[derive(Clone, Copy, Default, PartialEq)]
struct Progress {
    revision: i64,
    /// The source's revision that the destination has completely; `None` if no mirror may write to it.
    position: Option<i64>,
    synced_at_ms: u64,
}

impl Progress {
    async fn of(destination: &Cluster) -> Result<Self, Stop> {
        let Some(status) = destination.standby_status().await? else {
            let (revision, position) = Position::read(destination).await?;
            return Ok(Self {
                revision,
                position: position.map(|position| position.revision),
                synced_at_ms: 0,
            });
        };
        let revision = status.header.unwrap_or_default().revision;
        let state = status.state.unwrap_or_default();
        let position = if state.copying_revision == 0 {
            revision
        } else {
            0
        };
        Ok(Self {
            revision,
            position: (state.mirror != 0).then_some(position),
            synced_at_ms: state.synced_at_ms,
        })
    }
}

/// The revisions of the source and the destination to compare, and whether a mirror may be writing to the latter.
///
/// It waits for as long as a mirror makes progress toward the source's current revision.
async fn revisions(source: &Cluster, destination: &Cluster) -> Result<([i64; 2], bool), Stop> {
    let target = source.revision().await?;
    let (mut last, mut moved) = (0, Instant::now());
    loop {
        let Progress {
            revision, position, ..
        } = Progress::of(destination).await?;
        if revision != last {
            (last, moved) = (revision, Instant::now());
        }
        match position {
            Some(position) if position >= target => {
                return Ok(([position.min(source.revision().await?), revision], true));
            }
            Some(_) if moved.elapsed() < IDLE_TIMEOUT => tokio::time::sleep(POLL_INTERVAL).await,
            _ => return Ok(([target, revision], false)),
        }
    }
}

/// The number of the source's leases, and the differences in leases and documents.
///
/// These have no history to compare at one revision, so a difference counts only if a running mirror does not remove it.
async fn lasting(
    source: &Cluster,
    destination: &Cluster,
    is_followed: bool,
) -> Result<(usize, Vec<Difference>), Stop> {
    let mut catalogs = Catalogs::default();
    let (leases, mut lasting) = Box::pin(unversioned(source, destination, &mut catalogs)).await?;
    let (start, mut moved, mut last) = (Instant::now(), Instant::now(), Progress::default());
    while is_followed && !lasting.is_empty() {
        tokio::time::sleep(POLL_INTERVAL * 5).await;
        let progress = Progress::of(destination).await?;
        if std::mem::replace(&mut last, progress) != progress {
            moved = Instant::now();
        }
        // Decided before the last comparison, so that a slow one cannot use up the wait.
        let is_over = moved.elapsed() >= IDLE_TIMEOUT || start.elapsed() >= SETTLE_TIMEOUT;
        let (_, again) = Box::pin(unversioned(source, destination, &mut catalogs)).await?;
        let again = BTreeMap::from_iter(again.iter().map(|diff| (diff.identity(), diff.contents)));
        // What keeps changing in the source is never equal. It is mirrored if it changes on both sides.
        lasting.retain(|one| {
            let now = again.get(&one.identity());
            now.is_some_and(|now| now[0] == one.contents[0] || now[1] == one.contents[1])
        });
        if is_over {
            break;
        }
    }
    Ok((leases, lasting))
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
    // Only a standby has them.
    if a.consul != b.consul && !ignore_revisions {
        let attributes = [a, b].map(|kv| kv.consul.as_deref().copied().unwrap_or_default());
        let describe = |one: ConsulAttributes| {
            format!("flags {}, lock index {}", one.flags, one.lock_index).into()
        };
        all.push(("consul", attributes.map(describe)));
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

/// Compares what has no revisions once. Returns the number of the source's leases, and the differences.
async fn unversioned(
    source: &Cluster,
    destination: &Cluster,
    catalogs: &mut Catalogs,
) -> Result<(usize, Vec<Difference>), Stop> {
    let mut all = Vec::new();
    let (theirs, ours) = (ttls(source).await?, ttls(destination).await?);
    compare("lease", [&theirs, &ours], &mut all, |a, b| {
        ("ttl", [(*a).into(), (*b).into()])
    });
    if catalogs.refresh(source, destination).await? {
        let [wanted, present] = catalogs.comparable().map(by_kind);
        let none = BTreeMap::new();
        let mut kinds = BTreeSet::from_iter(wanted.keys().chain(present.keys()));
        // etcd has no documents. Those that direct traffic would be missed after a move there.
        kinds.retain(|kind| {
            destination.is_standby || ["override", "instance", "policy"].contains(kind)
        });
        for kind in kinds {
            let sides = [&wanted, &present].map(|side| side.get(kind).unwrap_or(&none));
            compare(kind, sides, &mut all, |_, _| {
                ("definition", [Value::Null, Value::Null])
            });
        }
    }
    Ok((theirs.len(), all))
}

/// The contents by their kind's noun, and by a name for people, such as `NAMESPACE/SERVICE`.
fn by_kind<'a>(
    documents: Vec<(&String, &'a Vec<u8>)>,
) -> BTreeMap<&'static str, BTreeMap<String, &'a [u8]>> {
    let mut all = BTreeMap::<_, BTreeMap<_, _>>::new();
    for (name, content) in documents {
        // The servers may be newer than this program.
        let (noun, prefix) =
            Kind::of(name).map_or(("document", ""), |kind| (kind.noun, kind.prefix));
        let name = match &name[prefix.len()..] {
            "" => name.clone(),
            // An override's name is only a number.
            _ if noun == "override" => {
                override_name(&Override::decode(&content[..]).unwrap_or_default())
            }
            rest => rest.replace(' ', "/"),
        };
        all.entry(noun).or_default().insert(name, &content[..]);
    }
    all
}

async fn ttls(cluster: &Cluster) -> Result<BTreeMap<String, i64>, Stop> {
    let ids = cluster.lease_ids().await?.into_iter().collect();
    let leases = cluster.lease_ttls(ids).await?.into_iter();
    let live = leases.filter(|lease| lease.ttl_seconds > 0);
    Ok(live
        .map(|lease| (lease_id(lease.id), lease.ttl_seconds))
        .collect())
}

fn override_name(one: &Override) -> String {
    let target = target_text(&one.target.clone().unwrap_or_default());
    format!("{}: {target}", effect_text(one.effect))
}

fn compare<T: PartialEq + Hash>(
    kind: &'static str,
    [source, destination]: [&BTreeMap<String, T>; 2],
    all: &mut Vec<Difference>,
    describe: impl Fn(&T, &T) -> (&'static str, [Value; 2]),
) {
    for name in BTreeSet::from_iter(source.keys().chain(destination.keys())) {
        let sides = [source.get(name), destination.get(name)];
        let difference = match sides {
            [a, b] if a == b => continue,
            [Some(a), Some(b)] => {
                let (field, values) = describe(a, b);
                Difference::new(kind, name.as_str().into(), field, values)
            }
            [theirs, _] => Difference::lone(kind, name.as_str().into(), theirs.is_some()),
        };
        let contents = sides.map(|content| {
            let mut hasher = DefaultHasher::new();
            content.hash(&mut hasher);
            hasher.finish()
        });
        all.push(Difference {
            contents,
            ..difference
        });
    }
}

//! A session whose destination is a Quorate standby, which keeps the source's revisions.

use std::cell::{Cell, RefCell};
use std::collections::BTreeSet;

use futures::stream::{self, StreamExt, TryStreamExt};
use prost::Message;
use quorate_proto::mvccpb::event::EventType;
use quorate_proto::mvccpb::{Event, KeyValue};
use quorate_proto::v1::{
    MirrorAttachRequest, MirrorBatch, MirrorWriteRequest, MirroredRevisions, StandbyStatusResponse,
};
use quorate_server_admin::Admin;
use quorate_server_cli::progress::share;
use quorate_store::MAX_MIRROR_BATCH_BYTES;

use super::cluster::Cluster;
use super::documents::Catalogs;
use super::history::{History, revision_of};
use super::plan::{Comparison, Origin, Plan};
use super::stop::Stop;
use super::{Mirror, announce_copy, handover, keys, repeat};

/// A batch is closed at the first end of a revision after this size.
const BATCH_BYTES: usize = 512 << 10;
/// The size of a request. It is halved down to the minimum while the servers reject it.
const PART_BYTES: usize = 1 << 20;
const MIN_PART_BYTES: usize = 1 << 10;
/// Maximum leases in a batch, chosen to fit the smallest common request size limit.
const LEASES_PER_BATCH: usize = 2_000;
/// Reads of a copy that are in flight together.
const CONCURRENT_READS: usize = 4;

struct Session<'a> {
    mirror: &'a Mirror,
    source: &'a Cluster,
    standby: &'a Cluster,
    /// The standby's revision.
    position: Cell<i64>,
    part_bytes: Cell<usize>,
    /// Held while a batch is sent in parts: the standby keeps the parts of only one.
    sending_parts: tokio::sync::Mutex<()>,
    /// The leases whose TTL was read since the last sweep. A client can grant an id again, with another TTL.
    fresh_leases: RefCell<BTreeSet<i64>>,
}

/// The state that is kept between sweeps.
#[derive(Default)]
struct Swept {
    /// The leases that the standby has with the source's TTL.
    leases: BTreeSet<i64>,
    compacted_revision: i64,
    catalogs: Catalogs,
}

/// Returns only for `--once`, or with a failure.
pub(super) async fn run(
    mirror: &Mirror,
    source: &Cluster,
    standby: &Cluster,
    status: StandbyStatusResponse,
) -> Result<(), Stop> {
    let session = Session {
        mirror,
        source,
        standby,
        position: Cell::new(status.header.unwrap_or_default().revision),
        part_bytes: Cell::new(PART_BYTES),
        sending_parts: tokio::sync::Mutex::default(),
        fresh_leases: RefCell::default(),
    };
    let (target, plan) = Box::pin(session.begin(status)).await?;
    let mut swept = Swept::default();
    tokio::select! {
        caught_up = Box::pin(session.replicate(plan, target)) => caught_up?,
        stop = Box::pin(repeat(async || session.report().await)) => return Err(stop),
        stop = Box::pin(repeat(async || session.sweep(&mut swept).await)), if !mirror.once => return Err(stop),
    }
    Box::pin(session.sweep(&mut swept)).await?;
    session.report().await
}

impl Session<'_> {
    /// Checks the standby and attaches to it. Returns the source's revision, and a plan if a copy comes first.
    async fn begin(&self, status: StandbyStatusResponse) -> Result<(i64, Option<Plan>), Stop> {
        let (mirror, position) = (self.mirror, self.position.get());
        let is_new = status.state.is_none() && position == 1;
        let state = status.state.unwrap_or_default();
        let is_attached = mirror.is_attached.get();
        if !state.is_standby && (is_attached || !is_new) {
            if !is_attached && self.source.standby_state().await?.is_standby {
                return Err(Stop::swapped());
            }
            return Err(Stop::not_standby());
        }
        if is_attached && state.mirror != mirror.id {
            return Err(Stop::replaced());
        }
        if ![0, self.source.id].contains(&state.source_cluster_id) {
            return Err(Stop::other_source(state.source_cluster_id, self.source.id));
        }
        let is_copying = state.copying_revision != 0;
        let newest = position.max(state.copying_revision);
        let mut revision = mirror.source_revision(self.source, newest).await?;
        mirror
            .lag
            .set_activity(Some("comparing the keys".to_owned()));
        let origin = match state.source_cluster_id {
            0 => self.origin().await?,
            _ => Origin::Mirrored,
        };
        let comparison = self.comparison(origin);
        let discards_writes = mirror.discards_writes && origin != Origin::Mirrored && position > 1;
        if origin == Origin::Mirrored {
            comparison.check_recent(revision, is_copying).await?;
        } else if discards_writes {
            comparison.resolve_conflicts(revision).await?;
            revision = mirror.source_revision(self.source, revision).await?;
        }
        let mut plan = None;
        let needs_copy = is_copying || discards_writes || position == 1;
        if needs_copy || !self.source.has_revision(position).await? {
            plan = Some(comparison.plan(revision).await?).filter(|_| revision > position);
        } else if !is_attached {
            comparison.check_equal().await?;
        }
        if !is_attached {
            let request = MirrorAttachRequest {
                has_current_protocol_rules: true,
                has_exact_protocol_rules: true,
                mirror: mirror.id,
                source_cluster_id: self.source.id,
                source: mirror.source.clone(),
            };
            let status = self.standby.call(Admin::mirror_attach, request).await?;
            mirror.is_attached.set(true);
            if status.header.unwrap_or_default().revision != position {
                return Err(Stop::Retry("took over from another mirror".to_owned()));
            }
        }
        Ok((revision, plan))
    }

    /// Finds the origin of a standby that has no source. Fails for an old primary whose last writes would be lost,
    /// unless `--discard-writes` is set.
    async fn origin(&self) -> Result<Origin, Stop> {
        let (state, position) = (self.source.standby_state().await?, self.position.get());
        if state.is_standby || state.source_cluster_id != self.standby.id {
            // A later demotion or promotion of the source has erased what it received from whom.
            if (2..state.watchable_from).contains(&position) && !self.mirror.discards_writes {
                return Err(Stop::refused(
                    "the destination is older than the source's history, and may have writes that the source never \
                     received; save a snapshot of it if you need them, then pass --discard-writes",
                ));
            }
            return Ok(Origin::Unknown);
        }
        let promoted = state.promoted_revision;
        if position > promoted && !self.mirror.discards_writes {
            return Err(Stop::refused(format!(
                "the destination has writes that the source never received, in revisions {} to {position}; save a \
                 snapshot of it if you need them, then pass --discard-writes",
                promoted + 1
            )));
        }
        Ok(Origin::OldPrimary)
    }

    fn comparison(&self, origin: Origin) -> Comparison<'_> {
        Comparison {
            source: self.source,
            standby: self.standby,
            position: self.position.get(),
            origin,
        }
    }

    /// Follows the source, and copies whenever its history is gone. For `--once`, returns at `target`.
    async fn replicate(&self, mut plan: Option<Plan>, target: i64) -> Result<(), Stop> {
        loop {
            let attempt = async {
                if let Some(plan) = plan.take() {
                    self.copy(plan).await?;
                }
                self.follow(target).await
            };
            match Box::pin(attempt).await {
                Err(Stop::Compacted) => {}
                ended => return ended,
            }
            let position = self.position.get();
            let revision = self.mirror.source_revision(self.source, position).await?;
            if revision == position {
                return Err(Stop::Compacted);
            }
            plan = Some(self.comparison(Origin::Mirrored).plan(revision).await?);
        }
    }

    async fn copy(&self, plan: Plan) -> Result<(), Stop> {
        let (revision, total) = (plan.revision, plan.changed.len());
        announce_copy(revision, total, plan.deleted.len());
        let read = |chunk: &[(i64, bytes::Bytes)]| {
            let names = chunk.iter().map(|(_, key)| key.clone()).collect();
            keys::get(self.source, names, revision)
        };
        let reads = stream::iter(plan.changed.chunks(keys::KEYS_PER_GET)).map(read);
        let mut reads = reads.buffered(CONCURRENT_READS);
        let (mut page, mut bytes, mut done) = (Vec::new(), 0, 0);
        while let Some(found) = reads.try_next().await? {
            for kv in found {
                if bytes >= BATCH_BYTES && page.last().map(revision_of) != Some(kv.mod_revision) {
                    self.write_events(std::mem::take(&mut page), revision)
                        .await?;
                    bytes = 0;
                }
                (bytes, done) = (bytes + keys::size(&kv), done + 1);
                page.push(event(EventType::Put, kv));
            }
            let progress = share(done as u64, total as u64, &format!("{total} keys"));
            (self.mirror.lag).set_activity(Some(format!("copying: {progress}")));
        }
        if done != total {
            return Err(Stop::Retry(
                "the source's keys at one revision have changed".to_owned(),
            ));
        }
        page.extend(plan.deleted.into_iter().map(|key| {
            let kv = KeyValue {
                key,
                mod_revision: revision,
                ..KeyValue::default()
            };
            event(EventType::Delete, kv)
        }));
        while self.position.get() < revision {
            self.write_events(std::mem::take(&mut page), revision)
                .await?;
        }
        Ok(())
    }

    async fn follow(&self, target: i64) -> Result<(), Stop> {
        let lag = &self.mirror.lag;
        let mut history = History::after(self.source, lag, self.position.get()).await?;
        loop {
            lag.reach(self.position.get());
            if self.mirror.once && self.position.get() >= target {
                return Ok(());
            }
            let size = |events: &[Event]| {
                events
                    .iter()
                    .flat_map(|event| &event.kv)
                    .map(keys::size)
                    .sum::<usize>()
            };
            let (_, mut events) = history.next().await?;
            let mut bytes = size(&events);
            while bytes < BATCH_BYTES
                && let Some((_, more)) = history.next_ready()?
            {
                bytes += size(&more);
                events.extend(more);
            }
            self.write_events(events, 0).await?;
        }
    }

    /// Writes whole revisions of the history, or of a copy of the revision `copy_of`, with their leases.
    async fn write_events(&self, events: Vec<Event>, copy_of: i64) -> Result<(), Stop> {
        let used = events.iter().flat_map(|event| &event.kv).map(|kv| kv.lease);
        let unknown = used.filter(|&id| id != 0 && self.fresh_leases.borrow_mut().insert(id));
        let leases = self.source.lease_ttls(unknown.collect()).await?;
        let reached = events.last().map_or(copy_of, revision_of);
        let revisions = Some(MirroredRevisions {
            after: self.position.get(),
            events,
            copy_of,
        });
        self.write(MirrorBatch {
            leases,
            revisions,
            ..MirrorBatch::default()
        })
        .await?;
        self.position.set(reached);
        self.mirror.lag.count_write();
        Ok(())
    }

    async fn write(&self, batch: MirrorBatch) -> Result<(), Stop> {
        let data = batch.encode_to_vec();
        if data.len() > MAX_MIRROR_BATCH_BYTES {
            return Err(Stop::refused(format!(
                "one revision of the source has more than {} MiB of changes; start the destination again from a \
                 snapshot of the source",
                MAX_MIRROR_BATCH_BYTES >> 20
            )));
        }
        loop {
            let size = self.part_bytes.get();
            match self.write_parts(&data, size).await {
                Err(Stop::TooLarge(_)) if size > MIN_PART_BYTES => self.part_bytes.set(size / 2),
                written => return written,
            }
        }
    }

    async fn write_parts(&self, data: &[u8], size: usize) -> Result<(), Stop> {
        let _turn = match data.len() > size {
            true => Some(self.sending_parts.lock().await),
            false => None,
        };
        let (batch, count) = (fastrand::u64(..), data.len().div_ceil(size));
        for (part, data) in (0..).zip(data.chunks(size)) {
            let request = MirrorWriteRequest {
                mirror: self.mirror.id,
                data: data.to_vec(),
                batch,
                part,
                more: part as usize + 1 < count,
            };
            self.standby.call(Admin::mirror_write, request).await?;
        }
        Ok(())
    }

    /// Stores the lag in the standby, where it keeps growing if this process ends.
    async fn report(&self) -> Result<(), Stop> {
        let position = self.position.get();
        self.mirror.source_revision(self.source, position).await?;
        let report = Some(self.mirror.lag.report());
        self.write(MirrorBatch {
            report,
            ..MirrorBatch::default()
        })
        .await
    }

    /// Mirrors what a watch does not show: grants and ends of leases, compactions, and the catalog's documents.
    async fn sweep(&self, swept: &mut Swept) -> Result<(), Stop> {
        self.fresh_leases.borrow_mut().clear();
        // The standby first: a lease that it has and the source lacks later has ended.
        let present = self.standby.lease_ids().await?;
        let wanted = self.source.lease_ids().await?;
        swept
            .leases
            .retain(|id| wanted.contains(id) && present.contains(id));
        let unknown: Vec<_> = wanted.difference(&swept.leases).copied().collect();
        for ids in unknown.chunks(LEASES_PER_BATCH) {
            let mut leases = self.source.lease_ttls(ids.to_vec()).await?;
            leases.retain(|lease| lease.ttl_seconds > 0);
            swept.leases.extend(leases.iter().map(|lease| lease.id));
            self.write(MirrorBatch {
                leases,
                ..MirrorBatch::default()
            })
            .await?;
        }
        let ended: Vec<_> = present.difference(&wanted).copied().collect();
        for ids in ended.chunks(LEASES_PER_BATCH) {
            self.write(MirrorBatch {
                ended_leases: ids.to_vec(),
                ..MirrorBatch::default()
            })
            .await?;
        }
        let known = swept.compacted_revision.max(1);
        let compacted_revision = self.source.oldest_revision(known).await?;
        if compacted_revision > known && compacted_revision <= self.position.get() {
            self.write(MirrorBatch {
                compacted_revision,
                ..MirrorBatch::default()
            })
            .await?;
            swept.compacted_revision = compacted_revision;
        }
        if !swept.catalogs.refresh(self.source, self.standby).await? {
            return Ok(());
        }
        for documents in swept.catalogs.changes() {
            self.write(MirrorBatch {
                documents,
                ..MirrorBatch::default()
            })
            .await?;
        }
        Box::pin(handover::carry(self.mirror, self.source, self.standby)).await
    }
}

fn event(kind: EventType, kv: KeyValue) -> Event {
    Event {
        r#type: kind.into(),
        kv: Some(kv),
        prev_kv: None,
    }
}

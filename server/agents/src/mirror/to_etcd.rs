//! A session whose destination has only etcd's API.
//!
//! Each revision of the source becomes one transaction, which also writes the position to a key, on the condition that
//! no other mirror has. So revisions stay equal if the destination began as an exact copy. etcd expires leases while
//! no mirror renews them, so every session begins with a comparison, and copies the keys that are missing.

use std::cell::Cell;
use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use quorate_proto::etcdserverpb::compare::{CompareTarget, TargetUnion};
use quorate_proto::etcdserverpb::request_op::Request;
use quorate_proto::etcdserverpb::{
    Compare, DeleteRangeRequest, PutRequest, RangeRequest, RequestOp, TxnRequest,
};
use quorate_proto::mvccpb::KeyValue;
use quorate_proto::mvccpb::event::EventType;
use quorate_server_admin::Admin;
use quorate_server_base::failure::warn;
use quorate_server_cli::progress::share;
use serde::{Deserialize, Serialize};

use super::cluster::Cluster;
use super::etcd_leases::Leases;
use super::history::History;
use super::keys::{self, Scan};
use super::stop::Stop;
use super::{Mirror, announce_copy, repeat};

pub(super) const POSITION_KEY: &[u8] = b"/_quorate/mirror";
/// etcd's default limit is 128 operations, which a nested transaction shares with its parent.
const OPS_PER_NESTED_TXN: usize = 64;
const OPS_PER_TXN: usize = 63 * OPS_PER_NESTED_TXN;
/// Below etcd's default limit of 1.5 MiB.
const TXN_BYTES: usize = 1400 << 10;

/// The value of [`POSITION_KEY`], as JSON.
#[derive(Deserialize, Serialize)]
pub(super) struct Position {
    source_cluster_id: u64,
    mirror: u64,
    /// The source's revision that the destination equals; 0 during a copy.
    pub(super) revision: i64,
    /// The key's own modification revision.
    #[serde(skip)]
    written_at: i64,
}

impl Position {
    /// The destination's revision, and the position then.
    pub(super) async fn read(etcd: &Cluster) -> Result<(i64, Option<Self>), Stop> {
        let request = RangeRequest {
            key: POSITION_KEY.to_vec(),
            ..RangeRequest::default()
        };
        let response = etcd.range(request).await?;
        let position = response.kvs.first().map(|kv| {
            let position: Self =
                serde_json::from_slice(&kv.value).map_err(|_| Stop::other_data())?;
            let written_at = kv.mod_revision;
            Ok::<_, Stop>(Self {
                written_at,
                ..position
            })
        });
        Ok((
            response.header.unwrap_or_default().revision,
            position.transpose()?,
        ))
    }
}

/// A put, or the deletion of a key.
type Change = (Bytes, Option<KeyValue>);

/// How the destination relates to the source at some revision.
enum Relation {
    Equal,
    /// The destination lacks keys, as after their leases have expired.
    Subset,
    /// This key is different, or only in the destination.
    Differs(Bytes),
    /// The source has compacted that revision.
    Unknown,
}

struct Session<'a> {
    mirror: &'a Mirror,
    source: &'a Cluster,
    etcd: &'a Cluster,
    leases: Leases<'a>,
    /// The destination's revision after this mirror's last write.
    revision: Cell<i64>,
    /// Keeps a sweep from revoking a lease that a write is about to use.
    using_leases: tokio::sync::Mutex<()>,
}

/// Returns only for `--once`, or with a failure.
pub(super) async fn run(mirror: &Mirror, source: &Cluster, etcd: &Cluster) -> Result<(), Stop> {
    let session = Session {
        mirror,
        source,
        etcd,
        leases: Leases::adopt(source, etcd).await?,
        revision: Cell::new(0),
        using_leases: tokio::sync::Mutex::default(),
    };
    let work = async {
        let (target, position) = Box::pin(session.begin()).await?;
        if !mirror.is_attached.replace(true) {
            warn(
                "the destination cannot be a standby, so it gets only keys and leases, with revisions of its own",
            );
        }
        tokio::select! {
            caught_up = Box::pin(session.replicate(position, target)) => caught_up?,
            stop = Box::pin(repeat(async || session.sweep().await)) => return Err(stop),
        }
        session.sweep().await
    };
    tokio::select! {
        ended = Box::pin(work) => ended,
        stop = Box::pin(session.leases.keep_alive()) => Err(stop),
    }
}

impl Session<'_> {
    /// Checks the destination. Returns the source's revision, and the one that the destination equals, if any.
    async fn begin(&self) -> Result<(i64, Option<i64>), Stop> {
        let (revision, position) = self.read_position().await?;
        self.revision.set(revision);
        let written_at = position.as_ref().map_or(0, |position| position.written_at);
        self.mirror.position_key_revision.set(written_at);
        (self.mirror.lag).set_activity(Some("comparing the keys".to_owned()));
        let Some(position) = position else {
            // A live etcd can have the same keys as its standby, and the first sweep would revoke its newer leases.
            if self.source.standby_state().await?.is_standby {
                return Err(Stop::swapped());
            }
            return self.begin_without_position().await;
        };
        if position.source_cluster_id != self.source.id {
            return Err(Stop::other_source(
                position.source_cluster_id,
                self.source.id,
            ));
        }
        let newer = RangeRequest {
            revision,
            min_mod_revision: written_at + 1,
            limit: 1,
            keys_only: true,
            ..keys::everything()
        };
        if let Some(foreign) = self.etcd.range(newer).await?.kvs.first() {
            return Err(keys::differs(&foreign.key));
        }
        let head = (self.mirror.source_revision(self.source, position.revision)).await?;
        if position.revision == 0 {
            return Ok((head, None));
        }
        match self.relation(position.revision, has_same_content).await? {
            Relation::Equal => Ok((head, Some(position.revision))),
            Relation::Subset | Relation::Unknown => Ok((head, None)),
            Relation::Differs(key) => Err(keys::differs(&key)),
        }
    }

    /// Accepts an empty destination, or an earlier state of the source.
    async fn begin_without_position(&self) -> Result<(i64, Option<i64>), Stop> {
        let head = self.mirror.source_revision(self.source, 0).await?;
        let revision = self.revision.get();
        let (mut keys, mut last_put) = (Scan::new(self.etcd, revision, false), 0);
        while let Some(kv) = keys.next().await? {
            last_put = last_put.max(kv.mod_revision);
        }
        if last_put == 0 {
            return Ok((head, None));
        }
        // Expiring leases raise the revision of a restored snapshot.
        let earliest = self.source.oldest_revision(last_put.min(head)).await?;
        for candidate in [revision.min(head), earliest] {
            match self.relation(candidate, KeyValue::eq).await? {
                Relation::Equal => return Ok((head, Some(candidate))),
                Relation::Subset => return Ok((head, None)),
                Relation::Differs(_) | Relation::Unknown => {}
            }
        }
        Err(Stop::other_data())
    }

    /// Calls [`Position::read`], and fails if the key was deleted or taken over while this process ran.
    async fn read_position(&self) -> Result<(i64, Option<Position>), Stop> {
        let known = self.mirror.position_key_revision.get();
        let (revision, position) = Position::read(self.etcd).await?;
        let is_unchanged = match &position {
            Some(position) => position.written_at == known || position.mirror == self.mirror.id,
            None => known == 0,
        };
        if self.mirror.is_attached.get() && !is_unchanged {
            return Err(Stop::replaced());
        }
        Ok((revision, position))
    }

    async fn relation(
        &self,
        at: i64,
        is_same: fn(&KeyValue, &KeyValue) -> bool,
    ) -> Result<Relation, Stop> {
        if !self.source.has_revision(at).await? {
            return Ok(Relation::Unknown);
        }
        let mut source = Scan::new(self.source, at, true);
        let mut etcd = Scan::new(self.etcd, self.revision.get(), true);
        let mut relation = Relation::Equal;
        while let Some((key, theirs, ours)) = source.next_with(&mut etcd).await? {
            match (theirs, ours) {
                _ if key == POSITION_KEY => {}
                (Some(theirs), Some(ours)) if is_same(&theirs, &ours) => {}
                (Some(_), None) => relation = Relation::Subset,
                _ => return Ok(Relation::Differs(key)),
            }
        }
        Ok(relation)
    }

    /// Copies if there is no position, and follows. For `--once`, returns at `target`.
    async fn replicate(&self, position: Option<i64>, target: i64) -> Result<(), Stop> {
        let mut position = match position {
            Some(position) => position,
            None => Box::pin(self.copy(target)).await?,
        };
        let lag = &self.mirror.lag;
        let mut history = History::after(self.source, lag, position).await?;
        loop {
            lag.reach(position);
            if self.mirror.once && position >= target {
                return Ok(());
            }
            match history.next().await {
                Ok((revision, events)) => {
                    // A revision can change a key twice, which a transaction may not. The last change stays.
                    let mut changes = BTreeMap::new();
                    for event in events {
                        let is_put = event.r#type() == EventType::Put;
                        changes.extend(event.kv.map(|kv| (kv.key.clone(), is_put.then_some(kv))));
                    }
                    self.write(changes.into_iter().collect(), revision).await?;
                    position = revision;
                }
                Err(Stop::Compacted) => {
                    let head = self.mirror.source_revision(self.source, position).await?;
                    position = Box::pin(self.copy(head)).await?;
                    history = History::after(self.source, lag, position).await?;
                }
                Err(stop) => return Err(stop),
            }
        }
    }

    /// Makes the destination equal to the source at a revision, and returns that.
    async fn copy(&self, revision: i64) -> Result<i64, Stop> {
        let mut source = Scan::new(self.source, revision, true);
        let mut etcd = Scan::new(self.etcd, self.revision.get(), true);
        let (mut changed, mut deleted) = (Vec::new(), Vec::new());
        while let Some((key, theirs, ours)) = source.next_with(&mut etcd).await? {
            // A copy, so that the page is freed.
            let name = || Bytes::copy_from_slice(&key);
            match (theirs, ours) {
                _ if key == POSITION_KEY => {}
                (Some(theirs), Some(ours)) if has_same_content(&theirs, &ours) => {}
                (Some(theirs), _) => changed.push((theirs.create_revision, name())),
                (None, _) => deleted.push((name(), None)),
            }
        }
        let total = changed.len();
        announce_copy(revision, total, deleted.len());
        // Locks and elections go by the order of creation, so no transaction creates two keys of one wait queue.
        changed.sort_unstable();
        let (mut page, mut queues, mut done) = (deleted, BTreeSet::new(), 0);
        for chunk in changed.chunks(keys::KEYS_PER_GET) {
            let names = chunk.iter().map(|(_, key)| key.clone()).collect();
            for kv in keys::get(self.source, names, revision).await? {
                let waiter = format!("{:x}", kv.lease);
                let queue = kv
                    .key
                    .strip_suffix(waiter.as_bytes())
                    .filter(|_| kv.lease != 0);
                if let Some(queue) = queue
                    && !queues.insert(queue.to_vec())
                {
                    self.write(std::mem::take(&mut page), 0).await?;
                    queues = BTreeSet::from([queue.to_vec()]);
                }
                page.push((kv.key.clone(), Some(kv)));
            }
            done += chunk.len();
            if done < total {
                self.write(std::mem::take(&mut page), 0).await?;
                queues.clear();
            }
            let progress = share(done as u64, total as u64, &format!("{total} keys"));
            (self.mirror.lag).set_activity(Some(format!("copying: {progress}")));
        }
        self.write(page, revision).await?;
        Ok(revision)
    }

    /// Writes changes and the position after them: in one transaction, unless etcd's limits do not allow that.
    async fn write(&self, changes: Vec<Change>, position: i64) -> Result<(), Stop> {
        let _turn = self.using_leases.lock().await;
        let leases = changes.iter().flat_map(|(_, kv)| kv).map(|kv| kv.lease);
        self.leases.ensure(leases.collect()).await?;
        let (mut operations, mut bytes) = (Vec::new(), 0);
        for (key, kv) in changes.into_iter().filter(|(key, _)| key != POSITION_KEY) {
            let size = kv.as_ref().map_or(key.len() + 8, keys::size);
            if operations.len() == OPS_PER_TXN || (bytes > 0 && bytes + size > TXN_BYTES) {
                self.commit(std::mem::take(&mut operations), 0).await?;
                bytes = 0;
            }
            bytes += size;
            operations.push(match kv {
                Some(kv) => put(&key, kv.value.into(), kv.lease),
                None => operation(Request::RequestDeleteRange(DeleteRangeRequest {
                    key: key.into(),
                    ..DeleteRangeRequest::default()
                })),
            });
        }
        self.commit(operations, position).await
    }

    async fn commit(&self, mut success: Vec<RequestOp>, revision: i64) -> Result<(), Stop> {
        if success.len() > OPS_PER_NESTED_TXN {
            let nested = |operations: &[RequestOp]| {
                operation(Request::RequestTxn(TxnRequest {
                    success: operations.to_vec(),
                    ..TxnRequest::default()
                }))
            };
            success = success.chunks(OPS_PER_NESTED_TXN).map(nested).collect();
        }
        let position = Position {
            source_cluster_id: self.source.id,
            mirror: self.mirror.id,
            revision,
            written_at: 0,
        };
        let position = serde_json::json!(position).to_string();
        success.push(put(POSITION_KEY, position.into(), 0));
        let known = &self.mirror.position_key_revision;
        let request = TxnRequest {
            compare: vec![Compare {
                key: POSITION_KEY.to_vec(),
                target: CompareTarget::Mod.into(),
                target_union: Some(TargetUnion::ModRevision(known.get())),
                ..Compare::default()
            }],
            success,
            failure: Vec::new(),
        };
        let response = match self.etcd.call(Admin::txn, request).await {
            Err(Stop::TooLarge(why)) => {
                let advice = "raise its --max-request-bytes or --max-txn-ops";
                return Err(Stop::refused(format!("{why}; {advice}")));
            }
            response => response?,
        };
        let written_at = response.header.unwrap_or_default().revision;
        if response.succeeded {
            known.set(written_at);
            self.mirror.lag.count_write();
        }
        if !response.succeeded || written_at != self.revision.replace(written_at) + 1 {
            return Err(Stop::Retry(
                "the destination has changed by itself".to_owned(),
            ));
        }
        Ok(())
    }

    /// Measures the lag, checks that this mirror may still write, and mirrors the grants and ends of leases.
    async fn sweep(&self) -> Result<(), Stop> {
        let position = self.mirror.lag.position().unwrap_or(0);
        self.mirror.source_revision(self.source, position).await?;
        self.read_position().await?;
        let present = self.leases.ids();
        let wanted = self.source.lease_ids().await?;
        let ended = present.difference(&wanted).copied().collect();
        self.leases.ensure(wanted).await?;
        let _turn = self.using_leases.lock().await;
        self.leases.end(ended).await
    }
}

fn has_same_content(a: &KeyValue, b: &KeyValue) -> bool {
    a.value == b.value && a.lease == b.lease
}

fn operation(request: Request) -> RequestOp {
    let request = Some(request);
    RequestOp { request }
}

fn put(key: &[u8], value: Vec<u8>, lease: i64) -> RequestOp {
    operation(Request::RequestPut(PutRequest {
        key: key.to_vec(),
        value,
        lease,
        ..PutRequest::default()
    }))
}

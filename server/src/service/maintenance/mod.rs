//! `etcdserverpb.Maintenance`: how this member is, and taking what it has away.

mod defragment;
mod snapshot;

use futures::StreamExt as _;
use quorate_proto::etcdserverpb::alarm_request::AlarmAction;
use quorate_proto::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmResponse, AlarmType, DefragmentRequest, DefragmentResponse,
    HashKvRequest, HashKvResponse, HashRequest, HashResponse, MoveLeaderRequest,
    MoveLeaderResponse, SnapshotRequest, SnapshotResponse, StatusRequest, StatusResponse,
};
use quorate_raft::MemberChange;
use tokio::sync::Mutex;
use tonic::Status;

use self::defragment::Defragmenter;
use self::snapshot::Snapshots;
use super::{Caller, Responses, Service};
use crate::member::ETCD_VERSION;
use crate::member::blocking::away;
use crate::member::quota::Space;
use crate::status::refused;

/// As `ETCD_VERSION`, of what is stored.
const STORAGE_VERSION: &str = "3.6.0";

/// Bounds how many long maintenance operations run at once.
#[derive(Default)]
pub(super) struct Maintenance {
    /// A hash reads everything there is: one at a time.
    hashing: Mutex<()>,
    snapshots: Snapshots,
    defragmenter: Defragmenter,
}

impl Service {
    pub(crate) async fn status(
        &self,
        caller: &Caller,
        _request: StatusRequest,
    ) -> Result<StatusResponse, Status> {
        let member = self.admit(caller)?;
        let node = member.node().status();
        let size = i64::try_from(member.store().size_bytes()).unwrap_or(i64::MAX);
        let in_use = i64::try_from(Space::of(member).used()).unwrap_or(i64::MAX);
        let own = node.members.iter().find(|known| known.id == node.member_id);
        let is_learner = own.is_some_and(|known| known.is_learner);
        let mut errors = Vec::new();
        if node.leader.is_none() {
            errors.push("etcdserver: no leader".to_owned());
        }
        errors.extend(member.store().alarms().iter().map(told));
        Ok(StatusResponse {
            header: Some(member.header()),
            version: ETCD_VERSION.to_owned(),
            // etcd's tools subtract the one from the other, and the index is not in the file.
            db_size: size.max(in_use),
            leader: node.leader.unwrap_or(0),
            raft_index: node.committed,
            raft_term: node.term,
            raft_applied_index: node.applied,
            errors,
            db_size_in_use: in_use,
            is_learner,
            storage_version: STORAGE_VERSION.to_owned(),
            db_size_quota: i64::try_from(member.options().quota_bytes).unwrap_or(i64::MAX),
        })
    }

    /// Those of one kind, or of all. A member that has turned its own on turns it off again by itself.
    pub(crate) async fn alarm(
        &self,
        caller: &Caller,
        request: AlarmRequest,
    ) -> Result<AlarmResponse, Status> {
        let member = self.admit(caller)?;
        if request.action() != AlarmAction::Get {
            return member.alarm(request).await;
        }
        member.read_barrier().await?;
        let mut alarms = member.store().alarms();
        let wanted = request.alarm();
        alarms.retain(|known| wanted == AlarmType::None || known.alarm() == wanted);
        let header = Some(member.header());
        Ok(AlarmResponse { header, alarms })
    }

    /// While everything goes on. It is done to its end, whether or not the caller waits.
    pub(crate) async fn defragment(
        &self,
        caller: &Caller,
        _request: DefragmentRequest,
    ) -> Result<DefragmentResponse, Status> {
        let member = self.admit(caller)?;
        self.maintenance().defragmenter.run(member).await?;
        let header = Some(member.header());
        Ok(DefragmentResponse { header })
    }

    /// Of the whole state, as applied here so far.
    pub(crate) async fn hash(
        &self,
        caller: &Caller,
        _request: HashRequest,
    ) -> Result<HashResponse, Status> {
        let member = self.admit(caller)?;
        let _turn = self.maintenance().hashing.lock().await;
        let store = member.store().clone();
        let hash = away(move || store.hash_state().map_err(refused));
        Ok(HashResponse {
            hash: hash.await?,
            header: Some(member.header()),
        })
    }

    /// Of the history up to a revision, as applied here so far.
    pub(crate) async fn hash_kv(
        &self,
        caller: &Caller,
        request: HashKvRequest,
    ) -> Result<HashKvResponse, Status> {
        let member = self.admit(caller)?;
        let revision = request.revision;
        let _turn = self.maintenance().hashing.lock().await;
        let store = member.store().clone();
        let hash = away(move || store.hash_kv(revision).map_err(refused));
        let hash = hash.await?;
        Ok(HashKvResponse {
            header: Some(member.header()),
            hash: hash.short(),
            // etcd's way to say that nothing is compacted.
            compact_revision: match hash.compacted_revision {
                0 => -1,
                revision => revision,
            },
            hash_revision: hash.revision,
        })
    }

    pub(crate) async fn snapshot(
        &self,
        caller: &Caller,
        _request: SnapshotRequest,
    ) -> Result<Responses<SnapshotResponse>, Status> {
        let member = self.admit(caller)?;
        let pieces = self.maintenance().snapshots.begin(member).await?;
        Ok(caller.while_served(member, pieces).boxed())
    }

    pub(crate) async fn move_leader(
        &self,
        caller: &Caller,
        request: MoveLeaderRequest,
    ) -> Result<MoveLeaderResponse, Status> {
        let member = self.admit(caller)?;
        let id = request.target_id;
        let change = MemberChange::Lead { id };
        member.change_members(change).await?;
        Ok(MoveLeaderResponse {
            header: Some(member.header()),
        })
    }
}

/// An alarm as etcd has it among a member's errors.
fn told(alarm: &AlarmMember) -> String {
    let kind = alarm.alarm().as_str_name();
    format!("memberID:{} alarm:{kind}", alarm.member_id)
}

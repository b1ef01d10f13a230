//! `etcdserverpb.Maintenance`: how this member is, and taking what it has away.

use quorate_proto::etcdserverpb::alarm_request::AlarmAction;
use quorate_proto::etcdserverpb::maintenance_server::{Maintenance, MaintenanceServer};
use quorate_proto::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmResponse, AlarmType, DefragmentRequest, DefragmentResponse,
    DowngradeRequest, DowngradeResponse, HashKvRequest, HashKvResponse, HashRequest, HashResponse,
    MoveLeaderRequest, MoveLeaderResponse, SnapshotRequest, StatusRequest, StatusResponse,
};
use quorate_raft::MemberChange;
use tokio::sync::Mutex;
use tonic::{Request, Response, Status};

use crate::member::ETCD_VERSION;
use crate::member::Member;
use crate::member::blocking::away;
use crate::member::error::{refused, unimplemented};
use crate::service::maintenance::defragment::Defragmenter;
use crate::service::maintenance::snapshot::{self, Snapshots};

/// As `ETCD_VERSION`, of what is stored.
const STORAGE_VERSION: &str = "3.6.0";

struct MaintenanceDoor {
    member: Member,
    /// A hash reads everything there is: one at a time.
    hashing: Mutex<()>,
    snapshots: Snapshots,
    defragmenter: Defragmenter,
}

/// The service.
pub(crate) fn service(member: Member) -> MaintenanceServer<impl Maintenance> {
    MaintenanceServer::new(MaintenanceDoor {
        member,
        hashing: Mutex::new(()),
        snapshots: Snapshots::new(),
        defragmenter: Defragmenter::default(),
    })
}

#[tonic::async_trait]
impl Maintenance for MaintenanceDoor {
    async fn status(
        &self,
        _request: Request<StatusRequest>,
    ) -> Result<Response<StatusResponse>, Status> {
        let node = self.member.node().status();
        let size = i64::try_from(self.member.store().size_bytes()).unwrap_or(i64::MAX);
        let in_use = i64::try_from(self.member.store().stored_bytes()).unwrap_or(i64::MAX);
        let own = node.members.iter().find(|known| known.id == node.member_id);
        let is_learner = own.is_some_and(|known| known.is_learner);
        let mut errors = Vec::new();
        if node.leader.is_none() {
            errors.push("etcdserver: no leader".to_owned());
        }
        errors.extend(self.member.store().alarms().iter().map(told));
        Ok(Response::new(StatusResponse {
            header: Some(self.member.header()),
            version: ETCD_VERSION.to_owned(),
            db_size: size,
            leader: node.leader.unwrap_or(0),
            raft_index: node.committed,
            raft_term: node.term,
            raft_applied_index: node.applied,
            errors,
            db_size_in_use: in_use.min(size),
            is_learner,
            storage_version: STORAGE_VERSION.to_owned(),
            db_size_quota: i64::try_from(self.member.options().quota_bytes).unwrap_or(i64::MAX),
        }))
    }

    /// Those of one kind, or of all. A member that has turned its own on turns it off again by itself.
    async fn alarm(
        &self,
        request: Request<AlarmRequest>,
    ) -> Result<Response<AlarmResponse>, Status> {
        let request = request.into_inner();
        if request.action() != AlarmAction::Get {
            return self.member.alarm(request).await.map(Response::new);
        }
        self.member.read_barrier().await?;
        let mut alarms = self.member.store().alarms();
        let wanted = request.alarm();
        alarms.retain(|known| wanted == AlarmType::None || known.alarm() == wanted);
        let header = Some(self.member.header());
        Ok(Response::new(AlarmResponse { header, alarms }))
    }

    /// While everything goes on. It is done to its end, whether or not the caller waits.
    async fn defragment(
        &self,
        _request: Request<DefragmentRequest>,
    ) -> Result<Response<DefragmentResponse>, Status> {
        self.defragmenter.run(&self.member).await?;
        let header = Some(self.member.header());
        Ok(Response::new(DefragmentResponse { header }))
    }

    /// Of the whole state, as applied here so far.
    async fn hash(&self, _request: Request<HashRequest>) -> Result<Response<HashResponse>, Status> {
        let _turn = self.hashing.lock().await;
        let member = self.member.clone();
        let hash = away(move || {
            let hash = member.store().hash_state();
            hash.map_err(refused)
        });
        Ok(Response::new(HashResponse {
            hash: hash.await?,
            header: Some(self.member.header()),
        }))
    }

    /// Of the history up to a revision, as applied here so far.
    async fn hash_kv(
        &self,
        request: Request<HashKvRequest>,
    ) -> Result<Response<HashKvResponse>, Status> {
        let revision = request.into_inner().revision;
        let _turn = self.hashing.lock().await;
        let member = self.member.clone();
        let hash = away(move || {
            let hash = member.store().hash_kv(revision);
            hash.map_err(refused)
        });
        let hash = hash.await?;
        Ok(Response::new(HashKvResponse {
            header: Some(self.member.header()),
            hash: hash.short(),
            // etcd's way to say that nothing is compacted.
            compact_revision: match hash.compacted_revision {
                0 => -1,
                revision => revision,
            },
            hash_revision: hash.revision,
        }))
    }

    type SnapshotStream = snapshot::Responses;

    async fn snapshot(
        &self,
        _request: Request<SnapshotRequest>,
    ) -> Result<Response<Self::SnapshotStream>, Status> {
        self.snapshots.begin(&self.member).await.map(Response::new)
    }

    async fn move_leader(
        &self,
        request: Request<MoveLeaderRequest>,
    ) -> Result<Response<MoveLeaderResponse>, Status> {
        let id = request.into_inner().target_id;
        let change = MemberChange::Lead { id };
        self.member.change_members(change).await?;
        Ok(Response::new(MoveLeaderResponse {
            header: Some(self.member.header()),
        }))
    }

    async fn downgrade(
        &self,
        _request: Request<DowngradeRequest>,
    ) -> Result<Response<DowngradeResponse>, Status> {
        Err(unimplemented("Maintenance.Downgrade"))
    }
}

/// An alarm as etcd has it among a member's errors.
fn told(alarm: &AlarmMember) -> String {
    let kind = alarm.alarm().as_str_name();
    format!("memberID:{} alarm:{kind}", alarm.member_id)
}

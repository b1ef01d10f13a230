//! `etcdserverpb.Maintenance`: this member's status, alarms, hashes, defragmentation and snapshots.

mod defragment;
mod downgrade;
mod hashes;
mod snapshot;

use futures::StreamExt as _;
use quorate_proto::etcdserverpb::alarm_request::AlarmAction;
use quorate_proto::etcdserverpb::{
    AlarmMember, AlarmRequest, AlarmResponse, AlarmType, DefragmentRequest, DefragmentResponse,
    HashKvRequest, HashKvResponse, HashRequest, HashResponse, MoveLeaderRequest,
    MoveLeaderResponse, SnapshotRequest, SnapshotResponse, StatusRequest, StatusResponse,
};
use quorate_raft::MemberChange;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, refused};
use tokio::sync::Mutex;

use self::defragment::Defragmenter;
use self::hashes::RecentHashes;
use self::snapshot::Snapshots;
use super::{Caller, Responses, Service};

/// Bounds how many long maintenance operations run at once.
#[derive(Default)]
pub(super) struct Maintenance {
    /// The recent hashes. The lock allows one computation at a time, because each reads the whole store.
    hashing: Mutex<RecentHashes>,
    pub(super) adding_member: Mutex<()>,
    snapshots: Snapshots,
    defragmenter: Defragmenter,
}

impl Service {
    pub async fn status(
        &self,
        caller: &Caller,
        _request: StatusRequest,
    ) -> Result<StatusResponse, ServiceError> {
        // Clients choose a member by it.
        caller.exempt();
        Ok(self.admit_user(caller).await?.0.status())
    }

    /// Lists, activates or deactivates alarms. A member clears a `NOSPACE` alarm that it has raised once it has room.
    pub async fn alarm(
        &self,
        caller: &Caller,
        request: AlarmRequest,
    ) -> Result<AlarmResponse, ServiceError> {
        if request.action() != AlarmAction::Get {
            caller.require_writable()?;
            let (member, identity) = self.admit_if(caller, |rights| rights.is_root()).await?;
            let verb = request.action().as_str_name().to_lowercase();
            let kind = request.alarm().as_str_name();
            let action = format!("{verb} alarm {kind} of member {:x}", request.member_id);
            let changing = member.alarm(identity.actor(), request);
            let mut response = self.audited_if_enabled(caller, action, changing).await?;
            // etcd also lists an alarm that was already active.
            if request.action() == AlarmAction::Activate && request.alarm() != AlarmType::None {
                response.alarms = vec![AlarmMember {
                    member_id: request.member_id,
                    alarm: request.alarm,
                }];
            }
            return Ok(response);
        }
        let (member, _) = self.admit_user(caller).await?;
        member.read_barrier().await?;
        let mut alarms = member.store().alarms();
        let wanted = request.alarm();
        alarms.retain(|known| wanted == AlarmType::None || known.alarm() == wanted);
        let header = Some(member.header());
        Ok(AlarmResponse { header, alarms })
    }

    /// Defragments the store while the member keeps serving. The work finishes even if the caller cancels.
    pub async fn defragment(
        &self,
        caller: &Caller,
        _request: DefragmentRequest,
    ) -> Result<DefragmentResponse, ServiceError> {
        let (member, _) = self.admit_root(caller).await?;
        let action = format!("defragment member {:x}", member.options().member_id);
        let running = self.maintenance().defragmenter.run(member);
        self.audited_if_enabled(caller, action, running).await?;
        // etcd sends none, and scripts compare its JSON with `{}`.
        let header = (!member.options().etcd.sends_etcd_snapshots).then(|| member.header());
        Ok(DefragmentResponse { header })
    }

    /// Hashes the whole state, as applied on this member so far.
    pub async fn hash(
        &self,
        caller: &Caller,
        _request: HashRequest,
    ) -> Result<HashResponse, ServiceError> {
        let (member, _) = self.admit_root(caller).await?;
        let _turn = self.maintenance().hashing.lock().await;
        let store = member.store().clone();
        let hash = away(move || store.hash_state().map_err(refused));
        Ok(HashResponse {
            hash: hash.await?,
            header: Some(member.header()),
        })
    }

    /// Hashes the key history up to a revision, as applied on this member so far.
    pub async fn hash_kv(
        &self,
        caller: &Caller,
        request: HashKvRequest,
    ) -> Result<HashKvResponse, ServiceError> {
        let (member, _) = self.admit_root(caller).await?;
        let revision = request.revision;
        let mut recent = self.maintenance().hashing.lock().await;
        let store = member.store().clone();
        let hash = match recent.before_compaction(revision, store.compacted_revision()) {
            Some(hash) => hash,
            None => away(move || store.hash_kv(revision).map_err(refused)).await?,
        };
        recent.remember(hash);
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

    pub async fn snapshot(
        &self,
        caller: &Caller,
        _request: SnapshotRequest,
    ) -> Result<Responses<SnapshotResponse>, ServiceError> {
        let (member, identity) = self.admit_root(caller).await?;
        if !caller.accepts_stale_snapshot {
            // etcd's clients would repeat an unavailable call for ever, without a word.
            member.require_quorum().await.map_err(|error| {
                let why = format!(
                    "this member may lack writes ({}); save from another, or use 'quorate snapshot save --stale'",
                    error.message()
                );
                quorate_server_base::service_error::from_code(quorate_types::ErrorCode::FailedPrecondition, &why)
            })?;
        }
        let lost = self.auth().lost(identity, |rights| rights.is_root());
        let action = format!("save a snapshot of member {:x}", member.options().member_id);
        let beginning = self.maintenance().snapshots.begin(member, caller);
        let pieces = self.audited_if_enabled(caller, action, beginning).await?;
        Ok(caller.while_served(member, lost, pieces).boxed())
    }

    pub async fn move_leader(
        &self,
        caller: &Caller,
        request: MoveLeaderRequest,
    ) -> Result<MoveLeaderResponse, ServiceError> {
        let member = self.admit_member_change(caller).await?;
        let id = request.target_id;
        let change = MemberChange::Lead { id };
        self.change_members(caller, member, change).await?;
        Ok(MoveLeaderResponse {
            header: Some(member.header()),
        })
    }
}

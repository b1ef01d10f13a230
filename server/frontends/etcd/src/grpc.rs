//! etcd v3's gRPC services: which operation serves each RPC.

use quorate_proto::etcdserverpb::auth_server::{Auth, AuthServer};
use quorate_proto::etcdserverpb::cluster_server::{Cluster, ClusterServer};
use quorate_proto::etcdserverpb::kv_server::{Kv, KvServer};
use quorate_proto::etcdserverpb::lease_server::{Lease, LeaseServer};
use quorate_proto::etcdserverpb::maintenance_server::{Maintenance, MaintenanceServer};
use quorate_proto::etcdserverpb::watch_server::{Watch, WatchServer};
use quorate_proto::v3electionpb::election_server::{Election, ElectionServer};
use quorate_proto::v3lockpb::lock_server::{Lock, LockServer};
use quorate_proto::{etcdserverpb as pb, v3electionpb as election, v3lockpb as lock};
use quorate_server_api::budget::StreamKind::Subscription;
use quorate_server_api::grpc_stream::requests;
use quorate_server_api::{Router, always, handlers};
use quorate_server_service::Service;
use tonic::Streaming;
use tonic::codec::CompressionEncoding;

/// Maximum size of an authentication request. It is small because unauthenticated logins wait in a queue.
const MAX_AUTH_MESSAGE: usize = 16 << 10;

struct Grpc(Service);

/// Adds etcd's services to a router.
pub(super) fn add(service: &Service, router: &mut Router) {
    let max_bytes = service.max_message_bytes();
    // The limit applies to a message both before and after decompression.
    macro_rules! server {
        ($server:ident, $limit:expr) => {
            $server::new(Grpc(service.clone()))
                .accept_compressed(CompressionEncoding::Gzip)
                .max_decoding_message_size($limit)
        };
    }
    router.accept_gzip(max_bytes);
    router.add_service(server!(KvServer, max_bytes));

    router.add_service(server!(WatchServer, max_bytes));

    router.add_service(server!(LeaseServer, max_bytes));

    router.add_service(server!(LockServer, max_bytes));

    router.add_service(server!(ElectionServer, max_bytes));

    router.add_service(server!(ClusterServer, max_bytes));

    router.add_service(server!(MaintenanceServer, max_bytes));

    router.add_service(server!(AuthServer, MAX_AUTH_MESSAGE));
}

handlers! {
    Kv {
        range(pb::RangeRequest) -> pb::RangeResponse, read if always;
        put(pb::PutRequest) -> pb::PutResponse;
        delete_range(pb::DeleteRangeRequest) -> pb::DeleteRangeResponse;
        txn(pb::TxnRequest) -> pb::TxnResponse, read if Service::is_read_only;
        compact(pb::CompactionRequest) -> pb::CompactionResponse;
    }
    streams {
        range_stream(pb::RangeRequest) -> RangeStreamStream<pb::RangeStreamResponse>, Some(Subscription);
    }
}

handlers! {
    Watch {}
    streams {
        watch(Streaming<pb::WatchRequest>) -> WatchStream<pb::WatchResponse>, Some(Subscription), from requests;
    }
}

handlers! {
    Lease {
        lease_grant(pb::LeaseGrantRequest) -> pb::LeaseGrantResponse;
        lease_revoke(pb::LeaseRevokeRequest) -> pb::LeaseRevokeResponse;
        lease_time_to_live(pb::LeaseTimeToLiveRequest) -> pb::LeaseTimeToLiveResponse, read if always;
        lease_leases(pb::LeaseLeasesRequest) -> pb::LeaseLeasesResponse, read if always;
    }
    streams {
        // Pausing it would let leases expire.
        lease_keep_alive(Streaming<pb::LeaseKeepAliveRequest>)
            -> LeaseKeepAliveStream<pb::LeaseKeepAliveResponse>, None, from requests;
    }
}

handlers! {
    Lock {
        lock(lock::LockRequest) -> lock::LockResponse;
        unlock(lock::UnlockRequest) -> lock::UnlockResponse;
    }
}

handlers! {
    Election {
        campaign(election::CampaignRequest) -> election::CampaignResponse;
        proclaim(election::ProclaimRequest) -> election::ProclaimResponse;
        leader(election::LeaderRequest) -> election::LeaderResponse, read if always;
        resign(election::ResignRequest) -> election::ResignResponse;
    }
    streams {
        observe(election::LeaderRequest) -> ObserveStream<election::LeaderResponse>, Some(Subscription);
    }
}

handlers! {
    Cluster {
        member_list(pb::MemberListRequest) -> pb::MemberListResponse;
        member_add(pb::MemberAddRequest) -> pb::MemberAddResponse;
        member_remove(pb::MemberRemoveRequest) -> pb::MemberRemoveResponse;
        member_update(pb::MemberUpdateRequest) -> pb::MemberUpdateResponse;
        member_promote(pb::MemberPromoteRequest) -> pb::MemberPromoteResponse;
    }
}

handlers! {
    Maintenance {
        status(pb::StatusRequest) -> pb::StatusResponse;
        alarm(pb::AlarmRequest) -> pb::AlarmResponse;
        defragment(pb::DefragmentRequest) -> pb::DefragmentResponse;
        hash(pb::HashRequest) -> pb::HashResponse;
        hash_kv(pb::HashKvRequest) -> pb::HashKvResponse;
        move_leader(pb::MoveLeaderRequest) -> pb::MoveLeaderResponse;
        downgrade(pb::DowngradeRequest) -> pb::DowngradeResponse;
    }
    streams {
        // Only a few run at a time, each with a bounded buffer.
        snapshot(pb::SnapshotRequest) -> SnapshotStream<pb::SnapshotResponse>, None;
    }
}

handlers! {
    Auth {
        auth_enable(pb::AuthEnableRequest) -> pb::AuthEnableResponse;
        auth_disable(pb::AuthDisableRequest) -> pb::AuthDisableResponse;
        auth_status(pb::AuthStatusRequest) -> pb::AuthStatusResponse;
        authenticate(pb::AuthenticateRequest) -> pb::AuthenticateResponse;
        user_add(pb::AuthUserAddRequest) -> pb::AuthUserAddResponse;
        user_get(pb::AuthUserGetRequest) -> pb::AuthUserGetResponse;
        user_list(pb::AuthUserListRequest) -> pb::AuthUserListResponse;
        user_delete(pb::AuthUserDeleteRequest) -> pb::AuthUserDeleteResponse;
        user_change_password(pb::AuthUserChangePasswordRequest) -> pb::AuthUserChangePasswordResponse;
        user_grant_role(pb::AuthUserGrantRoleRequest) -> pb::AuthUserGrantRoleResponse;
        user_revoke_role(pb::AuthUserRevokeRoleRequest) -> pb::AuthUserRevokeRoleResponse;
        role_add(pb::AuthRoleAddRequest) -> pb::AuthRoleAddResponse;
        role_get(pb::AuthRoleGetRequest) -> pb::AuthRoleGetResponse;
        role_list(pb::AuthRoleListRequest) -> pb::AuthRoleListResponse;
        role_delete(pb::AuthRoleDeleteRequest) -> pb::AuthRoleDeleteResponse;
        role_grant_permission(pb::AuthRoleGrantPermissionRequest) -> pb::AuthRoleGrantPermissionResponse;
        role_revoke_permission(pb::AuthRoleRevokePermissionRequest) -> pb::AuthRoleRevokePermissionResponse;
    }
}

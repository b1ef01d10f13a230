//! The typed client with which commands administer one server, for what the SDK does not offer.
//!
//! Each method is one RPC, and fails with a [`ServiceError`]. It neither repeats a request nor times it out. Its future
//! is boxed, so that the generated clients are compiled once, here.

#![allow(missing_docs, reason = "only the server's own crates use this one")]

use futures::future::BoxFuture;
use futures::stream::{Stream, StreamExt as _};
use http_body_util::{BodyExt as _, Limited};
use quorate::raw::Channel;
use quorate_proto::{etcdserverpb as pb, v1};
use quorate_server_base::service_error::ServiceError;
use quorate_xds::gateway;
use tonic::{IntoRequest, Request, Streaming};
use tower::ServiceExt as _;

/// The largest response that gRPC can carry. A server's `--max-answer-size` is the real limit, and etcd sends up to
/// 1,000 revisions in one.
const MAX_RESPONSE_BYTES: usize = i32::MAX as usize;

/// A connection to one server, with the command's TLS settings and credentials; cheap to clone.
#[derive(Clone)]
pub struct Admin(Channel);

/// A call in flight.
pub type Call<T> = BoxFuture<'static, Result<T, ServiceError>>;

/// One of the methods of [`Admin`], such as `Admin::get_config`.
pub type Rpc<R, T> = fn(&Admin, R) -> Call<T>;

/// The responses of a stream.
pub struct Responses<T>(Streaming<T>);

impl<T> Responses<T> {
    /// `None` when the server has ended the stream. Safe to cancel.
    pub async fn message(&mut self) -> Result<Option<T>, ServiceError> {
        Ok(self.0.message().await?)
    }

    pub fn into_stream(self) -> impl Stream<Item = Result<T, ServiceError>> {
        self.0.map(|response| Ok(response?))
    }
}

/// Starts one RPC of a generated client.
macro_rules! call {
    ($client:path, $channel:expr, $method:ident($request:expr), $finish:expr) => {{
        use $client as Client;
        let mut client = Client::new($channel).max_decoding_message_size(MAX_RESPONSE_BYTES);
        Box::pin(async move { Ok($finish(client.$method($request).await?.into_inner())) })
    }};
}

/// Defines a method for each unary RPC.
macro_rules! unary {
    ($($client:path { $($method:ident($request:ty) -> $response:ty;)* })*) => {
        impl Admin {$($(
            pub fn $method(&self, request: impl IntoRequest<$request>) -> Call<$response> {
                fn start(channel: Channel, request: Request<$request>) -> Call<$response> {
                    call!($client, channel, $method(request), std::convert::identity)
                }
                start(self.0.clone(), request.into_request())
            }
        )*)*}
    };
}

unary! {
    pb::kv_client::KvClient {
        range(pb::RangeRequest) -> pb::RangeResponse;
        put(pb::PutRequest) -> pb::PutResponse;
        txn(pb::TxnRequest) -> pb::TxnResponse;
        compact(pb::CompactionRequest) -> pb::CompactionResponse;
    }
    pb::lease_client::LeaseClient {
        lease_grant(pb::LeaseGrantRequest) -> pb::LeaseGrantResponse;
        lease_revoke(pb::LeaseRevokeRequest) -> pb::LeaseRevokeResponse;
        lease_time_to_live(pb::LeaseTimeToLiveRequest) -> pb::LeaseTimeToLiveResponse;
        lease_leases(pb::LeaseLeasesRequest) -> pb::LeaseLeasesResponse;
    }
    pb::cluster_client::ClusterClient {
        member_add(pb::MemberAddRequest) -> pb::MemberAddResponse;
        member_remove(pb::MemberRemoveRequest) -> pb::MemberRemoveResponse;
        member_update(pb::MemberUpdateRequest) -> pb::MemberUpdateResponse;
        member_list(pb::MemberListRequest) -> pb::MemberListResponse;
        member_promote(pb::MemberPromoteRequest) -> pb::MemberPromoteResponse;
    }
    pb::maintenance_client::MaintenanceClient {
        status(pb::StatusRequest) -> pb::StatusResponse;
        defragment(pb::DefragmentRequest) -> pb::DefragmentResponse;
        move_leader(pb::MoveLeaderRequest) -> pb::MoveLeaderResponse;
    }
    pb::auth_client::AuthClient {
        auth_enable(pb::AuthEnableRequest) -> pb::AuthEnableResponse;
        auth_disable(pb::AuthDisableRequest) -> pb::AuthDisableResponse;
        auth_status(pb::AuthStatusRequest) -> pb::AuthStatusResponse;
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
    v1::registry_client::RegistryClient {
        register(v1::RegisterRequest) -> v1::RegisterResponse;
        heartbeat(v1::HeartbeatRequest) -> v1::HeartbeatResponse;
        deregister(v1::DeregisterRequest) -> v1::DeregisterResponse;
        discover(v1::DiscoverRequest) -> v1::DiscoverResponse;
        explain(v1::ExplainRequest) -> v1::ExplainResponse;
 list_services(v1::ListServicesRequest) -> v1::ListServicesResponse;
    }
    v1::registry_admin_client::RegistryAdminClient {
        slots(v1::SlotsRequest) -> v1::SlotsResponse;
        change_slots(v1::ChangeSlotsRequest) -> v1::SlotsResponse;
        decide(v1::Decision) -> v1::Decided;
        decisions(v1::DecisionsRequest) -> v1::DecisionsResponse;
        cluster_version(v1::ClusterVersionRequest) -> v1::ClusterVersionResponse;
        hold_cluster_version(v1::HoldClusterVersionRequest) -> v1::ClusterVersionResponse;
        cluster_status(v1::ClusterStatusRequest) -> v1::ClusterStatusResponse;
    }
    v1::edges_client::EdgesClient {
        list(v1::ListEdgesRequest) -> v1::EdgeList;
    }
    v1::access_client::AccessClient {
        who_am_i(v1::WhoAmIRequest) -> v1::WhoAmIResponse;
        grant_service(v1::GrantServiceRequest) -> v1::GrantServiceResponse;
        revoke_service(v1::RevokeServiceRequest) -> v1::RevokeServiceResponse;
        service_rights(v1::ServiceRightsRequest) -> v1::ServiceRightsResponse;
        create_service_identity(v1::CreateServiceIdentityRequest) -> v1::CreateServiceIdentityResponse;
        external_users(v1::ExternalUsersRequest) -> v1::ExternalUsersResponse;
    }
    v1::certificates_client::CertificatesClient {
        trust_bundle(v1::TrustBundleRequest) -> v1::TrustBundleResponse;
        create_join_token(v1::CreateJoinTokenRequest) -> v1::CreateJoinTokenResponse;
        list_join_tokens(v1::ListJoinTokensRequest) -> v1::ListJoinTokensResponse;
        extend_join_token(v1::ExtendJoinTokenRequest) -> v1::JoinToken;
        revoke_join_token(v1::RevokeJoinTokenRequest) -> v1::JoinToken;
        issue_certificate(v1::IssueCertificateRequest) -> v1::IssueCertificateResponse;
        list_certificates(v1::ListCertificatesRequest) -> v1::CertificateList;
        revoke_certificates(v1::RevokeCertificatesRequest) -> v1::CertificateList;
        rotate_ca(v1::RotateCaRequest) -> v1::TrustBundleResponse;
    }
    v1::policies_client::PoliciesClient {
        apply_policy(v1::ApplyPolicyRequest) -> v1::PolicyChanges;
        delete_policy(v1::DeletePolicyRequest) -> v1::PolicyChanges;
        rollback_policy(v1::RollbackPolicyRequest) -> v1::PolicyChanges;
        get_policy(v1::GetPolicyRequest) -> v1::GetPolicyResponse;
        list_policies(v1::ListPoliciesRequest) -> v1::ListPoliciesResponse;
        policy_history(v1::PolicyHistoryRequest) -> v1::PolicyHistoryResponse;
        policy_status(v1::PolicyStatusRequest) -> v1::PolicyStatusResponse;
        explain_policy(v1::ExplainPolicyRequest) -> v1::ExplainPolicyResponse;
    }
    v1::configs_client::ConfigsClient {
        publish_config(v1::PublishConfigRequest) -> v1::ConfigChanges;
        change_config(v1::ChangeConfigRequest) -> v1::ConfigDocument;
        get_config(v1::GetConfigRequest) -> v1::GetConfigResponse;
        list_configs(v1::ListConfigsRequest) -> v1::ListConfigsResponse;
        list_config_versions(v1::ListConfigVersionsRequest) -> v1::ListConfigVersionsResponse;
        diff_config(v1::DiffConfigRequest) -> v1::DiffConfigResponse;
        search_configs(v1::SearchConfigsRequest) -> v1::SearchConfigsResponse;
        config_status(v1::ConfigStatusRequest) -> v1::ConfigStatusResponse;
        read_config(v1::ReadConfigRequest) -> v1::ConfigEvent;
    }
    v1::rollouts_client::RolloutsClient {
        change_rollout(v1::ChangeRolloutRequest) -> v1::Rollout;
        get_rollout(v1::GetRolloutRequest) -> v1::Rollout;
        list_rollouts(v1::ListRolloutsRequest) -> v1::ListRolloutsResponse;
    }
    v1::alerts_client::AlertsClient {
        list_alerts(v1::ListAlertsRequest) -> v1::ListAlertsResponse;
        test_alert(v1::TestAlertRequest) -> v1::TestAlertResponse;
        list_alert_history(v1::ListAlertHistoryRequest) -> v1::ListAlertHistoryResponse;
        set_silence(v1::SetSilenceRequest) -> v1::Silence;
        clear_silence(v1::ClearSilenceRequest) -> v1::Silence;
        list_silences(v1::ListSilencesRequest) -> v1::ListSilencesResponse;
    }
    v1::links_client::LinksClient {
        list_links(v1::ListLinksRequest) -> v1::LinkList;
        change_links(v1::ChangeLinksRequest) -> v1::ChangeLinksResponse;
    }
    v1::holders_client::HoldersClient {
        get_holder(v1::GetHolderRequest) -> v1::GetHolderResponse;
    }
    v1::quotas_client::QuotasClient {
        list_quotas(v1::ListQuotasRequest) -> v1::ListQuotasResponse;
        set_quota(v1::SetQuotaRequest) -> v1::SetQuotaResponse;
        delete_quota(v1::DeleteQuotaRequest) -> v1::Quota;
    }
    v1::traffic_client::TrafficClient {
        query(v1::TrafficQuery) -> v1::TrafficResponse;
    }
    v1::standby_client::StandbyClient {
        standby_status(v1::StandbyStatusRequest) -> v1::StandbyStatusResponse;
        standby_demote(v1::DemoteRequest) -> v1::StandbyStatusResponse;
        standby_promote(v1::PromoteRequest) -> v1::StandbyStatusResponse;
        mirror_attach(v1::MirrorAttachRequest) -> v1::StandbyStatusResponse;
        mirror_range(pb::RangeRequest) -> pb::RangeResponse;
        mirror_announce(v1::StandbyCluster) -> v1::Handover;
        mirror_handover(v1::MirrorHandoverRequest) -> v1::MirrorWriteResponse;
        standby_forget(v1::ForgetStandbyRequest) -> v1::StandbyStatusResponse;
        mirror_catalog(v1::MirrorCatalogRequest) -> v1::MirrorCatalogResponse;
        mirror_write(v1::MirrorWriteRequest) -> v1::MirrorWriteResponse;
    }
    gateway::gateways_client::GatewaysClient {
        apply_gateway(gateway::ApplyGatewayRequest) -> gateway::ApplyGatewayResponse;
        delete_gateway(gateway::DeleteGatewayRequest) -> gateway::Gateway;
        get_gateway(gateway::GetGatewayRequest) -> gateway::Gateway;
        list_gateways(gateway::ListGatewaysRequest) -> gateway::ListGatewaysResponse;
    }
}

impl Admin {
    pub fn new(channel: Channel) -> Self {
        Self(channel)
    }

    /// Why the latest call failed, if it was for its credentials or a missing permission.
    pub fn denial(&self) -> Option<quorate::Error> {
        self.0.denial()
    }

    /// The client for a call whose requests are a stream. It is not repeated if its token is rejected.
    #[must_use]
    pub fn streaming(&self) -> Self {
        Self(self.0.streaming())
    }

    pub fn snapshot(
        &self,
        request: Request<pb::SnapshotRequest>,
    ) -> Call<Responses<pb::SnapshotResponse>> {
        call!(
            pb::maintenance_client::MaintenanceClient,
            self.0.clone(),
            snapshot(request),
            Responses
        )
    }

    pub fn watch(
        &self,
        requests: Request<impl Stream<Item = pb::WatchRequest> + Send + 'static>,
    ) -> Call<Responses<pb::WatchResponse>> {
        call!(
            pb::watch_client::WatchClient,
            self.0.clone(),
            watch(requests),
            Responses
        )
    }

    /// Renews these leases on one stream.
    pub fn lease_keep_alive(&self, ids: Vec<i64>) -> Call<Responses<pb::LeaseKeepAliveResponse>> {
        let requests = futures::stream::iter(ids).map(|id| pb::LeaseKeepAliveRequest { id });
        call!(
            pb::lease_client::LeaseClient,
            self.0.clone(),
            lease_keep_alive(requests),
            Responses
        )
    }

    /// A request to the HTTP API. Returns the status, and a body of at most `limit` bytes.
    pub fn get(&self, path: &str, limit: usize) -> Call<(http::StatusCode, bytes::Bytes)> {
        let (channel, request) = (
            self.0.clone(),
            http::Request::get(path).body(tonic::body::Body::empty()),
        );
        Box::pin(async move {
            let request =
                request.map_err(|error| ServiceError::invalid_argument(error.to_string()))?;
            let (head, body) = channel.oneshot(request).await?.into_parts();
            let body = Limited::new(body, limit).collect().await;
            let body = body.map_err(|error| ServiceError::unavailable(error.to_string()))?;
            Ok((head.status, body.to_bytes()))
        })
    }
}

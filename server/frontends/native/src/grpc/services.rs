//! The RPCs that [`Service`](quorate_server_service::Service) serves under their own names.

use quorate_proto::etcdserverpb::{RangeRequest, RangeResponse};
use quorate_proto::v1;
use quorate_server_api::budget::StreamKind::Subscription;
use quorate_server_api::grpc_stream::requests;
use quorate_server_api::{always, handlers};
use tonic::Streaming;

use super::Grpc;

handlers! {
    v1::access_server::Access {
        who_am_i(v1::WhoAmIRequest) -> v1::WhoAmIResponse, read if always;
        grant_service(v1::GrantServiceRequest) -> v1::GrantServiceResponse;
        revoke_service(v1::RevokeServiceRequest) -> v1::RevokeServiceResponse;
        service_rights(v1::ServiceRightsRequest) -> v1::ServiceRightsResponse, read if always;
        create_service_identity(v1::CreateServiceIdentityRequest) -> v1::CreateServiceIdentityResponse;
        external_users(v1::ExternalUsersRequest) -> v1::ExternalUsersResponse, read if always;
    }
}

handlers! {
    v1::registry_admin_server::RegistryAdmin {
        slots(v1::SlotsRequest) -> v1::SlotsResponse, read if always;
        change_slots(v1::ChangeSlotsRequest) -> v1::SlotsResponse;
        cluster_version(v1::ClusterVersionRequest) -> v1::ClusterVersionResponse;
        hold_cluster_version(v1::HoldClusterVersionRequest) -> v1::ClusterVersionResponse;
        cluster_status(v1::ClusterStatusRequest) -> v1::ClusterStatusResponse;
        decide(v1::Decision) -> v1::Decided;
        decisions(v1::DecisionsRequest) -> v1::DecisionsResponse, read if always;
    }
}

handlers! {
    v1::certificates_server::Certificates {
        trust_bundle(v1::TrustBundleRequest) -> v1::TrustBundleResponse, read if always;
        enroll(v1::EnrollRequest) -> v1::EnrollResponse;
        create_join_token(v1::CreateJoinTokenRequest) -> v1::CreateJoinTokenResponse;
        list_join_tokens(v1::ListJoinTokensRequest) -> v1::ListJoinTokensResponse, read if always;
        extend_join_token(v1::ExtendJoinTokenRequest) -> v1::JoinToken;
        revoke_join_token(v1::RevokeJoinTokenRequest) -> v1::JoinToken;
        issue_certificate(v1::IssueCertificateRequest) -> v1::IssueCertificateResponse;
        list_certificates(v1::ListCertificatesRequest) -> v1::CertificateList, read if always;
        revoke_certificates(v1::RevokeCertificatesRequest) -> v1::CertificateList;
        rotate_ca(v1::RotateCaRequest) -> v1::TrustBundleResponse;
    }
}

handlers! {
    v1::configs_server::Configs {
        publish_config(v1::PublishConfigRequest) -> v1::ConfigChanges;
        change_config(v1::ChangeConfigRequest) -> v1::ConfigDocument;
        get_config(v1::GetConfigRequest) -> v1::GetConfigResponse, read if always;
        list_configs(v1::ListConfigsRequest) -> v1::ListConfigsResponse, read if always;
        list_config_versions(v1::ListConfigVersionsRequest) -> v1::ListConfigVersionsResponse, read if always;
        diff_config(v1::DiffConfigRequest) -> v1::DiffConfigResponse, read if always;
        search_configs(v1::SearchConfigsRequest) -> v1::SearchConfigsResponse, read if always;
        config_status(v1::ConfigStatusRequest) -> v1::ConfigStatusResponse, read if always;
        read_config(v1::ReadConfigRequest) -> v1::ConfigEvent;
    }
    streams {
        listen_config(Streaming<v1::ReadConfigRequest>) -> ListenConfigStream<v1::ConfigEvent>, Some(Subscription), from requests;
    }
}

handlers! {
    v1::holders_server::Holders {
        announce_holders(v1::AnnounceHoldersRequest) -> v1::AnnounceHoldersResponse;
        get_holder(v1::GetHolderRequest) -> v1::GetHolderResponse, read if always;
    }
}

handlers! {
    v1::links_server::Links {
        list_links(v1::ListLinksRequest) -> v1::LinkList, read if always;
        change_links(v1::ChangeLinksRequest) -> v1::ChangeLinksResponse;
    }
    streams {
        export(Streaming<v1::ExportRequest>) -> ExportStream<v1::ExportResponse>, Some(Subscription), from requests;
    }
}

handlers! {
    v1::policies_server::Policies {
        apply_policy(v1::ApplyPolicyRequest) -> v1::PolicyChanges;
        delete_policy(v1::DeletePolicyRequest) -> v1::PolicyChanges;
        rollback_policy(v1::RollbackPolicyRequest) -> v1::PolicyChanges;
        get_policy(v1::GetPolicyRequest) -> v1::GetPolicyResponse, read if always;
        list_policies(v1::ListPoliciesRequest) -> v1::ListPoliciesResponse, read if always;
        policy_history(v1::PolicyHistoryRequest) -> v1::PolicyHistoryResponse, read if always;
        policy_status(v1::PolicyStatusRequest) -> v1::PolicyStatusResponse, read if always;
        explain_policy(v1::ExplainPolicyRequest) -> v1::ExplainPolicyResponse, read if always;
    }
}

handlers! {
    v1::queues_server::Queues {
        change_queue(v1::QueueChange) -> v1::QueueOutcome;
        await_queue_turn(v1::QueueTurnRequest) -> v1::QueueTurn;
        get_queue(v1::GetQueueRequest) -> v1::QueueSummary;
        list_queues(v1::ListQueuesRequest) -> v1::QueueSummaries;
        list_queue_items(v1::ListQueueItemsRequest) -> v1::QueueItems, read if always;
    }
}

handlers! {
    v1::quotas_server::Quotas {
        list_quotas(v1::ListQuotasRequest) -> v1::ListQuotasResponse, read if always;
        set_quota(v1::SetQuotaRequest) -> v1::SetQuotaResponse;
        delete_quota(v1::DeleteQuotaRequest) -> v1::Quota;
    }
}

handlers! {
    v1::rollouts_server::Rollouts {
        change_rollout(v1::ChangeRolloutRequest) -> v1::Rollout;
        get_rollout(v1::GetRolloutRequest) -> v1::Rollout, read if always;
        list_rollouts(v1::ListRolloutsRequest) -> v1::ListRolloutsResponse, read if always;
    }
}

handlers! {
    v1::alerts_server::Alerts {
        list_alerts(v1::ListAlertsRequest) -> v1::ListAlertsResponse, read if always;
        test_alert(v1::TestAlertRequest) -> v1::TestAlertResponse;
        list_alert_history(v1::ListAlertHistoryRequest) -> v1::ListAlertHistoryResponse, read if always;
        set_silence(v1::SetSilenceRequest) -> v1::Silence;
        clear_silence(v1::ClearSilenceRequest) -> v1::Silence;
        list_silences(v1::ListSilencesRequest) -> v1::ListSilencesResponse, read if always;
    }
}

handlers! {
    v1::standby_server::Standby {
        standby_status(v1::StandbyStatusRequest) -> v1::StandbyStatusResponse, read if always;
        standby_demote(v1::DemoteRequest) -> v1::StandbyStatusResponse;
        standby_promote(v1::PromoteRequest) -> v1::StandbyStatusResponse;
        mirror_attach(v1::MirrorAttachRequest) -> v1::StandbyStatusResponse;
        mirror_write(v1::MirrorWriteRequest) -> v1::MirrorWriteResponse;
        mirror_announce(v1::StandbyCluster) -> v1::Handover;
        mirror_handover(v1::MirrorHandoverRequest) -> v1::MirrorWriteResponse;
        standby_forget(v1::ForgetStandbyRequest) -> v1::StandbyStatusResponse;
        mirror_catalog(v1::MirrorCatalogRequest) -> v1::MirrorCatalogResponse, read if always;
        mirror_range(RangeRequest) -> RangeResponse, read if always;
    }
}

handlers! {
    v1::traffic_server::Traffic {
        query(v1::TrafficQuery) -> v1::TrafficResponse, read if always;
    }
}

//! `quorate.v1.Policies` over gRPC.

use quorate_proto::v1;
use quorate_proto::v1::policies_server::{Policies, PoliciesServer};
use quorate_server_api::{always, handlers};
use quorate_server_service::Service;

use super::Grpc;

pub(crate) fn server(service: Service) -> PoliciesServer<impl Policies> {
    PoliciesServer::new(Grpc(service))
}

handlers! {
    Policies {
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

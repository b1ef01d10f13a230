//! `quorate.v1.Rollouts` and `quorate.v1.Alerts` over gRPC.

use quorate_proto::v1;
use quorate_proto::v1::alerts_server::{Alerts, AlertsServer};
use quorate_proto::v1::rollouts_server::{Rollouts, RolloutsServer};
use quorate_server_api::{always, handlers};
use quorate_server_service::Service;

use super::Grpc;

pub(crate) fn server(service: Service) -> RolloutsServer<impl Rollouts> {
    RolloutsServer::new(Grpc(service))
}

pub(crate) fn alerts(service: Service) -> AlertsServer<impl Alerts> {
    AlertsServer::new(Grpc(service))
}

handlers! {
    Rollouts {
        change_rollout(v1::ChangeRolloutRequest) -> v1::Rollout;
        get_rollout(v1::GetRolloutRequest) -> v1::Rollout, read if always;
        list_rollouts(v1::ListRolloutsRequest) -> v1::ListRolloutsResponse, read if always;
    }
}

handlers! {
    Alerts {
        list_alerts(v1::ListAlertsRequest) -> v1::ListAlertsResponse, read if always;
        test_alert(v1::TestAlertRequest) -> v1::TestAlertResponse;
        list_alert_history(v1::ListAlertHistoryRequest) -> v1::ListAlertHistoryResponse, read if always;
        set_silence(v1::SetSilenceRequest) -> v1::Silence;
        clear_silence(v1::ClearSilenceRequest) -> v1::Silence;
        list_silences(v1::ListSilencesRequest) -> v1::ListSilencesResponse, read if always;
    }
}

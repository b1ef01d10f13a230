//! `quorate.v1.Alerts`: the alerts that are firing, and a test of this member's receivers.

use futures::future::join_all;
use quorate_auth::{ServiceRight, all_services};
use quorate_proto::v1;
use quorate_server_base::clock::now_ms;
use quorate_server_base::receivers::{Kind, Receiver};
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_catalog::alerts;
use quorate_server_node::member::Member;

use super::registry_admission::ALL_NAMESPACES;
use super::{Caller, Service};

/// An Alertmanager notifies nobody of an alert that ends within its `group_wait`, 30 s by default.
const TEST_DURATION_MS: u64 = 120_000;

impl Service {
    pub async fn list_alerts(
        &self,
        caller: &Caller,
        request: v1::ListAlertsRequest,
    ) -> Result<v1::ListAlertsResponse, ServiceError> {
        self.admit_anyone(caller)?;
        let (admin, user) = self.admit_operator(caller).map_err(from_error)?;
        let namespace = match request.namespace.as_str() {
            "" => ALL_NAMESPACES,
            namespace => namespace,
        };
        let filtered = user.admit_listing(namespace).map_err(from_error)?;
        self.catch_up().await;
        let is_visible = |service: &v1::ServiceKey| {
            [ALL_NAMESPACES, &service.namespace].contains(&namespace)
                && (!filtered || user.may_discover(Some(service)))
        };
        // A demoted cluster keeps its last alerts, but nothing checks them.
        let catalog = Some(admin.member.catalog()).filter(|catalog| !catalog.is_standby());
        let mut alerts = catalog.as_ref().map_or_else(Vec::new, alerts::all);
        alerts
            .retain(|alert| alert.ends_at_ms == 0 && alert.service.as_ref().is_none_or(is_visible));
        alerts.iter_mut().for_each(|alert| alert.deliveries.clear());
        Ok(v1::ListAlertsResponse { alerts, filtered })
    }

    pub async fn test_alert(
        &self,
        caller: &Caller,
        _: v1::TestAlertRequest,
    ) -> Result<v1::TestAlertResponse, ServiceError> {
        let member = self.admit_anyone(caller)?;
        let (_, user) = self.admit_operator(caller).map_err(from_error)?;
        let everything = all_services(ALL_NAMESPACES);
        user.require_all(&everything, ServiceRight::Operate)
            .map_err(from_error)?;
        let all = &member.options().receivers.all;
        if all.is_empty() {
            return Err(ServiceError::failed_precondition(
                "this server has no receiver of alerts; start it with --alert-webhook or --alertmanager",
            ));
        }
        let tests = Vec::from_iter(all.iter().map(|receiver| test(member, receiver)));
        let testing = async { Ok(join_all(tests).await) };
        let receivers =
            Box::pin(self.audited(caller, "send a test alert".to_owned(), testing)).await?;
        Ok(v1::TestAlertResponse { receivers })
    }
}

async fn test(member: &Member, receiver: &Receiver) -> v1::AlertReceiverResult {
    let (receivers, source) = (&member.options().receivers, member.options().alert_source());
    let firing = quorate_alert::test_alert(now_ms());
    let ending = |after_ms| v1::Alert {
        ends_at_ms: firing.starts_at_ms + after_ms,
        ..firing.clone()
    };
    let notifications = match receiver.kind {
        Kind::Webhook => vec![firing.clone(), ending(1)],
        Kind::Alertmanager => vec![ending(TEST_DURATION_MS)],
    };
    let mut result = v1::AlertReceiverResult {
        kind: receiver.kind.name().to_owned(),
        origin: receiver.origin(),
        error: String::new(),
    };
    for alert in notifications {
        if let Err(why) = receivers.post(receiver, &source, &[alert]).await {
            result.error = why.to_string();
            break;
        }
    }
    result
}

//! `quorate.v1.Alerts`: the alerts, their history and their silences, and a test of this member's receivers.

use std::cmp::Reverse;
use std::collections::HashMap;

use futures::future::join_all;
use quorate_alert::{Notification, silence};
use quorate_auth::{ServiceRight, all_services};
use quorate_proto::{convert, v1};
use quorate_server_base::clock::now_ms;
use quorate_server_base::receivers::{Kind, Receiver};
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_catalog::{Catalog, alert_history, alerts, silences};
use quorate_server_node::member::Member;
use quorate_types::ServiceKey;

use super::admin::Admin;
use super::registry_admission::{ALL_NAMESPACES, User, scope_of};
use super::{Caller, Service, audit};

/// How long a test alert fires. An Alertmanager notifies nobody of an alert that ends within its `group_wait`, 30 s by
/// default.
const TEST_DURATION_MS: u64 = 120_000;

impl Service {
    pub async fn list_alerts(
        &self,
        caller: &Caller,
        request: v1::ListAlertsRequest,
    ) -> Result<v1::ListAlertsResponse, ServiceError> {
        let (catalog, user, filtered) = self.admit_alerts(caller, &request.namespace).await?;
        let mut alerts = firing(&catalog);
        alerts.retain(|alert| {
            alert
                .service
                .as_ref()
                .is_none_or(|key| is_in(&request.namespace, &key.namespace))
                && may_see(&user, alert)
        });
        Ok(v1::ListAlertsResponse { alerts, filtered })
    }

    pub async fn list_alert_history(
        &self,
        caller: &Caller,
        request: v1::ListAlertHistoryRequest,
    ) -> Result<v1::ListAlertHistoryResponse, ServiceError> {
        let everything = v1::AlertTarget {
            namespace: ALL_NAMESPACES.to_owned(),
            ..Default::default()
        };
        let target = silence::target(request.target.or(Some(everything)))?;
        let (catalog, user, filtered) = self.admit_alerts(caller, &target.namespace).await?;
        let mut alerts = firing(&catalog);
        alerts.extend(alert_history::all(&catalog));
        alerts.retain(|alert| {
            silence::targets_of(alert).any(|one| one == target) && may_see(&user, alert)
        });
        alerts.sort_by_key(|alert| Reverse(alert.ends_at_ms.max(alert.starts_at_ms)));
        let matching = alerts.len() as u32;
        let limit = if request.limit == 0 {
            matching
        } else {
            request.limit
        };
        let page = alerts.into_iter().skip(request.offset as usize);
        Ok(v1::ListAlertHistoryResponse {
            alerts: page.take(limit as usize).collect(),
            matching,
            filtered,
        })
    }

    pub async fn list_silences(
        &self,
        caller: &Caller,
        request: v1::ListSilencesRequest,
    ) -> Result<v1::ListSilencesResponse, ServiceError> {
        let (catalog, user, filtered) = self.admit_alerts(caller, &request.namespace).await?;
        let mut silences = silences::all(&catalog);
        silences.retain(|silence| {
            silence.target.as_ref().is_some_and(|target| {
                (target.namespace == ALL_NAMESPACES || is_in(&request.namespace, &target.namespace))
                    && (!filtered || user.may_discover_some(&scope(target)))
            })
        });
        Ok(v1::ListSilencesResponse { silences, filtered })
    }

    pub async fn set_silence(
        &self,
        caller: &Caller,
        request: v1::SetSilenceRequest,
    ) -> Result<v1::Silence, ServiceError> {
        let (admin, user, target) = self.admit_silence(caller, request.target)?;
        silence::check(&target, request.duration_ms)?;
        let scope = scope(&target);
        let silence = v1::Silence {
            target: Some(target),
            duration_ms: request.duration_ms,
            signature: Some(audit::signed(request.signature, &user)),
        };
        let change = |catalog: &Catalog| silences::set(catalog, &silence);
        admin.amend(&user, scope, change).await?;
        Ok(silence)
    }

    pub async fn clear_silence(
        &self,
        caller: &Caller,
        request: v1::ClearSilenceRequest,
    ) -> Result<v1::Silence, ServiceError> {
        let (admin, user, target) = self.admit_silence(caller, request.target)?;
        let signature = audit::signed(request.signature, &user);
        let change = |catalog: Catalog| {
            let cleared = silences::clear(&catalog, &target, &signature).map_err(from_error);
            std::future::ready(cleared.map(|(amendment, silence)| (Some(amendment), silence)))
        };
        admin.amend_all(&user, vec![scope(&target)], change).await
    }

    /// Admits a listing of a namespace, or of all if it is empty. Also returns whether it must be filtered.
    async fn admit_alerts(
        &self,
        caller: &Caller,
        namespace: &str,
    ) -> Result<(Catalog, User, bool), ServiceError> {
        let (admin, user) = self.admit_at_member(caller)?;
        let namespace = if namespace.is_empty() {
            ALL_NAMESPACES
        } else {
            namespace
        };
        let filtered = user.admit_listing(namespace)?;
        self.catch_up().await;
        Ok((admin.member.catalog(), user, filtered))
    }

    fn admit_silence(
        &self,
        caller: &Caller,
        target: Option<v1::AlertTarget>,
    ) -> Result<(&Admin, User, v1::AlertTarget), ServiceError> {
        let (admin, user) = self.admit_operator(caller)?;
        let target = silence::target(target)?;
        user.require_all(&scope(&target), ServiceRight::Operate)?;
        Ok((admin, user, target))
    }

    pub async fn test_alert(
        &self,
        caller: &Caller,
        _: v1::TestAlertRequest,
    ) -> Result<v1::TestAlertResponse, ServiceError> {
        let member = self.admit_anyone(caller)?;
        let (_, user) = self.admit_operator(caller)?;
        let everything = all_services(ALL_NAMESPACES);
        user.require_all(&everything, ServiceRight::Operate)?;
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

/// The firing alerts, with their silences, and without their deliveries.
fn firing(catalog: &Catalog) -> Vec<v1::Alert> {
    let mut alerts = alerts::with_silences(catalog);
    // A demoted cluster keeps its last alerts, but nothing checks them.
    alerts.retain(|alert| alert.ends_at_ms == 0 && !catalog.is_standby());
    alerts.iter_mut().for_each(|alert| alert.deliveries.clear());
    alerts
}

/// One firing alert of each service that has any.
pub(super) fn firing_by_service(catalog: &Catalog) -> HashMap<ServiceKey, v1::Alert> {
    let mut alerts = firing(catalog);
    alerts.retain(|alert| !quorate_alert::is_of_document(alert));
    let keyed = |alert: v1::Alert| {
        Some((
            convert::service_key(Some(alert.service.as_ref()?)).ok()?,
            alert,
        ))
    };
    alerts.into_iter().filter_map(keyed).collect()
}

fn is_in(requested: &str, namespace: &str) -> bool {
    ["", ALL_NAMESPACES, namespace].contains(&requested)
}

fn scope(target: &v1::AlertTarget) -> v1::ServiceScope {
    v1::ServiceScope {
        prefix: target.service.is_empty(),
        ..scope_of(&target.namespace, &target.service)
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
        let notification = Notification {
            alerts: vec![alert],
            ..Notification::default()
        };
        if let Err(why) = receivers.post(receiver, &source, &notification).await {
            result.error = why.to_string();
            break;
        }
    }
    result
}

fn may_see(user: &User, alert: &v1::Alert) -> bool {
    match &alert.service {
        None => true,
        Some(key) if quorate_alert::is_of_document(alert) => user.may_read_document(key),
        Some(key) => user.may_discover(Some(key)),
    }
}

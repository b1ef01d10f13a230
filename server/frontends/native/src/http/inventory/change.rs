//! Makes an operator's change, or counts its effect in a dry run.

use axum::Json;
use quorate_proto::v1;
use quorate_server_service::RegistryChange;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::http::call::{Call, Reply, signature};
use crate::http::fields;

/// The most services that a dry run lists.
const MAX_LISTED: usize = 20;

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct ChangeOptions {
    /// Checks the change and counts its effect, without making it. Needs no quorum.
    #[serde(deserialize_with = "fields::boolean")]
    pub(super) dry_run: bool,
    /// The author, for the audit log. It is not verified; the authenticated user is recorded too.
    pub(super) by: String,
    /// The reason, for the audit log.
    pub(super) why: String,
}

/// The result of a change of the registry.
#[derive(Serialize, ToSchema)]
#[schema(as = RegistryChangeResult)]
pub(super) struct ChangeResult {
    /// False in a dry run.
    applied: bool,
    /// Null unless it is a dry run.
    #[schema(required)]
    effect: Option<ChangeEffect>,
}

/// The predicted effect of a change. An instance is *serving* if it is up, in service, and has a weight above 0. It
/// is *callable* if it is also not ejected, in no lane, and reached by a route.
#[derive(Serialize, ToSchema)]
struct ChangeEffect {
    /// Number of services that the change concerns.
    service_count: usize,
    /// Number of services that would lose their last serving instance.
    unserved_count: usize,
    /// Number of services that would lose their last callable instance.
    uncallable_count: usize,
    /// The sums over all those services.
    #[serde(flatten)]
    totals: EffectCounts,
    /// At most 20 of the services: first those that would lose their last callable or serving instance, then by name.
    services: Vec<ServiceEffect>,
}

/// The predicted effect of a change on one service.
#[derive(Serialize, ToSchema)]
struct ServiceEffect {
    namespace: String,
    name: String,
    #[serde(flatten)]
    counts: EffectCounts,
}

/// Numbers of instances.
#[derive(Default, Serialize, ToSchema)]
struct EffectCounts {
    /// Registered now.
    instances: u32,
    /// Number of registered instances that the change applies to.
    matching: u32,
    serving_before: u32,
    /// A new persistent instance counts as if its probe passed.
    serving_after: u32,
    callable_before: u32,
    callable_after: u32,
}

pub(super) async fn apply(
    Call(service, caller): Call,
    change: RegistryChange,
    ChangeOptions { dry_run, by, why }: ChangeOptions,
) -> Reply<ChangeResult> {
    let signature = signature(by, why);
    let effect = if dry_run {
        let preview = service.preview_registry_change(&caller, &change, signature);
        Some(ChangeEffect::of(Box::pin(preview).await?))
    } else {
        Box::pin(service.change_registry(&caller, &change, signature)).await?;
        None
    };
    Ok(Json(ChangeResult {
        applied: !dry_run,
        effect,
    }))
}

impl ChangeEffect {
    fn of(mut all: Vec<v1::RegistryEffect>) -> Self {
        let is_unserved =
            |one: &v1::RegistryEffect| one.serving_before > 0 && one.serving_after == 0;
        let is_uncallable =
            |one: &v1::RegistryEffect| one.callable_before() > 0 && one.callable_after() == 0;
        all.sort_by_key(|one| (!is_uncallable(one), !is_unserved(one)));
        let service = |one: &v1::RegistryEffect| {
            let v1::ServiceKey { namespace, name } = one.service.clone().unwrap_or_default();
            ServiceEffect {
                namespace,
                name,
                counts: EffectCounts::default().plus(one),
            }
        };
        Self {
            service_count: all.len(),
            unserved_count: all.iter().filter(|one| is_unserved(one)).count(),
            uncallable_count: all.iter().filter(|one| is_uncallable(one)).count(),
            totals: all.iter().fold(EffectCounts::default(), EffectCounts::plus),
            services: all.iter().take(MAX_LISTED).map(service).collect(),
        }
    }
}

impl EffectCounts {
    fn plus(self, other: &v1::RegistryEffect) -> Self {
        Self {
            instances: self.instances + other.instances,
            matching: self.matching + other.matching,
            serving_before: self.serving_before + other.serving_before,
            serving_after: self.serving_after + other.serving_after,
            callable_before: self.callable_before + other.callable_before(),
            callable_after: self.callable_after + other.callable_after(),
        }
    }
}

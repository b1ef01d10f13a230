//! Overrides: the list of those in force, and setting and clearing one.

use quorate_proto::v1;
use quorate_proto::v1::decision::What;
use quorate_proto::v1::r#override::Effect;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Given};
use quorate_server_api::http::routing::Routes;
use quorate_server_service::{RegistryChange, Service};
use quorate_types::DEFAULT_NAMESPACE;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use utoipa_axum::routes;

use super::change::{ChangeOptions, ChangeResult, apply};
use super::given;
use crate::http::call::{Call, RawReply, Reply};
use crate::http::{fields, page};

pub(super) fn routes() -> Routes<Service> {
    vec![
        routes!(list_overrides, set_override),
        routes!(clear_override),
    ]
}

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
struct Parameters {
    /// Lists only the overrides that can apply in this namespace; `*` for all.
    #[param(default = "default")]
    namespace: String,
    /// Lists only the overrides that can apply to this service.
    service: String,
    /// Size of the page, at most 200.
    #[serde(deserialize_with = "fields::count")]
    #[param(default = 50)]
    limit: u32,
    /// The `next` of the previous page.
    #[serde(deserialize_with = "fields::count")]
    #[param(value_type = Option<String>)]
    after: u32,
}

/// One page of overrides, the newest first.
#[derive(Serialize, ToSchema)]
struct Overrides {
    overrides: Vec<Override>,
    /// Number of overrides on all pages.
    matching: usize,
    /// Pass it as `after` to get the next page. Omitted on the last one.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next: Option<String>,
    /// Whether the caller's rights may hide some overrides.
    filtered: bool,
}

/// An operator's decision about instances, which holds whatever they report.
#[derive(Serialize, ToSchema)]
pub(super) struct Override {
    target: OverrideTarget,
    effect: OverrideEffect,
    /// The weight, or the eviction budget in percent.
    #[schema(required)]
    value: Option<u32>,
    /// When it was set, in milliseconds since the Unix epoch.
    at_ms: u64,
    /// The authenticated user who set it.
    #[schema(required)]
    user: Option<String>,
    /// The author that the request named.
    #[schema(required)]
    by: Option<String>,
    #[schema(required)]
    why: Option<String>,
}

/// The present and future instances that match all of these fields. None may be empty.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
struct OverrideTarget {
    /// `*` for all. If omitted: `default` with a `service`, and all without one.
    namespace: Option<String>,
    service: Option<String>,
    /// Instance ID or address.
    instance: Option<String>,
    /// The host of the address, an IPv6 one in brackets. It is in this region, unless `@region:NAME` follows.
    host: Option<String>,
    /// The zone of the instances. It is in this region, unless `@region:NAME` follows.
    zone: Option<String>,
}

/// `out_of_service` hides instances from callers. `weight` replaces their weight. `eviction_budget` sets the percentage
/// of a service's instances that can be evicted for missed heartbeats at once.
#[derive(Clone, Copy, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum OverrideEffect {
    OutOfService,
    Weight,
    EvictionBudget,
}

/// An override to set or to clear.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(examples(json!({"target": {"service": "web", "zone": "fra-2"}, "effect": "weight", "value": 10})))]
struct OverrideRequest {
    target: OverrideTarget,
    effect: OverrideEffect,
    /// The weight from 0 to 65535, or the eviction budget from 0 to 100. Not needed to clear an override.
    #[serde(default, deserialize_with = "fields::json_count")]
    value: Option<u32>,
}

/// Lists the overrides in force.
///
/// Lists those that can apply to a service that the caller may discover. Needs no quorum.
#[utoipa::path(get, path = "/v1/overrides", params(Parameters), responses((status = 200, body = Overrides)))]
async fn list_overrides(
    Call(service, caller): Call,
    Asked(parameters): Asked<Parameters>,
) -> RawReply {
    page::read(|| async {
        let (mut all, filtered) =
            service.overrides_in(&caller, &parameters.namespace, &parameters.service)?;
        let (matching, size) = (all.len(), page::size(parameters.limit));
        all.retain(|(number, _)| parameters.after == 0 || *number < u64::from(parameters.after));
        let newest = all.split_off(all.len().saturating_sub(size));
        let last = newest.first().filter(|_| !all.is_empty());
        Ok(Overrides {
            next: last.map(|(number, _)| number.to_string()),
            overrides: newest
                .into_iter()
                .rev()
                .filter_map(|(_, one)| Override::of(one))
                .collect(),
            matching,
            filtered,
        })
    })
    .await
}

/// Sets an override.
///
/// Replaces one with the same target and effect. Needs the right to operate every service that the target can match.
#[utoipa::path(post, path = "/v1/overrides", params(ChangeOptions), request_body = OverrideRequest,
    responses((status = 200, body = ChangeResult)))]
async fn set_override(
    call: Call,
    Asked(options): Asked<ChangeOptions>,
    Given(request): Given<OverrideRequest>,
) -> Reply<ChangeResult> {
    if request.value.is_some() == matches!(request.effect, OverrideEffect::OutOfService) {
        return Err(HttpError::invalid(
            "the effects weight and eviction_budget need a 'value', and out_of_service takes none",
        ));
    }
    let change = RegistryChange::Decision(What::SetOverride(request.into_wire()?));
    apply(call, change, options).await
}

/// Clears an override.
///
/// Clears the one with this effect and exactly this target, and leaves the target's others. Needs the same right as
/// setting it.
#[utoipa::path(post, path = "/v1/overrides/clear", params(ChangeOptions), request_body = OverrideRequest,
    responses((status = 200, body = ChangeResult)))]
async fn clear_override(
    call: Call,
    Asked(options): Asked<ChangeOptions>,
    Given(request): Given<OverrideRequest>,
) -> Reply<ChangeResult> {
    let change = RegistryChange::ClearOverride(request.into_wire()?);
    apply(call, change, options).await
}

impl OverrideRequest {
    fn into_wire(self) -> Result<v1::Override, HttpError> {
        // A variable that is not set must not mean all.
        let field = |name: &str, text: Option<String>| match text {
            Some(text) if text.is_empty() => Err(HttpError::invalid(format!(
                "the target's '{name}' is empty; omit it to match any"
            ))),
            text => Ok(text.unwrap_or_default()),
        };
        let (target, value) = (self.target, self.value.unwrap_or(0));
        let service = field("service", target.service)?;
        let namespace = match &*field("namespace", target.namespace)? {
            "" if !service.is_empty() => DEFAULT_NAMESPACE.to_owned(),
            "*" => String::new(),
            namespace => namespace.to_owned(),
        };
        Ok(v1::Override {
            target: Some(v1::OverrideTarget {
                namespace,
                service,
                id: field("instance", target.instance)?,
                host: field("host", target.host)?,
                zone: field("zone", target.zone)?,
            }),
            effect: Some(match self.effect {
                OverrideEffect::OutOfService => Effect::OutOfService(true),
                OverrideEffect::Weight => Effect::Weight(value),
                OverrideEffect::EvictionBudget => Effect::EvictionPercent(value),
            }),
            signature: None,
        })
    }
}

impl Override {
    /// `None` for an effect of a later release.
    pub(super) fn of(wire: v1::Override) -> Option<Self> {
        let (effect, value) = match wire.effect? {
            Effect::OutOfService(_) => (OverrideEffect::OutOfService, None),
            Effect::Weight(weight) => (OverrideEffect::Weight, Some(weight)),
            Effect::EvictionPercent(percent) => (OverrideEffect::EvictionBudget, Some(percent)),
        };
        let (target, signature) = (
            wire.target.unwrap_or_default(),
            wire.signature.unwrap_or_default(),
        );
        Some(Self {
            target: OverrideTarget {
                namespace: Some(given(target.namespace).unwrap_or_else(|| "*".to_owned())),
                service: given(target.service),
                instance: given(target.id),
                host: given(target.host),
                zone: given(target.zone),
            },
            effect,
            value,
            at_ms: signature.at_ms,
            user: given(signature.user),
            by: given(signature.by),
            why: given(signature.why),
        })
    }
}

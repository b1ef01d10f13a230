//! Follows one call through a policy, with the router that the SDKs run.

use std::collections::{BTreeSet, HashMap};

use quorate_policy::router::regions;
use quorate_policy::router::{Origin, Preview};
use quorate_policy::{
    Call, Headers, LimitKind, Policy, Scope, baggage, parse_service, qualified_name,
};
use quorate_proto::v1;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_catalog::policies;
use quorate_server_catalog::policies::{Draft, Edit};
use quorate_types::{Error, ErrorCode, Instance, ServiceKey};

use super::{instances, preview, read_file};
use crate::{Caller, Service};

/// The addresses that are listed for a destination.
const MAX_ADDRESSES: usize = 10;

impl Service {
    pub async fn explain_policy(
        &self,
        caller: &Caller,
        mut request: v1::ExplainPolicyRequest,
    ) -> Result<v1::ExplainPolicyResponse, ServiceError> {
        let key = request.service.as_ref();
        let (admin, user, scope) = self.admit_policy_reader(caller, key).await?;
        let Scope::Service(service) = scope.clone() else {
            let why = "a call goes to one service; name it in the place of '*'";
            return Err(from_error(Error::new(ErrorCode::InvalidArgument, why)));
        };
        if let Some(name) = request.headers.keys().find(|name| !is_header_name(name)) {
            let why = format!(
                "invalid header name {name:?}: write ASCII letters, digits and '-', as in x-user"
            );
            return Err(from_error(Error::new(ErrorCode::InvalidArgument, why)));
        }
        if !request.caller.is_empty() {
            request.caller = qualified_name(&parse_service(&request.caller, service.namespace())?);
        }
        let catalog = admin.member.catalog();
        let mut draft = Draft::new(&catalog);
        let mut revision = draft.version(&scope).0;
        if !request.text.is_empty() {
            let text = std::mem::take(&mut request.text);
            let namespace = service.namespace().to_owned();
            let edit = Edit {
                source: read_file(admin, &user, text, namespace, Some(scope.clone()))
                    .await?
                    .pop(),
                scope: scope.clone(),
                action: String::new(),
                is_authored: false,
                splits: Default::default(),
            };
            let options = v1::PolicyChangeOptions {
                dry_run: true,
                ..Default::default()
            };
            let plan = move || policies::plan(&catalog, &[edit], &options).map_err(from_error);
            draft = away(plan).await?.after;
            revision = 0;
        }
        let instances = instances(admin, &service).await?;
        let ejected = preview::ejected(admin, &service).await;
        let extensions = admin.member.options().extensions.explain.clone();
        away(move || {
            let policy = preview::policy_of(&draft, &scope)?;
            let mut explained = explain(&service, &policy, &instances, &ejected, &request);
            for steps in extensions {
                explained.steps.extend(steps(&service, &policy, &instances));
            }
            Ok(v1::ExplainPolicyResponse {
                revision,
                ..explained
            })
        })
        .await
    }
}

/// A token of RFC 9110. A request may have headers that no policy can name.
fn is_header_name(name: &str) -> bool {
    let is_valid = |c: char| c.is_ascii_alphanumeric() || "!#$%&'*+-.^_`|~".contains(c);
    !name.is_empty() && name.chars().all(is_valid)
}

fn explain(
    service: &ServiceKey,
    policy: &Policy,
    instances: &[Instance],
    ejected: &[String],
    request: &v1::ExplainPolicyRequest,
) -> v1::ExplainPolicyResponse {
    let baggage = Some(&*request.baggage).filter(|baggage| !baggage.is_empty());
    let baggage = baggage.or(request.headers.header(baggage::HEADER));
    let call = Call::new()
        .caller(&request.caller)
        .method(&request.method)
        .path(&request.path)
        .verified(!request.unverified)
        .labels(&request.labels)
        .headers(&request.headers)
        .baggage(baggage.unwrap_or_default());
    let origin = Origin {
        caller: call.get_caller(),
        zone: Some(&*request.zone).filter(|zone| !zone.is_empty()),
    };
    let way = Preview::new(service, policy, origin, instances, ejected).explain(&call);
    let step = |stage: &str, text| v1::PolicyStep {
        stage: stage.to_owned(),
        text,
    };
    let mut steps: Vec<_> = way
        .steps
        .into_iter()
        .map(|one| step(one.stage, one.text))
        .collect();
    if *policy == Policy::default() {
        steps.insert(0, step("route", "the service has no policy".to_owned()));
    }
    let local = regions::local_share(instances.iter(), 1_000);
    if let Some(local) = local.filter(|local| *local < 1_000) {
        let used = BTreeSet::from_iter(instances.iter().filter_map(Instance::region));
        let text = format!(
            "{}% of all calls go to {}, because this region is drained or has too few instances; see 'quorate link list'",
            (1_005 - local) / 10,
            Vec::from_iter(used).join(" and ")
        );
        steps.push(step("region", text));
    }
    let (admitted, verdict) = admission(policy, &call);
    steps.push(step("callers", verdict));
    for limit in policy
        .limits
        .iter()
        .filter(|limit| admitted && limit.condition.matches(&call))
    {
        let bound = match limit.kind {
            LimitKind::Rate {
                per_second,
                fleet: true,
                ..
            } => format!("{} in the whole fleet", rate_text(per_second)),
            LimitKind::Rate { per_second, .. } => {
                format!("{} in each provider process", rate_text(per_second))
            }
            LimitKind::Concurrency(calls) => {
                format!("{calls} concurrent calls in each provider process")
            }
        };
        let each = if limit.per.is_some() {
            ", for each key"
        } else {
            ""
        };
        steps.push(step(
            "limits",
            format!("limit {} applies: {bound}{each}", limit.name),
        ));
    }
    if admitted && !policy.headers.propagated.is_empty() {
        let names = policy.headers.propagated.join(", ");
        let text = format!("the provider passes these on to the services that it calls: {names}");
        steps.push(step("headers", text));
    }

    let addresses: HashMap<_, _> = instances
        .iter()
        .map(|one| (one.endpoint_id(), &one.address))
        .collect();
    let lane = way.destinations.iter().find_map(|one| one.lane.clone());
    let destinations = way.destinations.into_iter().map(|one| {
        let listed = one.instances.iter().take(MAX_ADDRESSES);
        v1::PolicyDestination {
            addresses: listed
                .filter_map(|id| addresses.get(id.as_str()).copied().cloned())
                .collect(),
            instances: one.instances.len() as u32,
            subset: one.subset.unwrap_or_default(),
            share: one.share,
        }
    });
    v1::ExplainPolicyResponse {
        revision: 0,
        steps,
        route: way.route.unwrap_or_default(),
        lane: lane.unwrap_or_default(),
        destinations: destinations.collect(),
        admitted,
    }
}

/// A rate in the shortest period that has a whole call.
fn rate_text(per_second: f64) -> String {
    let mut periods = [(1.0, "s"), (60.0, "min"), (3_600.0, "h")].into_iter();
    let (seconds, unit): (f64, &str) = periods
        .find(|(seconds, _)| per_second * seconds > 0.999)
        .unwrap_or((86_400.0, "d"));
    format!("{}/{unit}", (per_second * seconds * 100.0).round() / 100.0)
}

/// Whether the caller lists let a caller in, and that as a sentence.
fn admission(policy: &Policy, call: &Call<'_>) -> (bool, String) {
    let callers = &policy.callers;
    let mut name = call.get_caller().unwrap_or("an unnamed caller").to_owned();
    match (callers.verified, call.is_verified()) {
        (true, true) => name += " with its client certificate",
        (true, false) => name += " without a client certificate",
        (false, _) => {}
    }
    match (callers.permits_call(call), callers.audit) {
        (true, _) => (true, format!("the provider admits {name}")),
        (false, true) => (
            true,
            format!("the caller lists exclude {name}, but in audit mode they only count the call"),
        ),
        (false, false) => (false, format!("the provider denies {name}")),
    }
}

//! Estimates what a change of policies would do to recent traffic.
//!
//! Reports have a call's caller, route and subset, but not its method, path or labels. So the estimate is exact for
//! weights and for routes by caller, and says which routes it cannot judge.

use std::collections::{BTreeMap, BTreeSet};

use futures::future::join_all;
use quorate_policy::router::{Origin, Preview, RouteShares};
use quorate_policy::{Condition, Policy, Route, Scope, qualified_name};
use quorate_proto::v1;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_catalog::policies;
use quorate_server_catalog::policies::Draft;
use quorate_traffic::Counts;
use quorate_types::{Error, Instance, InstanceStatus, ServiceKey};

use super::instances;
use crate::admin::Admin;

const MAX_PREVIEWS: usize = 100;

/// Adds a preview for each changed service, and for those with traffic in a namespace whose defaults change.
pub(super) async fn add(
    admin: &Admin,
    after: Draft,
    is_dry_run: bool,
    outcome: &mut v1::PolicyChanges,
) -> Result<(), ServiceError> {
    let drafts = [after.stored(), after];
    let changed = outcome
        .changes
        .iter()
        .filter(|one| one.kind() != v1::PolicyChangeKind::Unchanged);
    let scopes: Vec<Scope> = changed
        .filter_map(|one| policies::scope_of(one.service.as_ref()).ok())
        .collect();
    let results = join_all(
        scopes
            .iter()
            .take(MAX_PREVIEWS)
            .map(|scope| traffic(admin, scope)),
    )
    .await;
    let (mut services, mut notes) = (BTreeMap::new(), BTreeSet::new());
    let mut is_cut = scopes.len() > MAX_PREVIEWS;
    for (scope, result) in scopes.iter().zip(results) {
        if let Scope::Service(key) = scope {
            services
                .entry(key.clone())
                .or_insert_with(v1::ServiceStatistics::default);
        }
        let found = result.unwrap_or_else(|error| v1::TrafficResponse {
            partial: vec![error.message().to_owned()],
            ..Default::default()
        });
        is_cut |= found.next.is_some();
        notes.extend(
            found
                .partial
                .into_iter()
                .map(|why| format!("the rates may be too low: {why}")),
        );
        for statistics in found.services {
            services.extend(key_of(statistics.service.as_ref()).map(|key| (key, statistics)));
        }
    }
    outcome.warnings.extend(notes);
    if is_cut || services.len() > MAX_PREVIEWS {
        outcome.warnings.push(format!(
            "only the first {MAX_PREVIEWS} services are previewed"
        ));
    }
    let mut inputs = Vec::new();
    for (service, statistics) in services.into_iter().take(MAX_PREVIEWS) {
        inputs.push((instances(admin, &service).await?, service, statistics));
    }
    outcome.previews = away(move || {
        let previews = inputs.iter().map(|(instances, service, statistics)| {
            let scope = Scope::Service(service.clone());
            let before = policy_of(&drafts[0], &scope)?;
            let after = policy_of(&drafts[1], &scope)?;
            Ok(estimate(
                service,
                [&before, &after],
                instances,
                statistics,
                is_dry_run,
            ))
        });
        previews.collect()
    })
    .await?;
    Ok(())
}

/// The default if the scope has no policy.
pub(super) fn policy_of(draft: &Draft, scope: &Scope) -> Result<Policy, ServiceError> {
    let effective = draft
        .effective(scope)
        .map_err(|problems| from_error(problems.into()))?;
    Ok(effective
        .map(|one| one.policy().clone())
        .unwrap_or_default())
}

/// The ids of the instances that are ejected for all callers, as far as a replica says.
pub(super) async fn ejected(admin: &Admin, service: &ServiceKey) -> Vec<String> {
    let found = traffic(admin, &Scope::Service(service.clone())).await;
    let services = found.unwrap_or_default().services.into_iter();
    services
        .flat_map(|one| one.ejections)
        .map(|one| one.id)
        .collect()
}

async fn traffic(admin: &Admin, scope: &Scope) -> Result<v1::TrafficResponse, Error> {
    let query = v1::TrafficQuery {
        namespace: scope.namespace().to_owned(),
        service: match scope {
            Scope::Service(key) => key.name().to_owned(),
            Scope::Namespace(_) => String::new(),
        },
        by_caller: true,
        by_route: true,
        by_subset: true,
        limit: MAX_PREVIEWS as u32,
        ..Default::default()
    };
    admin.member.traffic().query(query).await
}

fn key_of(name: Option<&v1::TrafficName>) -> Option<ServiceKey> {
    ServiceKey::new(&name?.namespace, &name?.name).ok()
}

fn estimate(
    service: &ServiceKey,
    [before, after]: [&Policy; 2],
    instances: &[Instance],
    statistics: &v1::ServiceStatistics,
    is_dry_run: bool,
) -> v1::PolicyPreview {
    let ejected: Vec<String> = statistics
        .ejections
        .iter()
        .map(|one| one.id.clone())
        .collect();
    let (mut rates, mut warnings) = (BTreeMap::<(String, String), [f64; 2]>::new(), Vec::new());
    if instances.is_empty() {
        warnings.push("the service has no instance; check its name and namespace".to_owned());
    }
    let has_traffic = !statistics.rows.is_empty();
    let mut shares = BTreeMap::new();
    for route in &after.routes {
        let found = shares_of(service, after, route, instances, &ejected);
        warnings.extend(emptiness(&route.name, &found));
        if is_dry_run && has_traffic && has_new_condition(route, before) {
            warnings.push(format!(
                "route {} has a new condition on method, path or labels; reports lack these, so the calls that it \
                 would gain or lose are not estimated",
                route.name
            ));
        }
        for target in &route.to {
            let subset = after.subsets[target.subset].name.to_string();
            rates.entry((route.name.to_string(), subset)).or_default();
        }
        shares.insert(&*route.name, found.shares);
    }
    let window_ms = statistics.to_ms.saturating_sub(statistics.from_ms);
    let mut denied = BTreeMap::<String, f64>::new();
    let (mut emptied, mut stranded) = (BTreeSet::new(), BTreeSet::new());
    for row in statistics.rows.iter().filter(|_| window_ms > 0) {
        let calls = row.counts.as_ref().map_or(0, |counts| counts.calls());
        if calls == 0 {
            continue;
        }
        let rate = calls as f64 * 1e3 / window_ms as f64;
        let caller = key_of(row.caller.as_ref()).map(|key| qualified_name(&key));
        if !row.overflow && !after.callers.permits(caller.as_deref()) {
            let name = caller.as_deref().unwrap_or("unnamed callers");
            *denied.entry(name.to_owned()).or_default() += rate;
        }
        rates
            .entry((row.route.clone(), row.subset.clone()))
            .or_default()[0] += rate;
        let old = before.routes.iter().find(|route| *route.name == row.route);
        let name = next_route(after, caller.as_deref(), old).map_or("", |route| &route.name);
        // A call in a lane skips the split.
        let is_in_lane = row.subset.is_empty() && old.is_some_and(|route| !route.to.is_empty());
        let is_in_lane = is_in_lane && before.lanes.is_some() && after.lanes.is_some();
        if !is_in_lane && shares.get(name).is_some_and(Vec::is_empty) {
            // The report may be older than the policy in force.
            let now = next_route(before, caller.as_deref(), old);
            let has_instances = |route: &Route| {
                !shares_of(service, before, route, instances, &ejected)
                    .shares
                    .is_empty()
            };
            if stranded.insert((now.map(|route| &*route.name), name))
                && now.map_or(available(before, "", instances) > 0, has_instances)
            {
                emptied.insert(name.to_owned());
            }
        }
        let everywhere = vec![(None, 1.0)];
        for (subset, share) in shares
            .get(name)
            .filter(|_| !is_in_lane)
            .unwrap_or(&everywhere)
        {
            let key = (name.to_owned(), subset.clone().unwrap_or_default());
            rates.entry(key).or_default()[1] += rate * share;
        }
    }
    let verdict = if after.callers.audit {
        "counted as denied"
    } else {
        "denied"
    };
    if has_traffic && after.callers.verified && !before.callers.verified {
        warnings.push(format!(
            "calls without a client certificate that names their caller would be {verdict}; reports do not show \
             which calls have one"
        ));
    }
    for (caller, rate) in denied {
        warnings.push(format!(
            "calls from {caller} ({rate:.1} per second) would be {verdict}"
        ));
    }
    let shifts =
        rates.into_iter().map(
            |((route, subset), [rate_before, rate_after])| v1::PolicyShift {
                instances: available(after, &subset, instances),
                route,
                subset,
                rate_before,
                rate_after,
            },
        );
    v1::PolicyPreview {
        service: Some(service.into()),
        window_ms,
        shifts: shifts.collect(),
        warnings,
        emptied_routes: emptied.into_iter().collect(),
    }
}

/// Where the router sends the calls that match a route.
fn shares_of(
    service: &ServiceKey,
    policy: &Policy,
    route: &Route,
    instances: &[Instance],
    ejected: &[String],
) -> RouteShares {
    let only = Route {
        condition: Condition::default(),
        ..route.clone()
    };
    let policy = Policy {
        routes: vec![only],
        ..policy.clone()
    };
    let preview = Preview::new(service, &policy, Origin::default(), instances, ejected);
    preview.routes().swap_remove(0)
}

/// Warnings about the targets of a route that have no available instance.
fn emptiness(route: &str, found: &RouteShares) -> Vec<String> {
    if found.shares.is_empty() {
        return vec![format!(
            "route {route} would be empty: its calls would fail with no_endpoints"
        )];
    }
    let warning = |subset| {
        format!(
            "route {route}: subset {subset} has no available instance, so its share would go to other instances"
        )
    };
    found.empty_subsets.iter().map(warning).collect()
}

/// Whether a route matches on more than the caller, in a way that no route did before.
fn has_new_condition(route: &Route, before: &Policy) -> bool {
    let mut old = before.routes.iter();
    !same_requests(&route.condition, &Condition::default())
        && old.all(|old| old.condition != route.condition)
}

/// The route of the new policy that takes the calls of a caller which took the route `old`.
fn next_route<'a>(
    after: &'a Policy,
    caller: Option<&str>,
    old: Option<&Route>,
) -> Option<&'a Route> {
    let mut candidates = after
        .routes
        .iter()
        .filter(|route| route.condition.matches_caller(caller));
    candidates.find(|route| {
        let is_same =
            |old: &Route| old.name == route.name || same_requests(&old.condition, &route.condition);
        same_requests(&route.condition, &Condition::default()) || old.is_some_and(is_same)
    })
}

/// Whether two conditions differ at most in their callers.
fn same_requests(a: &Condition, b: &Condition) -> bool {
    (&a.methods, &a.paths, &a.values) == (&b.methods, &b.paths, &b.values)
}

/// The number of instances that take calls in a subset, or in the service if the name is empty.
fn available(policy: &Policy, subset: &str, instances: &[Instance]) -> u32 {
    let selector = policy
        .subsets
        .iter()
        .find(|one| *one.name == *subset)
        .map(|one| &one.selector);
    let is_inside = |one: &Instance| {
        let has_label =
            |key: &str, value: &str| one.metadata.get(key).is_some_and(|own| own == value);
        selector.map_or(subset.is_empty(), |selector| {
            selector.admits(one.zone.as_bytes(), one.version.as_bytes(), has_label)
        })
    };
    let up = instances
        .iter()
        .filter(|one| one.status == InstanceStatus::Up && one.weight > 0);
    up.filter(|one| is_inside(one)).count() as u32
}

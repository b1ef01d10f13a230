//! A policy's caller lists as Envoy's RBAC filter. The caller is in the header that `inbound.lua` has set.

use quorate_policy::{CALLER_HEADER, CallerPattern, Callers, REFUSED_HEADER};

use crate::proto::core::RuntimeUInt32;
use crate::proto::envoy::config::accesslog::v3::access_log_filter::FilterSpecifier;
use crate::proto::envoy::config::accesslog::v3::{
    AccessLogFilter, ComparisonFilter, StatusCodeFilter,
};
use crate::proto::envoy::config::rbac::v3::principal::{Identifier, Set};
use crate::proto::envoy::config::rbac::v3::{Permission, Policy, Principal, Rbac, permission};
use crate::proto::envoy::extensions::filters::http::rbac::v3 as config;
use crate::proto::hcm::{HttpFilter, ResponseMapper};
use crate::proto::route::HeaderMatcher;
use crate::proto::{Any, pack};
use crate::proxy::http;
use crate::translate::matching::{literal, matches};

const FILTER: &str = "envoy.filters.http.rbac";

/// The filter, without rules of its own.
pub(super) fn filter() -> HttpFilter {
    http::filter(FILTER, &config::Rbac::default())
}

/// Marks the filter's rejections. It sets no response flag, so they are known by their status.
pub(super) fn mark_denials() -> ResponseMapper {
    let value = Some(RuntimeUInt32 {
        default_value: 403,
        runtime_key: "quorate.denied_status".to_owned(),
    });
    let comparison = Some(ComparisonFilter { value });
    let filter = FilterSpecifier::StatusCodeFilter(StatusCodeFilter { comparison });
    ResponseMapper {
        filter: Some(AccessLogFilter {
            filter_specifier: Some(filter),
        }),
        headers_to_add: vec![http::header(REFUSED_HEADER, "denied")],
        ..ResponseMapper::default()
    }
}

/// The filter's name and its configuration for a route, unless everyone may call. With `mtls`, only a certificate
/// can name a caller; without it, none does.
pub(super) fn rules(callers: &Callers, mtls: bool) -> Option<(String, Any)> {
    let verifiable: &[_] = if mtls { &[CallerPattern::Named] } else { &[] };
    let verified = callers.verified.then(|| any_of(verifiable));
    let allowed = callers.allow.as_deref().map(any_of);
    let not_denied = (!callers.deny.is_empty()).then(|| not(any_of(&callers.deny)));
    let ids: Vec<Principal> = [verified, allowed, not_denied]
        .into_iter()
        .flatten()
        .collect();
    if ids.is_empty() {
        return None;
    }
    let policy = Policy {
        permissions: vec![Permission {
            rule: Some(permission::Rule::Any(true)),
        }],
        principals: vec![principal(Identifier::AndIds(Set { ids }))],
    };
    let lists = Some(Rbac {
        policies: [("callers".to_owned(), policy)].into(),
    });
    let (rules, shadow_rules) = match callers.audit {
        true => (None, lists),
        false => (lists, None),
    };
    let rbac = Some(config::Rbac {
        rules,
        shadow_rules,
    });
    Some((FILTER.to_owned(), pack(&config::RbacPerRoute { rbac })))
}

/// Matches the callers of a list that is not empty. `None` if it covers everyone.
pub(super) fn matcher(patterns: &[CallerPattern]) -> Option<HeaderMatcher> {
    let regex = |pattern: &CallerPattern| match pattern {
        CallerPattern::Everyone => None,
        CallerPattern::Named => Some(".*".to_owned()),
        CallerPattern::Namespace(namespace) => Some(format!("{}/.*", literal(namespace))),
        CallerPattern::Service(namespace, name) => Some(literal(&format!("{namespace}/{name}"))),
    };
    let alternatives: Vec<String> = patterns.iter().map(regex).collect::<Option<_>>()?;
    Some(matches(CALLER_HEADER, alternatives.join("|")))
}

fn any_of(patterns: &[CallerPattern]) -> Principal {
    let everyone = principal(Identifier::Any(true));
    match matcher(patterns) {
        _ if patterns.is_empty() => not(everyone),
        Some(header) => principal(Identifier::Header(header)),
        None => everyone,
    }
}

fn not(other: Principal) -> Principal {
    principal(Identifier::NotId(Box::new(other)))
}

fn principal(identifier: Identifier) -> Principal {
    Principal {
        identifier: Some(identifier),
    }
}

//! The findings of `quorate doctor` about services. They are warnings, because the cluster itself works.

use std::collections::HashMap;

use quorate_alert::Problem;
use quorate_proto::v1::{ServiceKey, ServiceSummary};

use super::checks::{Finding, warning};

const MAX_FINDINGS: usize = 20;

pub fn problems_of(service: &ServiceSummary) -> Vec<Problem> {
    let capacity = service.capacity.as_ref();
    capacity.map_or_else(Vec::new, |one| {
        quorate_alert::problems(one, service.out_of_service)
    })
}

/// Outages first. A service whose instances have all deregistered was stopped on purpose, and is no finding.
/// `failing` describes the calls of the services that fail many.
pub fn check_services(
    services: &[ServiceSummary],
    failing: &HashMap<ServiceKey, String>,
) -> Vec<Finding> {
    let mut found = Vec::new();
    for service in services {
        let has_lost = service
            .capacity
            .as_ref()
            .is_some_and(|one| !one.lost.is_empty());
        if let Some(key) = service
            .service
            .as_ref()
            .filter(|_| service.instances > 0 || has_lost)
        {
            found.extend(
                problems_of(service)
                    .into_iter()
                    .map(|problem| (key, problem)),
            );
        }
    }
    found.extend(failing.iter().map(|(key, text)| {
        let advice = "see the callers and instances that fail with 'quorate top'";
        (
            key,
            Problem {
                code: "calls_failing",
                outage: true,
                text: text.clone(),
                advice,
            },
        )
    }));
    found.sort_by_key(|(key, problem)| (!problem.outage, &key.namespace, &key.name));
    let more = found.len().saturating_sub(MAX_FINDINGS);
    let shown = found.into_iter().take(MAX_FINDINGS).map(|(key, problem)| {
        let text = format!("service {}/{}: {}", key.namespace, key.name, problem.text);
        warning(problem.code, text, problem.advice)
    });
    let rest = (more > 0).then(|| {
        let text = format!("further problems of services: {more}");
        warning(
            "more_service_problems",
            text,
            "list them with 'quorate services --all-namespaces'",
        )
    });
    shown.chain(rest).collect()
}

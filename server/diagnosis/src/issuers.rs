//! The findings on the issuers of single sign-on and of service account tokens.

use std::collections::BTreeMap;
use std::time::Duration;

use quorate_proto::v1::IssuerReport;
use quorate_server_base::readable::duration;

use super::checks::{Finding, error, warning};
use super::view::{ClusterView, MemberView};

fn reports(member: &MemberView) -> impl Iterator<Item = &IssuerReport> {
    member.report.iter().flat_map(|report| &report.issuers)
}

/// One finding for each kind of issuer whose settings are not the same on all members.
pub(super) fn disagreements(cluster: &ClusterView) -> Vec<Finding> {
    let mut kinds = BTreeMap::<&str, BTreeMap<String, Vec<String>>>::new();
    for member in &cluster.members {
        for issuer in reports(member) {
            let flag = issuer.flag.as_str();
            let settings = match issuer.name.as_str() {
                "" => format!("no --{flag}"),
                name => format!("--{flag}={name} {}", issuer.settings.join(" ")),
            };
            let members = kinds.entry(flag).or_default().entry(settings).or_default();
            members.push(member.label());
        }
    }
    let differing = kinds.into_values().filter(|variants| variants.len() > 1);
    let findings = differing.map(|variants| {
        let variants = variants.iter();
        let variants =
            variants.map(|(settings, members)| format!("{settings} on {}", members.join(", ")));
        warning(
            "issuer_settings_differ",
            format!(
                "the result of a login depends on the member: {}",
                Vec::from_iter(variants).join("; ")
            ),
            "give every member the same settings, and restart those that you change",
        )
    });
    findings.collect()
}

pub(super) fn failures(member: &MemberView) -> impl Iterator<Item = Finding> {
    reports(member).filter_map(failure)
}

fn failure(issuer: &IssuerReport) -> Option<Finding> {
    let IssuerReport { flag, name, .. } = issuer;
    if name.is_empty() {
        return issuer.is_needed.then(|| {
            warning(
                "issuer_missing",
                format!("has no --{flag}, so it rejects the users that need one"),
                "set it, or delete those users; 'quorate sso list' and 'quorate user list' show them",
            )
        });
    }
    let advice = format!(
        "check that the issuer is up, and --{flag} with the settings beside it; the member tries again by itself"
    );
    match (&issuer.fetch_failure, issuer.keys_left_ms) {
        (Some(why), None) => Some(error(
            "issuer_unavailable",
            format!("cannot use its --{flag} {name}, so logins fail: {why}"),
            advice,
        )),
        (Some(why), Some(left)) => Some(warning(
            "issuer_keys_stale",
            format!(
                "cannot refresh the keys of its --{flag} {name}, and uses the old ones for another {}: {why}",
                duration(Duration::from_millis(left))
            ),
            advice,
        )),
        (None, _) => issuer.login_failure.as_ref().map(|why| {
            warning(
                "sso_login_failed",
                format!("could not finish its latest login at {name}: {why}"),
                "check the provider, --oidc-client-id and --oidc-client-secret-file; a login at this member clears this",
            )
        }),
    }
}

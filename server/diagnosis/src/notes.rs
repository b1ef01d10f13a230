//! The notes that `quorate doctor` prints beside its findings. A note is about a choice that may be deliberate, and never fails
//! a check.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use quorate_proto::v1::{IssuerReport, MemberReport};

use super::view::ClusterView;

/// The hosts of Entra ID's issuers.
const ENTRA: [&str; 3] = [".microsoftonline.", "sts.windows.net", ".ciamlogin.com"];

pub struct Note {
    /// A stable identifier. The texts may change.
    pub code: &'static str,
    pub remark: String,
    pub advice: &'static str,
}

impl ClusterView {
    pub fn notes(&self) -> Vec<Note> {
        let reports = self
            .members
            .iter()
            .filter_map(|member| Some((member, member.report.as_ref()?)));
        let (reports, mut notes) = (Vec::from_iter(reports), Vec::new());
        if !reports.is_empty() && reports.iter().all(|(_, report)| report.backups.is_none()) {
            notes.push(Note {
                code: "no_backups",
                remark: "the cluster takes no scheduled backups".to_owned(),
                advice: "set --backup-to on every voter, unless another program saves snapshots",
            });
        }
        if reports
            .iter()
            .flat_map(|(_, report)| &report.issuers)
            .any(trusts_entra_email)
        {
            notes.push(Note {
                code: "sso_email_unverified",
                remark: "people are named by Entra ID's claim email, which is not verified, so whoever sets an address first gets its user"
                    .to_owned(),
                advice: "set --oidc-user-claim to oid, or add the optional claim xms_edov and set --oidc-require-verified-email",
            });
        }
        notes.extend(unserved_routes(reports.iter().map(|(_, report)| *report)));
        for (member, report) in reports {
            let forms = report.legacy_certificate_forms.join(", ");
            notes.extend((!forms.is_empty()).then(|| Note {
                code: "legacy_certificates",
                remark: format!(
                    "member {} has accepted certificates of a legacy form: {forms}",
                    member.label()
                ),
                advice: "its log names them; issue them again, and then set --strict-certificates",
            }));
        }
        notes
    }
}

/// One note for each route, the most called first.
fn unserved_routes<'a>(
    reports: impl Iterator<Item = &'a MemberReport>,
) -> impl Iterator<Item = Note> {
    let mut totals = BTreeMap::<_, u64>::new();
    for one in reports.flat_map(|report| &report.unserved_routes) {
        *totals.entry((&one.api, &one.route)).or_default() += one.calls;
    }
    let mut totals = Vec::from_iter(totals);
    totals.sort_by_key(|(_, calls)| Reverse(*calls));
    totals.into_iter().map(|((api, route), calls)| Note {
        code: "unserved_route",
        remark: format!(
            "{api} clients have asked for what is not served: {route} ({calls} {})",
            if calls == 1 { "call" } else { "calls" }
        ),
        advice: "check whether their programs work without it",
    })
}

fn trusts_entra_email(issuer: &IssuerReport) -> bool {
    let has = |setting: &str| issuer.settings.iter().any(|one| one == setting);
    ENTRA.iter().any(|host| issuer.name.contains(host))
        && has("--oidc-user-claim=email")
        && !has("--oidc-require-verified-email=true")
}

//! Credentials that expire soon, and servers that would not start again: the rules of both `quorate doctor` and the alerts.

use std::collections::BTreeSet;

use chrono::{DateTime, SecondsFormat};
use quorate_proto::v1::{CertificateStatus, Expiry, ExpiryKind, MemberReport};

const DAY: i64 = 24 * 3600;
/// How long before its expiry a credential is reported, in seconds.
pub const NOTICE: i64 = 30 * DAY;
/// Replacing a CA involves every client.
const CA_NOTICE: i64 = 180 * DAY;
/// Time for an alert to fire, and for a person to act.
const MIN_MANUAL_NOTICE: i64 = 15 * 60;

const EXPIRING: &str = "CredentialExpiring";
const RESTART: &str = "RestartWouldFail";
pub(crate) const NAMES: [&str; 2] = [EXPIRING, RESTART];

/// One finding. Its text does not change with time, because each new summary of an alert is a write.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Risk {
    pub(crate) alert: &'static str,
    /// The code in `quorate doctor`.
    pub code: &'static str,
    /// The member whose own file it concerns.
    pub member: Option<u64>,
    /// Whether it has happened already.
    pub has_failed: bool,
    /// A description of the problem.
    pub problem: String,
    /// The next step.
    pub advice: &'static str,
    /// The expiry time, in Unix seconds.
    expires: Option<i64>,
}

/// Whether it is time to act, at `now` in Unix seconds.
pub fn is_due(expiry: &Expiry, now: i64) -> bool {
    let lifetime = expiry.not_after.saturating_sub(expiry.not_before);
    // Programs usually renew a certificate when a third is left, and that must raise nothing.
    let notice = match expiry.kind() {
        ExpiryKind::Ca => CA_NOTICE.min(lifetime / 5),
        ExpiryKind::Certificate | ExpiryKind::ClientCertificate => NOTICE.min(lifetime / 5),
        ExpiryKind::EdgeToken | ExpiryKind::LinkCertificate => {
            (lifetime / 3).clamp(MIN_MANUAL_NOTICE, NOTICE)
        }
    };
    expiry.not_after.saturating_sub(now) < notice.max(0)
}

/// The expiry of a file of `holder`, such as "member a".
pub fn of_file(holder: &str, file: &CertificateStatus) -> Expiry {
    let kind = if file.name.ends_with("-ca") {
        ExpiryKind::Ca
    } else {
        ExpiryKind::Certificate
    };
    Expiry {
        kind: kind.into(),
        subject: format!("the {} certificate of {holder} ({})", file.name, file.path),
        not_before: file.not_before,
        not_after: file.not_after,
    }
}

/// `None` until it [is due](is_due).
pub fn expiring(expiry: &Expiry, now: i64) -> Option<Risk> {
    let has_failed = expiry.not_after < now;
    let code = match expiry.kind() {
        ExpiryKind::EdgeToken => "edge_token_expiring",
        _ if has_failed => "certificate_expired",
        _ => "certificate_expiring",
    };
    let advice = match expiry.kind() {
        ExpiryKind::Certificate => {
            "replace the file, which needs no restart; under --secure the server renews it itself, so read its log"
        }
        ExpiryKind::Ca => {
            "add a new CA to the file and issue all certificates again; under --secure, use 'quorate cert ca add' and \
             then 'quorate cert ca switch'"
        }
        ExpiryKind::EdgeToken => {
            "run 'quorate token extend ID'; otherwise all its edge nodes stop serving at that time"
        }
        ExpiryKind::ClientCertificate => {
            "issue it again with 'quorate cert issue', or revoke it if it is unused; 'quorate cert list' names its holder"
        }
        ExpiryKind::LinkCertificate => {
            "run 'quorate link import' again with a new certificate, or with a new token that has the new CA"
        }
    };
    let date = DateTime::from_timestamp(expiry.not_after, 0).unwrap_or_default();
    let date = date.to_rfc3339_opts(SecondsFormat::Secs, true);
    let verb = if has_failed { "expired" } else { "expires" };
    is_due(expiry, now).then(|| Risk {
        alert: EXPIRING,
        code,
        member: None,
        has_failed,
        problem: format!("{} {verb} at {date}", expiry.subject),
        advice,
        expires: Some(expiry.not_after),
    })
}

/// The risks in the members' reports, each given with its member's id and name, and judged by that member's clock. One that
/// several report is listed once.
pub fn risks<'a>(
    reports: impl Iterator<Item = (u64, &'a str, &'a MemberReport)>,
) -> BTreeSet<Risk> {
    let mut risks = BTreeSet::new();
    for (id, name, report) in reports {
        let (holder, now, member) = (format!("member {name}"), report.unix_ms / 1_000, Some(id));
        // One file may serve several ports.
        let mut seen = BTreeSet::new();
        let files = report.certificates.iter();
        for file in files.filter(|file| seen.insert((&file.path, file.not_after))) {
            risks
                .extend(expiring(&of_file(&holder, file), now).map(|risk| Risk { member, ..risk }));
            let (name, why) = (&file.name, &file.reload_error);
            risks.extend((!why.is_empty()).then(|| Risk {
                alert: RESTART,
                code: "certificate_not_reloaded",
                member,
                has_failed: false,
                problem: format!("{holder} still uses its previous {name} certificate: {why}"),
                advice: "correct the file; until then, the member cannot restart",
                expires: None,
            }));
        }
        risks.extend(report.expiries.iter().filter_map(|one| expiring(one, now)));
        for one in &report.restart_problems {
            let (holder, member) = match &one.edge {
                Some(edge) => (format!("edge node {edge}"), None),
                None => (holder.clone(), member),
            };
            risks.insert(Risk {
                alert: RESTART,
                code: "restart_would_fail",
                member,
                has_failed: false,
                problem: format!("{holder} would not work after a restart: {}", one.reason),
                advice: "correct the file or the setting while the server still runs",
                expires: None,
            });
        }
    }
    risks
}

/// The summary of an alert, if it has any risk. It names the earliest of each code, so that a long notice hides no short one.
pub(crate) fn summary(alert: &str, risks: &BTreeSet<Risk>) -> Option<String> {
    let mut own = Vec::from_iter(risks.iter().filter(|risk| risk.alert == alert));
    own.sort_by_key(|risk| risk.expires);
    let mut codes = BTreeSet::new();
    let earliest = own.iter().filter(|risk| codes.insert(risk.code));
    let named = Vec::from_iter(earliest.map(|risk| format!("{}; {}", risk.problem, risk.advice)));
    let text = named.join(". Also, ");
    match own.len() - named.len() {
        0 => (!own.is_empty()).then_some(text),
        more => Some(format!("{text}. 'quorate doctor' lists {more} more")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lasting(kind: ExpiryKind, days: i64) -> Expiry {
        Expiry {
            kind: kind.into(),
            not_after: days * DAY,
            ..Expiry::default()
        }
    }

    #[test]
    fn the_notice_is_weeks_and_begins_after_an_automatic_renewal() {
        for (kind, lifetime, notice) in [
            (ExpiryKind::EdgeToken, 365, 30),
            (ExpiryKind::EdgeToken, 30, 10),
            (ExpiryKind::LinkCertificate, 90, 30),
            (ExpiryKind::ClientCertificate, 365, 30),
            (ExpiryKind::Certificate, 90, 18),
            (ExpiryKind::Ca, 3_650, 180),
        ] {
            let (expiry, start) = (lasting(kind, lifetime), (lifetime - notice) * DAY);
            assert!(
                !is_due(&expiry, start) && is_due(&expiry, start + 1),
                "{expiry:?}"
            );
        }
    }

    #[test]
    fn the_summary_names_the_token_and_the_certificate_that_expire_first() {
        let all = [
            ("a", ExpiryKind::Ca, 400),
            ("b", ExpiryKind::Certificate, 366),
            ("c", ExpiryKind::EdgeToken, 365),
        ];
        let all = all.map(|(subject, kind, days)| {
            let mut expiry = lasting(kind, days);
            expiry.subject = subject.to_owned();
            expiring(&expiry, 350 * DAY).unwrap()
        });
        let text = summary(EXPIRING, &all.into()).unwrap();
        assert!(text.starts_with("c expires"), "{text}");
        assert!(text.contains("Also, b expires"), "{text}");
        assert!(text.ends_with("lists 1 more"), "{text}");
    }

    #[test]
    fn members_share_one_finding_whose_text_does_not_age() {
        let reports = [340, 350].map(|day| MemberReport {
            unix_ms: day * DAY * 1_000,
            expiries: vec![lasting(ExpiryKind::EdgeToken, 365)],
            ..MemberReport::default()
        });
        let all = risks((1..).zip(&reports).map(|(id, report)| (id, "m", report)));
        assert_eq!((all.len(), summary(RESTART, &all)), (1, None));
        assert!(
            summary(EXPIRING, &all)
                .unwrap()
                .contains("expires at 1971-01-01T00:00:00Z")
        );
    }
}

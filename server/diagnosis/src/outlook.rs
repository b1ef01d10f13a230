//! The findings on credentials that expire, and on servers that would not start again.

use std::path::Path;

use quorate_alert::outlook::{NOTICE, Risk, expiring, risks};
use quorate_proto::v1::Expiry;
use quorate_server_base::certificate::Certificate;

use super::checks::{Finding, error, warning};
use super::view::ClusterView;

impl ClusterView {
    pub fn outlook_findings(&self) -> Vec<Finding> {
        let members = self.members.iter();
        let reports =
            members.filter_map(|one| Some((one.id, one.name.as_str(), one.report.as_ref()?)));
        risks(reports).into_iter().map(finding).collect()
    }
}

/// Checks the command's own certificate: the cluster has no record of a copy of `root.pem`, or of another CA's clients.
pub fn check_own_certificate(path: &Path, der: &[u8], now: i64) -> Option<Finding> {
    let own = Certificate::parse(der).filter(|own| own.not_after - own.not_before > NOTICE)?;
    let expiry = Expiry {
        subject: format!("this command's certificate ({})", path.display()),
        not_before: own.not_before,
        not_after: own.not_after,
        ..Expiry::default()
    };
    let mut risk = expiring(&expiry, now)?;
    risk.advice = "issue it again; if it is a copy of root.pem, copy that from a member again";
    Some(finding(risk))
}

fn finding(risk: Risk) -> Finding {
    let new = if risk.has_failed { error } else { warning };
    Finding {
        member: risk.member.map(|id| format!("{id:x}")),
        ..new(risk.code, risk.problem, risk.advice)
    }
}

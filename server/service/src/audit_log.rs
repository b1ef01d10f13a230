//! Reads the audit log, in filtered pages. `audit` writes it.

use quorate_proto::v1;
use quorate_server_base::service_error::{ServiceError, from_code};
use quorate_server_catalog::catalog;
use quorate_types::ErrorCode;
use serde::Serialize;
use utoipa::ToSchema;

use super::{Caller, Service};

/// Selects a page of records.
pub struct AuditFilter {
    /// Words that must all occur in a record, in any case.
    pub search: String,
    /// Empty for any.
    pub user: String,
    /// Only records older than this one.
    pub after: Option<u64>,
    pub limit: usize,
}

/// A page of the audit log.
#[derive(Debug, Serialize, ToSchema)]
pub struct AuditPage {
    /// The newest first.
    records: Vec<AuditEntry>,
    /// The `after` of the next page; absent on the last.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    next: Option<String>,
    /// The records that match, on all pages.
    total: usize,
    /// The number of records that the log keeps. Older ones are only in the members' process logs.
    capacity: usize,
    /// This member reached no leader, so the newest changes may be missing.
    stale: bool,
}

/// A change.
#[derive(Debug, Serialize, ToSchema)]
struct AuditEntry {
    /// Grows by one with each record.
    id: u64,
    /// Unix time, by the clock of the member that took the change.
    at_ms: u64,
    /// The authenticated user; empty if authentication was off.
    user: String,
    /// The author that the client gave, not verified; may be empty.
    by: String,
    /// The reason that the client gave; may be empty.
    why: String,
    /// For people. It ends in `(failed: ...)` or `(outcome unknown: ...)` if the change did not succeed.
    action: String,
}

impl Service {
    pub async fn audit_log(
        &self,
        caller: &Caller,
        filter: &AuditFilter,
    ) -> Result<AuditPage, ServiceError> {
        let (admin, user) = self.admit_at_member(caller)?;
        // Another member may just have taken a change, or revoked the role.
        let stale = !self.catch_up().await;
        if !user.is_root() {
            let why = "only users with the role root may read the audit log";
            return Err(from_code(ErrorCode::PermissionDenied, why));
        }
        let search = filter.search.to_lowercase();
        let mut records: Vec<_> = catalog::numbered_audit(&admin.member.catalog())
            .map(|(id, record)| AuditEntry::new(id, record))
            .filter(|one| filter.user.is_empty() || one.user == filter.user)
            .filter(|one| one.has_words(&search))
            .collect();
        let total = records.len();
        records.retain(|one| filter.after.is_none_or(|after| one.id < after));
        records.reverse();
        let is_cut = records.len() > filter.limit;
        records.truncate(filter.limit);
        let next = records
            .last()
            .filter(|_| is_cut)
            .map(|last| last.id.to_string());
        Ok(AuditPage {
            records,
            next,
            total,
            capacity: catalog::AUDIT_RECORDS,
            stale,
        })
    }
}

impl AuditEntry {
    fn new(id: u64, record: v1::AuditRecord) -> Self {
        let signature = record.signature.unwrap_or_default();
        Self {
            id,
            at_ms: signature.at_ms,
            user: signature.user,
            by: signature.by,
            why: signature.why,
            action: record.action,
        }
    }

    /// `words` is in lower case.
    fn has_words(&self, words: &str) -> bool {
        let texts = [&*self.action, &*self.user, &*self.by, &*self.why];
        let text = texts.join(" ").to_lowercase();
        words.split_whitespace().all(|word| text.contains(word))
    }
}

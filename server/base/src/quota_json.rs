//! Quotas and their use in JSON, for the HTTP API and the command line.

use quorate_proto::v1;
use serde::Serialize;
use utoipa::ToSchema;

/// A number for each resource.
#[derive(Serialize, ToSchema)]
pub struct QuotaAmounts {
    #[schema(required)]
    instances: Option<u64>,
    #[schema(required)]
    stored_bytes: Option<u64>,
    #[schema(required)]
    leases: Option<u64>,
    #[schema(required)]
    watches: Option<u64>,
    /// Requests per second at one member. Usage is reported for the busiest member.
    #[schema(required)]
    requests_per_second: Option<u64>,
}

/// The quota of a user or a namespace. A limit of null is no limit.
#[derive(Serialize, ToSchema)]
pub struct Quota {
    limits: QuotaAmounts,
    /// The users that belong to the namespace, beside its service identities.
    users: Vec<String>,
    /// The keys that count as stored bytes. If there are none, those that the users may write count.
    prefixes: Vec<String>,
    /// When it was last changed, in Unix milliseconds.
    at_ms: u64,
    /// The authenticated user who changed it; empty without authentication.
    changed_by: String,
    why: String,
}

/// A user or a namespace, with its use.
#[derive(Serialize, ToSchema)]
pub struct QuotaUse {
    /// `user` or `namespace`.
    kind: &'static str,
    name: String,
    /// Null if it has none.
    #[schema(required)]
    quota: Option<Quota>,
    used: QuotaAmounts,
    /// Requests that the quota has rejected since it was created, or each member started.
    rejections: QuotaAmounts,
}

impl From<Option<v1::QuotaAmounts>> for QuotaAmounts {
    fn from(amounts: Option<v1::QuotaAmounts>) -> Self {
        let amounts = amounts.unwrap_or_default();
        Self {
            instances: amounts.instances,
            stored_bytes: amounts.stored_bytes,
            leases: amounts.leases,
            watches: amounts.watches,
            requests_per_second: amounts.requests_per_second,
        }
    }
}

impl From<v1::Quota> for Quota {
    fn from(quota: v1::Quota) -> Self {
        let signature = quota.signature.unwrap_or_default();
        Self {
            limits: quota.limits.into(),
            users: quota.users,
            prefixes: quota.prefixes,
            at_ms: signature.at_ms,
            changed_by: signature.user,
            why: signature.why,
        }
    }
}

impl From<v1::QuotaUse> for QuotaUse {
    fn from(entry: v1::QuotaUse) -> Self {
        let (kind, name) = match entry.subject.unwrap_or_default() {
            subject if subject.user.is_empty() => ("namespace", subject.namespace),
            subject => ("user", subject.user),
        };
        Self {
            kind,
            name,
            quota: entry.quota.map(Into::into),
            used: entry.used.into(),
            rejections: entry.rejections.into(),
        }
    }
}

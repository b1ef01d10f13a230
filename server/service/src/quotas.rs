//! `quorate.v1.Quotas`: sets and deletes the quotas of users and namespaces, and lists their use.

use std::time::Duration;

use quorate_auth::ServiceRight::{Discover, Register};
use quorate_auth::all_services;
use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_server_base::blocking::away;
use quorate_server_base::quota_terms::{Resource, Subject};
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::Catalog;
use quorate_server_catalog::quotas::{self, Coverage};
use quorate_server_node::member::Member;
use quorate_server_node::quotas::{ClusterUse, collect, stored_use};
use quorate_types::{Error, ErrorCode};

use super::{Caller, Service, User, audit};

/// How long listings share the members' reports.
const MAX_REPORT_AGE: Duration = Duration::from_millis(200);

impl User {
    /// Whether the user may see a quota and its use: its own, that of its namespace, and that of a namespace whose every
    /// service it may discover or register.
    pub fn may_see_quota(&self, coverage: &Coverage<'_>, subject: &Subject) -> bool {
        let own = self.identity().name();
        match subject {
            Subject::User(name) => own == Some(name) || self.is_root(),
            Subject::Namespace(name) => {
                let covers = |right| self.require_all(&all_services(name), right).is_ok();
                own.and_then(|user| coverage.namespace_of(user)) == Some(name)
                    || covers(Discover)
                    || covers(Register)
            }
        }
    }
}

impl Service {
    pub async fn list_quotas(
        &self,
        caller: &Caller,
        request: v1::ListQuotasRequest,
    ) -> Result<v1::ListQuotasResponse, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let member = admin.member.clone();
        let collecting = collect(member.clone());
        let reports = admin
            .quota_use
            .get(MAX_REPORT_AGE, Box::pin(collecting))
            .await?;
        away(move || Ok(list(&member, &user, &reports, &request)?)).await
    }

    pub async fn set_quota(
        &self,
        caller: &Caller,
        request: v1::SetQuotaRequest,
    ) -> Result<v1::SetQuotaResponse, ServiceError> {
        let change = |catalog: &Catalog, signature: &v1::Signature| {
            quotas::set(catalog, &request, signature)
        };
        let (catalog, quota) =
            Box::pin(self.change_quota(caller, request.signature.clone(), change)).await?;
        let subject = Subject::of(quota.subject.as_ref())?;
        Ok(v1::SetQuotaResponse {
            warnings: away(move || Ok(quotas::warnings(&catalog, &subject))).await?,
            quota: Some(quota),
        })
    }

    pub async fn delete_quota(
        &self,
        caller: &Caller,
        request: v1::DeleteQuotaRequest,
    ) -> Result<v1::Quota, ServiceError> {
        let v1::DeleteQuotaRequest { subject, signature } = request;
        let change = |catalog: &Catalog, signature: &v1::Signature| {
            quotas::delete(catalog, &Subject::of(subject.as_ref())?, signature)
        };
        Ok(Box::pin(self.change_quota(caller, signature, change))
            .await?
            .1)
    }

    /// Returns once the change is in force at this member.
    async fn change_quota(
        &self,
        caller: &Caller,
        signature: Option<v1::Signature>,
        change: impl Fn(&Catalog, &v1::Signature) -> Result<(Amendment, v1::Quota), Error>,
    ) -> Result<(Catalog, v1::Quota), ServiceError> {
        let member = self.admit_root(caller).await?.0.clone();
        let (admin, user) = self.admit_operator(caller)?;
        let signature = audit::signed(signature, &user);
        let amend = |catalog: Catalog| {
            let changed = change(&catalog, &signature).map_err(ServiceError::from);
            std::future::ready(changed.map(|(amendment, quota)| (Some(amendment), quota)))
        };
        let quota = admin.amend_all(&user, Vec::new(), amend).await?;
        away(move || {
            member.quotas().refresh(member.store());
            Ok((member.catalog(), quota))
        })
        .await
    }
}

fn list(
    member: &Member,
    user: &User,
    reports: &ClusterUse,
    request: &v1::ListQuotasRequest,
) -> Result<v1::ListQuotasResponse, Error> {
    let catalog = member.catalog();
    let coverage = Coverage::new(&catalog);
    let mut subjects = if request.subject.is_some() {
        let subject = Subject::of(request.subject.as_ref())?;
        if !user.may_see_quota(&coverage, &subject) {
            let why = format!(
                "permission denied: the quota of {subject} is not this user's; 'quorate quota list' shows those that are"
            );
            return Err(Error::new(ErrorCode::PermissionDenied, why));
        }
        vec![subject]
    } else {
        let mut all = coverage.subjects();
        let reported = reports.subjects.iter();
        all.extend(
            reported
                .filter(|(_, [used, _])| used.instances > Some(0))
                .map(|(subject, _)| subject.clone()),
        );
        all.retain(|one| {
            one.name().contains(request.search.trim()) && user.may_see_quota(&coverage, one)
        });
        Vec::from_iter(all)
    };
    subjects.sort_by_key(|subject| !coverage.quotas.contains_key(subject));
    let entry = |subject: &Subject| {
        let (users, keys) = (coverage.users(subject), coverage.keys(subject));
        let [used, rejections] = reports.subjects.get(subject).copied().unwrap_or_default();
        let used = Resource::amounts(|one| {
            stored_use(member.store(), users, &keys, one)
                .or(one.of(Some(used)))
                .or(Some(0))
        });
        v1::QuotaUse {
            subject: subject.to_wire(),
            quota: coverage.quotas.get(subject).cloned(),
            used: Some(used),
            rejections: Some(Resource::amounts(|one| {
                one.of(Some(rejections)).or(Some(0))
            })),
        }
    };
    let limit = if request.limit == 0 {
        usize::MAX
    } else {
        request.limit as usize
    };
    let page = subjects.iter().skip(request.offset as usize).take(limit);
    Ok(v1::ListQuotasResponse {
        entries: page.map(entry).collect(),
        matching: subjects.len() as u32,
        unreachable: reports.unreachable.clone(),
    })
}

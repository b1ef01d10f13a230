//! Reads policies, their history, and which clients have them in force.

use prost::Message;
use quorate_auth::ServiceRight;
use quorate_policy::Scope;
use quorate_proto::v1;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_catalog::policies;
use quorate_server_catalog::policies::Draft;
use quorate_server_node::member::policy_census;
use quorate_traffic::name_matches;
use quorate_types::{Error, ErrorCode};

use super::{require_discover, services_of};
use crate::registry_admission::{ALL_NAMESPACES, or_default};
use crate::{Caller, Service};

const DEFAULT_PAGE: usize = 1_000;
const MAX_PAGE_BYTES: usize = 2 << 20;

impl Service {
    pub async fn get_policy(
        &self,
        caller: &Caller,
        request: v1::GetPolicyRequest,
    ) -> Result<v1::GetPolicyResponse, ServiceError> {
        let key = request.service.as_ref();
        let (admin, _, scope) = self.admit_policy_reader(caller, key).await?;
        let catalog = admin.member.catalog();
        if request.revision > 0 {
            return Ok(v1::GetPolicyResponse {
                document: Some(policies::revision(&catalog, &scope, request.revision)?),
                ..Default::default()
            });
        }
        let stored = Draft::new(&catalog);
        let effective = stored
            .effective(&scope)
            .map_err(|problems| from_error(problems.into()))?;
        let effective = effective.ok_or_else(|| no_policy(&scope))?;
        let defaults = stored.current(&Scope::Namespace(scope.namespace().to_owned()));
        Ok(v1::GetPolicyResponse {
            document: stored.current(&scope).filter(|one| !one.deleted),
            effective: effective.to_json(),
            effective_revision: stored.version(&scope).0,
            defaults_revision: defaults
                .filter(|one| !one.deleted)
                .map_or(0, |one| one.revision),
        })
    }

    pub async fn list_policies(
        &self,
        caller: &Caller,
        request: v1::ListPoliciesRequest,
    ) -> Result<v1::ListPoliciesResponse, ServiceError> {
        self.search_policies(caller, request, String::new()).await
    }

    /// Lists the policies whose `namespace/name` has all words of `search`.
    pub async fn search_policies(
        &self,
        caller: &Caller,
        request: v1::ListPoliciesRequest,
        search: String,
    ) -> Result<v1::ListPoliciesResponse, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let mut page = v1::ListPoliciesResponse {
            filtered: user.admit_listing(&request.namespace)?,
            ..Default::default()
        };
        let catalog = admin.member.catalog();
        away(move || {
            let namespace = match &*request.namespace {
                ALL_NAMESPACES => None,
                namespace => Some(or_default(namespace)),
            };
            let limit = Some(request.limit as usize).filter(|limit| *limit > 0);
            let mut bytes = 0;
            for mut one in
                policies::list(&catalog, namespace, request.after.as_ref(), request.deleted)
            {
                let scope = policies::scope_of(one.service.as_ref());
                if !scope.is_ok_and(|scope| {
                    name_matches(&scope.to_string(), &search)
                        && require_discover(&user, &scope).is_ok()
                }) {
                    continue;
                }
                if page.policies.len() >= limit.unwrap_or(DEFAULT_PAGE) || bytes >= MAX_PAGE_BYTES {
                    page.more = true;
                    break;
                }
                if !request.contents {
                    one = without_contents(one);
                }
                bytes += one.encoded_len();
                page.policies.push(one);
            }
            Ok(page)
        })
        .await
    }

    pub async fn policy_history(
        &self,
        caller: &Caller,
        request: v1::PolicyHistoryRequest,
    ) -> Result<v1::PolicyHistoryResponse, ServiceError> {
        let key = request.service.as_ref();
        let (admin, _, scope) = self.admit_policy_reader(caller, key).await?;
        let (catalog, wanted) = (admin.member.catalog(), scope.clone());
        let all = away(move || Ok(policies::history(&catalog, &wanted))).await?;
        if all.is_empty() {
            return Err(no_policy(&scope));
        }
        Ok(v1::PolicyHistoryResponse {
            revisions: all.into_iter().map(without_contents).collect(),
        })
    }

    pub async fn policy_status(
        &self,
        caller: &Caller,
        request: v1::PolicyStatusRequest,
    ) -> Result<v1::PolicyStatusResponse, ServiceError> {
        let key = request.service.as_ref();
        let (admin, user, scope) = self.admit_policy_reader(caller, key).await?;
        let catalog = admin.member.catalog();
        let (revision, _) = Draft::new(&catalog).version(&scope);
        let census = v1::PolicyCensusRequest {
            revision: match scope {
                Scope::Service(_) => revision,
                Scope::Namespace(_) => policies::newest_revision(&catalog),
            },
            service: request.service,
        };
        let mut counted = policy_census::collect(&admin.member, &census).await;
        // A service's callers must not learn each other's names and addresses.
        if user
            .require_all(&services_of(&scope), ServiceRight::Operate)
            .is_err()
        {
            let is_visible = |one: &v1::PolicyLaggard| user.may_discover(one.caller.as_ref());
            counted.laggards.retain(is_visible);
            (counted.partial).retain(|one| one.client.as_ref().is_some_and(is_visible));
        }
        Ok(v1::PolicyStatusResponse {
            revision,
            ..counted
        })
    }
}

fn without_contents(revision: v1::PolicyRevision) -> v1::PolicyRevision {
    v1::PolicyRevision {
        text: String::new(),
        json: String::new(),
        dropped_splits: Default::default(),
        ..revision
    }
}

fn no_policy(scope: &Scope) -> ServiceError {
    let why = format!("there is no policy {scope}; 'quorate policy list' lists them");
    from_error(Error::new(ErrorCode::NotFound, why))
}

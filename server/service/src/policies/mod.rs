//! `quorate.v1.Policies`. Changes need a quorum; reads use this member's copy if there is none.
//!
//! `read`: documents, their history, and who has them in force; `explain`: the way of one call; `preview`: what a
//! change would do to recent traffic.

mod explain;

mod preview;
mod read;

use std::sync::Arc;
use std::time::Duration;

use quorate_auth::{ServiceRight, all_services};
use quorate_policy::Scope;
use quorate_proto::{convert, v1};
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_catalog::policies;
pub use quorate_server_catalog::policies::file::MAX_FILE_BYTES as MAX_POLICY_FILE_BYTES;
use quorate_server_catalog::policies::file::Source;
use quorate_server_catalog::policies::{Draft, Edit, file};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, Instance, ServiceKey, worker};

use super::admin::Admin;
use super::registry_admission::{ALL_NAMESPACES, scope_of};
use super::{Caller, Service, User, audit};

/// How long a change that is no dry run waits for its preview.
const PREVIEW_TIMEOUT: Duration = Duration::from_secs(2);

impl Service {
    pub async fn apply_policy(
        &self,
        caller: &Caller,
        request: v1::ApplyPolicyRequest,
    ) -> Result<v1::PolicyChanges, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        // The text of a user without any right is not parsed.
        user.admit_listing(ALL_NAMESPACES)?;
        let only = request
            .service
            .as_ref()
            .map(|key| policies::scope_of(Some(key)));
        let only = only.transpose()?;
        let sources = read_file(admin, &user, request.text, request.namespace, only).await?;
        let edit = |source: Source| Edit {
            scope: source.document.scope().clone(),
            source: Some(source),
            action: "apply".to_owned(),
            is_authored: true,
            splits: Default::default(),
        };
        let edits: Vec<Edit> = sources.into_iter().map(edit).collect();
        let scopes = edits.iter().map(|edit| edit.scope.clone()).collect();
        change(admin, &user, scopes, request.options, false, move |_| {
            Ok(edits.clone())
        })
        .await
    }

    pub async fn delete_policy(
        &self,
        caller: &Caller,
        request: v1::DeletePolicyRequest,
    ) -> Result<v1::PolicyChanges, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let edit = Edit {
            scope: policies::scope_of(request.service.as_ref())?,
            source: None,
            action: "delete".to_owned(),
            is_authored: false,
            splits: Default::default(),
        };
        let scopes = vec![edit.scope.clone()];
        change(admin, &user, scopes, request.options, false, move |_| {
            Ok(vec![edit.clone()])
        })
        .await
    }

    pub async fn rollback_policy(
        &self,
        caller: &Caller,
        request: v1::RollbackPolicyRequest,
    ) -> Result<v1::PolicyChanges, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let scope = policies::scope_of(request.service.as_ref())?;
        let (scopes, revision) = (vec![scope.clone()], request.to_revision);
        let edits =
            move |catalog: &Catalog| Ok(vec![policies::rollback(catalog, &scope, revision)?]);
        change(
            admin,
            &user,
            scopes,
            request.options,
            request.fail_if_empty,
            edits,
        )
        .await
    }

    /// Admits a user who may discover all services of a scope.
    async fn admit_policy_reader(
        &self,
        caller: &Caller,
        key: Option<&v1::ServiceKey>,
    ) -> Result<(&Admin, User, Scope), ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let scope = policies::scope_of(key)?;
        require_discover(&user, &scope)?;
        Ok((admin, user, scope))
    }
}

/// Makes, or only plans, the edits that `edits` derives from the newest catalog. With `fail_if_empty`,
/// it fails if a route that has traffic would be empty.
async fn change(
    admin: &Admin,
    user: &User,
    scopes: Vec<Scope>,
    options: Option<v1::PolicyChangeOptions>,
    fail_if_empty: bool,
    edits: impl Fn(&Catalog) -> Result<Vec<Edit>, Error> + Send + Sync + 'static,
) -> Result<v1::PolicyChanges, ServiceError> {
    let mut options = options.unwrap_or_default();
    options.signature = Some(audit::signed(options.signature.take(), user));
    let (is_dry_run, wants_preview) = (options.dry_run, options.preview);
    let planner =
        Arc::new(move |catalog: &Catalog| policies::plan(catalog, &edits(catalog)?, &options));
    // New defaults are validated against every document of their namespace, which can take long.
    let plan = |catalog: Catalog| {
        let planner = Arc::clone(&planner);
        away(move || planner(&catalog).map_err(from_error))
    };
    if is_dry_run {
        for scope in &scopes {
            require_discover(user, scope)?;
        }
        let planned = plan(admin.member.catalog()).await?;
        let mut outcome = planned.outcome;
        if wants_preview {
            preview::add(admin, planned.after, true, &mut outcome).await?;
        }
        return Ok(outcome);
    }
    let scopes: Vec<_> = scopes.iter().map(services_of).collect();
    for scope in &scopes {
        user.require_all(scope, ServiceRight::Operate)?;
    }
    let member = &admin.member;
    if fail_if_empty {
        let planned = plan(member.catalog()).await?;
        check_routes(&previews(admin, planned.after, planned.outcome).await)?;
    }
    let amend = |catalog| {
        let planned = plan(catalog);
        async move {
            let plan = planned.await?;
            Ok((plan.amendment, (plan.outcome, plan.after)))
        }
    };
    let (mut outcome, after) = admin.amend_all(user, scopes, amend).await?;
    if wants_preview {
        outcome.previews = previews(admin, after, outcome.clone()).await;
    }
    Ok(outcome)
}

/// Empty if the estimate fails or is late: that must neither prevent a change, nor look like its failure.
async fn previews(
    admin: &Admin,
    after: Draft,
    mut outcome: v1::PolicyChanges,
) -> Vec<v1::PolicyPreview> {
    let adding = preview::add(admin, after, false, &mut outcome);
    drop(tokio::time::timeout(PREVIEW_TIMEOUT, adding).await);
    outcome.previews
}

fn check_routes(previews: &[v1::PolicyPreview]) -> Result<(), Error> {
    for preview in previews {
        if let Some(route) = preview.emptied_routes.first() {
            let why = format!(
                "route {route} of {} has traffic and would be empty, so nothing was changed; start its instances \
                 first, or omit --fail-if-empty to let its calls fail",
                policies::scope_of(preview.service.as_ref())?
            );
            return Err(Error::new(ErrorCode::FailedPrecondition, why));
        }
    }
    Ok(())
}

/// Validates a file against the stored defaults. With `only`, it must be one document for that scope.
async fn read_file(
    admin: &Admin,
    user: &User,
    text: String,
    namespace: String,
    only: Option<Scope>,
) -> Result<Vec<Source>, ServiceError> {
    let (stored, user) = (Draft::new(&admin.member.catalog()), user.clone());
    // Error messages quote names from the defaults.
    let defaults = move |namespace: &str| {
        let is_visible = user.may_discover_some(&all_services(namespace));
        let scope = is_visible.then(|| Scope::Namespace(namespace.to_owned()))?;
        stored.document(&scope).ok()?
    };
    let sources = away(move || file::read(&text, &namespace, defaults).map_err(from_error)).await?;
    if let Some(only) = only
        && let Some(other) = sources.iter().find(|one| *one.document.scope() != only)
    {
        let why = format!(
            "service: the document is for {}, but the request is for {only}",
            other.document.scope()
        );
        return Err(from_error(Error::new(ErrorCode::InvalidArgument, why)));
    }
    Ok(sources)
}

fn require_discover(user: &User, scope: &Scope) -> Result<(), Error> {
    user.require_all(&services_of(scope), ServiceRight::Discover)
}

/// The services on which a policy's user needs a right.
fn services_of(scope: &Scope) -> v1::ServiceScope {
    match scope {
        Scope::Service(key) => scope_of(key.namespace(), key.name()),
        Scope::Namespace(namespace) => all_services(namespace),
    }
}

/// A service's instances as its callers see them.
async fn instances(admin: &Admin, service: &ServiceKey) -> Result<Vec<Instance>, ServiceError> {
    let request = v1::DiscoverRequest {
        service: Some(service.into()),
        selector: String::new(),
    };
    let found = admin.registry.discover(&request).await?;
    let all = found.snapshot.unwrap_or_default().instances.into_iter();
    let all = Vec::from_iter(all.filter_map(|one| convert::instance(Some(one)).ok()));
    Ok(worker::endpoints(all).into_owned())
}

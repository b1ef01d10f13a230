//! `quorate.v1.Configs`: changes of configuration documents. `read` returns their versions and status. `listen` and
//! `local` deliver them to programs, as `cut_off` does on a disconnected edge node. `namespaces` has the descriptions
//! of namespaces, and `search` finds a text in documents.

mod cut_off;
mod listen;
mod local;
mod namespaces;
mod read;
mod search;

use std::collections::HashMap;
use std::sync::Arc;

use futures::{StreamExt as _, stream};
use quorate_auth::ServiceRight::{self, ReadConfig, WriteConfig};
use quorate_documents::state::active_release;
use quorate_documents::usage;

use quorate_proto::log::Amendment;
use quorate_proto::v1::{self, ConfigAction};
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::{ServiceError, from_error};
use quorate_server_base::version;
use quorate_server_catalog::catalog;
use quorate_server_catalog::configs::{self, Request};
use quorate_server_node::member::Member;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};
use tokio::sync::Semaphore;

pub use quorate_server_catalog::configs::namespaces::NamespaceAction;

pub use self::local::{ChosenConfig, ConfigWatch};
use super::admin::Admin;
use super::registry_admission::scope_of;
use super::{Caller, Service, User, audit};

/// A check or a diff can take 100 MiB, and any reader may ask for one. Changes take turns anyway.
static REVIEWS: Semaphore = Semaphore::const_new(2);
/// Maximum number of a publication's documents whose listeners are collected concurrently.
const CONCURRENT_CENSUSES: usize = 16;

/// Runs a check, a diff or a search on a blocking thread. [`REVIEWS`] limits how many run at once.
async fn review<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ServiceError> + Send + 'static,
) -> Result<T, ServiceError> {
    let permit = REVIEWS.acquire().await;
    away(move || {
        let _permit = permit;
        work()
    })
    .await
}

/// The parts of a change that do not depend on the catalog.
struct Change {
    user: User,
    member: Member,
    signature: v1::Signature,
    listeners: HashMap<ServiceKey, Vec<v1::ConfigListenerState>>,
    force: bool,
}

impl Service {
    pub async fn publish_config(
        &self,
        caller: &Caller,
        mut request: v1::PublishConfigRequest,
    ) -> Result<v1::ConfigChanges, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let right = if request.dry_run {
            ReadConfig
        } else {
            WriteConfig
        };
        let keys = request
            .documents
            .iter()
            .map(|one| require(&user, one.document.as_ref(), right));
        let mut keys = keys.collect::<Result<Vec<_>, _>>()?;
        for deletion in &request.deletions {
            keys.push(require(&user, deletion.document.as_ref(), right)?);
        }
        if !request.dry_run {
            // A new cluster raises its version a moment after its start. One that is being upgraded keeps the older rules.
            let need = "a name that starts with .env needs a cluster at version 9";
            let raised = Box::pin(admin.member.await_version(version::DOCUMENTS, need)).await;
            if keys.iter().any(|key| key.name().starts_with('.')) {
                raised?;
            }
        }
        let mut change = Change::new(admin, user, request.signature.clone(), request.force)?;
        let inherited = configs::inherited_plan(&admin.member.catalog(), &request);
        let warning = inherited.is_some().then(|| {
            "this push repeats content that is in release, and so takes that release's steps; --steps 100 publishes at once".to_owned()
        });
        request.plan = inherited.or(request.plan.take());
        if let Some(plan) = &request.plan {
            change
                .count_listeners(&keys, (plan.target.as_ref(), request.is_directory))
                .await;
        }
        let is_dry_run = request.dry_run;
        let is_foreign = request.documents.iter().any(|one| one.foreign.is_some());
        let publish = move |catalog: &Catalog, parts: &Request<'_>| {
            configs::publish(catalog, &request, parts)
        };
        let mut changes = Box::pin(change.make(admin, &keys, is_dry_run, publish)).await?;
        changes.warnings.extend(warning);
        // Nacos's responses have no field for warnings.
        if is_foreign && !is_dry_run {
            for (key, change) in keys.iter().zip(&changes.changes) {
                for warning in &change.warnings {
                    tracing::warn!(document = %key, ?warning, "a publication from Nacos has a warning");
                }
            }
        }
        Ok(changes)
    }

    pub async fn change_config(
        &self,
        caller: &Caller,
        request: v1::ChangeConfigRequest,
    ) -> Result<v1::ConfigDocument, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let key = require(&user, request.document.as_ref(), WriteConfig)?;
        let mut change = Change::new(admin, user, request.signature.clone(), request.force)?;
        let stored = configs::document(&admin.member.catalog(), &key).unwrap_or_default();
        let target = match request.action() {
            ConfigAction::Release => request.plan.as_ref().map(|plan| &plan.target),
            ConfigAction::Promote | ConfigAction::Resume => {
                active_release(&stored).map(|release| &release.target)
            }
            _ => None,
        };
        let keys = [key.clone()];
        if let Some(target) = target {
            let is_grouped = configs::group_of(&stored).is_some();
            let counted = match is_grouped {
                true => configs::released_with(&admin.member.catalog(), &key),
                false => keys.to_vec(),
            };
            change
                .count_listeners(&counted, (target.as_ref(), is_grouped))
                .await;
        }
        let act = move |catalog: &Catalog, parts: &Request<'_>| {
            configs::change(catalog, &key, &request, parts)
        };
        Box::pin(change.make(admin, &keys, false, act)).await
    }

    /// Makes a deletion or a purge, and warns of the programs that still listen.
    pub async fn delete_config(
        &self,
        caller: &Caller,
        request: v1::ChangeConfigRequest,
        fail_if_in_use: bool,
    ) -> Result<v1::ConfigDocument, ServiceError> {
        let (_, user) = self.admit_caught_up(caller).await?;
        let key = require(&user, request.document.as_ref(), WriteConfig)?;
        let status = Box::pin(self.config_status(caller, usage::request(&(&key).into()))).await;
        let warning = match status {
            Err(error) if fail_if_in_use => return Err(error),
            // The deletion reports its own errors.
            status => usage::deletion_warning(&status.unwrap_or_default()),
        };
        if let Some(warning) = warning.as_ref().filter(|_| fail_if_in_use) {
            let why = format!(
                "{key} is not deleted: {warning}; stop its listeners first, or leave out fail_if_in_use"
            );
            return Err(from_error(Error::new(ErrorCode::Conflict, why)));
        }
        let mut document = Box::pin(self.change_config(caller, request)).await?;
        document.warnings.extend(warning);
        Ok(document)
    }
}

/// The document that a request names, if the user has a right on it.
fn require(
    user: &User,
    key: Option<&v1::ServiceKey>,
    right: ServiceRight,
) -> Result<ServiceKey, ServiceError> {
    let (namespace, name) = key.map_or(("", ""), |key| (&*key.namespace, &*key.name));
    let key = ServiceKey::new(namespace, name);
    let key = key.map_err(|error| {
        ServiceError::invalid_argument(error.message().replacen("service", "document", 1))
    })?;
    user.require_on_document(&key, right)?;
    Ok(key)
}

impl Change {
    fn new(
        admin: &Admin,
        user: User,
        signature: Option<v1::Signature>,
        force: bool,
    ) -> Result<Self, ServiceError> {
        let signature = audit::signed(signature, &user);
        catalog::check_signature(&signature)?;
        Ok(Self {
            user,
            member: admin.member.clone(),
            signature,
            listeners: HashMap::new(),
            force,
        })
    }

    async fn count_listeners(
        &mut self,
        keys: &[ServiceKey],
        selection: (Option<&v1::ConfigTarget>, bool),
    ) {
        let member = &self.member;
        let count = |key: ServiceKey| async move {
            let census = Box::pin(member.config_census(&key, selection, false)).await;
            (key, census.listeners)
        };
        let keys = keys.iter().take(configs::MAX_DOCUMENTS).cloned();
        let counts = stream::iter(Vec::from_iter(keys.map(count)));
        self.listeners = counts.buffer_unordered(CONCURRENT_CENSUSES).collect().await;
    }

    /// Makes, or only plans, the amendment that `plan` derives from the newest catalog.
    async fn make<T: Send + 'static>(
        self,
        admin: &Admin,
        keys: &[ServiceKey],
        is_dry_run: bool,
        plan: impl Fn(&Catalog, &Request<'_>) -> Result<(Option<Amendment>, T), Error>
        + Send
        + Sync
        + 'static,
    ) -> Result<T, ServiceError> {
        let user = self.user.clone();
        let planner = Arc::new(move |catalog: &Catalog| {
            let request = Request {
                signature: &self.signature,
                require: &|key, right| self.user.require_on_document(key, right),
                is_root: self.user.is_root(),
                rules: match self.member.options().cluster_version.get() {
                    version::DOCUMENTS.. => v1::ConfigRules::OneParser,
                    _ => v1::ConfigRules::Sections,
                },
                keys: &self.member.options().secret_keys,
                listeners: &self.listeners,
                force: self.force,
            };
            plan(catalog, &request).map_err(from_error)
        });
        if is_dry_run {
            let catalog = admin.member.catalog();
            return Ok(review(move || planner(&catalog)).await?.1);
        }
        let plan = |catalog: Catalog| {
            let planner = Arc::clone(&planner);
            away(move || planner(&catalog))
        };
        let scopes = keys.iter().map(|key| scope_of(key.namespace(), key.name()));
        admin.amend_all(&user, scopes.collect(), plan).await
    }
}

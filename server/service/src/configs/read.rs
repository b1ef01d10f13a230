//! A document's versions, and who has which. None of these needs a quorum.

use quorate_auth::ServiceRight::ReadConfig;
use quorate_documents::state::{active_release, candidate, grays, number};
use quorate_proto::{convert, v1};
use quorate_rollout::Outcome;
use quorate_rollout::releases::Judge;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::configs;
use quorate_server_node::member::Member;
use quorate_types::ServiceKey;

use super::{require, review};
use crate::registry_admission::{ALL_NAMESPACES, or_default};
use crate::{Caller, Service};

const DEFAULT_LISTED: usize = 100;
const MAX_LISTED: usize = 10_000;

impl Service {
    pub async fn get_config(
        &self,
        caller: &Caller,
        request: v1::GetConfigRequest,
    ) -> Result<v1::GetConfigResponse, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let key = require(&user, request.document.as_ref(), ReadConfig)?;
        let catalog = admin.member.catalog();
        let document = configs::existing(&catalog, &key)?;
        let newest = document.current.as_ref().or(document.draft.as_ref());
        let number = match (request.version, newest) {
            (0, Some(version)) => version.number,
            // Says why there is none.
            (0, None) => configs::Lineage::of(&catalog, &key)
                .choose(None, None)
                .map(|_| 0)?,
            (number, _) => number,
        };
        let mut version = configs::version(&catalog, &key, number)?;
        version.body.get_or_insert_default().secrets.clear();
        Ok(v1::GetConfigResponse {
            document: Some(document),
            version: Some(version),
        })
    }

    pub async fn list_configs(
        &self,
        caller: &Caller,
        request: v1::ListConfigsRequest,
    ) -> Result<v1::ListConfigsResponse, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let (member, catalog) = (admin.member.clone(), admin.member.catalog());
        let is_review = request.compare_rules;
        let list = move || {
            let namespace = or_default(&request.namespace);
            let all = configs::all(&catalog)
                .filter(|(key, _)| [ALL_NAMESPACES, key.namespace()].contains(&namespace));
            let readable = all.filter(|(key, _)| user.require_on_document(key, ReadConfig).is_ok());
            let keys = &member.options().secret_keys;
            let mut documents = Vec::from_iter(readable.map(|(key, document)| {
                v1::ConfigDocument {
                    secrets_key: configs::secrets_key(&catalog, &key, &document, keys).into(),
                    drift: document
                        .current
                        .as_ref()
                        .filter(|_| request.compare_rules)
                        .map_or(0, |current| configs::drift(&catalog, &key, current).into()),
                    ..document
                }
            }));
            let rollouts = documents
                .iter_mut()
                .filter_map(|one| one.release.as_mut()?.rollout.as_mut());
            rollouts.for_each(|rollout| rollout.events.clear());
            let filtered = user
                .require_all(&quorate_auth::all_services(namespace), ReadConfig)
                .is_err();
            Ok(v1::ListConfigsResponse {
                documents,
                filtered,
                tracks_pushes: true,
            })
        };
        match is_review {
            true => review(list).await,
            false => away(list).await,
        }
    }

    pub async fn list_config_versions(
        &self,
        caller: &Caller,
        request: v1::ListConfigVersionsRequest,
    ) -> Result<v1::ListConfigVersionsResponse, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let key = require(&user, request.document.as_ref(), ReadConfig)?;
        let catalog = admin.member.catalog();
        let document = Some(configs::existing(&catalog, &key)?);
        away(move || {
            Ok(v1::ListConfigVersionsResponse {
                document,
                versions: configs::versions(&catalog, &key),
            })
        })
        .await
    }

    pub async fn diff_config(
        &self,
        caller: &Caller,
        request: v1::DiffConfigRequest,
    ) -> Result<v1::DiffConfigResponse, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let key = require(&user, request.document.as_ref(), ReadConfig)?;
        let catalog = admin.member.catalog();
        let document = configs::existing(&catalog, &key)?;
        let newest = document
            .draft
            .as_ref()
            .or(candidate(&document))
            .map(|version| version.number);
        let to = Some(request.to)
            .filter(|to| *to > 0)
            .or(newest)
            .or(document.history.last().copied());
        let to = configs::version(&catalog, &key, to.unwrap_or(0))?;
        let from = match request.from {
            0 => configs::version(&catalog, &key, to.base).unwrap_or_default(),
            number => configs::version(&catalog, &key, number)?,
        };
        review(move || {
            let require = |key: &ServiceKey, right| user.require_on_document(key, right);
            Ok(v1::DiffConfigResponse {
                from: from.number,
                to: to.number,
                diff: configs::diff(&key, [(&catalog, &from), (&catalog, &to)], &require),
            })
        })
        .await
    }

    pub async fn config_status(
        &self,
        caller: &Caller,
        request: v1::ConfigStatusRequest,
    ) -> Result<v1::ConfigStatusResponse, ServiceError> {
        let (admin, user) = self.admit_caught_up(caller).await?;
        let key = require(&user, request.document.as_ref(), ReadConfig)?;
        let member = &admin.member;
        let mut document = configs::existing(&member.catalog(), &key)?;
        let target = active_release(&document).and_then(|release| release.target.as_ref());
        let is_releasing = active_release(&document).is_some();
        let is_grouped = configs::group_of(&document).is_some();
        let census = Box::pin(member.config_census(&key, (target, is_grouped), is_releasing)).await;
        let (mut listeners, unreachable) = (census.listeners.clone(), census.unreachable.clone());
        if let Some(release) = document.release.as_mut().filter(|_| is_releasing) {
            Box::pin(add_evidence(member, &key, release, census)).await;
        }
        let version = number(candidate(&document).or(document.current.as_ref()));
        let count = |counts: &dyn Fn(&v1::ConfigListenerState) -> bool| {
            listeners.iter().filter(|one| counts(one)).count() as u32
        };
        let total = count(&|one| !one.is_gone);
        let in_force = count(&|one| !one.is_gone && one.version == version && one.is_in_force);
        let rejected = count(&|one| one.version == version && one.rejection.is_some());
        let gray = count(&|one| !one.is_gone && grays(&document).any(|gray| gray == one.version));
        listeners.sort_by_cached_key(|one| {
            (
                one.rejection.is_none(),
                one.is_in_force,
                one.version != version,
                one.host.clone(),
            )
        });
        listeners.truncate(if request.limit == 0 {
            DEFAULT_LISTED
        } else {
            MAX_LISTED.min(request.limit as usize)
        });
        for one in &mut listeners {
            let health = one.history.take().unwrap_or_default().health;
            one.history = Some(v1::ConfigHistory {
                health,
                ..Default::default()
            });
            let own = convert::service_key(one.document.as_ref());
            if own
                .and_then(|own| user.require_on_document(&own, ReadConfig))
                .is_err()
            {
                one.rejection = one
                    .rejection
                    .take()
                    .map(|_| "withheld: you may not read its document".to_owned());
                one.instances.clear();
            }
        }
        Ok(v1::ConfigStatusResponse {
            document: Some(document),
            version,
            total,
            in_force,
            rejected,
            listeners,
            unreachable,
            gray,
        })
    }
}

/// Replaces an active release's stored evidence and reason by the current ones.
async fn add_evidence(
    member: &Member,
    key: &ServiceKey,
    release: &mut v1::ConfigRelease,
    census: v1::ConfigCensus,
) {
    let observed = member.observe_release(key, release, census).await;
    let outcome = observed.map(|observation| Judge::default().look(release, &observation).0);
    let is_unjudged = release
        .group
        .as_ref()
        .is_some_and(|group| group.is_unjudged);
    let is_grouped = release.group.is_some();
    let rollout = release.rollout.get_or_insert_default();
    match outcome {
        _ if member.catalog().is_standby() || !member.has_leader() => {
            "on hold: the cluster is a standby, or has no leader".clone_into(&mut rollout.reason);
        }
        _ if is_unjudged => {
            if rollout.state() == v1::RolloutState::Running {
                "it had no listener, and follows the other releases of its push"
                    .clone_into(&mut rollout.reason);
            }
        }
        Ok(Outcome::Changed(next))
            if is_grouped
                && (next.step > rollout.step || next.state() == v1::RolloutState::Succeeded) =>
        {
            "the step passes, and ends when all documents of its push pass"
                .clone_into(&mut rollout.reason);
        }
        Ok(Outcome::Waiting(live)) => *rollout = live,
        // Only the leader's own look makes a transition.
        Ok(Outcome::Changed(_)) => {}
        Err(error) => rollout.reason = format!("waiting: {error}"),
    }
}

//! Puts a version in force: at once, or in the steps of a release.

use quorate_documents::selection::Target;
use quorate_documents::state::{active_release, candidate, rolled_back};
use quorate_proto::v1::{
    ConfigDocument, ConfigGroup, ConfigListenerState, ConfigPlan, ConfigRelease, ConfigVersion,
    Rollout, RolloutAction, RolloutState,
};
use quorate_rollout::releases::{self, Cut};
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};

use super::store::{self, without_body};
use super::{Request, rejected};

/// Without a plan, or without a current version to compare with, the version is current at once.
pub(super) fn start(
    key: &ServiceKey,
    document: &mut ConfigDocument,
    version: &ConfigVersion,
    (plan, group): (Option<&ConfigPlan>, Option<ConfigGroup>),
    request: &Request<'_>,
) -> Result<(), Error> {
    require_no_release(key, document)?;
    document.pruned_by = 0;
    let version = without_body(version);
    let Some(plan) = plan.filter(|_| document.current.is_some()) else {
        make_current(document, version);
        return Ok(());
    };
    let has_target = Target::new(plan.target.as_ref())?.is_given();
    let listeners = request.listeners_of(key);
    let present = || listeners.iter().filter(|one| !one.is_gone);
    let (all, targeted) = (
        present().count(),
        present().filter(|one| one.is_targeted).count(),
    );
    let first = has_target.then(|| ((100 * targeted + all / 2) / all.max(1)) as u32);
    let mut rollout = releases::start(key, version.number, (plan, first), request.signature)?;
    if !quorate_rollout::is_active(&rollout) {
        make_current(document, version);
        return Ok(());
    }
    if !document.grays.is_empty() {
        return Err(rejected(format!(
            "{key} has a gray version from Nacos's API, whose listeners no step would reach; stop it with 'quorate config abort'"
        )));
    }
    let needs_listeners = group.as_ref().is_none_or(|group| !group.is_unjudged);
    if needs_listeners && all == 0 {
        return Err(rejected(format!(
            "{key} has no listener, so no step could be judged; start a program that reads it, or publish it at once (--steps 100)"
        )));
    }
    if needs_listeners && has_target && targeted == 0 {
        return Err(rejected(format!(
            "none of the {all} listeners of {key} matches; 'quorate config status' lists them"
        )));
    }
    if plan.paused {
        rollout = quorate_rollout::act(&rollout, RolloutAction::Pause, request.signature)?;
    }
    let mut release = ConfigRelease {
        version: Some(version),
        target: plan.target.clone(),
        group,
        ..ConfigRelease::default()
    };
    releases::begin_release(&mut release, rollout, has_target, listeners);
    document.release = Some(release);
    Ok(())
}

/// Whether the document's active release is the one that this plan would have started.
pub(super) fn follows(key: &ServiceKey, document: &ConfigDocument, plan: &ConfigPlan) -> bool {
    let compare = || {
        let release = active_release(document)?;
        let (rollout, target) = (
            release.rollout.as_ref()?,
            Target::new(plan.target.as_ref()).ok()?,
        );
        let own = rollout.plan.as_ref()?;
        let first = own.steps.first().copied().filter(|_| target.is_given());
        let wanted = releases::start(key, 0, (plan, first), &Default::default()).ok()?;
        Some(
            wanted.plan.as_ref() == Some(own)
                && Target::new(release.target.as_ref()).ok()? == target,
        )
    };
    compare() == Some(true)
}

pub(super) fn require_no_release(key: &ServiceKey, document: &ConfigDocument) -> Result<(), Error> {
    candidate(document).map_or(Ok(()), |version| Err(rejected(busy(key, version.number))))
}

pub(super) fn busy(key: &ServiceKey, version: u64) -> String {
    format!(
        "version {version} of {key} is being released; wait for it, promote it fully ('quorate config promote --full'), or abort it ('quorate config abort')"
    )
}

fn make_current(document: &mut ConfigDocument, version: ConfigVersion) {
    document.history.push(version.number);
    (document.current, document.deleted) = (Some(version), None);
}

/// Gives an active release its next state.
pub(super) fn transition(
    document: &mut ConfigDocument,
    (next, cut): (Rollout, Cut),
    listeners: &[ConfigListenerState],
) {
    let Some(release) = &mut document.release else {
        return;
    };
    let released = release
        .version
        .clone()
        .filter(|_| next.state() == RolloutState::Succeeded);
    releases::transition(release, (next, cut), listeners);
    if let Some(version) = released {
        make_current(document, version);
    }
}

/// The releases that are running or paused, and those that were rolled back and have no newer version or deletion yet.
pub fn unsettled(catalog: &Catalog) -> impl Iterator<Item = (ServiceKey, Rollout)> {
    store::all(catalog).filter_map(|(key, document)| {
        let has_failed = rolled_back(&document).is_some();
        let rollout = document.release?.rollout?;
        (has_failed || quorate_rollout::is_active(&rollout)).then_some((key, rollout))
    })
}

//! Diffs and warnings for the author or reviewer of a version.

use quorate_auth::ServiceRight;
use quorate_documents::Stack;
use quorate_documents::state::{candidate, state_of};
use quorate_proto::convert;
use quorate_proto::v1::{
    ConfigBody, ConfigDocument, ConfigDrift, ConfigRules, ConfigVersion, ConfigVersionState,
};
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};

use super::store;

/// The versions of a version's parents: those in release, if `newest`, or else the current ones.
fn parents(catalog: &Catalog, version: &ConfigVersion, newest: bool) -> Option<Vec<ConfigVersion>> {
    let parent = |key| {
        let key = convert::service_key(Some(key)).ok()?;
        store::offered(catalog, &key, newest)
    };
    version.inherits.iter().map(parent).collect()
}

/// Each version comes with the catalog that has its parents. The values are left out if they would reveal those of a
/// former parent to a user that may not read it.
pub fn diff(
    key: &ServiceKey,
    versions: [(&Catalog, &ConfigVersion); 2],
    require: &dyn Fn(&ServiceKey, ServiceRight) -> Result<(), Error>,
) -> String {
    let [from, to] = versions.map(|(catalog, version)| {
        let document = store::document(catalog, key).unwrap_or_default();
        let live = Vec::from_iter(
            document
                .current
                .iter()
                .chain(&document.draft)
                .chain(candidate(&document)),
        );
        let is_readable = |parent| {
            live.iter().any(|one| one.inherits.contains(parent))
                || convert::service_key(Some(parent))
                    .is_ok_and(|parent| require(&parent, ServiceRight::ReadConfig).is_ok())
        };
        parents(catalog, version, true).filter(|_| version.inherits.iter().all(is_readable))
    });
    let [(_, old), (_, new)] = versions;
    let stacks = from.as_ref().zip(to.as_ref()).filter(|_| old.number > 0);
    let stacks = stacks.map(|(from, to)| {
        [
            Stack::stored(from.iter().chain([old])),
            Stack::stored(to.iter().chain([new])),
        ]
    });
    quorate_documents::diff(old, new, stacks.as_ref())
}

/// The differences that a version's readers would see under the newest rules.
pub fn drift(catalog: &Catalog, key: &ServiceKey, head: &ConfigVersion) -> ConfigDrift {
    let found = || {
        let own = store::version(catalog, key, head.number).ok()?;
        let mut all = parents(catalog, &own, false)?;
        all.push(own);
        Some(Stack::stored(&all).drift(all.iter().any(|one| !one.secret_names.is_empty())))
    };
    (head.rules() != ConfigRules::OneParser)
        .then(found)
        .flatten()
        .unwrap_or_default()
}

/// A warning if the newest other version with the same content was taken back.
pub(super) fn was_taken_back(
    catalog: &Catalog,
    key: &ServiceKey,
    document: &ConfigDocument,
    version: &ConfigVersion,
) -> Option<String> {
    let heads = store::versions(catalog, key);
    let content = |one: &ConfigVersion| {
        let ConfigBody {
            content, secrets, ..
        } = one.body.clone().unwrap_or_default();
        (one.format, one.inherits.clone(), content, secrets)
    };
    let same = heads
        .iter()
        .filter(|one| one.number != version.number && one.size == version.size)
        .find(|one| {
            state_of(document, one.number) != ConfigVersionState::Draft
                && store::version(catalog, key, one.number)
                    .is_ok_and(|whole| content(&whole) == content(version))
        })?;
    let number = same.number;
    let rollout = document
        .release
        .as_ref()
        .and_then(|release| release.rollout.as_ref());
    let fate = match state_of(document, number) {
        ConfigVersionState::Withdrawn => match rollout.filter(|rollout| rollout.number == number) {
            Some(rollout) => format!("was rolled back: {}", rollout.reason),
            None => "was rolled back or aborted".to_owned(),
        },
        // A revert to it is meant to bring it back.
        ConfigVersionState::Replaced if version.restores == 0 => {
            let revert = heads
                .iter()
                .find(|one| one.restores > 0 && one.base == number)?;
            format!("was reverted by version {}", revert.number)
        }
        _ => return None,
    };
    Some(format!("version {number} had the same content, and {fate}"))
}

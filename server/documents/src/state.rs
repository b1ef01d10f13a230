//! Accessors for a stored document's versions and active release.

use quorate_proto::v1::{
    ConfigDocument, ConfigRelease, ConfigVersion, ConfigVersionState, RolloutState,
};

/// The release that is running or paused.
pub fn active_release(document: &ConfigDocument) -> Option<&ConfigRelease> {
    let release = document.release.as_ref();
    release.filter(|release| {
        release
            .rollout
            .as_ref()
            .is_some_and(quorate_rollout::is_active)
    })
}

/// The version in that release.
pub fn candidate(document: &ConfigDocument) -> Option<&ConfigVersion> {
    active_release(document)?.version.as_ref()
}

/// The numbers of its gray versions.
pub fn grays(document: &ConfigDocument) -> impl Iterator<Item = u64> {
    document
        .grays
        .iter()
        .map(|gray| number(gray.version.as_ref()))
}

/// The version's number, or 0 without a version.
pub fn number(version: Option<&ConfigVersion>) -> u64 {
    version.map_or(0, |version| version.number)
}

/// The version that a revert restores by default: the one that was current before, or until the deletion.
pub fn previous(document: &ConfigDocument) -> Option<u64> {
    let current = number(document.current.as_ref());
    let mut history = document.history.iter().copied();
    history.rfind(|version| *version != current)
}

/// The version whose release was rolled back or aborted, until a newer one is current or the document is deleted.
pub fn rolled_back(document: &ConfigDocument) -> Option<u64> {
    let rollout = document.release.as_ref()?.rollout.as_ref()?;
    let is_newer = document.current.as_ref()?.number < rollout.number;
    (is_newer && rollout.state() == RolloutState::RolledBack).then_some(rollout.number)
}

/// After a rollback, a revert to `wanted` undoes the last good version, which its author may take for the bad one.
pub fn revert_warning(document: &ConfigDocument, wanted: u64) -> Option<String> {
    let bad = rolled_back(document).filter(|bad| *bad != wanted)?;
    let current = number(document.current.as_ref());
    Some(format!(
        "version {bad} was rolled back and is gone already; this revert brings back version {wanted} in place of the current version {current}"
    ))
}

pub fn state_of(document: &ConfigDocument, version: u64) -> ConfigVersionState {
    match version {
        _ if version == number(document.current.as_ref()) => ConfigVersionState::Current,
        _ if version == number(document.draft.as_ref()) => ConfigVersionState::Draft,
        _ if version == number(candidate(document)) => ConfigVersionState::Releasing,
        _ if grays(document).any(|gray| gray == version) => ConfigVersionState::Gray,
        _ if document.history.contains(&version) => ConfigVersionState::Replaced,
        _ => ConfigVersionState::Withdrawn,
    }
}

//! Accessors for a stored document's versions and active release.

use quorate_proto::v1::{ConfigDocument, ConfigRelease, ConfigVersion, ConfigVersionState};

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

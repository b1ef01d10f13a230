//! The findings and notes on configuration documents.

use quorate_proto::v1::{ConfigDocument, ConfigDrift, ConfigVersion};

use super::checks::{Finding, warning};
use super::notes::Note;

const MAX_NAMES: usize = 100;

/// `documents` are from a list with `compare_rules`.
pub fn check_documents(documents: &[ConfigDocument]) -> Vec<Finding> {
    let kinds = [
        (
            ConfigDrift::Values,
            "document_values_would_change",
            "give other values",
        ),
        (
            ConfigDrift::Text,
            "document_text_would_change",
            "keep their order, tags and quotes in files",
        ),
    ];
    let finding = |(drift, code, effect)| {
        names(documents, |one| one.drift() == drift).map(|listed| {
            warning(
                code,
                format!("these documents are read by the rules of an earlier release, and {effect} once they are published again: {listed}"),
                "see the change with 'quorate config publish --name NAME --dry-run', and then publish each",
            )
        })
    };
    kinds.into_iter().filter_map(finding).collect()
}

/// A note on the documents with a beta or a tag whose listeners have missed a later main version.
pub fn note_outdated_grays(documents: &[ConfigDocument]) -> Option<Note> {
    let listed = names(documents, |one| {
        let mut grays = one.grays.iter().flat_map(|gray| &gray.version);
        let is_later = |current: &ConfigVersion| grays.any(|gray| gray.base != current.number);
        one.current.as_ref().is_some_and(is_later)
    })?;
    Some(Note {
        code: "gray_version_outdated",
        remark: format!(
            "the listeners of a Nacos beta or tag do not get the newer main version of these documents: {listed}"
        ),
        advice: "stop each finished one, through Nacos's API or with 'quorate config abort'",
    })
}

/// Lists the wanted documents, if there are any.
fn names(
    documents: &[ConfigDocument],
    is_wanted: impl Fn(&ConfigDocument) -> bool,
) -> Option<String> {
    let keys = documents
        .iter()
        .filter(|one| is_wanted(one))
        .flat_map(|one| &one.key);
    let names = Vec::from_iter(keys.map(|key| format!("{}/{}", key.namespace, key.name)));
    let more = names
        .len()
        .checked_sub(MAX_NAMES + 1)
        .map(|more| format!(" and {} more", more + 1));
    (!names.is_empty())
        .then(|| names[..names.len().min(MAX_NAMES)].join(", ") + &more.unwrap_or_default())
}

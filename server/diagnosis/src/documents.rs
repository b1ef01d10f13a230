//! The findings on configuration documents whose next publication changes more than its diff of the content shows.

use quorate_proto::v1::{ConfigDocument, ConfigDrift};

use super::checks::{Finding, warning};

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
        let keys = documents
            .iter()
            .filter(|one| one.drift() == drift)
            .flat_map(|one| &one.key);
        let names = Vec::from_iter(keys.map(|key| format!("{}/{}", key.namespace, key.name)));
        let more = names
            .len()
            .checked_sub(MAX_NAMES + 1)
            .map(|more| format!(" and {} more", more + 1));
        (!names.is_empty()).then(|| {
            let listed = names[..names.len().min(MAX_NAMES)].join(", ") + &more.unwrap_or_default();
            warning(
                code,
                format!("these documents are read by the rules of release 0.2.0, and {effect} once they are published again: {listed}"),
                "see the change with 'quorate config publish --name NAME --dry-run', and then publish each",
            )
        })
    };
    kinds.into_iter().filter_map(finding).collect()
}

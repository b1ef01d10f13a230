//! The findings on the keys that encrypt the secrets of configuration documents.

use quorate_proto::v1::SecretsReport;

use super::checks::{Finding, error, warning};
use super::view::{ClusterView, MemberView};

fn report(member: &MemberView) -> Option<&SecretsReport> {
    member.report.as_ref()?.secrets.as_ref()
}

pub(super) fn keys(cluster: &ClusterView, member: &MemberView) -> Option<Finding> {
    let own = report(member)?;
    if own.with_missing_key > 0 {
        return Some(error(
            "secrets_undecryptable",
            format!(
                "lacks the key of documents with secrets: {}",
                own.with_missing_key
            ),
            "add the key to its --secrets-key-file, or set the secrets again; 'quorate config list' at that member names them",
        ));
    }
    let is_foreign = |id: &u64| !own.key_ids.contains(id);
    let encrypts_otherwise = |other: &&MemberView| {
        report(other)
            .and_then(|it| it.key_ids.first())
            .is_some_and(is_foreign)
    };
    if let Some(other) = cluster.members.iter().find(encrypts_otherwise) {
        return Some(warning(
            "secrets_keys_differ",
            format!(
                "lacks the key with which member {} encrypts secrets",
                other.label()
            ),
            "give every member the same --secrets-key-file, and restart those that you change",
        ));
    }
    (own.with_old_key > 0).then(|| {
        warning(
            "secrets_old_key",
            format!("needs an old key for documents with secrets: {}", own.with_old_key),
            "publish them again with 'quorate config publish --name NAME'; 'quorate config list' names them",
        )
    })
}

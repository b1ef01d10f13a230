//! The changes of the configuration documents that a service reads.

use std::cmp::Reverse;

use quorate_auth::ServiceRight::ReadConfig;
use quorate_documents::state::{candidate, state_of};
use quorate_proto::convert;
use quorate_proto::v1::{ConfigDocument, ConfigVersionState, RolloutState, Signature};
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::configs;
use quorate_store::Catalog;
use quorate_types::ServiceKey;
use serde::Serialize;
use utoipa::ToSchema;

use crate::{Caller, Service};

/// Maximum number of documents in a timeline, parents included.
const MAX_DOCUMENTS: usize = 32;
/// The latest versions of each document that are looked at. Reading one decodes its content.
const MAX_VERSIONS: usize = 5;

/// A change of a document that a service reads.
#[derive(Serialize, ToSchema)]
pub struct DocumentEvent {
    /// Milliseconds since the Unix epoch. For a version that was a draft first, `published` has the time of its writing.
    at_ms: u64,
    namespace: String,
    document: String,
    /// For a parent: a document of the service that inherits it, as `namespace/name`.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    inherited_by: Option<String>,
    event: DocumentEventKind,
    /// Null for a deletion.
    #[schema(required)]
    version: Option<u64>,
    /// The authenticated user. This and the next two are empty for the end of a release.
    user: String,
    by: String,
    why: String,
}

/// A document's latest release in steps has `release_started`, and then `release_succeeded`, `rolled_back` or `aborted`.
/// The version of an earlier one is `published`, or `withdrawn` if it never became current.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum DocumentEventKind {
    Published,
    Reverted,
    Withdrawn,
    Deleted,
    ReleaseStarted,
    ReleaseSucceeded,
    RolledBack,
    Aborted,
}

impl Service {
    /// The latest changes of the documents that a service's instances listen to and of their parents, the newest first.
    /// A document that the caller may not read is left out, and so are the parents that it would reveal.
    pub async fn document_events(
        &self,
        caller: &Caller,
        service: &ServiceKey,
    ) -> Result<Vec<DocumentEvent>, ServiceError> {
        let member = self.admit_inspection(caller, service)?.member.clone();
        let (_, user) = self.admit_operator(caller)?;
        let read = Box::pin(member.documents_read_by(service)).await;
        away(move || {
            let catalog = member.catalog();
            let readable = |key: &ServiceKey| {
                user.require_on_document(key, ReadConfig).ok()?;
                Some((key.clone(), configs::document(&catalog, key)?))
            };
            let own = Vec::from_iter(read.iter().filter_map(readable).take(MAX_DOCUMENTS));
            let (mut seen, mut events) = (read, Vec::new());
            let mut room = MAX_DOCUMENTS - own.len();
            for (key, document) in &own {
                events.extend(events_of(&catalog, key, document, None));
                let versions = document.current.iter().chain(candidate(document));
                let parents = versions
                    .flat_map(|version| &version.inherits)
                    .filter_map(|parent| convert::service_key(Some(parent)).ok())
                    .filter(|parent| seen.insert(parent.clone()))
                    .filter_map(|parent| readable(&parent));
                for (parent, document) in parents.take(room) {
                    room -= 1;
                    events.extend(events_of(&catalog, &parent, &document, Some(key)));
                }
            }
            events.sort_by_key(|event| Reverse(event.at_ms));
            Ok(events)
        })
        .await
    }
}

/// One document's events, the newest first. Drafts reach no program, and are left out.
fn events_of(
    catalog: &Catalog,
    key: &ServiceKey,
    document: &ConfigDocument,
    heir: Option<&ServiceKey>,
) -> Vec<DocumentEvent> {
    use DocumentEventKind as Kind;
    let mut events = Vec::new();
    let mut add = |event, version, signature: Option<Signature>| {
        events.extend(signature.map(|signature| DocumentEvent {
            at_ms: signature.at_ms,
            namespace: key.namespace().to_owned(),
            document: key.name().to_owned(),
            inherited_by: heir.map(|heir| format!("{}/{}", heir.namespace(), heir.name())),
            event,
            version,
            user: signature.user,
            by: signature.by,
            why: signature.why,
        }));
    };
    add(Kind::Deleted, None, document.deleted.clone());
    let release = document.release.as_ref();
    let rollout = release.and_then(|release| release.rollout.as_ref());
    if let Some(rollout) = rollout {
        let end = match rollout.state() {
            RolloutState::Succeeded => Some(Kind::ReleaseSucceeded),
            RolloutState::RolledBack => Some(Kind::RolledBack),
            RolloutState::Aborted => Some(Kind::Aborted),
            _ => None,
        };
        if let Some((end, last)) = end.zip(rollout.events.last()) {
            let signature = Signature {
                at_ms: last.at_ms,
                ..Signature::default()
            };
            add(end, Some(rollout.number), Some(signature));
        }
        add(
            Kind::ReleaseStarted,
            Some(rollout.number),
            rollout.started.clone(),
        );
    }
    let numbers = (1..=document.last_version).rev().take(MAX_VERSIONS);
    let numbers = numbers.filter(|number| rollout.is_none_or(|it| it.number != *number));
    for version in numbers.filter_map(|number| configs::version(catalog, key, number).ok()) {
        let event = match state_of(document, version.number) {
            ConfigVersionState::Draft => continue,
            ConfigVersionState::Withdrawn => Kind::Withdrawn,
            _ if version.restores > 0 => Kind::Reverted,
            _ => Kind::Published,
        };
        add(event, Some(version.number), version.signature);
    }
    events
}

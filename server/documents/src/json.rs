//! Documents as the HTTP API and `quorate config --output json` show them. The comments on the types are their
//! descriptions in OpenAPI.

use quorate_proto::v1;
use quorate_rollout::RolloutDocument;
use serde::Serialize;
use utoipa::ToSchema;

use crate::state::{candidate, state_of};
use crate::syntax::format_name;

/// `NAMESPACE/NAME`, as commands take it.
pub fn full_name(key: &v1::ServiceKey) -> String {
    format!("{}/{}", key.namespace.replace('/', "%2F"), key.name)
}

/// The stable name of a state, such as `current`.
pub fn state_name(state: v1::ConfigVersionState) -> String {
    state
        .as_str_name()
        .trim_start_matches("CONFIG_VERSION_STATE_")
        .to_lowercase()
}

/// A configuration document.
#[derive(Serialize, ToSchema)]
#[schema(as = ConfigDocument)]
pub struct Document {
    namespace: String,
    name: String,
    /// The version that listeners get; null if the document is deleted, or has only a draft.
    #[schema(required)]
    current: Option<Version>,
    /// The version that the chosen listeners get, while a release is running or paused.
    #[schema(required)]
    releasing: Option<Version>,
    #[schema(required)]
    draft: Option<Version>,
    /// The latest release in steps.
    #[schema(required)]
    release: Option<Release>,
    /// Whether a second user must approve each version.
    requires_approval: bool,
    /// Null unless the document is deleted.
    #[schema(required)]
    deleted: Option<Author>,
    /// Only in a list: `old` if its secrets need another of the member's keys than the first, `missing` if one that it lacks.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    secrets_key: Option<&'static str>,
    /// Only in the response to an action, if there are any. For people.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    warnings: Option<Vec<String>>,
}

pub fn secrets_key(document: &v1::ConfigDocument) -> Option<&'static str> {
    match document.secrets_key() {
        v1::ConfigSecretsKey::Unspecified => None,
        v1::ConfigSecretsKey::Old => Some("old"),
        v1::ConfigSecretsKey::Missing => Some("missing"),
    }
}

/// A version, without its content.
#[derive(Serialize, ToSchema)]
#[schema(as = ConfigVersion)]
pub struct Version {
    version: u64,
    /// `draft`, `releasing`, `current`, `replaced`, `gray` for a beta or a tag of Nacos, or `withdrawn` if its release was rolled back or aborted.
    state: String,
    /// `yaml`, `json`, `toml`, `properties`, `env` or `text`.
    format: &'static str,
    /// The size of the content.
    size_bytes: u32,
    /// Documents as `NAMESPACE/NAME`. A later one overrides an earlier one.
    inherits: Vec<String>,
    /// The names of its secrets.
    secrets: Vec<String>,
    /// The version that it builds on, or 0. A draft can be released only while that version is current.
    base: u64,
    /// The version that it is a copy of.
    #[schema(required)]
    restores: Option<u64>,
    author: Author,
    #[schema(required)]
    approval: Option<Author>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ConfigAuthor)]
struct Author {
    /// Unix time.
    at_ms: u64,
    /// The authenticated user.
    user: String,
    /// The author that the request named, which is not verified.
    by: String,
    why: String,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ConfigRelease)]
struct Release {
    version: u64,
    /// The listeners that match this selector and one of the addresses get the version first.
    selector: String,
    addresses: Vec<String>,
    /// How many listeners the step had chosen when it began.
    chosen: u32,
    /// The release as a rollout. Its `service` is the document, its percentages are of the listeners, and its canary is
    /// the chosen ones' instances. `slow` counts periods of 5 s.
    rollout: RolloutDocument,
}

/// A version as its author wrote it.
#[derive(Serialize, ToSchema)]
#[schema(as = ConfigSource)]
pub struct Source {
    document: Document,
    version: Version,
    content: String,
    /// The version's JSON Schema, or empty.
    schema: String,
}

/// The result of a publication for one document.
#[derive(Serialize, ToSchema)]
#[schema(as = ConfigChange)]
pub struct Change {
    namespace: String,
    name: String,
    /// The new version, or the identical one.
    version: u64,
    /// False if the publication is identical to that version.
    changed: bool,
    /// `draft`, `releasing` or `current`.
    state: String,
    /// From the version that was current: a line for each changed setting and for each changed value that the content
    /// alone does not show, and a unified diff.
    diff: String,
    /// For people: what may not be as the author meant, such as content that was rolled back.
    warnings: Vec<String>,
}

/// A document's listeners, and the version that each has.
#[derive(Serialize, ToSchema)]
#[schema(as = ConfigStatus)]
pub struct Status {
    /// While a release is active, its `evidence` and `reason` are current.
    document: Document,
    /// The version in release, or the current one; 0 if there is neither.
    version: u64,
    /// The listeners, with those of the documents that inherit this one.
    total: u32,
    /// The number of listeners that have `version` in force.
    in_force: u32,
    /// The number of listeners that reject `version`.
    rejected: u32,
    /// The listeners. Those that reject a version come first, and then those that have not confirmed theirs.
    listeners: Vec<Listener>,
    /// For people: the listeners by service and document, such as `3 of shop/cart on web-1, web-2`.
    programs: Vec<String>,
    /// Members whose listeners are missing.
    unreachable: Vec<String>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ConfigListener)]
struct Listener {
    host: String,
    /// The IP address that it connects from.
    source: String,
    zone: String,
    user: String,
    member: String,
    /// The document that it reads, which may inherit this one.
    document: String,
    /// The ids of its program's instances.
    instances: Vec<String>,
    /// The version that it was sent.
    version: u64,
    /// `in_force`, `pending`, `rejected`, or `gone` if it has left after a rejection.
    state: &'static str,
    /// Why it rejects the version.
    #[schema(required)]
    rejection: Option<String>,
    /// The combined health of the program's instances: `up`, `not_ready`, `down`, or `unregistered` if it has none.
    health: String,
}

impl From<v1::Signature> for Author {
    fn from(signature: v1::Signature) -> Self {
        Self {
            at_ms: signature.at_ms,
            user: signature.user,
            by: signature.by,
            why: signature.why,
        }
    }
}

impl Version {
    pub fn of(document: &v1::ConfigDocument, version: &v1::ConfigVersion) -> Self {
        Self {
            version: version.number,
            state: state_name(state_of(document, version.number)),
            format: format_name(version.format()),
            size_bytes: version.size,
            inherits: version.inherits.iter().map(full_name).collect(),
            secrets: version.secret_names.clone(),
            base: version.base,
            restores: Some(version.restores).filter(|number| *number > 0),
            author: version.signature.clone().unwrap_or_default().into(),
            approval: version.approval.clone().map(Into::into),
        }
    }
}

impl From<v1::ConfigDocument> for Document {
    fn from(document: v1::ConfigDocument) -> Self {
        let [current, releasing, draft] = [
            document.current.as_ref(),
            candidate(&document),
            document.draft.as_ref(),
        ]
        .map(|version| Some(Version::of(&document, version?)));
        let secrets_key = secrets_key(&document);
        let v1::ServiceKey { namespace, name } = document.key.unwrap_or_default();
        let release = document.release.map(|release| {
            let target = release.target.unwrap_or_default();
            Release {
                version: release.version.unwrap_or_default().number,
                selector: target.selector,
                addresses: target.addresses,
                chosen: release.expected_canary,
                rollout: release.rollout.unwrap_or_default().into(),
            }
        });
        Self {
            secrets_key,
            warnings: Some(document.warnings).filter(|all| !all.is_empty()),
            namespace,
            name,
            current,
            releasing,
            draft,
            release,
            requires_approval: document.requires_approval,
            deleted: document.deleted.map(Into::into),
        }
    }
}

impl From<v1::GetConfigResponse> for Source {
    fn from(response: v1::GetConfigResponse) -> Self {
        let (document, mut version) = (
            response.document.unwrap_or_default(),
            response.version.unwrap_or_default(),
        );
        let body = version.body.take().unwrap_or_default();
        Self {
            version: Version::of(&document, &version),
            document: document.into(),
            content: body.content,
            schema: body.schema,
        }
    }
}

impl From<v1::ConfigChange> for Change {
    fn from(change: v1::ConfigChange) -> Self {
        let state = state_name(change.state());
        let v1::ServiceKey { namespace, name } = change.document.unwrap_or_default();
        Self {
            namespace,
            name,
            version: change.version,
            changed: change.is_new,
            state,
            diff: change.diff,
            warnings: change.warnings,
        }
    }
}

impl From<v1::ConfigStatusResponse> for Status {
    fn from(status: v1::ConfigStatusResponse) -> Self {
        let programs = crate::usage::programs(&status);
        let listeners = status.listeners.into_iter().map(|one| Listener {
            state: match one.rejection {
                _ if one.is_gone => "gone",
                Some(_) => "rejected",
                None if one.is_in_force => "in_force",
                None => "pending",
            },
            health: {
                let health = one.history.unwrap_or_default().health().as_str_name();
                health.trim_start_matches("CONFIG_HEALTH_").to_lowercase()
            },
            host: one.host,
            source: one.source,
            zone: one.zone,
            user: one.user,
            member: one.member,
            document: full_name(&one.document.unwrap_or_default()),
            instances: one
                .instances
                .into_iter()
                .filter_map(|one| Some(one.instance?.id))
                .collect(),
            version: one.version,
            rejection: one.rejection,
        });
        Self {
            document: status.document.unwrap_or_default().into(),
            version: status.version,
            total: status.total,
            in_force: status.in_force,
            rejected: status.rejected,
            listeners: listeners.collect(),
            programs,
            unreachable: status.unreachable,
        }
    }
}

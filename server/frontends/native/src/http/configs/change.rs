//! Publications, and the other actions on a document.

use std::collections::BTreeMap;

use axum::Json;
use quorate_documents::json::{Change, Document};
use quorate_documents::{MAX_REQUEST_BYTES, format_named};
use quorate_proto::v1::{self, ConfigAction};
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::{Asked, Given, InNamespace, Names, Text};
use quorate_server_service::{Caller, Service};
use quorate_types::{DEFAULT_NAMESPACE, input};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};

use crate::http::call::{Call, Reply, signature};
use crate::http::fields;
use crate::http::services::key;

#[derive(Default, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub(super) struct Options {
    /// Namespace of the documents.
    #[param(default = "default")]
    namespace: String,
    /// Store a draft, which no listener gets until it is released.
    #[serde(deserialize_with = "fields::boolean")]
    draft: bool,
    /// Check and compare, and store nothing. It needs only the right to read.
    #[serde(deserialize_with = "fields::boolean")]
    dry_run: bool,
    /// Skip the checks of the documents that inherit these.
    #[serde(deserialize_with = "fields::boolean")]
    force: bool,
    /// Author, for the history and the audit log. Not verified.
    by: String,
    /// Reason, for the history and the audit log.
    why: String,
}

/// A field that is left out keeps its value from the version before.
#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = ConfigPublication, examples(json!({"content": "limit: 10\n", "format": "yaml"})))]
pub(super) struct Publication {
    content: Option<String>,
    /// `yaml`, `json`, `toml`, `properties`, `env` or `text`. For a new document, the default follows from the name's suffix.
    format: Option<String>,
    /// Documents, as `NAME` in the same namespace or as `NAMESPACE/NAME`. A later one overrides an earlier one.
    inherits: Option<Vec<String>>,
    /// A JSON Schema, as text. Empty removes it.
    schema: Option<String>,
    /// Values for the content's `${secret:NAME}`. They need the right `secrets`.
    secrets: BTreeMap<String, String>,
    /// Fail with 409 unless this is the version that is replaced: for a draft the stored draft, if there is one; otherwise the current version, or 0.
    if_version: Option<u64>,
    /// For an edit of a draft whose `base` is no longer current: the version whose changes you have merged into it. Without
    /// it, the new draft keeps that base, and cannot be released.
    merged_version: u64,
    /// Release it in steps. By default, all listeners get it at once.
    plan: Option<Plan>,
}

/// The steps of a release. Durations are like `90s`.
#[derive(Default, Deserialize, Serialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = ConfigPlan)]
struct Plan {
    /// A selector such as `zone=a,metadata.tier=canary`. The listeners that match get the version first.
    select: String,
    /// Host names or addresses. Likewise, if they match `select` too.
    addresses: Vec<String>,
    /// Ascending percentages of the listeners. Default: 10 and 50, or none after a selection.
    steps: Vec<u32>,
    /// The shortest time at each step. Default: `2m`.
    hold: Option<String>,
    /// The release pauses if there is no verdict so long after the hold. Default: `30m`.
    max_wait: Option<String>,
    /// The calls that the chosen instances need in a step, if they get any. Default: 100.
    min_calls: u64,
    /// The mean latency above which an instance is slow. Default: twice that of the others, plus 5 ms.
    slow: Option<String>,
    /// Stay at the first step until the release is resumed or promoted.
    paused: bool,
}

impl Plan {
    fn read(self) -> Result<v1::ConfigPlan, HttpError> {
        let micros = |name, text: Option<String>| {
            let read =
                text.map(|text| input::named(name, &text, |text| input::duration(text, None)));
            read.transpose()
                .map(|time| time.map(|time| time.as_micros().try_into().unwrap_or(u64::MAX)))
        };
        Ok(v1::ConfigPlan {
            target: Some(v1::ConfigTarget {
                selector: self.select,
                addresses: self.addresses,
            }),
            steps: self.steps,
            hold_ms: micros("hold", self.hold)?.map(|micros| micros / 1_000),
            max_wait_ms: micros("max_wait", self.max_wait)?.map(|micros| micros / 1_000),
            min_calls: self.min_calls,
            slow_micros: micros("slow", self.slow)?.unwrap_or(0),
            paused: self.paused,
        })
    }
}

#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = ConfigPublications, examples(json!({"documents": {"orders.yaml": {"content": "limit: 10\n"}}})))]
pub(super) struct Publications {
    /// The documents to publish, by name; at most 200.
    documents: BTreeMap<String, Publication>,
}

#[derive(Serialize, ToSchema)]
#[schema(as = ConfigChanges)]
pub(super) struct Changes {
    /// The change of each document, sorted by name.
    changes: Vec<Change>,
}

/// Publishes a version of a document.
///
/// The server first checks its syntax and its schema. An identical publication makes no version. Needs a quorum and the
/// right `write_config`.
#[utoipa::path(put, path = "/v1/configs/{document}", params(Options), request_body = Publication, responses((status = 200, body = Change)))]
pub(super) async fn publish_config(
    Call(service, caller): Call,
    Names(name): Names<String>,
    Asked(options): Asked<Options>,
    body: Text<MAX_REQUEST_BYTES>,
) -> Reply<Change> {
    let changes = publish(&service, &caller, options, [(name, read(&body)?)].into()).await?;
    Ok(Json(changes.into_iter().next().unwrap_or_default().into()))
}

/// Publishes versions of several documents: all of them, or none.
#[utoipa::path(post, path = "/v1/configs", params(Options), request_body = Publications, responses((status = 200, body = Changes)))]
pub(super) async fn publish_configs(
    Call(service, caller): Call,
    Asked(options): Asked<Options>,
    body: Text<MAX_REQUEST_BYTES>,
) -> Reply<Changes> {
    let Publications { documents } = read(&body)?;
    let changes = publish(&service, &caller, options, documents).await?;
    Ok(Json(Changes {
        changes: changes.into_iter().map(Into::into).collect(),
    }))
}

fn read<T: DeserializeOwned>(Text(text): &Text<MAX_REQUEST_BYTES>) -> Result<T, HttpError> {
    serde_json::from_str(text).map_err(|error| {
        HttpError::invalid(format!(
            "invalid request body: {error}; send JSON, with a document's text in \"content\""
        ))
    })
}

async fn publish(
    service: &Service,
    caller: &Caller,
    options: Options,
    publications: BTreeMap<String, Publication>,
) -> Result<Vec<v1::ConfigChange>, HttpError> {
    let mut request = v1::PublishConfigRequest {
        draft: options.draft,
        dry_run: options.dry_run,
        force: options.force,
        signature: signature(options.by, options.why),
        ..Default::default()
    };
    let own = Some(&*options.namespace)
        .filter(|name| !name.is_empty())
        .unwrap_or(DEFAULT_NAMESPACE);
    for (name, given) in publications {
        let format = given.format.map(|text| format_named(&text)).transpose();
        let format = format.map_err(|why| HttpError::invalid(format!("invalid format: {why}")))?;
        let parent =
            |text: &String| quorate_policy::parse_service(text, own).map(|parent| (&parent).into());
        let parents = given
            .inherits
            .map(|all| all.iter().map(parent).collect::<Result<_, _>>())
            .transpose()?;
        let plan = given.plan.map(Plan::read).transpose()?;
        if !request.documents.is_empty() && plan != request.plan {
            return Err(HttpError::invalid(
                "the documents of one request need the same plan, or none",
            ));
        }
        request.plan = plan;
        request.documents.push(v1::ConfigPublication {
            document: Some(key(own, &name)),
            content: given.content,
            format: format.unwrap_or_default().into(),
            inherits: parents.map(|documents| v1::ConfigParents { documents }),
            schema: given.schema,
            secrets: given.secrets,
            if_version: given.if_version,
            foreign: None,
            merged_version: given.merged_version,
        });
    }
    let published = Box::pin(service.publish_config(caller, request)).await?;
    Ok(published.changes)
}

#[derive(Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(super) enum Action {
    Approve,
    Discard,
    Release,
    Pause,
    Resume,
    Promote,
    PromoteFull,
    Abort,
    Revert,
    Delete,
    Purge,
    RequireApproval,
    WaiveApproval,
}

#[derive(Default, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
#[schema(as = ConfigAction, examples(json!({"why": "it is in production now"})))]
pub(super) struct Details {
    /// For `revert`, the version to restore; by default the one that was current before. For any other action: fail with
    /// 409 unless this is the draft, the version in release, or the current one. `approve` needs it.
    version: u64,
    /// For `revert`: fail with 409 unless this is the current version.
    if_current: u64,
    /// For `release`. By default, all listeners get the draft at once.
    plan: Option<Plan>,
    /// Skip the checks of the documents that inherit this one.
    force: bool,
    /// For `delete` and `purge`: fail with 409 if a program may still listen to the document, or to one that inherits it.
    fail_if_in_use: bool,
    /// Author, for the audit log. Not verified.
    by: String,
    /// Reason, for the audit log.
    why: String,
}

/// Approves, discards or releases a draft; steers a release; reverts or deletes a document.
///
/// `delete` keeps the versions, so that `revert` can undo it; `purge` does not. Both name the programs that still listen in
/// `warnings`. Needs a quorum and the right `write_config`. 409 if the document's state does not allow the action.
#[utoipa::path(
    post,
    path = "/v1/configs/{document}/actions/{action}",
    params(InNamespace, ("action" = inline(Action), Path, example = "require_approval")),
    request_body = Option<Details>,
    responses((status = 200, body = Document)),
)]
pub(super) async fn change_config(
    Call(service, caller): Call,
    Names((name, action)): Names<(String, Action)>,
    Asked(place): Asked<InNamespace>,
    Given(details): Given<Details>,
) -> Reply<Document> {
    let action = match action {
        Action::Approve => ConfigAction::Approve,
        Action::Discard => ConfigAction::Discard,
        Action::Release => ConfigAction::Release,
        Action::Pause => ConfigAction::Pause,
        Action::Resume => ConfigAction::Resume,
        Action::Promote => ConfigAction::Promote,
        Action::PromoteFull => ConfigAction::PromoteFull,
        Action::Abort => ConfigAction::Abort,
        Action::Revert => ConfigAction::Revert,
        Action::Delete => ConfigAction::Delete,
        Action::Purge => ConfigAction::Purge,
        Action::RequireApproval => ConfigAction::RequireApproval,
        Action::WaiveApproval => ConfigAction::WaiveApproval,
    };
    let request = v1::ChangeConfigRequest {
        document: Some(key(&place.namespace, &name)),
        action: action.into(),
        version: details.version,
        if_current: details.if_current,
        plan: details.plan.map(Plan::read).transpose()?,
        force: details.force,
        signature: signature(details.by, details.why),
    };
    let document = match action {
        ConfigAction::Delete | ConfigAction::Purge => {
            Box::pin(service.delete_config(&caller, request, details.fail_if_in_use)).await?
        }
        _ => Box::pin(service.change_config(&caller, request)).await?,
    };
    Ok(Json(document.into()))
}

//! Policies and their changes as JSON, the same over HTTP and on the command line. The comments on the types are their
//! descriptions in OpenAPI.

use std::collections::BTreeMap;

use quorate_policy::qualified_name;
use quorate_proto::{convert, v1};
use serde::Serialize;
use serde_json::Value;
use utoipa::openapi::{Object, RefOr, Schema, Type};
use utoipa::{PartialSchema, ToSchema};

/// The service that a policy is for.
#[derive(Serialize, ToSchema)]
struct PolicyName {
    namespace: String,
    /// `*` for the defaults of the namespace.
    service: String,
}

/// One revision of a policy document.
#[derive(Serialize, ToSchema)]
pub struct PolicyRevision {
    #[serde(flatten)]
    name: PolicyName,
    #[serde(flatten)]
    record: PolicyRecord,
}

#[derive(Serialize, ToSchema)]
struct PolicyRecord {
    revision: u64,
    deleted: bool,
    /// For people, such as `apply` or `roll back to revision 7`.
    action: String,
    /// Unix time.
    at_ms: u64,
    /// The authenticated author.
    user: String,
    by: String,
    why: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(nullable = false)]
    split: Option<PolicySplit>,
    /// The document as its author wrote it.
    #[serde(skip_serializing_if = "String::is_empty")]
    text: String,
    /// The same in canonical form.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schema(value_type = BTreeMap<String, Value>)]
    document: Option<Value>,
}

/// The share that a rollout has given to a subset.
#[derive(Serialize, ToSchema)]
struct PolicySplit {
    route: String,
    subset: String,
    percent: u32,
}

/// A service's document and its effective policy. A service with only defaults lacks the fields of a revision.
#[derive(Serialize, ToSchema)]
pub struct Policy {
    #[serde(flatten)]
    name: PolicyName,
    #[serde(flatten)]
    #[schema(schema_with = optional_fields::<PolicyRecord>)]
    record: Option<PolicyRecord>,
    #[serde(flatten)]
    #[schema(schema_with = optional_fields::<Effective>)]
    effective: Option<Effective>,
}

#[derive(Serialize, ToSchema)]
struct Effective {
    /// The policy that clients receive: the document with the namespace's defaults and the split. Absent if a revision
    /// was requested.
    #[schema(value_type = BTreeMap<String, Value>)]
    effective: Value,
    effective_revision: u64,
    /// 0 without defaults.
    defaults_revision: u64,
}

/// The policy changes that a request made, or would make in a dry run.
#[derive(Serialize, ToSchema)]
pub struct PolicyChanges {
    changes: Vec<PolicyChange>,
    /// Only for a dry run.
    previews: Vec<PolicyPreview>,
    warnings: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct PolicyChange {
    #[serde(flatten)]
    name: PolicyName,
    #[schema(schema_with = kind_schema)]
    change: &'static str,
    /// After a dry run, the same as `previous_revision`.
    revision: u64,
    /// 0 if there was no document.
    previous_revision: u64,
    fields: Vec<PolicyFieldChange>,
}

#[derive(Serialize, ToSchema)]
struct PolicyFieldChange {
    /// Such as `routes[main].to[canary].weight`.
    field: String,
    /// Null if the field is new.
    before: Value,
    /// Null if the field is removed.
    after: Value,
}

/// The estimated effect of a change on the recent traffic of one service.
#[derive(Serialize, ToSchema)]
struct PolicyPreview {
    #[serde(flatten)]
    name: PolicyName,
    window_ms: u64,
    shifts: Vec<PolicyShift>,
    warnings: Vec<String>,
    /// The routes that would have no instance for recent calls that have one now.
    emptied_routes: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct PolicyShift {
    route: String,
    subset: String,
    /// Calls per second, measured.
    rate_before: f64,
    /// Calls per second, estimated.
    rate_after: f64,
    instances: u32,
}

/// How many of the connected clients have a policy in force.
#[derive(Serialize, ToSchema)]
pub struct PolicyStatus {
    #[serde(flatten)]
    name: PolicyName,
    revision: u64,
    callers: PolicyCount,
    providers: PolicyCount,
    /// At most 100 sessions that lack the policy.
    laggards: Vec<PolicyLaggard>,
    /// At most 100 sessions that have the policy in force, but cannot obey all of it.
    partial: Vec<PolicyPartialClient>,
    /// Members whose clients are not counted.
    unreachable: Vec<String>,
    /// At most 100 edge nodes that were cut off or killed in the last hour. Their clients are not counted.
    disconnected_edges: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct PolicyCount {
    total: u32,
    in_force: u32,
    /// Older SDKs, and programs that have turned policies off.
    unsupported: u32,
    /// Clients that cannot read the policy.
    rejected: u32,
    /// The clients counted in `in_force` that cannot obey every field, such as xDS clients.
    partial: u32,
}

#[derive(Serialize, ToSchema)]
struct PolicyPartialClient {
    #[serde(flatten)]
    client: PolicyLaggard,
    /// At most 16 fields that the client ignores or only approximates.
    ignored: Vec<String>,
}

#[derive(Serialize, ToSchema)]
struct PolicyLaggard {
    #[serde(flatten)]
    name: PolicyName,
    /// Empty for a program without a name.
    caller: String,
    client: String,
    /// The member that the client is connected to.
    member: String,
    #[schema(inline)]
    role: Role,
    /// The revision in force at the client; 0 if none.
    revision: u64,
    unsupported: bool,
    /// Why the client has rejected the policy.
    error: String,
}

#[derive(Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
enum Role {
    Caller,
    Provider,
}

/// How one call would be routed.
#[derive(Serialize, ToSchema)]
pub struct PolicyExplanation {
    revision: u64,
    steps: Vec<PolicyStep>,
    route: String,
    lane: String,
    /// Empty if the call would fail with `no_endpoints`.
    destinations: Vec<PolicyDestination>,
    /// Whether the caller lists let the call in.
    admitted: bool,
}

#[derive(Serialize, ToSchema)]
struct PolicyStep {
    /// `route`, `lane`, `split`, `zone`, `balancer`, `call`, `callers` or `limits` for the way of the call. Then
    /// `xds-envoy`, `xds-grpc` or `sidecar` for each part of the policy that such a client ignores or approximates.
    stage: String,
    text: String,
}

#[derive(Serialize, ToSchema)]
struct PolicyDestination {
    subset: String,
    /// From 0 to 1.
    share: f64,
    instances: u32,
    /// The first ten.
    addresses: Vec<String>,
}

/// The schema of a flattened `Option<T>`.
fn optional_fields<T: PartialSchema>() -> RefOr<Schema> {
    let mut schema = T::schema();
    if let RefOr::T(Schema::Object(object)) = &mut schema {
        object.required.clear();
    }
    schema
}

fn kind_schema() -> Object {
    use v1::PolicyChangeKind::{Created, Deleted, Unchanged, Updated};
    let names = [Created, Updated, Unchanged, Deleted].map(kind_name);
    let schema = Object::builder().schema_type(Type::String);
    schema.enum_values(Some(names)).build()
}

/// The JSON name of a kind of policy change.
pub fn kind_name(kind: v1::PolicyChangeKind) -> &'static str {
    match kind {
        v1::PolicyChangeKind::Unspecified | v1::PolicyChangeKind::Updated => "updated",
        v1::PolicyChangeKind::Unchanged => "unchanged",
        v1::PolicyChangeKind::Created => "created",
        v1::PolicyChangeKind::Deleted => "deleted",
    }
}

/// A revision, with its contents if it has any.
pub fn revision(one: &v1::PolicyRevision) -> PolicyRevision {
    let signature = one.signature.clone().unwrap_or_default();
    PolicyRevision {
        name: name(one.service.as_ref()),
        record: PolicyRecord {
            revision: one.revision,
            deleted: one.deleted,
            action: one.action.clone(),
            at_ms: signature.at_ms,
            user: signature.user,
            by: signature.by,
            why: signature.why,
            split: one.split.clone().map(|split| PolicySplit {
                route: split.route,
                subset: split.subset,
                percent: split.percent,
            }),
            text: one.text.clone(),
            document: (!one.text.is_empty()).then(|| parsed(&one.json)),
        },
    }
}

pub fn policy(service: &v1::ServiceKey, found: &v1::GetPolicyResponse) -> Policy {
    let (name, record) = match found.document.as_ref().map(revision) {
        Some(stored) => (stored.name, Some(stored.record)),
        None => (name(Some(service)), None),
    };
    let effective = (!found.effective.is_empty()).then(|| Effective {
        effective: parsed(&found.effective),
        effective_revision: found.effective_revision,
        defaults_revision: found.defaults_revision,
    });
    Policy {
        name,
        record,
        effective,
    }
}

pub fn changes(outcome: &v1::PolicyChanges) -> PolicyChanges {
    let field = |one: &v1::PolicyFieldChange| PolicyFieldChange {
        field: one.field.clone(),
        before: parsed(&one.before),
        after: parsed(&one.after),
    };
    let change = |one: &v1::PolicyChange| PolicyChange {
        name: name(one.service.as_ref()),
        change: kind_name(one.kind()),
        revision: one.revision,
        previous_revision: one.previous_revision,
        fields: one.fields.iter().map(field).collect(),
    };
    let shift = |one: &v1::PolicyShift| PolicyShift {
        route: one.route.clone(),
        subset: one.subset.clone(),
        rate_before: one.rate_before,
        rate_after: one.rate_after,
        instances: one.instances,
    };
    let preview = |one: &v1::PolicyPreview| PolicyPreview {
        name: name(one.service.as_ref()),
        window_ms: one.window_ms,
        shifts: one.shifts.iter().map(shift).collect(),
        warnings: one.warnings.clone(),
        emptied_routes: one.emptied_routes.clone(),
    };
    PolicyChanges {
        changes: outcome.changes.iter().map(change).collect(),
        previews: outcome.previews.iter().map(preview).collect(),
        warnings: outcome.warnings.clone(),
    }
}

pub fn status(service: &v1::ServiceKey, status: &v1::PolicyStatusResponse) -> PolicyStatus {
    let count = |count: v1::PolicyCount| PolicyCount {
        total: count.total,
        in_force: count.in_force,
        unsupported: count.unsupported,
        rejected: count.rejected,
        partial: count.partial,
    };
    let laggard = |one: &v1::PolicyLaggard| PolicyLaggard {
        name: name(one.service.as_ref()),
        caller: caller_name(one.caller.as_ref()),
        client: one.client_name.clone(),
        member: one.member.clone(),
        role: if one.is_provider {
            Role::Provider
        } else {
            Role::Caller
        },
        revision: one.revision,
        unsupported: one.unsupported,
        error: one.error.clone(),
    };
    let partial = |one: &v1::PolicyPartialClient| {
        Some(PolicyPartialClient {
            client: laggard(one.client.as_ref()?),
            ignored: one.ignored.clone(),
        })
    };
    PolicyStatus {
        partial: status.partial.iter().filter_map(partial).collect(),
        name: name(Some(service)),
        revision: status.revision,
        callers: count(status.callers.unwrap_or_default()),
        providers: count(status.providers.unwrap_or_default()),
        laggards: status.laggards.iter().map(laggard).collect(),
        unreachable: status.unreachable.clone(),
        disconnected_edges: status
            .disconnected_edges
            .iter()
            .map(|one| one.name.clone())
            .collect(),
    }
}

/// The headers of a sample call, from `NAME: VALUE` or `NAME=VALUE`. The values of one name are joined with commas.
pub fn headers<'a>(
    texts: impl IntoIterator<Item = &'a str>,
) -> Result<BTreeMap<String, String>, String> {
    let mut headers = BTreeMap::<String, String>::new();
    for text in texts {
        let pair = text.split_once([':', '=']);
        let (name, value) = (pair.filter(|(name, _)| !name.trim().is_empty()))
            .ok_or_else(|| format!("invalid header {text:?}: write NAME=VALUE or 'NAME: VALUE'"))?;
        (headers.entry(name.trim().to_ascii_lowercase()))
            .and_modify(|all| all.extend([",", value.trim()]))
            .or_insert_with(|| value.trim().to_owned());
    }
    Ok(headers)
}

pub fn explanation(way: v1::ExplainPolicyResponse) -> PolicyExplanation {
    let step = |one: v1::PolicyStep| PolicyStep {
        stage: one.stage,
        text: one.text,
    };
    let destination = |one: v1::PolicyDestination| PolicyDestination {
        subset: one.subset,
        share: one.share,
        instances: one.instances,
        addresses: one.addresses,
    };
    PolicyExplanation {
        revision: way.revision,
        steps: way.steps.into_iter().map(step).collect(),
        route: way.route,
        lane: way.lane,
        destinations: way.destinations.into_iter().map(destination).collect(),
        admitted: way.admitted,
    }
}

/// Empty for a program without a name.
pub fn caller_name(caller: Option<&v1::ServiceKey>) -> String {
    let key = convert::service_key(caller);
    key.map(|key| qualified_name(&key)).unwrap_or_default()
}

/// JSON text as a value; null if it is empty.
pub fn parsed(json: &str) -> Value {
    serde_json::from_str(json).unwrap_or_default()
}

fn name(service: Option<&v1::ServiceKey>) -> PolicyName {
    let v1::ServiceKey { namespace, name } = service.cloned().unwrap_or_default();
    let namespace = Some(&*namespace).filter(|name| !name.is_empty());
    PolicyName {
        namespace: namespace
            .unwrap_or(quorate_types::DEFAULT_NAMESPACE)
            .to_owned(),
        service: name,
    }
}

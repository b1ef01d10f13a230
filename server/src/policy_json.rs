//! Policies and their changes as JSON, the same over HTTP and on the command line.

use quorate_policy::qualified_name;
use quorate_proto::{convert, v1};
use serde_json::{Value, json};

/// What a change did to a document.
pub(crate) fn kind_name(kind: v1::PolicyChangeKind) -> &'static str {
    match kind {
        v1::PolicyChangeKind::Unspecified | v1::PolicyChangeKind::Updated => "updated",
        v1::PolicyChangeKind::Unchanged => "unchanged",
        v1::PolicyChangeKind::Created => "created",
        v1::PolicyChangeKind::Deleted => "deleted",
    }
}

/// A revision, with its contents if it has any.
pub(crate) fn revision(one: &v1::PolicyRevision) -> Value {
    let signature = one.signature.clone().unwrap_or_default();
    let mut fields = json!({
        "revision": one.revision,
        "deleted": one.deleted,
        "action": one.action,
        "at_ms": signature.at_ms,
        "user": signature.user,
        "by": signature.by,
        "why": signature.why,
    });
    if let Some(split) = &one.split {
        fields["split"] =
            json!({"route": split.route, "subset": split.subset, "percent": split.percent});
    }
    if !one.text.is_empty() {
        fields["text"] = one.text.clone().into();
        fields["document"] = parsed(&one.json);
    }
    named(one.service.as_ref(), fields)
}

pub(crate) fn policy(service: &v1::ServiceKey, found: &v1::GetPolicyResponse) -> Value {
    let mut fields = found
        .document
        .as_ref()
        .map_or_else(|| named(Some(service), json!({})), revision);
    if !found.effective.is_empty() {
        fields["effective"] = parsed(&found.effective);
        fields["effective_revision"] = found.effective_revision.into();
        fields["defaults_revision"] = found.defaults_revision.into();
    }
    fields
}

pub(crate) fn changes(outcome: &v1::PolicyChanges) -> Value {
    let change = |one: &v1::PolicyChange| {
        let fields = json!({
            "change": kind_name(one.kind()),
            "revision": one.revision,
            "previous_revision": one.previous_revision,
            "fields": each(&one.fields, field),
        });
        named(one.service.as_ref(), fields)
    };
    let shift = |one: &v1::PolicyShift| {
        json!({
            "route": one.route,
            "subset": one.subset,
            "rate_before": one.rate_before,
            "rate_after": one.rate_after,
            "instances": one.instances,
        })
    };
    let preview = |one: &v1::PolicyPreview| {
        let fields = json!({"window_ms": one.window_ms, "shifts": each(&one.shifts, shift), "warnings": one.warnings});
        named(one.service.as_ref(), fields)
    };
    json!({
        "changes": each(&outcome.changes, change),
        "previews": each(&outcome.previews, preview),
        "warnings": outcome.warnings,
    })
}

pub(crate) fn status(service: &v1::ServiceKey, status: &v1::PolicyStatusResponse) -> Value {
    let count = |count: Option<v1::PolicyCount>| {
        let v1::PolicyCount {
            total,
            in_force,
            unsupported,
            rejected,
        } = count.unwrap_or_default();
        json!({"total": total, "in_force": in_force, "unsupported": unsupported, "rejected": rejected})
    };
    let laggard = |one: &v1::PolicyLaggard| {
        let fields = json!({
            "caller": caller_name(one.caller.as_ref()),
            "client": one.client_name,
            "member": one.member,
            "role": if one.is_provider { "provider" } else { "caller" },
            "revision": one.revision,
            "unsupported": one.unsupported,
            "error": one.error,
        });
        named(one.service.as_ref(), fields)
    };
    let fields = json!({
        "revision": status.revision,
        "callers": count(status.callers),
        "providers": count(status.providers),
        "laggards": each(&status.laggards, laggard),
        "unreachable": status.unreachable,
    });
    named(Some(service), fields)
}

pub(crate) fn explanation(way: &v1::ExplainPolicyResponse) -> Value {
    let step = |one: &v1::PolicyStep| json!({"stage": one.stage, "text": one.text});
    let destination = |one: &v1::PolicyDestination| json!({"subset": one.subset, "share": one.share, "instances": one.instances, "addresses": one.addresses});
    json!({
        "revision": way.revision,
        "steps": each(&way.steps, step),
        "route": way.route,
        "lane": way.lane,
        "destinations": each(&way.destinations, destination),
        "admitted": way.admitted,
    })
}

/// Empty for a program without a name.
pub(crate) fn caller_name(caller: Option<&v1::ServiceKey>) -> String {
    let key = convert::service_key(caller);
    key.map(|key| qualified_name(&key)).unwrap_or_default()
}

/// JSON text as a value; null if it is empty.
pub(crate) fn parsed(json: &str) -> Value {
    serde_json::from_str(json).unwrap_or_default()
}

fn field(one: &v1::PolicyFieldChange) -> Value {
    json!({"field": one.field, "before": parsed(&one.before), "after": parsed(&one.after)})
}

fn each<T>(all: &[T], to_json: impl Fn(&T) -> Value) -> Value {
    all.iter().map(to_json).collect()
}

fn named(service: Option<&v1::ServiceKey>, mut fields: Value) -> Value {
    let v1::ServiceKey { namespace, name } = service.cloned().unwrap_or_default();
    let namespace = Some(&*namespace).filter(|name| !name.is_empty());
    fields["namespace"] = namespace.unwrap_or(quorate_types::DEFAULT_NAMESPACE).into();
    fields["service"] = name.into();
    fields
}

//! Making the frozen dataclasses of `quorate._values` of what the core gives.

use antidote::Mutex;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyBytes, PyCFunction, PyDict, PyTuple};
use quorate::config::{ConfigFreshness, Rejection};
use quorate::election::Leader;
use quorate::kv::{KeyValue, OpResult, PutResult, RangeResult, TxnResult};
use quorate::lease::LeaseInfo;
use quorate::queue::{Item, QueueStatus};
use quorate::watch::{EventKind, WatchBatch};
use quorate::{
    Freshness, Instance, ListView, Metrics, Outcome, Removed, RetryOn, ServerStatus, ServicePolicy,
    ServiceSummary, ServiceUpdate, ServiceView,
};
use quorate_bridge::views::{Views, is_lazy};

use crate::errors::raise;

type Object = PyResult<Py<PyAny>>;

/// The classes, looked up once.
struct Classes {
    instance: Py<PyAny>,
    freshness: Py<PyAny>,
    service_view: Py<PyAny>,
    lazy_view: Py<PyAny>,
    removed: Py<PyAny>,
    service_event: Py<PyAny>,
    service_summary: Py<PyAny>,
    key_value: Py<PyAny>,
    put_result: Py<PyAny>,
    range_result: Py<PyAny>,
    txn_result: Py<PyAny>,
    key_event: Py<PyAny>,
    watch_batch: Py<PyAny>,
    leader: Py<PyAny>,
    lease_info: Py<PyAny>,
    server_status: Py<PyAny>,
    policy: Py<PyAny>,
    outcome: Py<PyAny>,
    queue_item: Py<PyAny>,
    queue_status: Py<PyAny>,
    config_freshness: Py<PyAny>,
    config_rejection: Py<PyAny>,
}

fn classes(py: Python<'_>) -> PyResult<&'static Classes> {
    static CLASSES: PyOnceLock<Classes> = PyOnceLock::new();
    CLASSES.get_or_try_init(py, || {
        let values = py.import("quorate._values")?;
        let class = |name: &str| values.getattr(name).map(Bound::unbind);
        Ok(Classes {
            instance: class("Instance")?,
            freshness: class("Freshness")?,
            service_view: class("ServiceView")?,
            lazy_view: class("lazy_view")?,
            removed: class("Removed")?,
            service_event: class("ServiceEvent")?,
            service_summary: class("ServiceSummary")?,
            key_value: class("KeyValue")?,
            put_result: class("PutResult")?,
            range_result: class("RangeResult")?,
            txn_result: class("TxnResult")?,
            key_event: class("KeyEvent")?,
            watch_batch: class("WatchBatch")?,
            leader: class("Leader")?,
            lease_info: class("LeaseInfo")?,
            server_status: class("ServerStatus")?,
            policy: class("Policy")?,
            outcome: class("Outcome")?,
            queue_item: class("QueueItem")?,
            queue_status: class("QueueStatus")?,
            config_freshness: class("ConfigFreshness")?,
            config_rejection: class("ConfigRejection")?,
        })
    })
}

fn tuple(py: Python<'_>, objects: impl IntoIterator<Item = Object>) -> Object {
    let objects = objects.into_iter().collect::<PyResult<Vec<_>>>()?;
    Ok(PyTuple::new(py, objects)?.into_any().unbind())
}

pub(crate) fn instance(py: Python<'_>, instance: &Instance) -> Object {
    let metadata = PyDict::new(py);
    for (key, value) in &instance.metadata {
        metadata.set_item(key, value)?;
    }
    classes(py)?.instance.call1(
        py,
        (
            instance.address.as_str(),
            instance.id.as_str(),
            instance.weight,
            instance.zone.as_str(),
            instance.version.as_str(),
            metadata,
            instance.status.name(),
            instance.ttl.as_duration().as_secs_f64(),
            instance.revision,
        ),
    )
}

pub(crate) fn policy(py: Python<'_>, policy: &ServicePolicy) -> Object {
    let fields = (policy.revision(), policy.json());
    classes(py)?.policy.call1(py, fields)
}

pub(crate) fn outcomes(py: Python<'_>, set: RetryOn) -> Object {
    let class = &classes(py)?.outcome;
    let all = (0..).map_while(|number| Outcome::from_number(number, None));
    let members = all.filter(|outcome| set.contains(*outcome));
    tuple(
        py,
        members.map(|outcome| class.call1(py, (outcome.number(),))),
    )
}

fn instances<'a>(
    py: Python<'_>,
    some: impl IntoIterator<Item = &'a std::sync::Arc<Instance>>,
) -> Object {
    tuple(py, some.into_iter().map(|one| instance(py, one)))
}

/// The instances of a view. Those that the service's previous view had are the same objects.
fn all_instances(py: Python<'_>, view: &ListView) -> Object {
    // Never waited for: a fork or a finalizer may find it locked.
    static LATEST: Mutex<Views<Py<PyTuple>>> = Mutex::new(Views::EMPTY);
    let latest = LATEST
        .try_lock()
        .ok()
        .and_then(|mut all| all.take(&view.service));
    let (before, mut all) =
        latest.unwrap_or_else(|| (Default::default(), PyTuple::empty(py).unbind()));
    let mut changes = before.changes_to(&view.instances).peekable();
    if changes.peek().is_some() {
        let (mut old, mut new) = (
            all.bind(py).iter(),
            Vec::with_capacity(view.instances.len()),
        );
        for change in changes {
            let same = change.position - (before.len() - old.len());
            new.extend(old.by_ref().take(same));
            if change.old.is_some() {
                old.next();
            }
            if let Some(one) = change.new {
                new.push(instance(py, one)?.into_bound(py));
            }
        }
        new.extend(old);
        all = PyTuple::new(py, new)?.unbind();
    }
    if let Ok(mut latest) = LATEST.try_lock() {
        latest.put(view, all.clone_ref(py));
    }
    Ok(all.into_any())
}

fn freshness(py: Python<'_>, freshness: Freshness) -> Object {
    classes(py)?.freshness.call1(
        py,
        (
            freshness.state.name(),
            freshness.epoch,
            freshness.revision,
            freshness.age.as_secs_f64(),
            freshness.complete,
        ),
    )
}

pub(crate) fn service_view(py: Python<'_>, view: ServiceView) -> Object {
    let view = view.into();
    view_of(
        py,
        &classes(py)?.service_view,
        &view,
        &all_instances(py, &view)?,
    )
}

fn view_of(py: Python<'_>, make: &Py<PyAny>, view: &ListView, all: &Py<PyAny>) -> Object {
    let (service, freshness) = (&view.service, freshness(py, view.freshness)?);
    make.call1(py, (service.namespace(), service.name(), all, freshness))
}

/// An event, and the view after it.
pub(crate) fn service_event(py: Python<'_>, update: ServiceUpdate) -> Object {
    let classes = classes(py)?;
    let (make, all) = if is_lazy(&update) {
        let view = update.view.clone();
        let read = PyCFunction::new_closure(py, None, None, move |arguments, _| {
            all_instances(arguments.py(), &view)
        })?;
        (&classes.lazy_view, read.into_any().unbind())
    } else {
        (&classes.service_view, all_instances(py, &update.view)?)
    };
    let view = view_of(py, make, &update.view, &all)?;
    let added = match update.kind.is_whole() {
        true => all,
        false => instances(py, &update.added)?,
    };
    let updated = instances(py, &update.updated)?;
    let removed = tuple(py, update.removed.iter().map(|gone| removed(py, gone)))?;
    (classes.service_event).call1(py, (update.kind.name(), view, added, updated, removed))
}

fn removed(py: Python<'_>, removed: &Removed) -> Object {
    let reason = removed.reason.map(|reason| reason.name());
    let gone = instance(py, &removed.instance)?;
    classes(py)?.removed.call1(py, (gone, reason))
}

pub(crate) fn service_summaries(py: Python<'_>, all: Vec<ServiceSummary>) -> Object {
    let class = &classes(py)?.service_summary;
    tuple(
        py,
        all.into_iter().map(|summary| {
            class.call1(
                py,
                (
                    summary.service.namespace(),
                    summary.service.name(),
                    summary.instances,
                    summary.up,
                    summary.subscribers,
                    summary.out_of_service,
                ),
            )
        }),
    )
}

fn key_value(py: Python<'_>, kv: &KeyValue) -> Object {
    classes(py)?.key_value.call1(
        py,
        (
            PyBytes::new(py, &kv.key),
            PyBytes::new(py, &kv.value),
            kv.create_revision,
            kv.mod_revision,
            kv.version,
            kv.lease,
        ),
    )
}

pub(crate) fn optional_key_value(py: Python<'_>, kv: Option<KeyValue>) -> Object {
    kv.map_or_else(|| Ok(py.None()), |kv| key_value(py, &kv))
}

pub(crate) fn put_result(py: Python<'_>, result: PutResult) -> Object {
    let previous = optional_key_value(py, result.previous)?;
    classes(py)?
        .put_result
        .call1(py, (result.revision, previous))
}

pub(crate) fn range_result(py: Python<'_>, result: RangeResult) -> Object {
    let kvs = tuple(py, result.kvs.iter().map(|kv| key_value(py, kv)))?;
    classes(py)?
        .range_result
        .call1(py, (kvs, result.count, result.more, result.revision))
}

pub(crate) fn txn_result(py: Python<'_>, result: TxnResult) -> Object {
    let results = tuple(
        py,
        result.responses.into_iter().map(|response| match response {
            OpResult::Put(put) => put_result(py, put),
            OpResult::Range(range) => range_result(py, range),
            OpResult::Deleted(count) => Ok(count.into_pyobject(py)?.into_any().unbind()),
            OpResult::Txn(txn) => txn_result(py, txn),
            // Of an operation this binding has no name for, so nobody asked for it.
            _ => Ok(py.None()),
        }),
    )?;
    classes(py)?
        .txn_result
        .call1(py, (result.succeeded, result.revision, results))
}

pub(crate) fn watch_batch(py: Python<'_>, batch: WatchBatch) -> Object {
    let class = &classes(py)?.key_event;
    let events = batch.events.into_iter().map(|event| {
        let kind = match event.kind {
            EventKind::Put => "put",
            EventKind::Delete => "delete",
        };
        let previous = optional_key_value(py, event.previous)?;
        class.call1(py, (kind, key_value(py, &event.kv)?, previous))
    });
    let events = tuple(py, events)?;
    classes(py)?.watch_batch.call1(py, (batch.revision, events))
}

pub(crate) fn leader(py: Python<'_>, leader: Leader) -> Object {
    classes(py)?.leader.call1(
        py,
        (
            PyBytes::new(py, &leader.value),
            PyBytes::new(py, &leader.key),
            leader.token,
        ),
    )
}

pub(crate) fn optional_leader(py: Python<'_>, found: Option<Leader>) -> Object {
    found.map_or_else(|| Ok(py.None()), |found| leader(py, found))
}

pub(crate) fn optional_lease_info(py: Python<'_>, info: Option<LeaseInfo>) -> Object {
    let Some(info) = info else {
        return Ok(py.None());
    };
    let keys = PyTuple::new(py, info.keys.iter().map(|key| PyBytes::new(py, key)))?;
    classes(py)?.lease_info.call1(
        py,
        (
            info.id,
            info.granted.as_secs_f64(),
            info.remaining.as_secs_f64(),
            keys,
        ),
    )
}

pub(crate) fn queue_item(py: Python<'_>, item: &Item) -> Object {
    let value = PyBytes::new(py, &item.value);
    let fields = (
        value,
        item.name.as_deref(),
        item.priority,
        item.deliveries,
        item.last_error.as_deref(),
        &item.id,
        item.traceparent.as_deref(),
        item.age.map(|age| age.as_secs_f64()),
        item.due_in.map(|left| left.as_secs_f64()),
        item.holder.as_deref(),
    );
    classes(py)?.queue_item.call1(py, fields)
}

pub(crate) fn queue_items(py: Python<'_>, items: Vec<Item>) -> Object {
    tuple(py, items.iter().map(|item| queue_item(py, item)))
}

pub(crate) fn queue_status(py: Python<'_>, status: QueueStatus) -> Object {
    let fields = (
        status.ready,
        status.claimed,
        status.dead,
        status.waiting,
        status.open,
        status.delayed,
        status.paused,
    );
    classes(py)?.queue_status.call1(py, fields)
}

pub(crate) fn config_freshness(py: Python<'_>, freshness: ConfigFreshness) -> Object {
    let error = freshness.error.map(|error| raise(error).into_value(py));
    let fields = (freshness.state.name(), freshness.age.as_secs_f64(), error);
    classes(py)?.config_freshness.call1(py, fields)
}

pub(crate) fn config_rejection(py: Python<'_>, rejection: Rejection) -> Object {
    let fields = (rejection.revision, rejection.key, rejection.message);
    classes(py)?.config_rejection.call1(py, fields)
}

pub(crate) fn server_statuses(py: Python<'_>, all: Vec<ServerStatus>) -> Object {
    let class = &classes(py)?.server_status;
    tuple(
        py,
        all.into_iter().map(|status| {
            let named = PyDict::new(py);
            named.set_item("backup", status.backup)?;
            named.set_item("active", status.active)?;
            match status.result {
                Ok(info) => class.call(
                    py,
                    (
                        status.address,
                        info.version,
                        info.member_id,
                        info.cluster_id,
                        info.leader,
                        info.term,
                        info.revision,
                        info.db_size,
                        PyTuple::new(py, info.errors)?,
                    ),
                    Some(&named),
                ),
                Err(error) => {
                    named.set_item("error", error.to_string())?;
                    class.call(py, (status.address,), Some(&named))
                }
            }
        }),
    )
}

pub(crate) fn metrics(py: Python<'_>, metrics: Metrics) -> PyResult<Bound<'_, PyDict>> {
    let counts = PyDict::new(py);
    for (name, count) in metrics.named().into_iter().chain(metrics.backup.named()) {
        counts.set_item(name, count)?;
    }
    Ok(counts)
}

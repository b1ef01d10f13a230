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
    Freshness, Instance, ListView, Outcome, Removed, RetryOn, ServerStatus, ServicePolicy,
    ServiceSummary, ServiceUpdate, ServiceView,
};
use quorate_bridge::views::{Views, is_lazy};

use crate::errors::raise;
use crate::operation::{IntoPython, Object};

/// The classes, looked up once.
#[derive(FromPyObject)]
#[pyo3(rename_all = "PascalCase")]
struct Classes {
    instance: Py<PyAny>,
    freshness: Py<PyAny>,
    service_view: Py<PyAny>,
    #[pyo3(attribute("lazy_view"))]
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
    CLASSES.get_or_try_init(py, || py.import("quorate._values")?.extract())
}

fn tuple(py: Python<'_>, objects: impl IntoIterator<Item = Object>) -> Object {
    let objects = objects.into_iter().collect::<PyResult<Vec<_>>>()?;
    Ok(PyTuple::new(py, objects)?.into_any().unbind())
}

pub(crate) fn instance(py: Python<'_>, instance: &Instance) -> Object {
    let fields = (
        instance.address.as_str(),
        instance.id.as_str(),
        instance.weight,
        instance.zone.as_str(),
        instance.version.as_str(),
        &instance.metadata,
        instance.status.name(),
        instance.ttl.as_duration().as_secs_f64(),
        instance.revision,
    );
    classes(py)?.instance.call1(py, fields)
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
    let fields = (
        freshness.state.name(),
        freshness.epoch,
        freshness.revision,
        freshness.age.as_secs_f64(),
        freshness.complete,
    );
    classes(py)?.freshness.call1(py, fields)
}

impl IntoPython for ServiceView {
    fn into_python(self, py: Python<'_>) -> Object {
        let view = self.into();
        view_of(
            py,
            &classes(py)?.service_view,
            &view,
            &all_instances(py, &view)?,
        )
    }
}

fn view_of(py: Python<'_>, make: &Py<PyAny>, view: &ListView, all: &Py<PyAny>) -> Object {
    let (service, freshness) = (&view.service, freshness(py, view.freshness)?);
    make.call1(py, (service.namespace(), service.name(), all, freshness))
}

/// An event, and the view after it.
impl IntoPython for ServiceUpdate {
    fn into_python(self, py: Python<'_>) -> Object {
        let classes = classes(py)?;
        let (make, all) = if is_lazy(&self) {
            let view = self.view.clone();
            let read = PyCFunction::new_closure(py, None, None, move |arguments, _| {
                all_instances(arguments.py(), &view)
            })?;
            (&classes.lazy_view, read.into_any().unbind())
        } else {
            (&classes.service_view, all_instances(py, &self.view)?)
        };
        let view = view_of(py, make, &self.view, &all)?;
        let added = match self.kind.is_whole() {
            true => all,
            false => instances(py, &self.added)?,
        };
        let updated = instances(py, &self.updated)?;
        let removed = tuple(py, self.removed.iter().map(|gone| removed(py, gone)))?;
        (classes.service_event).call1(py, (self.kind.name(), view, added, updated, removed))
    }
}

fn removed(py: Python<'_>, removed: &Removed) -> Object {
    let reason = removed.reason.map(|reason| reason.name());
    let gone = instance(py, &removed.instance)?;
    classes(py)?.removed.call1(py, (gone, reason))
}

impl IntoPython for Vec<ServiceSummary> {
    fn into_python(self, py: Python<'_>) -> Object {
        let class = &classes(py)?.service_summary;
        let all = self.into_iter().map(|summary| {
            let fields = (
                summary.service.namespace(),
                summary.service.name(),
                summary.instances,
                summary.up,
                summary.subscribers,
                summary.out_of_service,
            );
            class.call1(py, fields)
        });
        tuple(py, all)
    }
}

fn key_value(py: Python<'_>, kv: &KeyValue) -> Object {
    let fields = (
        PyBytes::new(py, &kv.key),
        PyBytes::new(py, &kv.value),
        kv.create_revision,
        kv.mod_revision,
        kv.version,
        kv.lease,
    );
    classes(py)?.key_value.call1(py, fields)
}

impl IntoPython for KeyValue {
    fn into_python(self, py: Python<'_>) -> Object {
        key_value(py, &self)
    }
}

impl IntoPython for PutResult {
    fn into_python(self, py: Python<'_>) -> Object {
        let previous = self.previous.into_python(py)?;
        classes(py)?.put_result.call1(py, (self.revision, previous))
    }
}

impl IntoPython for RangeResult {
    fn into_python(self, py: Python<'_>) -> Object {
        let kvs = tuple(py, self.kvs.iter().map(|kv| key_value(py, kv)))?;
        classes(py)?
            .range_result
            .call1(py, (kvs, self.count, self.more, self.revision))
    }
}

impl IntoPython for TxnResult {
    fn into_python(self, py: Python<'_>) -> Object {
        let results = self.responses.into_iter().map(|response| match response {
            OpResult::Put(put) => put.into_python(py),
            OpResult::Range(range) => range.into_python(py),
            OpResult::Deleted(count) => count.into_python(py),
            OpResult::Txn(txn) => txn.into_python(py),
            // Of an operation this binding has no name for, so nobody asked for it.
            _ => Ok(py.None()),
        });
        let results = tuple(py, results)?;
        classes(py)?
            .txn_result
            .call1(py, (self.succeeded, self.revision, results))
    }
}

impl IntoPython for WatchBatch {
    fn into_python(self, py: Python<'_>) -> Object {
        let class = &classes(py)?.key_event;
        let events = self.events.into_iter().map(|event| {
            let kind = match event.kind {
                EventKind::Put => "put",
                EventKind::Delete => "delete",
            };
            let previous = event.previous.into_python(py)?;
            class.call1(py, (kind, key_value(py, &event.kv)?, previous))
        });
        let events = tuple(py, events)?;
        classes(py)?.watch_batch.call1(py, (self.revision, events))
    }
}

impl IntoPython for Leader {
    fn into_python(self, py: Python<'_>) -> Object {
        let fields = (
            PyBytes::new(py, &self.value),
            PyBytes::new(py, &self.key),
            self.token,
        );
        classes(py)?.leader.call1(py, fields)
    }
}

impl IntoPython for LeaseInfo {
    fn into_python(self, py: Python<'_>) -> Object {
        let keys = PyTuple::new(py, self.keys.iter().map(|key| PyBytes::new(py, key)))?;
        let fields = (
            self.id,
            self.granted.as_secs_f64(),
            self.remaining.as_secs_f64(),
            keys,
        );
        classes(py)?.lease_info.call1(py, fields)
    }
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

impl IntoPython for Vec<Item> {
    fn into_python(self, py: Python<'_>) -> Object {
        tuple(py, self.iter().map(|item| queue_item(py, item)))
    }
}

impl IntoPython for QueueStatus {
    fn into_python(self, py: Python<'_>) -> Object {
        let fields = (
            self.ready,
            self.claimed,
            self.dead,
            self.waiting,
            self.open,
            self.delayed,
            self.paused,
        );
        classes(py)?.queue_status.call1(py, fields)
    }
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

impl IntoPython for Vec<ServerStatus> {
    fn into_python(self, py: Python<'_>) -> Object {
        let class = &classes(py)?.server_status;
        let all = self.into_iter().map(|status| {
            let named = PyDict::new(py);
            named.set_item("backup", status.backup)?;
            named.set_item("active", status.active)?;
            match status.result {
                Ok(info) => {
                    let fields = (
                        status.address,
                        info.version,
                        info.member_id,
                        info.cluster_id,
                        info.leader,
                        info.term,
                        info.revision,
                        info.db_size,
                        PyTuple::new(py, info.errors)?,
                    );
                    class.call(py, fields, Some(&named))
                }
                Err(error) => {
                    named.set_item("error", error.to_string())?;
                    class.call(py, (status.address,), Some(&named))
                }
            }
        });
        tuple(py, all)
    }
}

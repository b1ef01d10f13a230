//! The client, each operation once: what waits is an [`Operation`], what goes on is a [`Stream`].
//! The sync and the asyncio classes of the Python package call it; defaults are theirs.

use std::collections::HashMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use pyo3::prelude::*;
use pyo3::types::{IntoPyDict, PyDict, PyString};
use quorate::election::Election;
use quorate::exchange::Served;
use quorate::kv::RangeOptions;
use quorate::lock::{LockGuard, LockRequest};
use quorate::watch::WatchOptions;
use quorate::{Builder, Client, ConnectionState, Error, ErrorCode, Instance};
use quorate_bridge::Optional;
use quorate_bridge::polling::on_capable_thread;
use quorate_bridge::serving::hold;
use quorate_types::Ttl;

use crate::admission::Admission;
use crate::arguments::{self, Bytes, Hash, LeaseId, Seconds, duration, invalid};
use crate::call::{self, Labels};
use crate::errors::{raise, raised};
use crate::limits::Limits;
use crate::locks::Guard;
use crate::operation::Operation;
use crate::per_process::PerProcess;
use crate::pick::{Pick, Service};
use crate::registration::RegistrationRequest;
use crate::runner::Runner;
use crate::security::Security;
use crate::serving::Serving;
use crate::stream::Stream;
use crate::txn::{self, Compare, Op};
use crate::{runtime, values};

/// How long a pick in a forked child waits for a service's first view.
const FIRST_VIEW_TIMEOUT: Duration = Duration::from_secs(2);

/// A client.
#[pyclass(frozen, module = "quorate._quorate")]
#[derive(Clone)]
pub(crate) struct Core {
    client: Arc<PerProcess<Client>>,
    /// Keeps a closed client from opening again in a child.
    is_closed: Arc<AtomicBool>,
}

impl Core {
    pub(crate) fn client(&self) -> PyResult<&Client> {
        self.client.get()
    }

    /// A handle that each process creates from its own client.
    pub(crate) fn per_process<T>(
        &self,
        create: impl Fn(&Client) -> PyResult<T> + Send + Sync + 'static,
    ) -> PyResult<PerProcess<T>> {
        let core = self.clone();
        PerProcess::new(move || create(core.client()?))
    }

    /// After a failed pick: whether to pick again. A child starts with an empty cache, though its
    /// program may have discovered the service before the fork, so it waits for the first view.
    #[cold]
    pub(crate) fn await_first_view(&self, service: &str, error: &Error) -> PyResult<bool> {
        if !self.client.is_inherited()
            || error.code() != ErrorCode::NoEndpoints
            || error.is_from_live_view()
            || self.client()?.connection_state() == ConnectionState::Disconnected
        {
            return Ok(false);
        }
        let (client, service) = (self.client()?.clone(), service.to_owned());
        let discover = Operation::new(async move {
            let _ = client.discover_within(&service, FIRST_VIEW_TIMEOUT).await;
            Ok(())
        });
        Python::attach(|py| Operation::wait(&Bound::new(py, discover)?))?;
        Ok(true)
    }

    fn lock_request(&self, name: String, shared: &Bound<'_, PyAny>) -> PyResult<LockRequest> {
        let request = self.client()?.lock(name);
        let shared = arguments::boolean("shared", shared)?;
        Ok(request.with_flag(shared, LockRequest::shared))
    }
}

fn acquire(request: LockRequest, ttl: Seconds, timeout: Option<Seconds>) -> PyResult<Operation> {
    let request = request.try_with(timeout, duration, LockRequest::timeout)?;
    let acquire = request.ttl(duration(ttl)?).acquire();
    Ok(Operation::new(acquire))
}

#[pymethods]
impl Core {
    #[new]
    fn new(
        endpoints: Vec<String>,
        namespace: Option<String>,
        cache_dir: Option<PathBuf>,
        request_timeout: Seconds,
        connect_timeout: Seconds,
        algorithm: &str,
        balancer: HashMap<String, Bound<'_, PyAny>>,
        client_name: Option<String>,
        static_instances: HashMap<String, Vec<StaticInstance>>,
        selectors: HashMap<String, String>,
        majority: &Bound<'_, PyAny>,
        security: Security<'_>,
        backup_endpoints: Vec<String>,
        caller: Option<String>,
        zone: Option<String>,
        ignore_policies: &Bound<'_, PyAny>,
        admit_without_policy: &Bound<'_, PyAny>,
    ) -> PyResult<Self> {
        let mut builder = security
            .apply(Client::builder())?
            .endpoints(endpoints)
            .backup_endpoints(backup_endpoints)
            .majority(arguments::boolean("majority", majority)?)
            .ignore_policies(arguments::boolean("ignore_policies", ignore_policies)?)
            .admit_without_policy(arguments::boolean(
                "admit_without_policy",
                admit_without_policy,
            )?)
            .request_timeout(duration(request_timeout)?)
            .connect_timeout(duration(connect_timeout)?)
            .algorithm(arguments::algorithm(algorithm)?)
            .with(namespace, Builder::namespace)
            .with(cache_dir, Builder::cache_dir)
            .with(client_name, Builder::client_name)
            .with(caller, Builder::caller)
            .with(zone, Builder::zone);
        for (service, selector) in selectors {
            builder = builder.selector(service, selector);
        }
        for (name, value) in balancer {
            builder = match value.cast::<PyString>() {
                Ok(text) => builder.balancer_setting_text(name, text.to_str()?),
                Err(_) => builder.balancer_setting(name, value.extract()?),
            };
        }
        for (service, instances) in static_instances {
            let instances = instances.into_iter().map(|instance| instance.0).collect();
            builder = builder.static_instances(service, instances);
        }
        let is_closed = Arc::new(AtomicBool::new(false));
        let was_closed = Arc::clone(&is_closed);
        let client = Arc::new(PerProcess::new(move || {
            if was_closed.load(Ordering::Relaxed) {
                return Err(raised(ErrorCode::Closed, "the client is closed"));
            }
            let runtime = runtime::handle()?;
            Python::attach(|py| {
                py.import("quorate._base")?
                    .call_method0("prepare_process")
                    .map(drop)
            })?;
            let client = on_capable_thread(|| {
                let _inside = runtime.enter();
                builder.clone().build()
            });
            let client = client.map_err(raise)?;
            runtime::close_at_exit(&client);
            Ok(client)
        })?);
        Ok(Self { client, is_closed })
    }

    fn connection_state(&self) -> &'static str {
        let state = match self.client.existing() {
            Some(client) => client.connection_state(),
            None if self.is_closed.load(Ordering::Relaxed) => ConnectionState::Closed,
            None => ConnectionState::Idle,
        };
        state.name()
    }

    fn connected(&self) -> PyResult<Operation> {
        self.client
            .run(|client| async move { client.connected().await })
    }

    fn note_exit_code(&self, code: i32) {
        if let Some(client) = self.client.existing() {
            client.note_exit_code(code);
        }
    }

    fn close(&self) -> PyResult<Operation> {
        self.is_closed.store(true, Ordering::Relaxed);
        let Some(client) = self.client.existing().cloned() else {
            return Ok(Operation::new(async { Ok(()) }));
        };
        // A task of its own, so that cancelling the operation does not stop it.
        let closing = runtime::handle()?.spawn(async move { client.close().await });
        Ok(Operation::new(async move {
            let _ = closing.await;
            Ok(())
        }))
    }

    fn has_guards(&self) -> bool {
        self.client.existing().is_some_and(Client::has_guards)
    }

    fn metrics<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyDict>> {
        let metrics = self.client()?.metrics();
        let counts = metrics.named().into_iter().chain(metrics.backup.named());
        counts.into_py_dict(py)
    }

    fn server_status(&self) -> PyResult<Operation> {
        self.client
            .run(|client| async move { Ok(client.server_status().await) })
    }

    // Discovery

    /// With the fence of a leadership, the instance is listed only while that is held. For a web server, the call
    /// outlasts an outage, and gives `None` if that server stops first.
    fn register(
        &self,
        request: &RegistrationRequest,
        leader: Option<&Guard>,
        serving: Option<&Serving>,
    ) -> PyResult<Operation> {
        let serving = serving.map(|serving| serving.0.cloned()).transpose()?;
        let leader = leader.map(Guard::fence).transpose()?;
        let registration = request.0.clone();
        self.client.run(|client| async move {
            let registered = match (leader, serving) {
                (_, Some(serving)) => return serving.register(client, registration).await,
                (Some(leader), _) => leader.register(registration).await?,
                _ => client.register(registration).await?,
            };
            Ok(Some(hold(registered).into()))
        })
    }

    fn discover(&self, service: String, timeout: Option<Seconds>) -> PyResult<Operation> {
        let timeout = timeout.map(duration).transpose()?;
        self.client.run(|client| async move {
            match timeout {
                Some(timeout) => client.discover_within(&service, timeout).await,
                None => client.discover(&service).await,
            }
        })
    }

    fn watch_service(&self, service: &str) -> PyResult<Stream> {
        let client = self.client()?;
        let _inside = runtime::handle()?.enter();
        let watch = client.watch_service(service).map_err(raise)?;
        Ok(Stream::new(watch.updates()))
    }

    fn service(&self, service: String) -> PyResult<Service> {
        Service::new(self, service)
    }

    #[allow(clippy::too_many_arguments)]
    fn pick(
        &self,
        service: &str,
        hash: Option<Hash>,
        exclude: Option<&Bound<'_, PyAny>>,
        method: Option<&str>,
        path: Option<&str>,
        labels: Option<Labels>,
        baggage: Option<&str>,
        headers: Option<Labels>,
    ) -> PyResult<Pick> {
        let client = self.client()?;
        let call = call::describe(method, path, labels.as_ref(), headers.as_ref(), baggage);
        Pick::new(
            hash,
            exclude,
            |options| client.pick_call(service, options, &call),
            |error| self.await_first_view(service, error),
        )
    }

    fn may_retry(&self, service: &str) -> PyResult<bool> {
        Ok(self.client()?.may_retry(service))
    }

    fn queues(&self, prefix: String) -> PyResult<Operation> {
        self.client
            .run(|client| async move { client.queues(prefix).await })
    }

    fn list_services(&self, namespace: Option<String>) -> PyResult<Operation> {
        self.client
            .run(|client| async move { client.list_services(namespace.as_deref()).await })
    }

    // Policies

    fn caller(&self) -> PyResult<Option<String>> {
        Ok(self.client()?.caller().as_deref().map(str::to_owned))
    }

    fn zone(&self) -> PyResult<Option<String>> {
        Ok(self.client()?.zone().as_deref().map(str::to_owned))
    }

    fn policy(&self, py: Python<'_>, service: &str) -> PyResult<Option<Py<PyAny>>> {
        let policy = self.client()?.policy(service).map_err(raise)?;
        policy.map(|policy| values::policy(py, &policy)).transpose()
    }

    /// `None` while the policy is not known: wait for `policy_known`, and call it again.
    #[allow(clippy::too_many_arguments)]
    fn try_admit(
        &self,
        py: Python<'_>,
        service: &str,
        caller: Option<&str>,
        method: Option<&str>,
        path: Option<&str>,
        labels: Option<Labels>,
        headers: Option<Labels>,
        verified: bool,
    ) -> PyResult<Option<Admission>> {
        let call = call::describe(method, path, labels.as_ref(), headers.as_ref(), None);
        let call = call.caller(caller.unwrap_or_default()).verified(verified);
        let decision = self.client()?.try_admit(service, &call);
        decision
            .map(|decision| Admission::new(py, decision))
            .transpose()
    }

    fn report_served(
        &self,
        service: &str,
        status: Option<i64>,
        has_retry_after: bool,
        is_marked: bool,
        has_failed: bool,
        latency: f64,
    ) {
        let served = Served {
            status: status.and_then(|status| status.try_into().ok()),
            has_retry_after,
            is_marked,
            has_failed,
            latency: Duration::try_from_secs_f64(latency).unwrap_or_default(),
        };
        if let Some(client) = self.client.existing() {
            client.report_served(service, &served);
        }
    }

    fn policy_known(&self, service: String) -> PyResult<Operation> {
        self.client
            .run(|client| async move { client.policy_known(&service).await })
    }

    // Locks, elections, leases

    fn lock(
        &self,
        name: String,
        ttl: Seconds,
        timeout: Option<Seconds>,
        shared: &Bound<'_, PyAny>,
        limits: &Limits,
    ) -> PyResult<Operation> {
        acquire(
            self.lock_request(name, shared)?.limits(limits.get()),
            ttl,
            timeout,
        )
    }

    fn semaphore(
        &self,
        name: String,
        limit: &Bound<'_, PyAny>,
        ttl: Seconds,
        timeout: Option<Seconds>,
        limits: &Limits,
    ) -> PyResult<Operation> {
        let limit = arguments::count("limit", limit)?;
        let request = self.client()?.semaphore(name, limit);
        acquire(request.limits(limits.get()), ttl, timeout)
    }

    fn try_lock(
        &self,
        name: String,
        ttl: Seconds,
        shared: &Bound<'_, PyAny>,
        limits: &Limits,
    ) -> PyResult<Operation> {
        let acquire = self
            .lock_request(name, shared)?
            .ttl(duration(ttl)?)
            .limits(limits.get())
            .try_acquire();
        Ok(Operation::new(acquire))
    }

    fn campaign(
        &self,
        name: String,
        value: Bytes,
        ttl: Seconds,
        timeout: Option<Seconds>,
        limits: &Limits,
    ) -> PyResult<Operation> {
        let election = self.client()?.election(name).limits(limits.get());
        let election =
            election
                .ttl(duration(ttl)?)
                .try_with(timeout, duration, Election::timeout)?;
        Ok(Operation::new(async move {
            election.campaign(value.0).await.map(LockGuard::from)
        }))
    }

    fn leader_runner(
        &self,
        name: String,
        value: Bytes,
        ttl: Seconds,
        limits: &Limits,
    ) -> PyResult<Runner> {
        let election = self.client()?.election(name).limits(limits.get());
        Runner::new(Ok(election.ttl(duration(ttl)?).runner(value.0)))
    }

    fn leader(&self, name: String) -> PyResult<Operation> {
        let election = self.client()?.election(name);
        Ok(Operation::new(async move { election.leader().await }))
    }

    fn observe(&self, name: String) -> PyResult<Stream> {
        let leaders = self.client()?.election(name).observe();
        Ok(Stream::new(leaders))
    }

    fn lease(&self, ttl: Seconds) -> PyResult<Operation> {
        let ttl = duration(ttl)?;
        self.client
            .run(move |client| async move { client.lease(ttl).await })
    }

    fn lease_time_to_live(&self, lease: LeaseId) -> PyResult<Operation> {
        self.client
            .run(move |client| async move { client.lease_time_to_live(lease.0).await })
    }

    // Keys

    fn put(
        &self,
        key: Bytes,
        value: Bytes,
        lease: Option<LeaseId>,
        previous: bool,
    ) -> PyResult<Operation> {
        let options = txn::put_options(lease, previous);
        self.client
            .run(|client| async move { client.put_with(key.0, value.0, options).await })
    }

    fn get(&self, key: Bytes, revision: i64, serializable: bool) -> PyResult<Operation> {
        let options = RangeOptions::key(key.0)
            .revision(revision)
            .with_flag(serializable, RangeOptions::serializable);
        self.client.run(|client| async move {
            let found = client.range(options).await?;
            Ok(found.kvs.into_iter().next())
        })
    }

    /// What `Op.range` describes.
    fn range(&self, op: Op) -> PyResult<Operation> {
        let options = op.0.into_range();
        let options =
            options.ok_or_else(|| invalid("expected an operation created by Op.range"))?;
        self.client
            .run(|client| async move { client.range(options).await })
    }

    fn delete(&self, key: Bytes, prefix: bool) -> PyResult<Operation> {
        self.client.run(move |client| async move {
            if prefix {
                client.delete_prefix(key.0).await
            } else {
                client.delete(key.0).await
            }
        })
    }

    fn txn(&self, when: Vec<Compare>, then: Vec<Op>, otherwise: Vec<Op>) -> PyResult<Operation> {
        let txn = txn::txn(when, then, otherwise);
        self.client
            .run(|client| async move { client.txn(txn).await })
    }

    fn compact(&self, revision: i64) -> PyResult<Operation> {
        self.client
            .run(|client| async move { client.compact(revision).await })
    }

    fn watches_started(&self) -> PyResult<Operation> {
        self.client
            .run(|client| async move { client.watches_started().await })
    }

    fn watch(
        &self,
        key: Bytes,
        prefix: bool,
        start_revision: i64,
        previous: bool,
    ) -> PyResult<Stream> {
        let options = WatchOptions::new()
            .start_revision(start_revision)
            .with_flag(prefix, WatchOptions::prefix)
            .with_flag(previous, WatchOptions::previous);
        let batches = self.client()?.start_watch(key.0, options).map_err(raise)?;
        Ok(Stream::new(batches))
    }
}

/// An instance of the configuration: a `quorate.Instance`.
pub(crate) struct StaticInstance(Instance);

impl<'a, 'py> FromPyObject<'a, 'py> for StaticInstance {
    type Error = PyErr;

    fn extract(object: Borrowed<'a, 'py, PyAny>) -> PyResult<Self> {
        let mut instance = Instance::new(object.getattr("address")?.extract::<String>()?);
        instance.id = object.getattr("id")?.extract()?;
        instance.weight = arguments::weight(&object.getattr("weight")?)?;
        instance.zone = object.getattr("zone")?.extract()?;
        instance.version = object.getattr("version")?.extract()?;
        let metadata = object.getattr("metadata")?;
        instance.metadata = metadata.cast::<PyDict>()?.extract()?;
        instance.status = arguments::status(&object.getattr("status")?.extract::<String>()?)?;
        let ttl = duration(object.getattr("ttl")?.extract::<Seconds>()?)?;
        instance.ttl = Ttl::from_duration(ttl).map_err(|error| invalid(error.message()))?;
        instance.revision = object.getattr("revision")?.extract()?;
        Ok(Self(instance))
    }
}

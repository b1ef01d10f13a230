//! Lists one kind of object, then watches it, as client-go's reflector does.

use std::time::Duration;

use futures::StreamExt;
use http::StatusCode;
use quorate_kubernetes::{EndpointSlice, Pod, Reconciler, SERVICE_LABEL, Update};
use quorate_server_base::failure::{Exit, Failure, warn};
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;
use tokio::time::timeout;

use super::api_server::{ApiError, ApiServer, ApiStatus};
use super::{Backoff, Term};

const SLICES: &str = "endpointslices";
const PAGE_SIZE: &str = "250";
/// Of a page, or of an event.
const MAX_BYTES: usize = 128 << 20;
/// Slices and pods together.
const MAX_OBJECTS: usize = 500_000;
/// The API server ends a watch after this many seconds, so a connection that outlasts `REQUEST_TIMEOUT` is dead.
const WATCH_SECONDS: &str = "50";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(60);

/// A kind of object.
pub(super) struct Resource<T> {
    group: &'static str,
    name: &'static str,
    selector: String,
    /// The `Accept` headers.
    list_type: &'static str,
    watch_type: &'static str,
    apply: fn(&mut Reconciler, Update<T>),
}

impl Resource<EndpointSlice> {
    pub(super) fn slices(selector: &str) -> Self {
        Self {
            group: "apis/discovery.k8s.io/v1",
            name: SLICES,
            selector: match selector.trim() {
                "" => SERVICE_LABEL.to_owned(),
                selector => format!("{SERVICE_LABEL},{selector}"),
            },
            list_type: "application/json",
            watch_type: "application/json",
            apply: Reconciler::update_slices,
        }
    }
}

impl Resource<Pod> {
    /// Only their metadata.
    pub(super) fn pods() -> Self {
        Self {
            group: "api/v1",
            name: "pods",
            selector: String::new(),
            list_type: "application/json;as=PartialObjectMetadataList;g=meta.k8s.io;v=v1,application/json",
            watch_type: "application/json;as=PartialObjectMetadata;g=meta.k8s.io;v=v1,application/json",
            apply: Reconciler::update_pods,
        }
    }
}

/// The version is required, so that the stray JSON of a proxy does not pass for an empty list.
#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Position {
    resource_version: String,
    #[serde(default)]
    r#continue: String,
}

#[derive(Deserialize)]
struct Page<T> {
    metadata: Position,
    items: Option<Vec<T>>,
}

#[derive(Deserialize)]
struct Versioned {
    metadata: Position,
}

#[derive(Deserialize)]
struct Event<'a> {
    r#type: &'a str,
    #[serde(borrow)]
    object: &'a RawValue,
}

#[derive(Clone, Copy)]
pub(super) struct Reflector<'a> {
    pub(super) api: &'a ApiServer,
    pub(super) term: &'a Term,
    /// `None` is the whole cluster.
    pub(super) namespace: Option<&'a str>,
    pub(super) outage_timeout: Duration,
}

impl Reflector<'_> {
    /// Keeps the reconciler current. Returns once the requests have failed for `outage_timeout`.
    ///
    /// # Errors
    /// The API server rejects the selector.
    pub(super) async fn run<T: DeserializeOwned>(
        self,
        resource: Resource<T>,
    ) -> Result<(), Failure> {
        let (mut version, mut backoff) = (None, Backoff::new());
        loop {
            let attempt = async {
                let version = match &mut version {
                    Some(version) => version,
                    None => version.insert(self.list(&resource).await?),
                };
                timed(self.watch(&resource, version)).await
            };
            if let Err(error) = attempt.await {
                if error.is_bad_request() {
                    let why = format!("{error} (invalid_argument); check --selector");
                    return Err(Failure::new(Exit::Usage, why));
                }
                if error.needs_list() {
                    version = None;
                }
                // An expired version is routine.
                if !matches!(error, ApiError::Status(StatusCode::GONE, _)) {
                    let subject = self.subject(&resource);
                    if self.term.health.fail(&subject, error.to_string()) >= self.outage_timeout {
                        return Ok(());
                    }
                }
            }
            backoff.wait().await;
        }
    }

    /// Reads all pages of a consistent list before it applies any. Returns its version.
    async fn list<T: DeserializeOwned>(&self, resource: &Resource<T>) -> Result<String, ApiError> {
        let (path, mut objects, mut token) = (self.path(resource), Vec::new(), String::new());
        loop {
            let query = [
                ("labelSelector", &*resource.selector),
                ("limit", PAGE_SIZE),
                ("continue", &token),
            ];
            let read = async {
                let response = self.api.get(&path, &query, resource.list_type).await?;
                response.bytes(MAX_BYTES).await
            };
            let page: Page<T> = parse(&timed(read).await?)?;
            objects.extend(page.items.into_iter().flatten());
            check_count(objects.len())?;
            token = page.metadata.r#continue;
            if token.is_empty() {
                self.term.health.lists.inc();
                if let Some(namespace) = self.namespace
                    && objects.is_empty()
                    && resource.name == SLICES
                {
                    warn(format_args!(
                        "the namespace {namespace} has no matching EndpointSlices; check --namespace and --selector"
                    ));
                }
                let namespace = self.namespace.map(str::to_owned);
                self.apply(resource, Update::Listed(namespace, objects))?;
                return Ok(page.metadata.resource_version);
            }
        }
    }

    /// Applies the events after `version`, and advances it, until the API server ends the watch.
    async fn watch<T: DeserializeOwned>(
        &self,
        resource: &Resource<T>,
        version: &mut String,
    ) -> Result<(), ApiError> {
        let query = [
            ("labelSelector", &*resource.selector),
            ("watch", "true"),
            ("allowWatchBookmarks", "true"),
            ("timeoutSeconds", WATCH_SECONDS),
            ("resourceVersion", version),
        ];
        let path = self.path(resource);
        let response = self.api.get(&path, &query, resource.watch_type).await?;
        self.term.health.recover(&self.subject(resource));
        let (mut chunks, mut line) = (response.body.into_data_stream(), Vec::new());
        while let Some(chunk) = chunks.next().await {
            let chunk = chunk.map_err(|error| ApiError::connection(&error))?;
            for part in chunk.split_inclusive(|&byte| byte == b'\n') {
                line.extend_from_slice(part);
                if line.len() > MAX_BYTES {
                    return Err(ApiError::Invalid("an event is too large".to_owned()));
                }
                if line.ends_with(b"\n") {
                    *version = self.handle(resource, &std::mem::take(&mut line))?;
                }
            }
        }
        Ok(())
    }

    /// Applies one event, and returns its version.
    fn handle<T: DeserializeOwned>(
        &self,
        resource: &Resource<T>,
        line: &[u8],
    ) -> Result<String, ApiError> {
        let event: Event<'_> = parse(line)?;
        let object = event.object.get().as_bytes();
        match event.r#type {
            "ADDED" | "MODIFIED" => self.apply(resource, Update::Changed(parse(object)?))?,
            "DELETED" => self.apply(resource, Update::Deleted(parse(object)?))?,
            "BOOKMARK" => {}
            _ => return Err(parse::<ApiStatus>(object)?.into()),
        }
        Ok(parse::<Versioned>(object)?.metadata.resource_version)
    }

    fn apply<T>(&self, resource: &Resource<T>, update: Update<T>) -> Result<(), ApiError> {
        let mut reconciler = self.term.reconciler.lock();
        (resource.apply)(&mut reconciler, update);
        self.term.updated.notify_one();
        check_count(reconciler.objects())
    }

    fn path<T>(&self, Resource { group, name, .. }: &Resource<T>) -> String {
        match self.namespace {
            Some(namespace) => format!("{group}/namespaces/{namespace}/{name}"),
            None => format!("{group}/{name}"),
        }
    }

    fn subject<T>(&self, resource: &Resource<T>) -> String {
        let namespace = self.namespace.unwrap_or("all namespaces");
        format!("reading {} in {namespace}", resource.name)
    }
}

async fn timed<T>(request: impl Future<Output = Result<T, ApiError>>) -> Result<T, ApiError> {
    let response = timeout(REQUEST_TIMEOUT, Box::pin(request)).await;
    response.map_err(|_| ApiError::Connection(format!("no response within {REQUEST_TIMEOUT:?}")))?
}

fn parse<'a, T: Deserialize<'a>>(json: &'a [u8]) -> Result<T, ApiError> {
    serde_json::from_slice(json).map_err(|error| {
        ApiError::Invalid(format!(
            "unexpected response ({error}); check the API server's address"
        ))
    })
}

fn check_count(objects: usize) -> Result<(), ApiError> {
    if objects <= MAX_OBJECTS {
        return Ok(());
    }
    Err(ApiError::Invalid(format!(
        "more than {MAX_OBJECTS} slices and pods; select fewer namespaces, or use --no-pods"
    )))
}

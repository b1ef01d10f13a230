//! Lists one kind of object, then watches it, as client-go's reflector does.
//!
//! A watch does not report that its cluster was restored from a backup: it waits for the versions to reach its own
//! again. So each further watch is preceded by a check of the current version, and each outage is followed by a list.
//! A restored cluster can pass the old version before that check, so the list is also repeated at an interval.

use std::time::{Duration, Instant};

use http::StatusCode;
use quorate_kubernetes::{EndpointSlice, Pod, Reconciler, SERVICE_LABEL, Update};
use quorate_server_base::failure::{Failure, warn};
use quorate_server_cli::usage;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::value::RawValue;

use super::api_server::{ApiError, ApiServer, ApiStatus, Response, body, timed};
use super::{Backoff, MAX_PAUSE, Term};

const SLICES: &str = "endpointslices";
const PAGE_SIZE: usize = 250;
/// Pages grow to this size while lists expire before they end, as they do under heavy throttling.
const MAX_PAGE_SIZE: usize = 4000;
/// Maximum size of a list page or a watch event.
const MAX_BYTES: usize = 128 << 20;
/// Maximum number of slices and pods together. Each list that is being read can hold as many again.
const MAX_OBJECTS: usize = 500_000;
/// The API server ends a watch after this many seconds, so a connection that outlasts [`timed`] is dead.
const WATCH_SECONDS: &str = "50";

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

/// The next request.
enum Step<T> {
    /// The objects of the pages so far, and the token of the next.
    List(Vec<T>, String),
    /// From this version.
    Watch(String),
    /// Whether the cluster still has this version.
    Check(String),
}

#[derive(Clone, Copy)]
pub(super) struct Reflector<'a> {
    pub(super) api: &'a ApiServer,
    pub(super) term: &'a Term,
    /// `None` is the whole cluster.
    pub(super) namespace: Option<&'a str>,
    pub(super) outage_timeout: Duration,
    pub(super) relist_interval: Duration,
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
        let (subject, health) = (self.subject(&resource), &self.term.health);
        let new_list = || Step::List(Vec::new(), String::new());
        let (mut step, mut page_size, mut backoff) =
            (new_list(), PAGE_SIZE, Backoff::up_to(MAX_PAUSE));
        let mut is_repeated_page = false;
        let mut listed = Instant::now();
        loop {
            if matches!(step, Step::Check(_)) && listed.elapsed() >= self.relist_interval {
                step = new_list();
            }
            let is_list = matches!(step, Step::List(..));
            let Err(error) = Box::pin(self.advance(&resource, &mut step, page_size)).await else {
                if is_list {
                    listed = Instant::now();
                }
                if std::mem::take(&mut is_repeated_page) {
                    health.recover(&subject);
                    backoff.reset();
                }
                if matches!(step, Step::Check(_)) {
                    backoff.wait().await;
                }
                continue;
            };
            if error.is_bad_request() {
                let why = format!("{error} (invalid_argument); check --selector");
                return Err(usage(why));
            }
            let is_throttled = error.status() == Some(StatusCode::TOO_MANY_REQUESTS);
            let is_busy = error.status() == Some(StatusCode::SERVICE_UNAVAILABLE)
                && error.retry_after().is_some();
            let can_resume =
                is_throttled || (is_busy && is_list) || matches!(error, ApiError::Interrupted(_));
            is_repeated_page = can_resume && is_list;
            if !can_resume {
                step = new_list();
            }
            match error {
                ApiError::Status(StatusCode::GONE, ..) if is_list => {
                    page_size = (page_size * 2).min(MAX_PAGE_SIZE)
                }
                // An expired watch is routine.
                ApiError::Status(StatusCode::GONE, ..) => {}
                ApiError::Restored => warn(format_args!("{subject}: {error}; listing again")),
                // Another copy would be throttled too, and would begin with new lists.
                _ if health.fail(&subject, error.to_string()) >= self.outage_timeout
                    && !is_throttled =>
                {
                    return Ok(());
                }
                _ => {}
            }
            let retry_after = tokio::time::sleep(error.retry_after().unwrap_or_default());
            tokio::join!(retry_after, backoff.wait());
        }
    }

    /// Makes one request, and leaves in `step` the request to continue with.
    async fn advance<T: DeserializeOwned>(
        &self,
        resource: &Resource<T>,
        step: &mut Step<T>,
        page_size: usize,
    ) -> Result<(), ApiError> {
        match step {
            Step::List(objects, token) => {
                let limit = page_size.to_string();
                let query = [
                    ("labelSelector", &*resource.selector),
                    ("limit", &limit),
                    ("continue", token),
                ];
                let page: Page<T> = self.read(resource, &query).await?;
                objects.extend(page.items.into_iter().flatten());
                check_count(objects.len())?;
                *token = page.metadata.r#continue;
                if token.is_empty() {
                    self.apply_list(resource, std::mem::take(objects))?;
                    *step = Step::Watch(page.metadata.resource_version);
                }
            }
            Step::Watch(version) => {
                let query = [
                    ("labelSelector", &*resource.selector),
                    ("watch", "true"),
                    ("allowWatchBookmarks", "true"),
                    ("timeoutSeconds", WATCH_SECONDS),
                    ("resourceVersion", version),
                ];
                let response = self
                    .api
                    .get(&self.path(resource), &query, resource.watch_type)
                    .await?;
                self.term.health.recover(&self.subject(resource));
                let ended = timed(self.watch(resource, response, version)).await;
                *step = Step::Check(std::mem::take(version));
                ended??;
            }
            Step::Check(version) => {
                // Without the selector, the API server reads only one object.
                let current: Versioned = self.read(resource, &[("limit", "1")]).await?;
                check_order(version, &current.metadata.resource_version)?;
                *step = Step::Watch(std::mem::take(version));
            }
        }
        Ok(())
    }

    async fn read<T, P: DeserializeOwned>(
        &self,
        resource: &Resource<T>,
        query: &[(&str, &str)],
    ) -> Result<P, ApiError> {
        let response = self
            .api
            .get(&self.path(resource), query, resource.list_type)
            .await?;
        parse(&body(response, MAX_BYTES).await?)
    }

    /// Takes the objects of all pages of a consistent list.
    fn apply_list<T>(&self, resource: &Resource<T>, objects: Vec<T>) -> Result<(), ApiError> {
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
        self.apply(resource, Update::Listed(namespace, objects))
    }

    /// Applies the events after `version`, and advances it, until the API server ends the watch.
    async fn watch<T: DeserializeOwned>(
        &self,
        resource: &Resource<T>,
        response: Response,
        version: &mut String,
    ) -> Result<(), ApiError> {
        let (mut chunks, mut line) = (response.body, Vec::new());
        while let Some(chunk) = chunks.chunk().await.map_err(ApiError::Interrupted)? {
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

/// Versions that are not numbers have no order.
fn check_order(known: &str, current: &str) -> Result<(), ApiError> {
    match (known.parse::<u128>(), current.parse::<u128>()) {
        (Ok(known), Ok(current)) if current < known => Err(ApiError::Restored),
        _ => Ok(()),
    }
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

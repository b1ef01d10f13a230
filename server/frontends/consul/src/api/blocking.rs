//! Blocking queries.
//!
//! The low 32 bits of an index are a checksum of the response, so every member gives the same index, also after a
//! restart, and a query returns only when its own result changes. The bits above count the changes that the client has
//! seen, so its index only grows.

use std::sync::Arc;
use std::time::Duration;

use axum::response::{IntoResponse, Response};
use http::HeaderValue;
use http::header::{AGE, CONTENT_TYPE};
use quorate_types::{Error, ErrorCode, input};
use serde::Serialize;
use tokio::time::{Instant, timeout_at};

use super::error::{Rejection, invalid};
use super::request::Query;
use crate::service::{Entry, ServiceView, Subject};

const DEFAULT_WAIT: Duration = Duration::from_secs(300);
const MAX_WAIT: Duration = Duration::from_secs(600);
/// Keeps an index within Java's `long`.
const MAX_COUNT: u64 = i32::MAX as u64;

pub(super) type Reply = Result<Response, Rejection>;
pub(super) type Render<'a, T> = dyn Fn(&[Arc<ServiceView>]) -> Result<T, Error> + Sync + 'a;

pub(super) fn encode(document: &impl Serialize) -> Result<Vec<u8>, Error> {
    serde_json::to_vec(document).map_err(|error| Error::new(ErrorCode::Internal, error.to_string()))
}

/// How long a query may block.
pub(super) fn wait(query: &Query) -> Result<Duration, Error> {
    let wait = query
        .get("wait")
        .map(|text| input::duration(text, None))
        .transpose();
    let wait = wait.map_err(|error| invalid(format!("invalid wait: {}", error.message())))?;
    let wait = wait.filter(|wait| !wait.is_zero()).unwrap_or(DEFAULT_WAIT);
    Ok(wait.min(MAX_WAIT))
}

/// Responds with what `render` makes of the subject, once that differs from what the query's index stands for, or its
/// wait is over. An incomplete view is waited out too.
pub(super) async fn respond(
    query: &Query,
    subject: Subject,
    render: &Render<'_, Vec<u8>>,
) -> Reply {
    respond_hashed(query, subject, &|views| Ok((render(views)?, None))).await
}

/// The same for a body that may have a content hash, which the query's `hash` can wait on.
pub(super) async fn respond_hashed(
    query: &Query,
    subject: Subject,
    render: &Render<'_, (Vec<u8>, Option<String>)>,
) -> Reply {
    let known = query.get("index").map_or(Ok(0), str::parse::<u64>);
    let known = known.map_err(|_| {
        invalid("invalid index: pass the X-Consul-Index of the previous response, or 0")
    })?;
    let deadline = Instant::now() + wait(query)?;
    if query.is_anonymous {
        let (body, _) = render(&[])?;
        let index = next_index(known, crc32c::crc32c(&body));
        if index == known {
            drop(timeout_at(deadline, query.api.consul.stopping()).await);
        }
        return Ok(with_index(index, body, None));
    }
    let service = match &subject {
        Subject::Service(key) => Some(key.clone()),
        Subject::Namespace(_) => None,
    };
    let consul = &query.api.consul;
    let mut reader = consul.reader(&query.caller, subject)?;
    let mut may_wait = known != 0 || query.get("hash").is_some();
    loop {
        match Box::pin(reader.read_from(query.origin.as_deref())).await {
            Ok(views) => {
                let (body, hash) = render(&views)?;
                let seed = if service.is_none() {
                    externals(&views)
                } else {
                    0
                };
                let index = next_index(known, crc32c::crc32c_append(seed, &body));
                let is_known =
                    index == known || (hash.is_some() && hash.as_deref() == query.get("hash"));
                if !is_known || !may_wait {
                    let staleness = service.as_ref().and_then(|key| consul.staleness(key));
                    let mut response = with_index(index, body, staleness);
                    let headers = response.headers_mut();
                    if let Some(hash) = hash.and_then(|hash| hash.parse().ok()) {
                        headers.insert("x-consul-contenthash", hash);
                    }
                    // Every response comes from the local view, which pushes keep fresh, as they do an agent's cache.
                    if matches!(query.flag("cached"), Ok(Some(true))) {
                        headers.insert("x-cache", HeaderValue::from_static("HIT"));
                        headers.insert(AGE, staleness.unwrap_or_default().as_secs().into());
                    }
                    return Ok(response);
                }
            }
            Err(error) if error.code() == ErrorCode::Unavailable && may_wait => {}
            Err(error) => return Err(error.into()),
        }
        match timeout_at(deadline, Box::pin(reader.changed())).await {
            Ok(changed) => may_wait = changed.map(|()| Instant::now() < deadline)?,
            Err(_) => may_wait = false,
        }
    }
}

/// A checksum of the external instances, whose changes need not show in the lists of services and checks that Traefik watches.
fn externals(views: &[Arc<ServiceView>]) -> u32 {
    let all = views
        .iter()
        .flat_map(|view| &view.entries)
        .filter_map(Entry::external);
    all.fold(0, |sum, one| {
        crc32c::crc32c_append(sum, &one.indexes.modify_index.to_le_bytes())
    })
}

fn next_index(known: u64, checksum: u32) -> u64 {
    let count = known >> 32;
    if count > 0 && known as u32 == checksum {
        return known;
    }
    ((count % MAX_COUNT + 1) << 32) | u64::from(checksum)
}

fn with_index(index: u64, body: Vec<u8>, staleness: Option<Duration>) -> Response {
    let mut response = axum::body::Body::from(body).into_response();
    let headers = response.headers_mut();
    headers.insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    headers.insert("x-consul-index", index.into());
    // Clients discard a response that these call stale. A complete view does not depend on the Raft leader.
    let is_current = if staleness.is_none() { "true" } else { "false" };
    headers.insert("x-consul-knownleader", HeaderValue::from_static(is_current));
    let age = staleness.unwrap_or_default().as_millis() as u64;
    headers.insert("x-consul-lastcontact", age.into());
    response
}

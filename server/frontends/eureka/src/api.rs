//! The routes, below `/eureka` or `/NAMESPACE/eureka`. As in Eureka, `v2` may follow, and extra slashes do not count.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::sync::Arc;

use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Request, State};
use axum::response::{IntoResponse, Response};
use http::header::{ACCEPT, ACCEPT_ENCODING, CONTENT_ENCODING, CONTENT_TYPE};
use http::request::Parts;
use http::{HeaderName, StatusCode};
use percent_encoding::percent_decode_str;
use quorate_mapping::eureka::{Status, VIPS, app_name, service_name};
use quorate_server_api::caller;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::{BrowserPolicy, LARGEST_BODY, basic, for_browsers};
use quorate_types::{DEFAULT_NAMESPACE, Error, ErrorCode, ServiceKey};
use serde_json::Value;

use crate::changes::{Change, Writer};
use crate::directory::Directory;
use crate::lists::{self, Format, Query};
use crate::{PORT, invalid, xml};

const MAX_BATCH_BYTES: usize = 8 << 20;
const JSON: &str = "application/json";
/// Marks a peer's request.
const REPLICATION: HeaderName = HeaderName::from_static("x-netflix-discovery-replication");

pub(crate) fn routes(directory: Arc<Directory>, browsers: &Arc<BrowserPolicy>) -> Router {
    let handle = async |State(directory): State<Arc<Directory>>, request: Request| {
        Box::pin(handle(&directory, request))
            .await
            .map_err(HttpError::accepting_basic)
    };
    for_browsers(
        Router::new().fallback(handle).with_state(directory),
        browsers,
    )
}

async fn handle(directory: &Directory, request: Request) -> Result<Response, HttpError> {
    let (parts, body) = request.into_parts();
    let segments = parts
        .uri
        .path()
        .split('/')
        .filter(|segment| !segment.is_empty());
    let segments =
        Vec::from_iter(segments.map(|segment| percent_decode_str(segment).decode_utf8_lossy()));
    let segments = Vec::from_iter(segments.iter().map(AsRef::<str>::as_ref));
    let no_route = || unserved(directory, &parts, &segments);
    let (namespace, path) = match &segments[..] {
        [namespace, "eureka", path @ ..] => (*namespace, path),
        ["eureka", path @ ..] => (DEFAULT_NAMESPACE, path),
        _ => return Err(no_route().into()),
    };
    let (method, path) = (
        parts.method.as_str(),
        path.strip_prefix(&["v2"]).unwrap_or(path),
    );
    ServiceKey::new(namespace, "any")?;

    let mut caller = caller::from_headers(&parts.headers);
    caller.namespace = Some(namespace.into());
    if let ("PUT", ["apps", _, _]) = (method, path) {
        caller.exempt();
    }
    let caller = Box::pin(directory.service.identify(&caller, basic(&parts.headers))).await;
    let caller = caller.map_err(|error| {
        caller::unidentified(&error, "put USER:PASSWORD@ before the host in the URL")
    })?;
    let user = directory.service.permit(&caller)?;

    if method == "GET" {
        let (format, kind) = match has(&parts, ACCEPT, "json") {
            true => (Format::Json, JSON),
            false => (Format::Xml, "application/xml"),
        };
        let request = lists::Request {
            query: query_of(path).ok_or_else(no_route)?,
            format,
            is_gzip: has(&parts, ACCEPT_ENCODING, "gzip"),
        };

        let encoding = request.is_gzip.then_some([(CONTENT_ENCODING, "gzip")]);
        let is_filtered = user.admit_listing(namespace)?;
        let snapshot = directory.snapshot(namespace).await?;
        let body = lists::read(snapshot, (&user, is_filtered), request).await?;
        return Ok(([(CONTENT_TYPE, kind)], encoding, body).into_response());
    }

    let is_batch = path == ["peerreplication", "batch"];
    let is_peer = is_batch || has(&parts, REPLICATION, "true");
    let writer = Writer {
        directory,
        caller: &caller,
        user: &user,
        namespace,
        is_peer,
    };
    let query = url::form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes());
    let query: BTreeMap<String, String> = query.into_owned().collect();
    let dirty_ms = query
        .get("lastDirtyTimestamp")
        .and_then(|text| text.parse().ok());
    let status = |default| {
        let status = query
            .get("value")
            .map_or(default, |name| Status::named(name));
        status.ok_or_else(|| {
            invalid(format!(
                "'value' must be one of {}",
                Status::NAMES.join(", ")
            ))
        })
    };
    let (app, id, change) = match (method, path) {
        ("POST", _) if is_batch => {
            let batch = document(&parts, body, MAX_BATCH_BYTES).await?;
            let responses = writer.batch(&batch).await?;
            return Ok(([(CONTENT_TYPE, JSON)], responses.to_string()).into_response());
        }
        ("POST", ["apps", app]) => {
            let given = document(&parts, body, LARGEST_BODY).await?;
            writer.register(app, &given["instance"]).await?;
            return Ok(StatusCode::NO_CONTENT.into_response());
        }
        ("PUT", ["apps", app, id]) => (app, id, Change::Heartbeat),
        ("DELETE", ["apps", app, id]) => (app, id, Change::Cancel),
        ("PUT", ["apps", app, id, "status"]) => (app, id, Change::Override(status(None)?)),
        ("DELETE", ["apps", app, id, "status"]) => (
            app,
            id,
            Change::DeleteOverride(status(Some(Status::Unknown))?),
        ),
        ("PUT", ["apps", app, id, "metadata"]) => (app, id, Change::Metadata(query)),
        _ => return Err(no_route().into()),
    };
    let is_heartbeat = matches!(change, Change::Heartbeat);
    Ok(match writer.change((app, id), change, dirty_ms).await {
        // Without a body, which Java's clients would take for an instance.
        Err(error) if is_heartbeat && error.code() == ErrorCode::NotFound => {
            StatusCode::NOT_FOUND.into_response()
        }
        result => match result? {
            Some(newer) => {
                let body = format!("{{\"instance\":{newer}}}");
                (StatusCode::CONFLICT, [(CONTENT_TYPE, JSON)], body).into_response()
            }
            None => StatusCode::OK.into_response(),
        },
    })
}

fn query_of(path: &[&str]) -> Option<Query> {
    Some(match *path {
        ["apps"] => Query::All,
        ["apps", "delta"] => Query::Delta,
        ["apps", app] => Query::Application(app_name(&service_name(app))),
        ["apps", app, id] => Query::Instance(Some(app_name(&service_name(app))), id.to_owned()),
        ["instances", id] => Query::Instance(None, id.to_owned()),
        ["vips", vip] => Query::Vip(VIPS[0], vip.to_owned()),
        ["svips", vip] => Query::Vip(VIPS[1], vip.to_owned()),
        _ => return None,
    })
}

fn has(parts: &Parts, header: HeaderName, word: &str) -> bool {
    parts
        .headers
        .get_all(header)
        .iter()
        .any(|value| value.to_str().is_ok_and(|text| text.contains(word)))
}

/// A body in JSON or XML.
async fn document(parts: &Parts, body: Body, max_bytes: usize) -> Result<Value, Error> {
    let unreadable = || {
        invalid(format!(
            "the body must be UTF-8 text of up to {} KiB",
            max_bytes >> 10
        ))
    };
    let mut bytes = to_bytes(body, max_bytes).await.map_err(|_| unreadable())?;
    if has(parts, CONTENT_ENCODING, "gzip") {
        let mut inflated = Vec::new();
        let read = flate2::read::GzDecoder::new(&*bytes)
            .take(max_bytes as u64 + 1)
            .read_to_end(&mut inflated);
        bytes = read
            .is_ok_and(|length| length <= max_bytes)
            .then(|| inflated.into())
            .ok_or_else(unreadable)?;
    }
    let text = str::from_utf8(&bytes)
        .map_err(|_| unreadable())?
        .trim_start_matches('\u{feff}')
        .trim_start();
    if text.starts_with('<') {
        return xml::read(text);
    }
    serde_json::from_str(text).map_err(|error| invalid(format!("invalid JSON: {error}")))
}

fn unserved(directory: &Directory, parts: &Parts, segments: &[&str]) -> Error {
    // Names and ids follow the first segment below the prefix.
    let prefix = segments
        .iter()
        .take(3)
        .rposition(|one| matches!(*one, "eureka" | "v2"));
    let path = segments
        .get(..prefix.unwrap_or(0) + 2)
        .unwrap_or(segments)
        .join("/");
    directory
        .service
        .count_unserved(PORT, &format!("{} /{path}", parts.method));
    let why = "no such route; Eureka's API is below /eureka or /NAMESPACE/eureka, and has apps, instances, vips and svips";
    Error::new(ErrorCode::NotFound, why)
}

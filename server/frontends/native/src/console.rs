//! Serves the web console's files below `/ui/`. They hold no data, so they need no login.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::response::{IntoResponse, Redirect, Response};
use axum::routing::{any, get};
use http::header::{self, HeaderName};
use http::{HeaderMap, Method, StatusCode, Uri};
use quorate_console::{CONTENT_SECURITY_POLICY, FILES, File};
use quorate_server_api::http::{BrowserPolicy, inert, nothing_here};
use tonic::service::Routes;

const HOME: &str = "/ui/";
const NOT_BUILT: &str = "This server was built without its web console.\n\n\
    Every package of Quorate includes it. To build it from source, install Node.js 20.11 or newer with npm, and run \
    the same cargo command again with QUORATE_CONSOLE=require.\n";

/// Adds `/ui/`, and a redirect to it from `/`.
pub(crate) fn add(policy: &Arc<BrowserPolicy>, routes: Routes) -> Routes {
    let files = get(get_file).with_state(Arc::clone(policy));
    routes
        .into_axum_router()
        .route("/", any(root))
        .route("/ui", get(Redirect::temporary(HOME)))
        .route(HOME, files.clone())
        .route("/ui/{*path}", files)
        .into()
}

/// Only a browser is redirected. Java's HTTP client asks for HTML too, so `Accept` is not enough.
async fn root(request: Request) -> Response {
    let headers = request.headers();
    let agent = headers.get(header::USER_AGENT);
    let is_browser = agent.is_some_and(|agent| agent.as_bytes().starts_with(b"Mozilla/"))
        && accepts(headers, header::ACCEPT, "text/html");
    if is_browser && [Method::GET, Method::HEAD].contains(request.method()) {
        return Redirect::temporary(HOME).into_response();
    }
    nothing_here(request).await
}

async fn get_file(
    State(policy): State<Arc<BrowserPolicy>>,
    uri: Uri,
    headers: HeaderMap,
) -> Response {
    // In plain text, because a person reads these in a browser.
    let refuse = |status: StatusCode, text: &str| inert((status, text.to_owned()).into_response());
    if let Err(error) = policy.check_host(&uri, &headers) {
        return refuse(StatusCode::MISDIRECTED_REQUEST, error.message());
    }
    let path = uri.path().strip_prefix(HOME).unwrap_or_default();
    let is_asset = path.starts_with("assets/");
    let find = |path: &str| FILES.iter().find(|file| file.path == path);
    // Any other path is one of the console's own addresses.
    match find(path).or_else(|| find("index.html").filter(|_| !is_asset)) {
        Some(file) => respond(file, is_asset, &headers),
        None if FILES.is_empty() => refuse(StatusCode::NOT_FOUND, NOT_BUILT),
        None => refuse(
            StatusCode::NOT_FOUND,
            "This version of the console has no such file.\n",
        ),
    }
}

fn respond(file: &File, is_asset: bool, request: &HeaderMap) -> Response {
    // An asset has a hash of its content in its name.
    let caching = match is_asset {
        true => "public, max-age=31536000, immutable",
        false => "no-cache",
    };
    let headers = [
        (header::CONTENT_TYPE, content_type(file.path)),
        (header::CACHE_CONTROL, caching),
        (header::ETAG, file.etag),
        (header::VARY, "accept-encoding"),
        (header::CONTENT_SECURITY_POLICY, CONTENT_SECURITY_POLICY),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::REFERRER_POLICY, "same-origin"),
    ];
    if items(request, header::IF_NONE_MATCH).any(|tag| tag == file.etag || tag == "*") {
        (StatusCode::NOT_MODIFIED, headers).into_response()
    } else if accepts(request, header::ACCEPT_ENCODING, "gzip") {
        (headers, [(header::CONTENT_ENCODING, "gzip")], file.gzip).into_response()
    } else {
        (headers, file.plain).into_response()
    }
}

fn content_type(path: &str) -> &'static str {
    match path.rsplit('.').next() {
        Some("html") => "text/html; charset=utf-8",
        Some("js") => "text/javascript; charset=utf-8",
        Some("css") => "text/css; charset=utf-8",
        Some("svg") => "image/svg+xml",
        _ => "text/plain; charset=utf-8",
    }
}

/// The items of a comma-separated header.
fn items(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = &str> {
    let lines = headers.get_all(name).into_iter();
    let lines = lines.filter_map(|line| line.to_str().ok());
    lines.flat_map(|line| line.split(',')).map(str::trim)
}

/// Whether a header names `wanted`, without the weight 0.
fn accepts(headers: &HeaderMap, name: HeaderName, wanted: &str) -> bool {
    let is_zero = |part: &str| {
        part.strip_prefix("q=")
            .is_some_and(|q| q.parse() == Ok(0.0_f32))
    };
    items(headers, name).any(|item| {
        let mut parts = item.split(';').map(str::trim);
        let is_wanted = parts
            .next()
            .is_some_and(|name| name.eq_ignore_ascii_case(wanted));
        is_wanted && !parts.any(is_zero)
    })
}

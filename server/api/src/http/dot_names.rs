//! Lets a browser put the names `.` and `..` in a path, as `%FF.` and `%FF..`.
//!
//! A browser resolves dot segments before it sends a request, even if they are percent-encoded. The byte FF is not
//! UTF-8, so no other name can be spelled this way.

use http::{Request, Uri};

/// Replaces such segments with the percent-encoded names.
pub(crate) fn unescape<B>(mut request: Request<B>) -> Request<B> {
    let path = request.uri().path();
    if path.starts_with("/v1/")
        && path.contains("/%FF.")
        && let Some(uri) = unescaped(request.uri())
    {
        *request.uri_mut() = uri;
    }
    request
}

fn unescaped(uri: &Uri) -> Option<Uri> {
    let segments = uri.path().split('/').map(|segment| match segment {
        "%FF." => "%2E",
        "%FF.." => "%2E%2E",
        other => other,
    });
    let path = segments.collect::<Vec<_>>().join("/");
    let query = uri.query().unwrap_or_default();
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(format!("{path}?{query}").parse().ok()?);
    Uri::from_parts(parts).ok()
}

//! Repeats a read of Consul's API at the next member, as a Consul agent does. Clients give up a lock when the query that
//! watches it fails, so the restart of a member must not fail that query.

use http::request::Parts;
use http::{Response, StatusCode, Uri};
use quorate_server_base::service_error::ServiceError;
use tonic::body::Body;

use super::Forwarder;
use crate::node::connection::Connection;

impl Forwarder {
    /// `first` is the result of the request `head` at `member`.
    pub(super) async fn repeat_after_move(
        &self,
        first: Result<Response<Body>, ServiceError>,
        mut head: Parts,
        member: &Connection,
    ) -> Result<Response<Body>, ServiceError> {
        let is_served =
            |response: &Response<Body>| response.status() != StatusCode::SERVICE_UNAVAILABLE;
        if first.as_ref().is_ok_and(is_served) {
            return first;
        }
        let Some((next, lease)) = self.successor(member).await else {
            return first;
        };
        head.uri = without_wait(&head.uri).unwrap_or(head.uri);
        self.sign(&mut head.headers, &next);
        self.send(lease, head, Body::empty(), true).await
    }
}

/// Makes a blocking query return at once, because a second wait would outlast the client's timeout.
fn without_wait(uri: &Uri) -> Option<Uri> {
    let pairs = uri.query()?.split('&');
    let kept = pairs.filter(|pair| !pair.starts_with("index=") && !pair.starts_with("hash="));
    let target = format!("{}?{}", uri.path(), Vec::from_iter(kept).join("&"));
    let mut parts = uri.clone().into_parts();
    parts.path_and_query = Some(target.parse().ok()?);
    Uri::from_parts(parts).ok()
}

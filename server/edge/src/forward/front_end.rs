//! Sends the requests that a front end has read or made itself.

use bytes::Bytes;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{Method, Response};
use http_body_util::Full;
use quorate_server_api::forwarded::Upstream;
use quorate_server_base::service_error::ServiceError;
use tonic::body::Body;

use super::{Forwarder, lost};

impl Upstream for Forwarder {
    fn connection(&self) -> Option<String> {
        Some(self.link.connection()?.status.forwarding_key.clone())
    }

    fn describe_client(&self, head: &mut Parts) {
        self.describe_client(head);
    }

    fn send(
        &self,
        mut head: Parts,
        body: Bytes,
    ) -> BoxFuture<'_, Result<Response<Body>, ServiceError>> {
        Box::pin(async move {
            let (member, lease) = self.connect(self.member().await?).await?;
            self.sign(&mut head.headers, &member);
            // The stream notices a silent member sooner than the request's own connection does.
            let first = tokio::select! {
                biased;
                first = self.send(lease, head.clone(), Body::new(Full::new(body)), true) => first,
                () = self.left(&member) => Err(lost()),
            };
            match head.method {
                Method::GET => self.repeat_after_move(first, head, &member).await,
                _ => first,
            }
        })
    }
}

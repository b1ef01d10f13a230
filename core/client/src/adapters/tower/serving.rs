//! Follows a request through its handler and its response, and reports its end.

use std::sync::Arc;
use std::time::Instant;

use http::HeaderMap;
use http::header::{CONTENT_TYPE, RETRY_AFTER};
use quorate_policy::REFUSED_HEADER;
use tonic::Code;

use crate::Client;
use crate::driver::now;
use crate::exchange::Served;

pub(super) fn is_grpc(headers: &HeaderMap) -> bool {
    let content_type = headers.get(CONTENT_TYPE);
    content_type.is_some_and(|value| value.as_bytes().starts_with(b"application/grpc"))
}

pub(super) fn grpc_code(headers: &HeaderMap) -> Option<u16> {
    Some(Code::from_bytes(headers.get("grpc-status")?.as_bytes()) as u16)
}

/// A request that is being served. Dropping it reports the request's end.
pub(super) struct Serving {
    /// The client and the service; `None` for an exempt request.
    provider: Option<(Client, Arc<str>)>,
    started: Instant,
    served: Served,
}

impl Serving {
    pub(super) fn new(provider: Option<(Client, Arc<str>)>) -> Self {
        Self {
            provider,
            started: now(),
            served: Served::default(),
        }
    }

    /// Notes the response's head, or without a status its trailers.
    pub(super) fn respond(&mut self, http_status: Option<u16>, headers: &HeaderMap) {
        let served = &mut self.served;
        if served.status.is_none() {
            served.latency = now().saturating_duration_since(self.started);
        }
        served.status = grpc_code(headers).or(http_status).or(served.status);
        served.has_retry_after |= headers.contains_key(RETRY_AFTER);
        served.is_marked |= headers.contains_key(REFUSED_HEADER);
    }

    pub(super) fn fail(&mut self) {
        self.served.has_failed = true;
    }
}

impl Drop for Serving {
    fn drop(&mut self) {
        if self.served.status.is_none() {
            self.served.latency = now().saturating_duration_since(self.started);
        }
        self.served.has_failed |= std::thread::panicking();
        if let Some((client, service)) = &self.provider {
            client.report_served(service, &self.served);
        }
    }
}

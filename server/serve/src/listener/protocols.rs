//! Separates gRPC from other HTTP requests, for etcd's `--listen-client-http-urls`.

use http::{HeaderMap, Response, StatusCode};
use quorate_server_api::http::is_grpc;
use tonic::Status;
use tonic::body::Body;

/// The protocols that a client address serves.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Protocols {
    All,
    Grpc,
    Http,
}

impl Protocols {
    /// The response to a request that belongs on another address.
    pub(super) fn rejection(self, headers: &HeaderMap) -> Option<Response<Body>> {
        match self {
            Self::Grpc if !is_grpc(headers) => {
                let text = "this address serves only gRPC; send HTTP requests to an address of --listen-client-http-urls\n";
                let mut response = Response::new(Body::new(text.to_owned()));
                *response.status_mut() = StatusCode::NOT_FOUND;
                Some(response)
            }
            Self::Http if is_grpc(headers) => {
                let text =
                    "this address serves no gRPC; connect to an address of --listen-client-urls";
                Some(Status::unavailable(text).into_http())
            }
            _ => None,
        }
    }
}

//! The extractor of a handler's service and known caller, and the types of its reply.

use axum::Json;
use axum::extract::FromRequestParts;
use axum::response::Response;
use http::request::Parts;
use prost::Message;
use quorate_proto::v1;
use quorate_server_api::budget;
use quorate_server_api::http::error::HttpError;
use quorate_server_api::http::extract::Known;
use quorate_server_service::{Caller, RegistryService, Service};

pub(super) type Reply<T> = Result<Json<T>, HttpError>;
/// A reply whose handler has encoded the body, or chosen the headers.
pub(super) type RawReply = Result<Response, HttpError>;

/// The routes' state, and a [`Known`] caller.
pub(super) struct Call<S = Service>(pub(super) S, pub(super) Caller);

impl<S: AsRef<RegistryService> + Clone + Sync> FromRequestParts<S> for Call<S> {
    type Rejection = HttpError;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Self, HttpError> {
        let Known(caller) = Known::from_request_parts(parts, state).await?;
        Ok(Self(state.clone(), caller))
    }
}

/// Runs a read through [`budget::read`], for a result that becomes the request's response.
pub(super) async fn fetch<R: Message, E, F: Future<Output = Result<R, E>>>(
    handler: impl FnMut() -> F,
) -> Result<R, E> {
    Ok(budget::read(handler).await?.send())
}

/// The author and the reason that a request names.
pub(super) fn signature(by: String, why: String) -> Option<v1::Signature> {
    Some(v1::Signature {
        by,
        why,
        ..Default::default()
    })
}

//! Bounds a page of JSON: the number of its items, and the memory that it takes until it is sent.

use axum::response::{IntoResponse, Response};
use http::header::CONTENT_TYPE;
use quorate_types::ErrorCode;
use serde::Serialize;

use super::error::HttpError;
use crate::api::budget;

const DEFAULT_SIZE: u32 = 50;
const MAX_SIZE: u32 = 200;

/// The size of a page, from the parameter `limit`.
pub(super) fn size(limit: u32) -> usize {
    match limit {
        0 => DEFAULT_SIZE as usize,
        limit => limit.min(MAX_SIZE) as usize,
    }
}

/// As [`budget::read`], for a document that is no protobuf message.
pub(super) async fn read<T: Serialize, F: Future<Output = Result<T, HttpError>>>(
    mut handler: impl FnMut() -> F,
) -> Result<Response, HttpError> {
    let body = budget::read(|| encode(handler())).await?;
    Ok(([(CONTENT_TYPE, "application/json")], body.send()).into_response())
}

async fn encode<T: Serialize>(
    document: impl Future<Output = Result<T, HttpError>>,
) -> Result<Vec<u8>, HttpError> {
    serde_json::to_vec(&document.await?)
        .map_err(|error| HttpError::new(ErrorCode::Internal, error.to_string()))
}

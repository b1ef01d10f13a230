//! Bounds a page of JSON: its search, the number of its items, and the memory that it takes until it is sent.

use axum::response::IntoResponse;
use http::header::CONTENT_TYPE;
use quorate_server_api::budget;
use quorate_server_api::http::error::HttpError;
use quorate_types::ErrorCode;
use serde::Serialize;

use super::call::RawReply;

const DEFAULT_SIZE: u32 = 50;
const MAX_SIZE: u32 = 200;

/// The size of a page, from the parameter `limit`.
pub(super) fn size(limit: u32) -> usize {
    match limit {
        0 => DEFAULT_SIZE as usize,
        limit => limit.min(MAX_SIZE) as usize,
    }
}

/// Each word is looked for in every item of a list.
pub(super) fn check_search(search: &str) -> Result<(), HttpError> {
    const MAX_WORDS: usize = 16;
    const MAX_BYTES: usize = 1_024;
    if search.len() > MAX_BYTES || search.split_whitespace().count() > MAX_WORDS {
        return Err(HttpError::invalid(format!(
            "the search is too long; use at most {MAX_WORDS} words and {MAX_BYTES} bytes"
        )));
    }
    Ok(())
}

/// Runs a read within the response budget, through [`budget::read`], and responds with its result as JSON.
pub(super) async fn read<T: Serialize, F: Future<Output = Result<T, HttpError>>>(
    mut handler: impl FnMut() -> F,
) -> RawReply {
    let body = budget::read(|| encode(handler())).await?;
    Ok(([(CONTENT_TYPE, "application/json")], body.send()).into_response())
}

async fn encode<T: Serialize>(
    document: impl Future<Output = Result<T, HttpError>>,
) -> Result<Vec<u8>, HttpError> {
    serde_json::to_vec(&document.await?)
        .map_err(|error| HttpError::new(ErrorCode::Internal, error.to_string()))
}

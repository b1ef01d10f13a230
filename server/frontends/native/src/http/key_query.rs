//! Keys and page positions in a query, and the responses of the routes of keys, locks and users.

use futures::TryFutureExt;
use http::HeaderValue;
use http::header::CACHE_CONTROL;
use quorate_server_api::http::error::HttpError;
use quorate_server_base::bytes_json::from_hex;
use quorate_server_base::service_error::ServiceError;
use serde::Serialize;

use super::call::RawReply;
use super::page;

/// Bytes that are given as text in the parameter `name`, or as hexadecimal digits in `name_hex`.
pub(super) fn bytes(name: &str, text: &str, hex: &str) -> Result<Vec<u8>, HttpError> {
    let invalid = |cause: &str| HttpError::invalid(format!("invalid {name}: {cause}"));
    // Decoding has replaced the bytes that are not UTF-8, so this could be another key than the one that was meant.
    if text.contains(char::REPLACEMENT_CHARACTER) {
        return Err(invalid(&format!(
            "it is not UTF-8 or contains U+FFFD; pass it as {name}_hex"
        )));
    }
    match (text, hex) {
        (text, "") => Ok(text.into()),
        ("", hex) => from_hex(hex).map_err(invalid),
        _ => Err(invalid(&format!("pass either {name} or {name}_hex"))),
    }
}

/// Reads a parameter with [`bytes`], and rejects an empty value.
pub(super) fn required(name: &str, text: &str, hex: &str) -> Result<Vec<u8>, HttpError> {
    let found = Some(bytes(name, text, hex)?).filter(|found| !found.is_empty());
    found.ok_or_else(|| {
        HttpError::invalid(format!("the {name} is empty; pass {name} or {name}_hex"))
    })
}

/// The position in `after`, or `first` if it is empty.
pub(super) fn after<T>(
    text: &str,
    first: T,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<T, HttpError> {
    let found = if text.is_empty() {
        Some(first)
    } else {
        parse(text)
    };
    found.ok_or_else(|| HttpError::invalid("invalid 'after': pass 'next' of the previous page"))
}

/// Responds with a document that can be large. It can hold secrets, so a browser must not store it.
pub(super) async fn respond<T: Serialize, F: Future<Output = Result<T, ServiceError>>>(
    read: impl Fn() -> F,
) -> RawReply {
    let mut response = page::read(|| Box::pin(read()).map_err(HttpError::from)).await?;
    let no_store = HeaderValue::from_static("no-store");
    response.headers_mut().insert(CACHE_CONTROL, no_store);
    Ok(response)
}

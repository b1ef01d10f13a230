//! Inspects JSON-RPC bodies, for the adapters.

use std::collections::HashMap;

use napi_derive::napi;
use quorate::exchange::json_rpc;

/// The largest response body that an adapter inspects.
#[napi]
pub const MAX_INSPECTED_BYTES: u32 = json_rpc::MAX_RESPONSE_BYTES as u32;

/// The labels of a request: its method, if the body is JSON-RPC.
#[napi]
pub fn json_rpc_labels(body: &[u8]) -> HashMap<String, String> {
    let label = json_rpc::method(body).map(|method| (json_rpc::LABEL.to_owned(), method));
    label.into_iter().collect()
}

/// Whether a response carries a server's error.
#[napi]
pub fn json_rpc_failed(body: &[u8]) -> bool {
    json_rpc::is_failure(body)
}

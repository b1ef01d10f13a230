//! Inspects JSON-RPC bodies, for the HTTP adapters.

use std::collections::BTreeMap;

use pyo3::prelude::*;
use quorate::exchange::json_rpc;

/// The label that names a request's method; empty if it has none.
#[pyfunction]
pub(crate) fn json_rpc_labels(body: &[u8]) -> BTreeMap<&'static str, String> {
    let label = json_rpc::method(body).map(|method| (json_rpc::LABEL, method));
    label.into_iter().collect()
}

/// Whether a response reports an error of the server.
#[pyfunction]
pub(crate) fn json_rpc_failed(body: &[u8]) -> bool {
    json_rpc::is_failure(body)
}

//! The JSON status of an edge node, which it serves even without a connection to a member.

use serde::{Deserialize, Serialize};

/// The HTTP path of the status. Members do not serve it.
pub const PATH: &str = "/edge";

#[derive(Debug, Deserialize, Serialize)]
pub struct EdgeState {
    pub name: String,
    /// For how long it has had no upstream; `None` while it has one.
    pub cut_off_ms: Option<u64>,
}

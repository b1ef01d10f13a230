//! What an edge node reports about itself, also while it is cut off.

use serde::{Deserialize, Serialize};

/// A member has no such path.
pub const PATH: &str = "/edge";

#[derive(Debug, Deserialize, Serialize)]
pub struct EdgeState {
    pub name: String,
    /// For how long it has had no upstream; `None` while it has one.
    pub cut_off_ms: Option<u64>,
}

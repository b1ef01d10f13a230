//! What members and commands share about the links between regions: `token` has their tokens, and `state` their state.

pub mod state;
pub mod token;

/// The directory of the exports in the catalog. Their tokens outlast a CA.
pub const EXPORTS: &str = "link-export/";

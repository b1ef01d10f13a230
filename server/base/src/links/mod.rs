//! Code for links between regions that the server and the command line share: link tokens and link state.

pub mod state;
pub mod token;

/// The directory of the exports in the catalog. Their tokens outlast a CA.
pub const EXPORTS: &str = "link-export/";

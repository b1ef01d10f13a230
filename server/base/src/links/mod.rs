//! What members and commands share about the links between regions: `token` has their tokens, and `state` their state.

pub mod state;
pub mod token;

//! The call graph and its history, fleet ejection and fleet limits.

mod counts;

pub use counts::Counts;

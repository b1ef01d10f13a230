//! This member's part in configuration documents.
//!
//! - `listeners`: those that are connected here, and what each has; `view`: the content that they share;
//! - `census`: the listeners of all members; `observation`: the facts that a release is judged by.

mod census;
mod listeners;
mod observation;
mod view;

use parking_lot::Mutex;
use quorate_rollout::Stopwatches;

pub use self::listeners::{Listening, Reader};
pub use self::view::View;

#[derive(Default)]
pub(crate) struct Configs {
    listeners: Mutex<listeners::Listeners>,
    /// The timers of the active releases' steps.
    pub(crate) stopwatches: Mutex<Stopwatches>,
}

impl super::Member {
    pub(crate) fn configs(&self) -> &Configs {
        &self.0.configs
    }
}

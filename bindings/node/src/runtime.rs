//! The client's threads in this process, and their end.

use napi_derive::napi;
use quorate_bridge::Runtimes;
use tokio::runtime::Handle;

use crate::errors::{Result, raise};

/// Shared by all environments: a process that exits closes the clients of its workers too.
pub(crate) static RUNTIMES: Runtimes = Runtimes::new();

/// The runtime of this process.
pub(crate) fn handle() -> Result<Handle> {
    RUNTIMES.handle().map_err(|error| raise(&error))
}

/// Ends everything, for the exit of the process: closes all clients, together within a second, so
/// that instances are deregistered and locks released at once, then ends the threads. Afterwards
/// no client can be used.
#[napi]
pub fn shut_down() {
    RUNTIMES.close_all();
    RUNTIMES.shut_down();
}

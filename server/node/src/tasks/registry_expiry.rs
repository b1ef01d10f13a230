//! Gives the registry its turns: what expires, expires here.

use quorate_registry::Registry;
use tokio::time::timeout;

/// Sweeps whenever the registry has asked for it, until this future is dropped.
pub async fn sweep(registry: Registry) {
    loop {
        let wait = registry.sweep();
        // Either way it is time to sweep again.
        drop(timeout(wait, registry.hurried()).await);
    }
}

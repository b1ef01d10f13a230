//! Distinguishes an unresponsive probe target from a member that has lost its network.
//!
//! Such a member leads every slot, and its verdicts are the latest when it returns. They would take all probed instances down.

use std::time::Duration;

use parking_lot::Mutex;
use quorate_registry::Registry;
use tokio::time::Instant;

/// A member counts as down from its first request without a response, which may have been sent just before the cut.
const IN_FLIGHT: Duration = Duration::from_secs(1);

/// Whether a failed probe's output shows no response from the target's host. gRPC's errors have only their text.
pub(super) fn is_silence(output: &str) -> bool {
    ["timed out", "No route to host", "is unreachable"]
        .iter()
        .any(|text| output.contains(text))
}

#[derive(Default)]
pub(super) struct Isolation {
    /// When a probe last had a response.
    heard_at: Mutex<Option<Instant>>,
}

impl Isolation {
    /// Runs a probe. `None` if its target is silent, and so is everything else.
    pub(super) async fn judge(
        &self,
        registry: &Registry,
        probe: impl Future<Output = anyhow::Result<()>>,
    ) -> Option<anyhow::Result<()>> {
        let was_isolated = self.holds(registry);
        match probe.await {
            Err(error) if is_silence(&format!("{error:#}")) => {
                (!was_isolated && !self.holds(registry)).then_some(Err(error))
            }
            result => {
                *self.heard_at.lock() = Some(Instant::now());
                Some(result)
            }
        }
    }

    /// Whether all other members are down, and no target has responded since.
    fn holds(&self, registry: &Registry) -> bool {
        let quiet = self
            .heard_at
            .lock()
            .map_or(Duration::MAX, |at| at.elapsed());
        // This spares a member with many probes the list.
        if quiet < IN_FLIGHT {
            return false;
        }
        let members = registry.members();
        let down = Vec::from_iter(members.iter().map(|one| one.down_ms).filter(|ms| *ms > 0));
        let alone = down
            .iter()
            .min()
            .filter(|_| down.len() + 1 == members.len());
        alone.is_some_and(|ms| quiet.saturating_add(IN_FLIGHT) >= Duration::from_millis(*ms))
    }
}

//! The phases and timeouts of a web server's drain, as a state machine without I/O.

use std::time::Duration;

/// The longest that a shutdown waits for requests. Closing the client takes up to 2 s more, and `docker stop` allows 10.
pub const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(8);
/// The time for a push to reach the callers.
const MIN_WAIT: Duration = Duration::from_millis(250);
/// Calls have stopped if there was none for this long. The registry may delay a push by as much.
const QUIET: Duration = Duration::from_secs(1);
/// The longest wait for calls to stop. Calls by address and health probes never do.
const MAX_WAIT: Duration = Duration::from_secs(3);
/// The longest wait for calls to stop on a port that other workers keep listed. PM2 kills a worker 1.6 s after its
/// signal.
const MAX_SHARED_WAIT: Duration = Duration::from_millis(1100);

/// The fate of a process's port when that process ends.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Port {
    /// The port closes.
    Closes,
    /// The port closes unless other workers listen on it.
    Shared,
    /// A parent keeps the port for a successor.
    Kept,
    /// The host cannot tell `Closes` from `Kept`.
    Unknown,
}

/// The requests of a server at one moment.
#[derive(Clone, Copy, Debug)]
pub struct Traffic {
    /// The time since the last call.
    pub idle: Duration,
    /// Whether a request is in flight that the end of the drain would abort.
    pub is_busy: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    Serving,
    /// Callers that have no other address would fail while this port still serves, so the deregistration comes last.
    DrainingListed,
    DrainingUnlisted,
    Drained,
}

impl Port {
    /// Whether the address stays listed for a successor. In doubt it does so only for callers that have no other.
    pub(super) fn is_handed_over(self, is_only_address: bool) -> bool {
        self == Self::Kept || self == Self::Unknown && is_only_address
    }
}

impl Phase {
    pub(super) fn is_over(self, elapsed: Duration, port: Port, traffic: Traffic) -> bool {
        let wait = match self {
            Self::Serving | Self::Drained => Duration::ZERO,
            _ if traffic.is_busy => SHUTDOWN_TIMEOUT,
            _ if traffic.idle >= QUIET => MIN_WAIT,
            _ if port == Port::Shared => MAX_SHARED_WAIT,
            _ => MAX_WAIT,
        };
        elapsed >= wait
    }

    pub(super) fn next(self, port: Port, is_only_address: bool) -> Self {
        match self {
            Self::Serving if port == Port::Kept => Self::Drained,
            Self::Serving if port == Port::Shared && is_only_address => Self::DrainingListed,
            Self::Serving => Self::DrainingUnlisted,
            Self::DrainingListed if !is_only_address => Self::DrainingUnlisted,
            _ => Self::Drained,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The milliseconds at which the instance leaves and the drain ends, if calls arrive until `last_call`.
    fn drain(
        port: Port,
        is_only_address: bool,
        last_call: Option<u64>,
        is_busy: bool,
    ) -> (u64, u64) {
        let (mut phase, mut now, mut left) = (Phase::Serving, 0_u64, 0);
        while phase != Phase::Drained {
            let is_over = |at: &u64| {
                let idle = Duration::from_millis(
                    last_call.map_or(u64::MAX, |last| at.saturating_sub(last)),
                );
                phase.is_over(
                    Duration::from_millis(at - now),
                    port,
                    Traffic { idle, is_busy },
                )
            };
            now = (now..10_000).find(is_over).unwrap();
            if phase == Phase::DrainingListed {
                left = now;
            }
            phase = phase.next(port, is_only_address);
        }
        (left, now)
    }

    #[test]
    fn a_drain_lasts_while_calls_arrive_and_is_bounded() {
        let endless = Some(u64::MAX);
        assert_eq!(drain(Port::Closes, true, None, false), (0, 250));
        assert_eq!(drain(Port::Closes, true, Some(700), false), (0, 1700));
        assert_eq!(drain(Port::Closes, true, endless, false), (0, 3000));
        assert_eq!(drain(Port::Closes, true, None, true), (0, 8000));
        assert_eq!(drain(Port::Shared, false, endless, false), (0, 1100));
        assert_eq!(drain(Port::Shared, true, endless, false), (1100, 1100));
        assert_eq!(drain(Port::Kept, true, endless, true), (0, 0));
    }
}

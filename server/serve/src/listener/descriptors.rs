//! File descriptors: connections must leave enough of them to the log and the state, which cannot
//! go on without.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::state::MAX_NON_VOTERS;

/// What all but client connections may need: the log's files, the state's, listeners, peers.
const RESERVED: u64 = 256;
/// The connections from other members that [`RESERVED`] covers.
const MIN_PEER_CONNECTIONS: usize = 32;
/// What each client thread's runtime needs of its own.
const PER_THREAD: u64 = 4;

/// How many of the client connections wanted there may be. Raises this process's limit first, as
/// far as it may by itself; the usual one of 1024 is for programs that use select(2).
pub(crate) fn connections(wanted: usize, threads: usize) -> usize {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let raised = Rlimit {
        // macOS reports no hard limit, but rejects a soft one above OPEN_MAX.
        current: maximum.or(Some(10_240)),
        maximum,
    };
    if let Err(error) = setrlimit(Resource::Nofile, raised) {
        tracing::debug!(%error, "cannot raise the open file limit");
    }
    let limit = getrlimit(Resource::Nofile).current;
    let allowed = allowed(limit, wanted, threads);
    if allowed < wanted {
        tracing::warn!(
            open_files = limit,
            "the open file limit allows only {allowed} client connections instead of {wanted}; \
             raise it with ulimit -n"
        );
    }
    allowed
}

/// How many of the `wanted` connections that strangers can open on another port fit into the reserve, which is smaller
/// under a low limit.
pub(super) fn of_reserve(wanted: usize) -> usize {
    let limit = getrlimit(Resource::Nofile).current;
    limit.map_or(wanted, |limit| {
        (limit / 16).clamp(1, wanted as u64) as usize
    })
}

/// The connections from other members at a time: one each would do.
pub(super) fn peer_connections() -> usize {
    peers_within(getrlimit(Resource::Nofile).current)
}

fn peers_within(limit: Option<u64>) -> usize {
    let fitting = limit.map_or(u64::MAX, |limit| limit / 32);
    fitting.clamp(MIN_PEER_CONNECTIONS as u64, 2 * MAX_NON_VOTERS as u64) as usize
}

fn allowed(limit: Option<u64>, wanted: usize, threads: usize) -> usize {
    let Some(limit) = limit else {
        return wanted;
    };
    // In both directions.
    let more_peers = 2 * (peers_within(Some(limit)) - MIN_PEER_CONNECTIONS) as u64;
    let others = (threads as u64).saturating_mul(PER_THREAD) + RESERVED + more_peers;
    // Where there are too few for that, half: it may do for a small server.
    let left = limit.saturating_sub(others).max(limit / 2);
    usize::try_from(left).map_or(wanted, |left| wanted.min(left))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn connections_get_what_the_others_leave() {
        assert_eq!(allowed(None, 10_000, 2), 10_000);
        assert_eq!(allowed(Some(1 << 20), 10_000, 2), 10_000);
        assert_eq!(allowed(Some(1024), 10_000, 2), 1024 - 256 - 8);
        assert_eq!(allowed(Some(200), 10_000, 2), 100);
        assert_eq!(allowed(Some(200), 7, 2), 7);
    }
}

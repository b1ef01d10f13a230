//! Recognizes a server that has bootstrapped a new cluster only because it lost its data directory.
//!
//! The flags of a first member name no other, so the only evidence is that its old cluster's members keep calling.
//!
//! A caller counts if it has a mark of another directory, whatever the cluster id. One that has never had a message
//! from the member it calls has no mark, and stops nobody.

use std::time::{Duration, Instant};

use quorate_server_base::address;
use quorate_server_catalog::catalog::has_mirrored_data;

use crate::member::Member;

/// Members call an unreachable peer at least once a second.
const FIRST_CALL_WITHIN: Duration = Duration::from_millis(1200);
/// Data that is written this soon after the first start may be from the old cluster's clients, so it does not show that the
/// new cluster is wanted.
const PROBATION: Duration = Duration::from_secs(3);

/// A member that has bootstrapped its cluster, and not by a restore or by force.
#[derive(Clone, Copy, Debug)]
pub struct Bootstrapped {
    /// The start of this process, if its directory was empty.
    first_start: Option<Instant>,
}

impl Bootstrapped {
    pub fn new(is_first_start: bool) -> Self {
        let first_start = is_first_start.then(Instant::now);
        Self { first_start }
    }

    /// Waits for a call before the first client is served. A server that no other machine can call starts at once.
    pub async fn await_callers(self, member: &Member) {
        let is_local = member
            .options()
            .peer_urls
            .iter()
            .all(|url| address::is_local(url));
        if self.first_start.is_some() && is_alone(member) && !is_local {
            tokio::time::sleep(FIRST_CALL_WITHIN).await;
        }
    }

    /// Whether the member stops for a caller that knew another data directory at its address.
    pub(super) fn must_stop(self, member: &Member) -> bool {
        let is_new = self.first_start.is_some_and(|at| at.elapsed() < PROBATION);
        is_alone(member) && (is_new || is_empty(member))
    }
}

fn is_alone(member: &Member) -> bool {
    member.node().status().members.len() == 1
}

fn is_empty(member: &Member) -> bool {
    member.store().revision() <= 1
        && !has_mirrored_data(&member.catalog())
        && member.registry().metrics().instances == 0
}

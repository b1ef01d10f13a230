//! Detects a silent leader well before the election timeout, by what this member has measured of it.
//!
//! When a heartbeat is overdue, the member probes the leader. The response needs neither a disk nor openraft, and comes
//! over the member's own connection, so it does not wait behind a large append. The leader is silent if neither arrives in
//! time while a majority of the voters does respond. Without that majority, the fault may be the network's.

use std::sync::Arc;
use std::time::Duration;

use futures::stream::FuturesUnordered;
use futures::{FutureExt as _, StreamExt as _};
use openraft::async_runtime::watch::WatchReceiver as _;
use parking_lot::Mutex;
use quorate_proto::probe::{MIN_TIMEOUT, ResponseTimes};
use quorate_proto::v1::ConfirmRequest;
use tokio::time::{Instant, MissedTickBehavior, interval, sleep, timeout};

use super::Contact;
use crate::config::Timing;
use crate::leadership::is_majority;
use crate::peers::{PeerRequest, Peers};
use crate::types::Raft;

/// Silence is counted in these, so that this process's own pauses do not count.
const TICK: Duration = Duration::from_millis(25);
/// A working leader is probed this often, to measure it.
const SAMPLE_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) struct Silence {
    pub(crate) raft: Raft,
    pub(crate) member_id: u64,
    pub(crate) peers: Arc<dyn Peers>,
    pub(crate) contact: Contact,
    pub(crate) timing: Timing,
    /// Kept across leaders, so that a pause that has deposed one does not depose the next.
    pub(crate) times: Arc<Mutex<ResponseTimes>>,
}

impl Silence {
    /// Runs `suspect` from the moment that the leader is silent until its next sign of life, and returns at that sign.
    /// Its argument is the timeout that the leader has missed.
    pub(super) async fn watch<F: Future<Output = ()>>(
        &self,
        leader: u64,
        suspect: impl FnOnce(Duration) -> F,
    ) {
        let overdue = self.timing.heartbeat + TICK;
        let _ = timeout(SAMPLE_INTERVAL, self.contact.lost(overdue)).await;
        let probed = Instant::now();
        let heard = async {
            while self.contact.last_heard() <= probed {
                sleep(TICK).await;
            }
        };
        let silent = async {
            self.contact.lost(overdue).await;
            while !self.majority_responds(leader).await {
                sleep(self.timing.heartbeat).await;
            }
            let election = self.timing.election;
            let limit = self.times.lock().timeout(MIN_TIMEOUT.max(election / 4));
            let mut ticks = interval(TICK);
            ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
            for _ in 0..=limit.min(election).as_millis().div_ceil(TICK.as_millis()) {
                ticks.tick().await;
            }
            suspect(limit).await;
        };
        tokio::select! {
            biased;
            () = self.until_responds(leader) => {}
            () = heard => {}
            never = silent.then(|()| std::future::pending()) => never,
        }
    }

    /// Pauses between two [watches](Self::watch) of a leader that responds to probes, but sends no heartbeats.
    pub(super) async fn pace(&self) {
        if self.contact.silence() > self.timing.heartbeat {
            sleep(self.timing.heartbeat).await;
        }
    }

    fn probe(&self, id: u64) -> impl Future<Output = bool> + Send + use<> {
        let call = self
            .peers
            .call(id, PeerRequest::Confirm(ConfirmRequest::default()));
        timeout(self.timing.election, call).map(|response| matches!(response, Ok(Ok(_))))
    }

    async fn until_responds(&self, leader: u64) {
        let (sent, times, election) = (
            Instant::now(),
            Arc::clone(&self.times),
            self.timing.election,
        );
        // In a task, so that the response is also measured after a heartbeat or an election.
        let first = tokio::spawn(self.probe(leader).inspect(move |responds| {
            if *responds && sent.elapsed() < election {
                times.lock().record(sent.elapsed());
            }
        }));
        // A later probe would measure the end of an outage, and not the leader.
        let mut responds = matches!(first.await, Ok(true));
        while !responds {
            sleep(self.timing.heartbeat).await;
            responds = self.probe(leader).await;
        }
    }

    async fn majority_responds(&self, leader: u64) -> bool {
        let metrics = self.raft.server_metrics().borrow_watched().clone();
        let membership = metrics.membership_config.membership();
        let others = membership
            .voter_ids()
            .filter(|id| ![leader, self.member_id].contains(id));
        let probes = others.map(|id| self.probe(id).map(move |responds| responds.then_some(id)));
        let (mut probes, mut up) = (FuturesUnordered::from_iter(probes), vec![self.member_id]);
        while !is_majority(membership, |id| up.contains(id)) {
            match probes.next().await {
                Some(id) => up.extend(id),
                None => return false,
            }
        }
        true
    }
}

//! Why a running server stops, and in which order.

use std::sync::Arc;
use std::time::Duration;

use quorate_server_base::failure::{Failure, failed, usage};
use quorate_server_data_dir::DataDir;
use quorate_server_node::tasks::{cluster_version, corruption_check};
use tonic_health::ServingStatus;

use super::{RECONNECT_WITHIN, Server};
use crate::signals::StopSignals;
use crate::{CHORES_WITHIN, service_manager, state};

/// How long handing the leadership over may take at the end. It takes a few syncs of the disk.
const HANDED_OVER_WITHIN: Duration = Duration::from_secs(3);

impl Server {
    /// Returns when the server must drain and stop: at a signal, or when it is no longer a member.
    pub(crate) async fn until_end(
        &self,
        mut signals: StopSignals,
        data_dir: &Arc<DataDir>,
    ) -> Result<(), Failure> {
        tokio::select! {
            (name, _) = signals.next() => {
                tracing::info!("{name}, draining");
                service_manager::notify(service_manager::STOPPING);
                tokio::spawn(signals.exit_at_next());
                Ok(())
            }
            () = self.member.node().removed() => {
                let id = data_dir.identity().member_id;
                tracing::warn!(member = %id, "this member was removed from the cluster and stops permanently");
                if let Err(error) = data_dir.mark_removed() {
                    tracing::warn!(%error, "cannot record the removal in the data directory; the next start will learn it from the other members");
                }
                Ok(())
            }
            why = self.admission.until_rejected() => {
                // Before the disk is waited for.
                self.member.node().abort();
                Err(data_dir.mark_rejected(&why))
            }
            fault = self.member.node().fatal() => {
                // What is on the disk is no longer known. The next start recovers from it.
                Err(state::failure(data_dir.path(), fault.code(), &fault))
            }
            why = self.exposed.clone() => Err(usage(why)),
            failure = state::until_lost(data_dir) => Err(failure),
            failure = cluster_version::follow(&self.member, data_dir) => Err(failure),
            doubted = corruption_check::is_doubted(&self.member) => Err(doubted),
        }
    }

    /// Shuts down in order: leadership, new connections, waiting requests, requests in flight, and last the log.
    pub(crate) async fn drain(mut self, drain_timeout: Duration) -> Result<(), Failure> {
        self.member.draining().cancel();
        self.health
            .set_service_status("", ServingStatus::NotServing)
            .await;
        let handed_over = self.member.node().hand_over();
        if tokio::time::timeout(HANDED_OVER_WITHIN, handed_over)
            .await
            .is_err()
        {
            tracing::warn!(
                "leadership transfer timed out; the other members will hold an election"
            );
        }
        crate::let_leave(&mut self.front_ends).await;
        self.front_ends.iter_mut().for_each(|one| one.stop());
        self.accepting.stop().await;
        let registry = self.member.registry();
        registry.drain(RECONNECT_WITHIN, "the server is stopping");
        registry.stop();
        self.stopping.cancel();
        let threads = self.threads;
        tokio::task::spawn_blocking(move || threads.join())
            .await
            .map_err(failed)?;
        self.member
            .finish_chores(CHORES_WITHIN.min(drain_timeout))
            .await;
        self.keepers.shutdown().await;
        self.member.node().shutdown().await;
        Ok(())
    }
}

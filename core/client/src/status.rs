//! Asking every server how it is.

use std::fmt;

use futures::future::join_all;
use quorate_proto::etcdserverpb::StatusRequest;
use quorate_proto::etcdserverpb::maintenance_client::MaintenanceClient;
use quorate_types::Error;

use crate::Client;
use crate::driver::call::{closed, timed};
use crate::driver::channel::Channel;
use crate::driver::installation::FOREIGN;
use crate::driver::silence::SILENT;
use crate::engine::promotion::Site;
use crate::error::{Failure, Operation};

/// One server's answer, or why there is none.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerStatus {
    /// The address, as the client was given it.
    pub address: String,
    /// What it answered.
    pub result: Result<ServerInfo, Error>,
    /// Whether it is one of the backup endpoints.
    pub backup: bool,
    /// Whether the client uses its cluster for keys, leases and locks.
    pub active: bool,
}

/// What a server says about itself.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ServerInfo {
    /// The version of the protocol it speaks.
    pub version: String,
    /// Its id.
    pub member_id: u64,
    /// The id of its cluster.
    pub cluster_id: u64,
    /// The leader it knows; 0 is none.
    pub leader: u64,
    /// The Raft term.
    pub term: u64,
    /// The newest log index.
    pub raft_index: u64,
    /// The newest log index that was applied.
    pub raft_applied_index: u64,
    /// The store's revision.
    pub revision: i64,
    /// The store's size in bytes.
    pub db_size: u64,
    /// What is wrong, in its own words.
    pub errors: Vec<String>,
}

impl fmt::Display for ServerStatus {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.result {
            Ok(info) => write!(f, "{}: version {}", self.address, info.version),
            Err(error) => write!(f, "{}: {error}", self.address),
        }
    }
}

impl Client {
    /// Asks every server at once how it is; each has the request timeout to answer. In the order of
    /// the client's endpoints, followed by its backup endpoints.
    pub async fn server_status(&self) -> Vec<ServerStatus> {
        let sites = self.inner.calls.sites();
        let clusters = [(false, Some(sites.primary())), (true, sites.backup())];
        let mut requests = Vec::new();
        for (backup, servers) in clusters {
            let Some(servers) = servers else { continue };
            for (server, channel) in servers.given() {
                let address = servers.address(server);
                requests.push(async move {
                    let result = async {
                        match self.status_of(&address, channel).await {
                            // Each server reports for itself, however slowly.
                            Err(error)
                                if [FOREIGN, SILENT]
                                    .iter()
                                    .any(|cause| error.message().contains(cause)) =>
                            {
                                self.status_of(&address, servers.unchecked(server)).await
                            }
                            result => result,
                        }
                    };
                    let decided = self.inner.closing.run_until_cancelled(sites.decided());
                    let (result, _) = tokio::join!(result, decided);
                    ServerStatus {
                        result,
                        address,
                        backup,
                        active: backup == (sites.active_site() == Site::Backup),
                    }
                });
            }
        }
        join_all(requests).await
    }

    async fn status_of(&self, address: &str, channel: Channel) -> Result<ServerInfo, Error> {
        let operation = Operation::plain("status");
        let time = self.inner.options.request_timeout;
        let mut maintenance = MaintenanceClient::new(channel);
        let call = maintenance.status(timed(StatusRequest {}, time));
        let failure = tokio::select! {
            biased;
            () = self.inner.closing.cancelled() => return Err(closed(operation)),
            answer = tokio::time::timeout(time, call) => match answer {
                Ok(Ok(answer)) => {
                    let status = answer.into_inner();
                    let header = status.header.unwrap_or_default();
                    return Ok(ServerInfo {
                        version: status.version,
                        member_id: header.member_id,
                        cluster_id: header.cluster_id,
                        leader: status.leader,
                        term: status.raft_term,
                        raft_index: status.raft_index,
                        raft_applied_index: status.raft_applied_index,
                        revision: header.revision,
                        db_size: u64::try_from(status.db_size).unwrap_or(0),
                        errors: status.errors,
                    });
                }
                Ok(Err(status)) => Failure::from_status(&status),
                Err(_) => Failure::no_answer(time),
            },
        };
        Err(failure.into_error(operation, address, false))
    }
}

//! The time left of leases, and their announced holders. Only the leader keeps these, so other members ask it.
//!
//! A leader that was replaced without noticing must not promise anything: it answers once a majority has confirmed,
//! after the question was asked, that it still leads. A new leader gives every lease its whole time again, and more;
//! but of a long one no more than the log says, so that is corrected before a renewal is answered.

use std::time::Duration;

use quorate_auth::Actor;
use quorate_proto::log::LeaseRevoke;
use quorate_proto::mvccpb::KeyValue;
use quorate_proto::v1::{
    LeaseRenewAnswer, LeaseRenewRequest, LeaseTimeLeftAnswer, LeaseTimeLeftRequest, LockHolder,
    Refusal, RefusalReason,
};
use quorate_raft::{PeerAnswer, PeerRequest};
use quorate_server_base::service_error;
use quorate_server_base::service_error::{Kind, ServiceError};
use quorate_store::{EtcdError, LeaseInfo};
use tokio::time::Instant;

use crate::member::Member;
use crate::peers::refusal;

/// Pause before the leader is looked for again, if nothing is heard of one before.
const TRY_AGAIN: Duration = Duration::from_millis(20);

/// Why there is no answer yet.
enum NotNow {
    /// Ask again: this member does not lead (any more), or the leader is out of reach.
    Again,
    /// It stays so.
    Never(ServiceError),
}

impl Member {
    /// Gives leases their full TTL again. That of each, in seconds; 0 if there is no such lease.
    pub async fn lease_renew(&self, ids: &[i64]) -> Result<Vec<i64>, ServiceError> {
        self.ask_leader(
            || self.renew_here(ids, || false),
            || {
                PeerRequest::LeaseRenew(LeaseRenewRequest {
                    ids: ids.to_vec(),
                    vote: self.node().newest_vote(),
                    holders: Vec::new(),
                })
            },
            |answer| match answer {
                PeerAnswer::LeaseRenew(answer) if answer.ttl_seconds.len() == ids.len() => {
                    Some(answer.ttl_seconds)
                }
                _ => None,
            },
        )
        .await
    }

    /// Revokes a lease as the server, without a check of rights.
    pub async fn revoke_own_lease(&self, id: i64) -> Result<(), ServiceError> {
        let revoked = self.lease_revoke(Actor::Server, LeaseRevoke { id });
        revoked.await.map(drop)
    }

    /// What is known of a lease; `None` if there is no such lease. Its keys are copied only `with_keys`.
    pub async fn lease_time_left(
        &self,
        id: i64,
        with_keys: bool,
    ) -> Result<Option<LeaseInfo>, ServiceError> {
        let left = self.time_left_at_leader(id).await?;
        if !left.exists {
            return Ok(None);
        }
        // The keys are in every member's state.
        self.read_barrier().await?;
        let lease = with_keys.then(|| self.store().leases().remaining(id));
        let keys = lease.flatten().map(|lease| lease.keys);
        Ok(Some(LeaseInfo {
            granted: left.granted_seconds,
            remaining: left.remaining_seconds,
            keys: keys.unwrap_or_default(),
        }))
    }

    async fn time_left_at_leader(&self, id: i64) -> Result<LeaseTimeLeftAnswer, ServiceError> {
        self.ask_leader(
            || self.time_left_here(id),
            || PeerRequest::LeaseTimeLeft(LeaseTimeLeftRequest { id }),
            |answer| match answer {
                PeerAnswer::LeaseTimeLeft(answer) => Some(answer),
                _ => None,
            },
        )
        .await
    }

    /// Has the leader record holders. They travel in a renewal of no leases.
    pub async fn announce_holders(&self, holders: &[LockHolder]) -> Result<(), ServiceError> {
        self.ask_leader(
            || async {
                self.node().leads_in().ok_or(NotNow::Again)?;
                self.store().leases().set_holders(holders);
                Ok(())
            },
            || {
                PeerRequest::LeaseRenew(LeaseRenewRequest {
                    holders: holders.to_vec(),
                    ..LeaseRenewRequest::default()
                })
            },
            |answer| matches!(answer, PeerAnswer::LeaseRenew(_)).then_some(()),
        )
        .await
    }

    /// The process that has announced that it holds a lock with this key. Its lease may have other keys.
    pub async fn holder_of(&self, kv: &KeyValue) -> Result<Option<LockHolder>, ServiceError> {
        let holder = self.time_left_at_leader(kv.lease).await?.holder;
        Ok(holder
            .filter(|holder| holder.token == kv.create_revision)
            .map(|holder| *holder))
    }

    /// As the leader: answers another member.
    pub(crate) async fn answer_lease_renew(
        &self,
        from: u64,
        request: LeaseRenewRequest,
    ) -> PeerAnswer {
        let is_confirmed = || self.node().is_confirmed_by(from, request.vote.as_ref());
        match self.renew_here(&request.ids, is_confirmed).await {
            Ok(ttl_seconds) => {
                self.store().leases().set_holders(&request.holders);
                PeerAnswer::LeaseRenew(LeaseRenewAnswer { ttl_seconds })
            }
            Err(error) => error.into_refusal(),
        }
    }

    /// As the leader: answers another member.
    pub(crate) async fn answer_lease_time_left(&self, id: i64) -> PeerAnswer {
        match self.time_left_here(id).await {
            Ok(answer) => PeerAnswer::LeaseTimeLeft(answer),
            Err(error) => error.into_refusal(),
        }
    }

    /// Asks whoever leads, again and again for a while: neither question does harm.
    async fn ask_leader<T, Here: Future<Output = Result<T, NotNow>>>(
        &self,
        here: impl Fn() -> Here,
        request: impl Fn() -> PeerRequest,
        read: impl Fn(PeerAnswer) -> Option<T>,
    ) -> Result<T, ServiceError> {
        let deadline = Instant::now() + self.options().timing.answer;
        loop {
            let asked = async {
                match self.node().other_leader() {
                    None => here().await,
                    Some(id) => {
                        let call = self.peers().call(id, request());
                        tokio::select! {
                            answer = call => match answer {
                                Ok(PeerAnswer::Refused(refused)) => Err(refused_by_leader(refused)),
                                Ok(answer) => read(answer).ok_or(NotNow::Again),
                                Err(_) => Err(NotNow::Again),
                            },
                            () = self.node().leader_is_not(id) => Err(NotNow::Again),
                        }
                    }
                }
            };
            match tokio::time::timeout_at(deadline, asked).await {
                Ok(Ok(answer)) => return Ok(answer),
                Ok(Err(NotNow::Never(status))) => return Err(status),
                Ok(Err(NotNow::Again)) if Instant::now() < deadline => {
                    self.node().leadership_changes(TRY_AGAIN).await;
                }
                Ok(Err(NotNow::Again)) | Err(_) if self.has_leader() => {
                    return Err(service_error::timed_out());
                }
                Ok(Err(NotNow::Again)) | Err(_) => return Err(service_error::no_leader()),
            }
        }
    }

    /// `is_confirmed` says whether the question itself shows that this member leads.
    async fn renew_here(
        &self,
        ids: &[i64],
        is_confirmed: impl Fn() -> bool,
    ) -> Result<Vec<i64>, NotNow> {
        let term = self.node().leads_in().ok_or(NotNow::Again)?;
        let leases = self.store().leases();
        self.feel_pulse();
        // At once: none must run out while a majority is asked.
        let ttls = leases.renew(ids).map_err(|error| match error {
            EtcdError::NotLeader => NotNow::Again,
            error => NotNow::Never(service_error::refused(error)),
        })?;
        // Boxed, as the next one: what every renewal carries around stays small.
        if !is_confirmed() {
            Box::pin(self.read_barrier())
                .await
                .map_err(|_| NotNow::Again)?;
        }
        while leases.log_says_less(ids) {
            let corrected = Box::pin(self.lease_checkpoint(term)).await;
            corrected.map_err(|_| NotNow::Again)?;
        }
        self.still_leads(term).map(|()| ttls)
    }

    async fn time_left_here(&self, id: i64) -> Result<LeaseTimeLeftAnswer, NotNow> {
        let term = self.node().leads_in().ok_or(NotNow::Again)?;
        // What was granted before the question is applied first.
        self.read_barrier().await.map_err(|_| NotNow::Again)?;
        let left = self.store().leases().time_left(id);
        self.still_leads(term)?;
        Ok(
            left.map_or_else(LeaseTimeLeftAnswer::default, |lease| LeaseTimeLeftAnswer {
                exists: true,
                granted_seconds: lease.granted,
                remaining_seconds: lease.remaining,
                holder: self.store().leases().holder(id).map(Box::new),
            }),
        )
    }

    /// Who no longer leads knows nothing of the time of leases.
    fn still_leads(&self, term: u64) -> Result<(), NotNow> {
        let leads = self.node().leads_in() == Some(term);
        leads.then_some(()).ok_or(NotNow::Again)
    }
}

impl NotNow {
    fn into_refusal(self) -> PeerAnswer {
        match self {
            Self::Again => refusal(RefusalReason::NotLeader, "this member is not the leader"),
            Self::Never(status) => refusal(RefusalReason::Invalid, status.message()),
        }
    }
}

fn refused_by_leader(refused: Refusal) -> NotNow {
    match refused.reason() {
        _ if Kind::of_text(&refused.message) == Kind::Rejected(EtcdError::Standby) => {
            NotNow::Never(service_error::refused(EtcdError::Standby))
        }
        RefusalReason::Invalid => NotNow::Never(ServiceError::internal(refused.message)),
        _ => NotNow::Again,
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;
    use std::sync::atomic::{AtomicU64, Ordering};

    use quorate_proto::log::LeaseGrant;
    use quorate_raft::{NoPeers, Node, NodeConfig};
    use quorate_store::{Clock, Store, StoreOptions};
    use tokio_util::sync::CancellationToken;

    use super::*;
    use crate::member::MemberOptions;

    /// Seconds, moved by the test.
    #[derive(Default)]
    struct HandClock(AtomicU64);

    impl Clock for HandClock {
        fn now(&self) -> Duration {
            Duration::from_secs(self.0.load(Ordering::Relaxed))
        }
    }

    fn start(directory: &std::path::Path, clock: Arc<HandClock>) -> (Store, Node) {
        let options = StoreOptions {
            clock,
            lease_checkpoint_interval: Duration::from_secs(60),
            ..StoreOptions::default()
        };
        let store = Store::open(directory, options).unwrap();
        let wal = directory.join("wal");
        let config = NodeConfig::new(1, 2, quorate_raft::Member::default(), wal);
        let node = Node::start(
            config,
            store.clone(),
            Arc::new(NoPeers),
            quorate_raft::ConsensusThread::start().expect("a thread starts"),
        )
        .unwrap();
        (store, node)
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn whoever_leads_next_knows_of_a_renewal_that_was_answered() {
        let directory = tempfile::tempdir().unwrap();
        let clock = Arc::new(HandClock::default());
        let started = tokio::task::spawn_blocking({
            let (path, clock) = (directory.path().to_owned(), Arc::clone(&clock));
            move || start(&path, clock)
        });
        let (store, node) = started.await.unwrap();
        let options = MemberOptions {
            cluster_version: quorate_server_base::version::ClusterVersion::new(0),
            max_cluster_version: u32::MAX,
            extensions: quorate_server_base::extensions::Extensions::default(),
            cluster_id: 1,
            member_id: 2,
            name: String::new(),
            client_urls: Vec::new(),
            peer_urls: Vec::new(),
            tls: Arc::default(),
            data_dir: directory.path().to_owned(),
            quota_bytes: 0,
            suffrage: quorate_raft::Suffrage::OnceInSync,
            auto_promote: false,
            auto_compaction: false,
            lease_reads: false,
            timing: quorate_raft::Timing::default(),
            watch_progress_interval: Duration::from_secs(600),
            read_only: false,
            max_request_bytes: 1 << 20,
            max_txn_ops: 128,
            max_answer_bytes: 1 << 20,
            etcd: crate::member::EtcdBehaviour::default(),
            receivers: quorate_server_base::receivers::Receivers::default(),
            trace_url: String::new(),
            secret_keys: Default::default(),
            limits: crate::member::limits::Limits::default(),
        };
        let stopping = CancellationToken::new();
        let registry = quorate_registry::Registry::new(
            quorate_registry::RegistryOptions::new(1, 1, 1),
            Arc::new(quorate_registry::SystemClock::new()),
        );
        let traffic = crate::member::Traffic::alone(&registry);
        let member = Member::new(node, store, Arc::new(NoPeers), traffic, options, stopping);
        let grant = LeaseGrant {
            id: 7,
            ttl_seconds: 100,
        };
        member
            .lease_grant(quorate_auth::Actor::Server, grant)
            .await
            .unwrap();
        clock.0.store(90, Ordering::Relaxed);
        let term = member.node().leads_in().unwrap();
        member.lease_checkpoint(term).await.unwrap();
        assert_eq!(member.lease_renew(&[8, 7]).await.unwrap(), [0, 100]);
        // What is left without this leader's clock is what the log says.
        member.store().leases().step_down();
        assert_eq!(member.store().leases().remaining(7).unwrap().remaining, 100);
        member.node().shutdown().await;
        tokio::task::spawn_blocking(move || drop(member))
            .await
            .unwrap();
    }
}

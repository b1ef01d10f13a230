//! Decides whether this process works, and publishes the leader's report as the value of its election.
//!
//! A process that cannot find out who leads works too. Copies must not expire while Quorate has no quorum, and two
//! processes only repeat each other's writes.

use std::convert::Infallible;
use std::time::Duration;

use futures::future::pending;
use quorate::ErrorCode;
use quorate::election::{Election, Leadership};
use quorate::kv::RangeOptions;
use quorate_server_base::failure::{Failure, warn};
use quorate_server_cli::elect::default_value;
use quorate_server_cli::{failed, failure};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};

use super::Bridge;
use super::copier::Copier;

const RETRY_INTERVAL: Duration = Duration::from_secs(1);
const MISSING_RIGHTS: &str =
    "permission denied: the bridge's user needs 'readwrite' on the key prefix /_quorate/bridge/";

pub(super) async fn run(
    bridge: &Bridge<'_>,
    copier: &Copier<'_>,
    ttl: Duration,
) -> Result<Infallible, Failure> {
    let (is_active, mut changes) = watch::channel(false);
    let work = async {
        loop {
            drop(changes.wait_for(|is_active| *is_active).await);
            tokio::select! {
                never = Box::pin(copier.run()) => return never,
                _ = changes.wait_for(|is_active| !*is_active) => drop(copier.report.send_replace(None)),
            }
        }
    };
    let candidate = Candidate {
        election: (bridge.context.client.election(bridge.election_name())).ttl(ttl),
        value: format!("{} {:08x}", default_value(), fastrand::u32(..)),
        bridge,
        copier,
        ttl,
        is_active,
    };
    tokio::select! {
        never = Box::pin(work) => Ok(never),
        failure = Box::pin(candidate.run()) => Err(failure),
    }
}

struct Candidate<'a> {
    bridge: &'a Bridge<'a>,
    copier: &'a Copier<'a>,
    election: Election,
    value: String,
    ttl: Duration,
    is_active: watch::Sender<bool>,
}

impl Candidate<'_> {
    async fn run(&self) -> Failure {
        let name = &self.bridge.name;
        warn(format_args!("waiting to lead the bridge {name}"));
        let mut last_token = None;
        loop {
            let leadership = tokio::select! {
                leadership = Box::pin(self.campaign()) => leadership,
                never = Box::pin(self.observe(last_token)) => match never {},
            };
            let leadership = match leadership {
                Ok(leadership) => leadership,
                Err(failure) => return failure,
            };
            warn(format_args!("leading the bridge {name}"));
            self.is_active.send_replace(true);
            last_token = Some(leadership.token());
            let why = tokio::select! {
                () = leadership.lost() => "the leadership was lost",
                () = Box::pin(self.until_stuck()) => "another process may be able to read the old registry",
                never = Box::pin(self.proclaim(&leadership)) => match never {},
            };
            warn(format_args!("{why}; campaigning again"));
            // Otherwise the leadership expires.
            drop(leadership.resign().await);
        }
    }

    async fn campaign(&self) -> Result<Leadership, Failure> {
        loop {
            let campaign = async {
                self.bridge.reserve_name().await?;
                self.election.campaign(self.value.clone()).await
            };
            let error = match Box::pin(campaign).await {
                Ok(leadership) => return Ok(leadership),
                Err(error) => error,
            };
            match error.code() {
                ErrorCode::PermissionDenied => {
                    return Err(failed(MISSING_RIGHTS));
                }
                ErrorCode::InvalidArgument | ErrorCode::Unauthenticated => {
                    return Err(failure(&error));
                }
                _ => sleep(RETRY_INTERVAL).await,
            }
        }
    }

    /// Stands by while another process is known to lead. The key of this one's last term can outlive an outage.
    async fn observe(&self, last_token: Option<i64>) -> Infallible {
        loop {
            match timeout(self.ttl, Box::pin(self.election.leader())).await {
                Ok(Ok(Some(leader)))
                    if leader.value != self.value && Some(leader.token) != last_token =>
                {
                    if let Ok(report) = serde_json::from_slice(&leader.value) {
                        self.copier.note(&report);
                    }
                    if self.is_active.send_replace(false) {
                        warn("another process leads; standing by");
                    }
                }
                Ok(Ok(_)) => {}
                _ => {
                    if !self.is_active.send_replace(true) {
                        warn("cannot find out who leads; working without the election");
                    }
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    /// Returns when the old registry has been unreadable for three TTLs of this term, and another process waits.
    async fn until_stuck(&self) {
        let limit = self.ttl * 3;
        sleep(limit).await;
        loop {
            if (self.copier.failing_since.get()).is_some_and(|since| since.elapsed() >= limit) {
                let candidates = RangeOptions::prefix(self.bridge.election_name() + "/");
                let found =
                    Box::pin(self.bridge.context.client.range(candidates.count_only())).await;
                if found.is_ok_and(|found| found.count > 1) {
                    return;
                }
            }
            sleep(RETRY_INTERVAL).await;
        }
    }

    async fn proclaim(&self, leadership: &Leadership) -> Infallible {
        let mut reports = self.copier.report.subscribe();
        loop {
            let report = reports.borrow_and_update().as_ref().map(serde_json::to_vec);
            if let Some(Ok(report)) = report
                && Box::pin(leadership.proclaim(report)).await.is_err()
            {
                sleep(RETRY_INTERVAL).await;
            } else if reports.changed().await.is_err() {
                return pending().await;
            }
        }
    }
}

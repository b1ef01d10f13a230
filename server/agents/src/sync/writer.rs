//! Writes the reconciler's changes as persistent instances, one at a time.

use std::convert::Infallible;
use std::time::Duration;

use quorate::ErrorCode;
use quorate::election::Leadership;
use quorate_kubernetes::Change;
use quorate_proto::etcdserverpb::RangeRequest;
use quorate_proto::v1::decision::What;
use quorate_proto::{convert, v1};
use quorate_server_admin::Admin;
use quorate_server_base::failure::{Exit, Failure, warn};
use quorate_server_base::service_error::ServiceError;
use quorate_server_catalog::catalog::SYNC_AUTHOR;
use quorate_server_cli::admin::{answer, query_with};
use quorate_server_cli::{Context, failed, failure};
use tokio::time::{Instant, timeout, timeout_at};

use super::{Backoff, MAX_PAUSE, MISSING_RIGHTS, Term};

const SUBJECT: &str = "writing to Quorate";
/// Keeps a deadline from overflowing.
const MAX_RESYNC_INTERVAL: Duration = Duration::from_secs(86_400);

pub(super) struct Writer<'a> {
    context: &'a Context,
    term: &'a Term,
    leadership: &'a Leadership,
    signature: v1::Signature,
}

impl<'a> Writer<'a> {
    pub(super) fn new(
        context: &'a Context,
        term: &'a Term,
        leadership: &'a Leadership,
        cluster: &str,
    ) -> Self {
        let signature = v1::Signature {
            by: SYNC_AUTHOR.to_owned(),
            why: format!("Kubernetes cluster {cluster}"),
            ..Default::default()
        };
        Self {
            context,
            term,
            leadership,
            signature,
        }
    }

    /// Keeps the registry equal to the reconciler's endpoints.
    pub(super) async fn run(&self, resync_interval: Duration) -> Infallible {
        let mut backoff = Backoff::up_to(MAX_PAUSE);
        loop {
            // A failed write may have taken effect, so the next round reads the registry again, too.
            if let Err(failure) = self.round(resync_interval.min(MAX_RESYNC_INTERVAL)).await {
                self.term.health.fail(SUBJECT, failure.to_string());
                backoff.wait().await;
            }
        }
    }

    /// Reads the registry, then writes changes for `duration`. Reading also repairs a late write of a previous leader.
    async fn round(&self, duration: Duration) -> Result<(), Failure> {
        let (term, admin) = (self.term, self.load().await?);
        let (end, mut has_warned) = (Instant::now() + duration, false);
        loop {
            // A selection that has never matched is probably a typo, so it must not remove everything.
            let has_matched = term.reconciler.lock().has_had_slices();
            let changes = if has_matched {
                self.next_changes()
            } else {
                Vec::new()
            };
            if changes.is_empty() {
                term.health.recover(SUBJECT);
                let deadline = {
                    let reconciler = term.reconciler.lock();
                    // The first slice may have arrived since `has_matched` was read.
                    if reconciler.is_listed() && reconciler.has_had_slices() == has_matched {
                        let instances = reconciler.instances();
                        if !has_matched
                            && instances > 0
                            && !std::mem::replace(&mut has_warned, true)
                        {
                            warn(format_args!(
                                "no EndpointSlice matches, so nothing is removed; check --namespace and --selector, \
                                 or use --remove"
                            ));
                        }
                        term.health.caught_up(instances);
                    }
                    reconciler.deadline().map_or(end, Instant::from_std)
                };
                drop(timeout_at(deadline.min(end), term.updated.notified()).await);
            }
            for change in changes {
                let rejection = self.write(&admin, change).await?;
                term.health.recover(SUBJECT);
                if let Some(rejection) = rejection
                    && !std::mem::replace(&mut has_warned, true)
                {
                    warn(format_args!("{rejection}; retrying at the next resync"));
                }
            }
            if Instant::now() >= end {
                return Ok(());
            }
        }
    }

    /// For a reconciler without endpoints. Returns the number of removed instances.
    pub(super) async fn remove_all(&self) -> Result<u64, Failure> {
        let admin = self.load().await?;
        loop {
            let changes = self.next_changes();
            if changes.is_empty() {
                return Ok(self.term.health.changes.get());
            }
            for change in changes {
                if let Some(rejection) = self.write(&admin, change).await? {
                    return Err(rejection);
                }
            }
        }
    }

    fn next_changes(&self) -> Vec<Change> {
        let now = Instant::now().into_std();
        self.term.reconciler.lock().next_changes(now)
    }

    /// Gives the reconciler the current persistent instances, and returns the server that has them.
    async fn load(&self) -> Result<Admin, Failure> {
        let read = |channel: Admin| async move {
            // The listing is the member's own copy. After a linearizable read there, it has every earlier write.
            let barrier = RangeRequest {
                key: self.leadership.key().to_vec(),
                ..Default::default()
            };
            channel.range(barrier).await?;
            match channel.decisions(v1::DecisionsRequest {}).await {
                // The server's message names `discover`, which would not be enough.
                Err(status) if status.code() == ErrorCode::PermissionDenied => Ok(None),
                listing => Ok(Some((channel, listing?.instances))),
            }
        };
        let connection = self.context.connection_for_keys().await;
        let listing = Box::pin(query_with(&connection, read)).await?;
        let (admin, instances) = listing.ok_or_else(|| failed(MISSING_RIGHTS))?;
        let instances = instances.into_iter().filter_map(|one| {
            let service = convert::service_key(one.service.as_ref()).ok()?;
            Some((service, convert::instance(one.instance).ok()?))
        });
        self.term.reconciler.lock().load(instances);
        Ok(admin)
    }

    /// Returns the servers' reason if they reject this change. After an error, its outcome is unknown.
    async fn write(&self, admin: &Admin, change: Change) -> Result<Option<Failure>, Failure> {
        if self.leadership.is_lost() {
            return Err(Failure::new(Exit::Lost, "the leadership was lost"));
        }
        let service = Some((&change.service).into());
        let what = match &change.instance {
            Some(instance) => What::PutInstance(v1::PersistentInstance {
                service,
                instance: Some(instance.into()),
                probe: None,
            }),
            None => What::DeleteInstance(v1::DeregisterRequest {
                service,
                id: change.id.clone(),
                signature: None,
            }),
        };
        let decision = v1::Decision {
            what: Some(what),
            signature: Some(self.signature.clone()),
        };
        let response = timeout(self.context.timeout, admin.decide(decision)).await;
        match response.unwrap_or_else(|_| Err(ServiceError::unavailable("no response in time"))) {
            Err(status) if is_rejection(&status) => {
                let why = quorate_server_cli::denial(&status).map_or_else(
                    || status.message().to_owned(),
                    |error| failure(&error).to_string(),
                );
                let Change { service, id, .. } = &change;
                let why = format!("cannot change instance {id} of {service}: {why}");
                self.term.health.rejections.inc();
                self.term.reconciler.lock().rejected(change);
                Ok(Some(failed(why)))
            }
            Err(status) if status.code() != ErrorCode::NotFound => answer(Err(status)),
            _ => {
                self.term.health.changes.inc();
                if change.instance.is_none() {
                    self.term.health.count_removal();
                }
                self.term.reconciler.lock().applied(change);
                Ok(None)
            }
        }
    }
}

/// Whether the error concerns this change, so that others may still succeed.
fn is_rejection(status: &ServiceError) -> bool {
    matches!(
        status.code(),
        ErrorCode::InvalidArgument | ErrorCode::PermissionDenied | ErrorCode::ResourceExhausted
    )
}

//! Keeps a secure member's credentials current and, on the leader, makes the cluster secure.
//!
//! Both are repeated until they hold, so a crash at any step only delays them. Clients are served from then on.

use std::time::Duration;

use quorate_auth::{Actor, Change, ROOT};
use quorate_proto::log::{UserPassword, UserRole};
use quorate_server_base::authority;
use quorate_server_base::authority::files::Files;
use quorate_server_base::authority::records::Revocations;
use quorate_server_base::authority::{Authority, Holder, records};
use quorate_server_base::service_error::ServiceError;
use quorate_server_config::CaFiles;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};
use tokio::sync::watch;
use tokio::time::{sleep, timeout};
use tokio_util::sync::CancellationToken;

use crate::auth::{Auth, new_token_key};
use crate::member::Member;

/// Also bounds how long a change of `--ca-cert-file` goes unnoticed.
const MAX_INTERVAL: Duration = Duration::from_secs(5);
/// The retry interval during startup, while clients wait.
const STARTUP_INTERVAL: Duration = Duration::from_millis(20);

/// The files, settings and CA that a member needs to renew its credentials.
#[derive(Clone)]
pub struct Renewal {
    pub files: Files,
    pub holder: Holder,
    pub lifetime: Duration,
    pub given: Option<CaFiles>,
    /// `None` until a member that joined with a token has received the log.
    pub authority: Option<Authority>,
}

impl Renewal {
    /// Writes the files that are due.
    ///
    /// # Errors
    /// A file cannot be written, or the CA cannot sign.
    pub fn write(&self, revocations: &Revocations) -> Result<(), Error> {
        let Some(authority) = &self.authority else {
            return Ok(());
        };
        let member = (&self.holder, self.lifetime);
        self.files
            .renew(authority, member, revocations, authority::now())
    }

    /// Takes the newest CA, and writes the files that are due. An unusable given CA leaves the previous one in use.
    fn refresh(&mut self, catalog: &Catalog) -> Result<(), Error> {
        let own = self.authority.as_ref();
        let newest = match &self.given {
            Some(given) => load_given(given, own, &self.files).map(Some),
            // After a restart, the store is behind until the log is applied again.
            None => Ok(records::authority(catalog)
                .filter(|recorded| own.is_none_or(|own| own.revision() <= recorded.revision()))),
        };
        if let Ok(Some(newest)) = &newest {
            self.authority = Some(newest.clone());
        }
        self.write(&Revocations::of(catalog)).and(newest.map(drop))
    }

    fn interval(&self) -> Duration {
        (self.lifetime / 20).min(MAX_INTERVAL)
    }
}

/// Loads the CA that the flags name.
///
/// # Errors
/// It is unusable, or would cut this member off from everyone who trusts the `current` one.
pub fn load_given(
    given: &CaFiles,
    current: Option<&Authority>,
    files: &Files,
) -> Result<Authority, Error> {
    let loaded = Authority::load(&given.certificates, &given.key, authority::now())?;
    if current.is_none_or(|current| current.overlaps(&loaded)) {
        return Ok(loaded);
    }
    let why = format!(
        "{} has none of the CAs that this member has trusted so far; to replace a CA, append {} to it at first. To \
         invalidate all certificates at once, stop every member and delete its {}",
        given.certificates.display(),
        files.ca.display(),
        files.authority.display()
    );
    Err(Error::new(ErrorCode::FailedPrecondition, why))
}

/// Runs until the member stops. Cancels `secured` once it has its own certificate and authentication is enabled.
pub async fn keep(member: Member, auth: Auth, renewal: Renewal, secured: CancellationToken) {
    let current = watch::Sender::new(renewal.authority.clone());
    let (is_given, interval) = (renewal.given.is_some(), renewal.interval());
    let securing = async {
        loop {
            let own = current.borrow().clone();
            if let Some(own) = own {
                if member.node().is_leader()
                    && let Err(status) = Box::pin(secure_cluster(&member, own, is_given)).await
                {
                    tracing::debug!(%status, "cannot secure the cluster yet; will retry");
                }
                let is_secure =
                    member.auth_state().is_enabled() && records::has_authority(&member.catalog());
                if is_secure && !secured.is_cancelled() {
                    auth.revoke(Revocations::of(&member.catalog()));
                    secured.cancel();
                }
            }
            sleep(if secured.is_cancelled() {
                interval
            } else {
                STARTUP_INTERVAL
            })
            .await;
        }
    };
    let revoking = async {
        let mut changes = TrustChanges::of(&member);
        loop {
            auth.revoke(Revocations::of(&changes.seen));
            changes.next().await;
        }
    };
    let waiting = async {
        if timeout(MAX_INTERVAL, secured.cancelled()).await.is_err() {
            tracing::info!(
                "not serving clients until authentication is enabled, which needs a quorum once"
            );
        }
    };
    tokio::join!(
        renew(&member, renewal, &current),
        securing,
        revoking,
        waiting
    );
}

/// Keeps renewing the member's credential files. Needs no quorum.
async fn renew(member: &Member, mut renewal: Renewal, current: &watch::Sender<Option<Authority>>) {
    let mut changes = TrustChanges::of(member);
    let mut logged = None;
    loop {
        let catalog = changes.seen.clone();
        let refreshing = tokio::task::spawn_blocking(move || {
            let result = renewal.refresh(&catalog);
            (renewal, result)
        });
        let Ok((refreshed, result)) = refreshing.await else {
            return;
        };
        renewal = refreshed;
        match &result {
            Ok(()) => drop(current.send_replace(renewal.authority.clone())),
            Err(error) if logged.as_ref() == Some(error) => {}
            Err(error) => {
                tracing::error!(%error, "cannot renew this member's credentials; will retry")
            }
        }
        logged = result.err();
        let _ = timeout(renewal.interval(), changes.next()).await;
    }
}

/// The versions of the catalog in which the CA or the revocations change.
struct TrustChanges {
    versions: watch::Receiver<Catalog>,
    seen: Catalog,
}

impl TrustChanges {
    fn of(member: &Member) -> Self {
        let mut versions = member.store().catalog();
        let seen = versions.borrow_and_update().clone();
        Self { versions, seen }
    }

    async fn next(&mut self) {
        while self.versions.changed().await.is_ok() {
            let now = self.versions.borrow_and_update().clone();
            if records::trust_changed(&std::mem::replace(&mut self.seen, now), &self.seen) {
                return;
            }
        }
        std::future::pending().await
    }
}

/// Records the CA, creates root and enables authentication, as far as that has not been done.
async fn secure_cluster(
    member: &Member,
    own: Authority,
    is_given: bool,
) -> Result<(), ServiceError> {
    let mut turn = member.catalog_turn(None).await;
    let catalog = member.catalog();
    let recorded = records::authority(&catalog).map(|recorded| recorded.at_revision(0));
    if recorded
        .as_ref()
        .is_none_or(|recorded| is_given && *recorded != own)
    {
        let is_unrelated = recorded.is_some_and(|recorded| !recorded.overlaps(&own));
        let amendment = records::set_authority(&catalog, own);
        if !turn.amend(Actor::Server, Vec::new(), amendment).await? {
            return Ok(());
        }
        if is_unrelated {
            tracing::warn!(
                "--ca-cert-file has replaced the cluster's CA; certificates of the old one work only if it is appended to that file"
            );
        }
    }
    drop(turn);
    let state = member.auth_state();
    if state.is_enabled() {
        return Ok(());
    }
    let root = || ROOT.to_owned();
    let user = state.user(ROOT);
    let steps = [
        user.is_none().then(|| {
            Change::AddUser(UserPassword {
                user: root(),
                ..UserPassword::default()
            })
        }),
        state.role(ROOT).is_none().then(|| Change::AddRole(root())),
        Some(Change::GrantRole(UserRole {
            user: root(),
            role: root(),
        })),
        Some(Change::Enable(new_token_key()?)),
    ];
    for change in steps.into_iter().flatten() {
        member.change_auth(Actor::Server, change).await?;
    }
    tracing::info!("enabled authentication; root logs in with its certificate");
    Ok(())
}

//! A client's one or two clusters, and which of them has its keys, leases and locks.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use quorate_types::Error;
use tokio_util::sync::CancellationToken;

use super::connection::Connection;
use super::connector::Route;
use super::dialer::Dialer;
use super::servers::{ServerId, Servers};
use crate::builder::Options;
use crate::engine::promotion::{Report, Site};
use crate::metrics::Counters;

/// The clusters; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) struct Sites {
    primary: Servers,
    backup: Option<Arc<Backup>>,
}

#[derive(Debug)]
struct Backup {
    servers: Servers,
    is_active: AtomicBool,
    /// Cancelled by the first use of keys. Until then nothing polls for a promotion.
    wanted: CancellationToken,
    /// Cancelled when the first poll has ended. Nothing is sent before, since the primary may have been superseded.
    decided: CancellationToken,
}

impl Sites {
    /// Reads the addresses; does not connect.
    pub(crate) fn new(
        options: &Options,
        dialer: Dialer,
        rng: &mut fastrand::Rng,
        counters: &Arc<Counters>,
    ) -> Result<Self, Error> {
        let mut servers = |endpoints: &[String], dialer| {
            Servers::new(endpoints, options, dialer, rng.fork(), counters.clone())
        };
        let primary = servers(&options.endpoints, dialer.clone())?;
        if options.backup_endpoints.is_empty() {
            return Ok(Self::single(primary));
        }
        let backup = servers(&options.backup_endpoints, dialer.for_backup())?;
        // The first decision then replaces nothing, whichever cluster it chooses.
        backup.cluster().share_token(primary.cluster());
        Ok(Self {
            primary,
            backup: Some(Arc::new(Backup {
                servers: backup,
                is_active: AtomicBool::new(false),
                wanted: CancellationToken::new(),
                decided: CancellationToken::new(),
            })),
        })
    }

    pub(super) fn single(primary: Servers) -> Self {
        Self {
            primary,
            backup: None,
        }
    }

    pub(crate) fn primary(&self) -> &Servers {
        &self.primary
    }

    pub(crate) fn backup(&self) -> Option<&Servers> {
        Some(&self.backup.as_ref()?.servers)
    }

    pub(crate) fn all(&self) -> impl Iterator<Item = &Servers> {
        [&self.primary].into_iter().chain(self.backup())
    }

    /// The servers of a site; those of the primary if there is no backup.
    pub(super) fn get(&self, site: Site) -> &Servers {
        match (site, self.backup()) {
            (Site::Backup, Some(backup)) => backup,
            _ => &self.primary,
        }
    }

    /// The latest connection to the primary, or else to the backup.
    pub(crate) fn route(&self) -> Option<Route> {
        self.primary.route().or_else(|| self.backup()?.route())
    }

    pub(crate) fn active_site(&self) -> Site {
        match &self.backup {
            Some(backup) if backup.is_active.load(Ordering::Acquire) => Site::Backup,
            _ => Site::Primary,
        }
    }

    /// The cluster for keys, leases and locks. Send to it only once that is [decided](Self::decided).
    pub(crate) fn active(&self) -> &Servers {
        self.get(self.active_site())
    }

    /// Waits until the client has looked for a promotion once.
    pub(crate) async fn decided(&self) {
        if let Some(backup) = &self.backup
            && !backup.decided.is_cancelled()
        {
            backup.wanted.cancel();
            Box::pin(backup.decided.cancelled()).await;
        }
    }

    /// [`Servers::connection_after_backoff`] in the active cluster, which may change during the wait.
    pub(super) async fn connection_after_backoff(
        &self,
        longest: Duration,
    ) -> (&Servers, ServerId, Arc<Connection>) {
        self.decided().await;
        loop {
            let servers = self.active();
            let replaced = servers.cluster_replaced();
            let wait = servers.connection_after_backoff(longest);
            if let Some((server, connection)) = replaced.run_until_cancelled(wait).await
                && std::ptr::eq(servers, self.active())
            {
                return (servers, server, connection);
            }
        }
    }

    /// Waits until something needs the [decision](Self::decided).
    pub(super) async fn wanted(&self) {
        if let Some(backup) = &self.backup {
            backup.wanted.cancelled().await;
        }
    }

    pub(super) fn mark_decided(&self) {
        if let Some(backup) = &self.backup {
            backup.decided.cancel();
        }
    }

    /// Moves to the other cluster, whose report this is. Leases and watches end as when a cluster is replaced.
    pub(super) fn switch(&self, report: &Report) {
        let Some(backup) = &self.backup else {
            return;
        };
        let from = self.active_site();
        let was_used = backup.decided.is_cancelled();
        if was_used {
            self.get(from.other()).cluster().activate(report);
        }
        backup
            .is_active
            .store(from == Site::Primary, Ordering::Release);
        // Last, so that whoever sees the cancellation finds the new cluster.
        if was_used {
            self.get(from).cluster().retire();
        }
    }
}

//! The options for a backup cluster, and the calls that either cluster can serve.

use std::path::PathBuf;
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use quorate_proto::v1::registry_client::RegistryClient;
use quorate_types::Error;
use tonic::{Request, Response, Status};

use crate::driver::call::{Calls, Repeat, timed};
use crate::driver::channel::Channel;
use crate::driver::connection::Connection;
use crate::driver::dialer::Dialer;
use crate::driver::tls_outage::is_tls_failure;
use crate::engine::promotion::Site;
use crate::error::Operation;
use crate::{Builder, Client};

/// How long a call waits for the primary before it tries the backup too.
const PRIMARY_HEAD_START: Duration = Duration::from_secs(1);

pub(crate) type Registry = RegistryClient<Channel>;

impl Builder {
    /// The servers of a standby cluster, written like [`endpoints`](Self::endpoints). The client registers in both
    /// clusters, and discovers from the standby while the primary is unreachable. Keys, leases, locks and elections move
    /// to the standby only when an operator promotes it. Default: `QUORATE_BACKUP_ENDPOINTS` if the client is given no
    /// `endpoints`, or else none.
    pub fn backup_endpoints<I, S>(mut self, endpoints: I) -> Self
    where
        I: IntoIterator<Item = S>,
        S: Into<String>,
    {
        self.options.backup_endpoints = endpoints.into_iter().map(Into::into).collect();
        self
    }

    /// A [`credentials`](Self::credentials) file for the backup cluster, if that has a CA of its own. Default:
    /// `QUORATE_BACKUP_CREDENTIALS`, or else the primary's TLS files.
    pub fn backup_credentials(mut self, file: impl Into<PathBuf>) -> Self {
        self.security.backup_credentials = Some(file.into());
        self
    }
}

impl Client {
    /// The backup cluster's endpoints and dialer, if it has been promoted. For the command line's raw calls.
    #[doc(hidden)]
    pub async fn promoted_backup(&self) -> Option<(Vec<String>, Dialer)> {
        let sites = self.inner.calls.sites();
        self.inner
            .closing
            .run_until_cancelled(sites.decided())
            .await?;
        let endpoints = self.inner.options.backup_endpoints.clone();
        (sites.active_site() == Site::Backup).then(|| (endpoints, sites.active().dialer().clone()))
    }

    /// Makes a call that reads the registry or a server's status: in the primary cluster and, if that is slow or
    /// unreachable, in the backup.
    pub(crate) async fn call_either<T, F>(&self, call: impl Fn(Calls) -> F) -> Result<T, Error>
    where
        F: Future<Output = Result<T, Error>>,
    {
        let calls = &self.inner.calls;
        let mut primary = pin!(call(calls.to(calls.sites().primary())));
        let Some(backup) = calls.sites().backup() else {
            return primary.await;
        };
        let head_start = PRIMARY_HEAD_START.min(self.inner.options.request_timeout / 4);
        let mut backup = Box::pin(async {
            tokio::time::sleep(head_start).await;
            call(calls.to(backup)).await
        });
        let (primary, backup) = tokio::select! {
            biased;
            result = &mut primary => match result {
                Err(error) if is_outage(&error) => (error, backup.await),
                result => return result,
            },
            result = &mut backup => match result {
                Ok(response) => return Ok(response),
                Err(backup) => match primary.await {
                    Err(error) if is_outage(&error) => (error, Err(backup)),
                    result => return result,
                },
            },
        };
        backup.map_err(|backup| {
            let message = format!("{}; backup: {}", primary.message(), backup.message());
            Error::new(primary.code(), message)
        })
    }

    /// Sends a repeatable request to the registry of either cluster. It needs no quorum.
    pub(crate) async fn ask_registry<R: Clone, T, F>(
        &self,
        verb: &'static str,
        request: R,
        send: impl Fn(Registry, Request<R>) -> F,
    ) -> Result<T, Error>
    where
        F: Future<Output = Result<Response<T>, Status>>,
    {
        let attempt = |connection: Arc<Connection>, time| {
            let registry = RegistryClient::new(connection.channel());
            send(registry, timed(request.clone(), time))
        };
        let operation = Operation::plain(verb).without_quorum();
        let call = |calls: Calls| async move { calls.call(operation, Repeat::Safe, attempt).await };
        Box::pin(self.call_either(call)).await
    }
}

/// Whether the cluster has not decided the call. A failed handshake may be the fault of its certificate.
fn is_outage(error: &Error) -> bool {
    crate::error::is_outage(error) || is_tls_failure(error)
}

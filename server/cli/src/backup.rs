//! The flags for a standby cluster, which the commands that act as an application pass to the SDK.

use std::path::PathBuf;
use std::sync::{Arc, OnceLock};

use clap::Args;
use quorate::Builder;

use super::security::{file_variable, path};
use super::{Connection, Context, With};

#[derive(Args, Clone, Debug, Default)]
#[group(id = "connection-backup")]
pub(super) struct Backup {
    /// Client addresses of a standby cluster. register uses both clusters; services and instances use the standby while
    /// the primary is unreachable; keys, leases, locks and elections use it once it is promoted. Other commands ignore it
    #[arg(
        long,
        global = true,
        env = "QUORATE_BACKUP_ENDPOINTS",
        value_name = "HOST:PORT",
        value_delimiter = ','
    )]
    backup_endpoints: Vec<String>,
    /// Credentials file for a standby cluster that has a CA of its own; see --credentials
    #[arg(
        long,
        global = true,
        env = "QUORATE_BACKUP_CREDENTIALS",
        value_name = "FILE", value_parser = path()
    )]
    backup_credentials: Option<PathBuf>,
}

impl Backup {
    /// The standby in the environment belongs to the cluster in the environment, not to one named by --endpoints.
    fn is_of_another_cluster(&self, endpoints: &[String]) -> bool {
        let variable = |name| std::env::var(name).ok();
        let usual = variable("QUORATE_ENDPOINTS").unwrap_or_else(|| "127.0.0.1:2379".to_owned());
        variable("QUORATE_BACKUP_ENDPOINTS") == Some(self.backup_endpoints.join(","))
            && usual != endpoints.join(",")
    }

    /// Whether the client's credentials would reach a standby too.
    pub(super) fn is_used(&self, endpoints: &[String]) -> bool {
        self.backup_endpoints
            .iter()
            .any(|one| !one.trim().is_empty())
            && !self.is_of_another_cluster(endpoints)
    }

    /// The same standby, or none, for a child process that has `endpoints` in its environment.
    pub(super) fn variables(&self, endpoints: &[String]) -> Vec<(&'static str, String)> {
        let standby = match self.is_of_another_cluster(endpoints) {
            true => String::new(),
            false => self.backup_endpoints.join(","),
        };
        let credentials = file_variable(&self.backup_credentials, "QUORATE_BACKUP_CREDENTIALS");
        let mut variables = vec![("QUORATE_BACKUP_ENDPOINTS", standby)];
        variables.extend(credentials);
        variables
    }

    pub(super) fn apply(&self, builder: Builder, endpoints: &[String]) -> Builder {
        if self.is_of_another_cluster(endpoints) {
            return builder;
        }
        let builder = builder.backup_endpoints(&self.backup_endpoints);
        match &self.backup_credentials {
            Some(file) => builder.backup_credentials(file),
            None => builder,
        }
    }
}

impl<A: Args> With<A> {
    /// For a command that administers the one cluster in --endpoints.
    pub(super) fn without_backup(mut self) -> Self {
        *self.connection.backup = Backup::default();
        self
    }
}

impl Context {
    /// The connection to the cluster that the SDK uses for keys and leases now.
    pub async fn connection_for_keys(&self) -> Connection {
        let mut connection = self.connection.clone();
        if let Some((endpoints, dialer)) = self.client.promoted_backup().await {
            connection.endpoints = endpoints;
            connection.dialer = Arc::new(OnceLock::from(Ok(dialer)));
        }
        connection
    }
}

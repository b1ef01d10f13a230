//! Prepares an edge node's next start: keeps the state file current, and finds out why that start would fail.

use std::sync::Arc;
use std::time::Duration;

use quorate_proto::v1::EdgeOutlook;
use quorate_server_config::SecureSettings;
use quorate_server_edge::node::Directory;
use quorate_server_node::tls::Tls;
use tokio::sync::watch;

use super::state_file::StateFile;

const INTERVAL: Duration = Duration::from_secs(2);

pub(super) struct NextStart {
    pub(super) secure: SecureSettings,
    pub(super) directory: Arc<Directory>,
    pub(super) state_file: Option<StateFile>,
    pub(super) tls: Arc<Tls>,
    /// For the upstream.
    pub(super) outlook: watch::Sender<EdgeOutlook>,
}

impl NextStart {
    /// Runs until it is dropped.
    pub(super) async fn run(self) {
        let (mut changes, this) = (self.directory.changes(), Arc::new(self));
        loop {
            let this = Arc::clone(&this);
            drop(tokio::task::spawn_blocking(move || this.prepare()).await);
            drop(tokio::time::timeout(INTERVAL, changes.changed()).await);
        }
    }

    fn prepare(&self) {
        let are_seeds_stale = self.directory.findings.lock().are_seeds_stale;
        let problems = [
            self.state_file.as_ref().and_then(|file| file.write(&self.directory.learned()).err()),
            are_seeds_stale.then(|| {
                "no address in its --join or join token leads to this cluster; give it current ones, and set --state-file".to_owned()
            }),
            self.secure.token().and_then(Result::err),
        ];
        let (old, mut new) = (self.outlook.borrow().clone(), self.tls.outlook());
        new.restart_problems.extend(problems.into_iter().flatten());
        for problem in &new.restart_problems {
            if !old.restart_problems.contains(problem) {
                tracing::warn!("this edge node may not survive a restart: {problem}");
            }
        }
        if new != old {
            self.outlook.send_replace(new);
        }
    }
}

//! The background tasks of a server.

use futures::future::BoxFuture;
use tokio::task::JoinSet;

/// Tasks that are aborted together, at the latest when this is dropped.
#[derive(Default)]
pub struct Tasks(JoinSet<()>);

impl Tasks {
    /// Starts a task on the current runtime.
    pub fn spawn(&mut self, task: impl Future<Output = ()> + Send + 'static) {
        self.spawn_boxed(Box::pin(task));
    }

    /// tokio's task code is large, and would be compiled again for each type of future.
    fn spawn_boxed(&mut self, task: BoxFuture<'static, ()>) {
        self.0.spawn(task);
    }

    /// Aborts all tasks, and waits until they have ended.
    pub async fn shutdown(&mut self) {
        self.0.shutdown().await;
    }
}

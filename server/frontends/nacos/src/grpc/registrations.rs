//! The instances of one connection.
//!
//! The latest client to register an address takes its id, so a reconnect or a restart leaves nothing behind. A client
//! that loses the id while it is still connected goes on as a [worker](quorate_types::worker) at that address.

use std::collections::HashMap;
use std::sync::Arc;

use quorate_server_service::ConnectionSession;
use quorate_types::{Error, ErrorCode, Instance, ServiceKey};
use tokio::sync::{mpsc, oneshot};

use crate::{Api, host};

/// The handle of the task that has the session. Dropping the last one detaches the session.
#[derive(Clone)]
pub(super) struct Registrations(mpsc::Sender<Command>);

enum Command {
    Replace(
        ServiceKey,
        Vec<Instance>,
        oneshot::Sender<Result<(), Error>>,
    ),
    Heartbeat,
}

struct Task {
    api: Arc<Api>,
    session: ConnectionSession,
    instances: HashMap<ServiceKey, Vec<Instance>>,
}

fn ended() -> Error {
    Error::new(
        ErrorCode::Unavailable,
        "the session has ended; connect again",
    )
}

impl Registrations {
    pub(super) fn new(api: Arc<Api>, session: ConnectionSession) -> Self {
        let (sender, commands) = mpsc::channel(1);
        tokio::spawn(
            Task {
                api,
                session,
                instances: HashMap::new(),
            }
            .run(commands),
        );
        Self(sender)
    }

    /// Makes these the connection's only instances of a service.
    pub(super) async fn replace(
        &self,
        service: ServiceKey,
        instances: Vec<Instance>,
    ) -> Result<(), Error> {
        let (sender, result) = oneshot::channel();
        self.0
            .send(Command::Replace(service, instances, sender))
            .await
            .map_err(|_| ended())?;
        result.await.map_err(|_| ended())?
    }

    pub(super) fn heartbeat(&self) -> Result<(), Error> {
        match self.0.try_send(Command::Heartbeat) {
            Err(mpsc::error::TrySendError::Closed(_)) => Err(ended()),
            // A registration that waits is a heartbeat itself.
            _ => Ok(()),
        }
    }
}

impl Task {
    async fn run(mut self, mut commands: mpsc::Receiver<Command>) -> Result<(), Error> {
        loop {
            tokio::select! {
                biased;
                command = commands.recv() => match command {
                    None => return Box::pin(self.close()).await,
                    Some(Command::Replace(service, mut instances, result)) => {
                        self.keep_ids(&service, &mut instances);
                        drop(result.send(Box::pin(self.replace(service, instances)).await));
                        continue;
                    }
                    Some(Command::Heartbeat) => self.session.heartbeat()?,
                },
                changed = self.session.changed() => changed?,
            }
            for (service, instances) in self.displaced() {
                // The next heartbeat tries again.
                drop(Box::pin(self.replace(service, instances)).await);
            }
        }
    }

    /// Handles the end of the connection. If this member stops, the instances stay for their client to register them elsewhere.
    async fn close(&mut self) -> Result<(), Error> {
        if !self.api.server.stopping().is_cancelled() {
            for service in std::mem::take(&mut self.instances).into_keys() {
                self.session.replace(&service, &[]).await?;
            }
        }
        Ok(())
    }

    /// A worker stays one, or it would displace the others with each change.
    fn keep_ids(&self, service: &ServiceKey, instances: &mut [Instance]) {
        let held = self.instances.get(service).into_iter().flatten();
        let ids = HashMap::<_, _>::from_iter(
            held.map(|one| (host::id(&one.address, &one.zone), &one.id)),
        );
        for one in instances {
            if let Some(id) = ids.get(&one.id) {
                one.id.clone_from(id);
            }
        }
    }

    async fn replace(
        &mut self,
        service: ServiceKey,
        instances: Vec<Instance>,
    ) -> Result<(), Error> {
        self.session.replace(&service, &instances).await?;
        if instances.is_empty() {
            self.instances.remove(&service);
        } else {
            self.instances.insert(service, instances);
        }
        Ok(())
    }

    /// The services in which another client has taken an id, with the instances to register instead.
    fn displaced(&mut self) -> Vec<(ServiceKey, Vec<Instance>)> {
        let (session, mut all) = (&self.session, Vec::new());
        for (service, held) in &mut self.instances {
            held.retain(|one| session.wants(service, &one.id));
            if held.iter().all(|one| !session.is_displaced(service, one)) {
                continue;
            }
            let mut instances = held.clone();
            for one in instances
                .iter_mut()
                .filter(|one| session.is_displaced(service, one))
            {
                one.id = format!("{}#{}", one.address, fastrand::u32(host::FIRST_WORKER..));
            }
            all.push((service.clone(), instances));
        }
        all
    }
}

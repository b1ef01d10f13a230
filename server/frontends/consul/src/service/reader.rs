//! Reads a service or a namespace, and waits for it to change. Nothing here needs a quorum.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use quorate_auth::ServiceRight::Discover;
use quorate_mapping::consul::SERVERS;
use quorate_server_base::service_error::{server_stopped, to_error};
use quorate_server_service::consul::Server;
use quorate_server_service::{Caller, Permitted, RegistryWatch};
use quorate_types::origin::LOCAL;
use quorate_types::{DEFAULT_NAMESPACE, Error, ErrorCode, ServiceKey};

use super::overview::Views;
use super::{ConsulService, Name, ServiceView};
use crate::status::States;

/// How often a waiting reader looks for the changes that are not pushed: those of a namespace, and of registrations
/// without a live instance.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) enum Subject {
    Service(ServiceKey),
    Namespace(String),
}

pub(crate) struct Reader<'a> {
    consul: &'a ConsulService,
    user: Permitted,
    subject: Subject,
    /// The last read, before the user's rights filtered it. `None` if it failed.
    seen: Option<Views>,
    watch: Option<RegistryWatch>,
    has_waited: bool,
    /// The servers that the last read included.
    servers: Option<Arc<[Server]>>,
}

impl ConsulService {
    pub(crate) fn reader(&self, caller: &Caller, subject: Subject) -> Result<Reader<'_>, Error> {
        let user = self.service.permit(caller)?;
        Ok(Reader {
            consul: self,
            user,
            subject,
            seen: None,
            watch: None,
            has_waited: false,
            servers: None,
        })
    }

    /// Returns when this member begins to shut down.
    pub(crate) async fn stopping(&self) {
        self.server.stopping().cancelled_owned().await;
    }
}

impl Reader<'_> {
    /// The services that the user may discover now.
    ///
    /// # Errors
    /// `Unavailable` while this member's view is incomplete.
    async fn read(&mut self) -> Result<Views, Error> {
        self.seen = None;
        match &self.subject {
            Subject::Service(key) => {
                let mut views = self.read_all(self.spellings(key, false).await).await;
                if views.as_ref().map_or_else(is_denial, |all| is_empty(all)) {
                    views = self.read_all(self.spellings(key, true).await).await;
                }
                Ok(Arc::clone(self.seen.insert(views?)))
            }
            Subject::Namespace(namespace) => {
                let is_filtered = self.user.admit_listing(namespace)?;
                let views = self.consul.overview(namespace, self.has_waited);
                let views = self.seen.insert(views.await?);
                if !is_filtered {
                    return Ok(Arc::clone(views));
                }
                let is_visible =
                    |view: &&Arc<ServiceView>| self.user.require(&view.key, Discover).is_ok();
                Ok(views.iter().filter(is_visible).cloned().collect())
            }
        }
    }

    /// The services that a name stands for, and that the user may discover; at least one. Other protocols' services
    /// in another letter case count only `with_listed`.
    async fn spellings(&self, key: &ServiceKey, with_listed: bool) -> BTreeSet<ServiceKey> {
        let mut all = BTreeSet::new();
        // Rights are case-sensitive, so with users, another spelling may be another team's service.
        if with_listed || self.user.name().is_none() {
            let name = Name::of_service(key);
            all = self
                .consul
                .directory()
                .spellings
                .get(&name)
                .cloned()
                .unwrap_or_default();
            if with_listed {
                all.extend(self.consul.listed_spellings(&name).await);
            }
            all.retain(|one| one != key && self.user.require(one, Discover).is_ok());
        }
        if all.is_empty() || self.user.require(key, Discover).is_ok() {
            all.insert(key.clone());
        }
        all
    }

    async fn read_all(&self, keys: BTreeSet<ServiceKey>) -> Result<Views, Error> {
        let mut views = Vec::new();
        for key in keys {
            let stamp = self.consul.stamp(&self.user, &key).await?;
            views.push(Arc::new(ServiceView::read(&self.user, &key, stamp).await?));
        }
        Ok(views.into())
    }

    /// Reads like [`read`](Self::read), limited to the instances of `origin` if it is given. Adds the servers' own
    /// service where the query covers it.
    pub(crate) async fn read_from(&mut self, origin: Option<&str>) -> Result<Views, Error> {
        let views = self.read_origin(origin).await?;
        let has_servers = match &self.subject {
            Subject::Service(key) => {
                key.namespace() == DEFAULT_NAMESPACE && key.name().eq_ignore_ascii_case(SERVERS)
            }
            Subject::Namespace(namespace) => namespace == DEFAULT_NAMESPACE,
        };
        self.servers = None;
        if !has_servers || origin.is_some_and(|origin| origin != LOCAL) {
            return Ok(views);
        }
        let key = ServiceKey::new(DEFAULT_NAMESPACE, SERVERS)?;
        if self.user.require(&key, Discover).is_err() {
            return Ok(views);
        }
        let all = self
            .consul
            .server_instances(self.servers.insert(self.consul.servers()))?;
        let servers = self
            .consul
            .view_of(&key, all.iter().map(|one| (&**one, States::default())));
        Ok(views.iter().cloned().chain([Arc::new(servers)]).collect())
    }

    async fn read_origin(&mut self, origin: Option<&str>) -> Result<Views, Error> {
        let views = self.read().await?;
        // Only a view with copies has failed over.
        let is_wanted = |view: &Arc<ServiceView>| {
            origin == Some(LOCAL) && view.entries.iter().all(|one| one.region().is_none())
        };
        if origin.is_none() || views.iter().all(is_wanted) {
            return Ok(views);
        }
        let mut selected = Vec::new();
        for view in views.iter() {
            selected.push(match is_wanted(view) {
                true => Arc::clone(view),
                false => {
                    let stamp = view.stamp.lock().clone();
                    ServiceView::of_origin(&self.user, &view.key, stamp, origin)
                        .await?
                        .into()
                }
            });
        }
        Ok(selected.into())
    }

    /// Returns when the next read may differ from the last.
    ///
    /// # Errors
    /// `Unavailable` when the server stops; `ResourceExhausted` if it has too many watches.
    pub(crate) async fn changed(&mut self) -> Result<(), Error> {
        self.has_waited = true;
        if let (Subject::Service(key), None) = (&self.subject, &self.watch) {
            // Further spellings are polled.
            let largest = self
                .seen
                .iter()
                .flat_map(|all| all.iter())
                .max_by_key(|view| view.entries.len());
            self.watch = Some(self.user.watch(largest.map_or(key, |view| &view.key))?);
        }
        let stopping = self.user.stopping();
        loop {
            let pushed = async {
                match &self.watch {
                    Some(watch) => watch.next().await,
                    None => std::future::pending().await,
                }
            };
            tokio::select! {
                () = stopping.cancelled() => return Err(to_error(&server_stopped())),
                pushed = pushed => drop(pushed?),
                () = tokio::time::sleep(POLL_INTERVAL) => {}
            }
            if !self.is_current().await {
                return Ok(());
            }
        }
    }

    async fn is_current(&self) -> bool {
        match (&self.subject, self.seen.as_ref()) {
            (_, None) => false,
            _ if self
                .servers
                .as_ref()
                .is_some_and(|seen| *seen != self.consul.servers()) =>
            {
                false
            }
            (Subject::Service(key), Some(seen)) => {
                for view in seen.iter() {
                    if !self
                        .consul
                        .stamp(&self.user, &view.key)
                        .await
                        .is_ok_and(|now| view.is_current(&now))
                    {
                        return false;
                    }
                }
                let keys = self.spellings(key, is_empty(seen)).await;
                keys.iter()
                    .all(|key| seen.iter().any(|view| view.key == *key))
            }
            (Subject::Namespace(namespace), Some(seen)) => {
                let now = self.consul.overview(namespace, true).await;
                now.is_ok_and(|now| Arc::ptr_eq(&now, seen))
            }
        }
    }
}

fn is_empty(views: &[Arc<ServiceView>]) -> bool {
    views.iter().all(|view| view.entries.is_empty())
}

fn is_denial(error: &Error) -> bool {
    error.code() == ErrorCode::PermissionDenied
}

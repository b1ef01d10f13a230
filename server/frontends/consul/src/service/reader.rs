//! Reads a service or a namespace, and waits for it to change. Nothing here needs a quorum.

use std::sync::Arc;
use std::time::Duration;

use quorate_auth::ServiceRight::Discover;
use quorate_server_base::service_error::{server_stopped, to_error};
use quorate_server_service::{Caller, Permitted, RegistryWatch};
use quorate_types::origin::LOCAL;
use quorate_types::{Error, ServiceKey};

use super::overview::Views;
use super::{ConsulService, ServiceView, State};

/// How often a waiting reader looks for the changes that are not pushed: those of a namespace, and of registrations
/// without a live instance.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

pub(crate) enum Subject {
    Service(ServiceKey),
    Namespace(String),
}

pub(crate) struct Reader<'a> {
    state: &'a State,
    user: Permitted,
    subject: Subject,
    /// The last read, before the user's rights filtered it. `None` if it failed.
    seen: Option<Views>,
    watch: Option<RegistryWatch>,
    has_waited: bool,
}

impl ConsulService {
    pub(crate) fn reader(&self, caller: &Caller, subject: Subject) -> Result<Reader<'_>, Error> {
        let user = self.service.permit(caller)?;
        Ok(Reader {
            state: &self.state,
            user,
            subject,
            seen: None,
            watch: None,
            has_waited: false,
        })
    }

    /// Returns when this member begins to shut down.
    pub(crate) async fn stopping(&self) {
        self.state.server.stopping().cancelled_owned().await;
    }
}

impl Reader<'_> {
    /// The services that the user may discover now.
    ///
    /// # Errors
    /// `Unavailable` while this member's view is incomplete.
    pub(crate) async fn read(&mut self) -> Result<Views, Error> {
        self.seen = None;
        match &self.subject {
            Subject::Service(key) => {
                let stamp = self.state.stamp(&self.user, key).await?;
                let view = Arc::new(ServiceView::read(&self.user, key, stamp).await?);
                Ok(Arc::clone(self.seen.insert(Arc::new([view]))))
            }
            Subject::Namespace(namespace) => {
                let is_filtered = self.user.admit_listing(namespace)?;
                let views = self.state.overview(namespace, self.has_waited);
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

    /// As [`read`](Self::read), with the instances of one origin if there is one.
    pub(crate) async fn read_from(&mut self, origin: Option<&str>) -> Result<Views, Error> {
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
                    let stamp = view.stamp.clone();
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
            self.watch = Some(self.user.watch(key)?);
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
            (Subject::Service(key), Some(seen)) => {
                let now = self.state.stamp(&self.user, key).await;
                now.is_ok_and(|now| seen.iter().all(|view| view.stamp == now))
            }
            (Subject::Namespace(namespace), Some(seen)) => {
                let now = self.state.overview(namespace, true).await;
                now.is_ok_and(|now| Arc::ptr_eq(&now, seen))
            }
        }
    }
}

//! The service that a URL's host names. URL parsers lower-case the host, so the HTTP adapters of
//! all languages look for the one service that has instances and matches it in any letter case.

use std::sync::Arc;
use std::time::Duration;

use arc_swap::ArcSwapOption;
use futures::StreamExt;
use futures::stream::FuturesUnordered;
use quorate_types::{Error, ErrorCode};
use tokio::time::{Instant, timeout};

use super::service::Service;
use super::{ServiceHandle, discover};
use crate::client::Client;
use crate::engine::view::CacheState;

/// The maximum number of spellings of one host that a search subscribes to, from each source.
const MAX_SPELLINGS: usize = 8;
/// While no spelling has instances, the pause between listings doubles from the first to the second.
const MIN_LIST_PAUSE: Duration = Duration::from_millis(250);
const MAX_LIST_PAUSE: Duration = Duration::from_secs(8);
/// A disk that hangs must not stop discovery.
const DISK_TIMEOUT: Duration = Duration::from_secs(1);

/// The services whose names differ from one host in letter case only.
#[derive(Default)]
pub(super) struct Spellings {
    /// Sorted, the host included. `None` until the first search ends.
    names: ArcSwapOption<Vec<Box<str>>>,
    /// When the last listing ended, and the pause after it. Locked during a listing.
    listed: tokio::sync::Mutex<Option<(Instant, Duration)>>,
}

impl ServiceHandle {
    /// For the HTTP adapters: the name of the service that this handle's name means as a URL host,
    /// from memory. On `None`, call [`find_host`](Self::find_host).
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`] if several services with instances match.
    #[doc(hidden)]
    pub fn match_host(&self) -> Result<Option<String>, Error> {
        Ok(self.matching()?.map(|found| found.key.name().to_owned()))
    }

    /// The handle of the service that [`match_host`](Self::match_host) names, for an adapter that goes on to call it.
    ///
    /// # Errors
    /// Those of `match_host`.
    #[doc(hidden)]
    pub fn into_matched(self) -> Result<Option<Self>, Error> {
        Ok((self.matching()?).map(|found| Self::new(found, self.client)))
    }

    fn matching(&self) -> Result<Option<Arc<Service>>, Error> {
        let service = &self.service;
        service.note_use(service.now());
        let names = service.spellings.names.load();
        let Some(names) = names.as_deref() else {
            return Ok(None);
        };
        let mut matches = (names.iter())
            .filter_map(|name| self.client.session.find(name))
            .filter(|found| !found.published().instances.is_empty());
        match (matches.next(), matches.next()) {
            (Some(one), Some(other)) => Err(Error::invalid(format!(
                "host {} is ambiguous: URLs ignore letter case, and the services {} and \
                     {} both have instances; rename one, or pick from it by name",
                service.key.name(),
                one.key.name(),
                other.key.name()
            ))),
            (found, _) => Ok(found),
        }
    }

    /// Finds the service like [`match_host`](Self::match_host), but searches the servers, the cache directory and the
    /// static instances for at most `limit`. Returns this handle's name if nothing matches.
    ///
    /// # Errors
    /// As `match_host` and [`Client::discover_within`].
    #[doc(hidden)]
    pub async fn find_host(&self, limit: Option<Duration>) -> Result<String, Error> {
        let search = Search {
            host: &self.service,
            client: Client {
                inner: Arc::clone(&self.client),
            },
        };
        let limit = limit.unwrap_or(Duration::MAX);
        let searched = timeout(limit, search.run()).await;
        drop(search);
        if let Some(name) = self.match_host()? {
            return Ok(name);
        }
        let key = &self.service.key;
        searched.map_err(|_| {
            let cause = self.client.timeout_cause();
            let message = format!("no data for service {key} after {limit:?}{cause}");
            Error::new(ErrorCode::Timeout, message)
        })??;
        Ok(key.name().to_owned())
    }
}

/// Subscribes to each spelling that it finds. Records them when dropped, so that a listing that
/// always outlasts the caller's timeout does not fail every request.
struct Search<'a> {
    host: &'a Service,
    client: Client,
}

impl Search<'_> {
    async fn run(&self) -> Result<(), Error> {
        let options = &self.client.inner.options;
        self.subscribe(options.static_instances.keys().map(String::as_str))?;
        if let Some(disk) = self.client.inner.session.shared.disk.clone()
            && self.host.spellings.names.load().is_none()
        {
            let key = self.host.key.clone();
            let reading = tokio::task::spawn_blocking(move || disk.spellings(&key));
            if let Ok(Ok(names)) = timeout(DISK_TIMEOUT, reading).await {
                self.subscribe(names.iter().map(String::as_str))?;
            }
        }
        if self.discover().await? {
            self.list().await?;
            self.discover().await?;
        }
        Ok(())
    }

    /// Waits for the views of all subscribed spellings. Returns whether a server provided them.
    async fn discover(&self) -> Result<bool, Error> {
        let limit = self.client.inner.options.request_timeout;
        let mut views = FuturesUnordered::new();
        for service in self.subscribed() {
            views.push(async move { discover(&service, limit).await });
        }
        while let Some(view) = views.next().await {
            let view = view?;
            if view.freshness.state != CacheState::Live && !view.instances.is_empty() {
                // The servers are down, so the other views would only time out.
                return Ok(false);
            }
        }
        Ok(self.host.state() == Ok(CacheState::Live))
    }

    async fn list(&self) -> Result<(), Error> {
        let mut listed = self.host.spellings.listed.lock().await;
        let pause = match *listed {
            Some((at, pause)) if at.elapsed() < pause => return Ok(()),
            Some((_, pause)) => MAX_LIST_PAUSE.min(pause * 2),
            None => MIN_LIST_PAUSE,
        };
        let services = self.client.list_services(None).await;
        *listed = Some((Instant::now(), pause));
        // The spellings that are already known remain usable without the listing.
        let services = services.unwrap_or_else(|error| {
            tracing::warn!(host = self.host.key.name(), %error, "cannot list services to match a URL host");
            Vec::new()
        });
        let populated = services
            .iter()
            .filter(|summary| summary.instances + summary.copies > 0);
        self.subscribe(populated.map(|summary| summary.service.name()))
    }

    fn subscribe<'n>(&self, names: impl Iterator<Item = &'n str>) -> Result<(), Error> {
        names
            .filter(|name| name.eq_ignore_ascii_case(self.host.key.name()))
            .take(MAX_SPELLINGS)
            .try_for_each(|name| self.client.follow(name).map(drop))
    }

    fn subscribed(&self) -> Vec<Arc<Service>> {
        let host = self.host.key.name();
        let services = self.client.inner.session.shared.services();
        let matches = services
            .values()
            .filter(|service| service.key.name().eq_ignore_ascii_case(host));
        matches.cloned().collect()
    }
}

impl Drop for Search<'_> {
    fn drop(&mut self) {
        let services = self.subscribed();
        let mut names: Vec<Box<str>> = services.iter().map(|s| s.key.name().into()).collect();
        names.sort();
        self.host.spellings.names.store(Some(Arc::new(names)));
    }
}

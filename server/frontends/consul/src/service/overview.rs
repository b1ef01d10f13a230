//! The views of all services of a namespace, shared by all requests. A refresh rereads only the services that changed.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use quorate_proto::{convert, v1};
use quorate_server_service::Trusted;
use quorate_types::{Error, ServiceKey};
use tokio::time::Instant;

use super::view::incomplete;
use super::{ConsulService, ServiceView};

/// Beyond this number of namespaces, an overview is made for one request and not kept.
const MAX_KEPT: usize = 1_024;
const KEPT_FOR: Duration = Duration::from_secs(60);
/// Blocked queries accept an overview of this age, or of five times the duration of its refresh.
const MIN_REFRESH_INTERVAL: Duration = Duration::from_millis(100);

/// Sorted by service. The same `Arc` for as long as nothing has changed.
pub(super) type Views = Arc<[Arc<ServiceView>]>;

#[derive(Default)]
pub(super) struct Overviews(Mutex<HashMap<String, Arc<tokio::sync::Mutex<Overview>>>>);

#[derive(Default)]
struct Overview {
    views: Views,
    /// The start and the duration of the last refresh.
    refreshed: Option<(Instant, Duration)>,
}

impl Overviews {
    fn of(&self, namespace: &str) -> Arc<tokio::sync::Mutex<Overview>> {
        let mut all = self.0.lock();
        if all.len() >= MAX_KEPT {
            return all.get(namespace).cloned().unwrap_or_default();
        }
        Arc::clone(all.entry(namespace.to_owned()).or_default())
    }

    pub(super) fn forget_unused(&self) {
        let is_recent = |(began, _): (Instant, _)| began.elapsed() < KEPT_FOR;
        let mut all = self.0.lock();
        all.retain(|_, one| {
            one.try_lock()
                .ok()
                .is_none_or(|one| one.refreshed.is_some_and(is_recent))
        });
    }
}

impl ConsulService {
    /// Includes every change before this call, unless a slightly older overview `may_do`.
    pub(super) async fn overview(&self, namespace: &str, may_do: bool) -> Result<Views, Error> {
        if let Some(keeper) = &self.keeper {
            return Ok(keeper.views(self, namespace).await);
        }
        let (asked, shared) = (Instant::now(), self.overviews.of(namespace));
        let mut overview = shared.lock().await;
        let is_fresh = overview.refreshed.is_some_and(|(began, took)| {
            began >= asked || (may_do && began.elapsed() < MIN_REFRESH_INTERVAL.max(5 * took))
        });
        if !is_fresh {
            let began = Instant::now();
            overview.views = self.refresh(namespace, &overview.views).await?;
            overview.refreshed = Some((began, began.elapsed()));
        }
        Ok(Arc::clone(&overview.views))
    }

    async fn refresh(&self, namespace: &str, old: &Views) -> Result<Views, Error> {
        let mut keys = live_services(&self.server, namespace).await?;
        {
            let directory = self.directory();
            let registered = directory.by_service.keys();
            keys.extend(
                registered
                    .filter(|key| key.namespace() == namespace)
                    .cloned(),
            );
        }
        let mut views = Vec::with_capacity(keys.len());
        for key in &keys {
            tokio::task::consume_budget().await;
            let stamp = self.stamp(&self.server, key).await?;
            views.push(match old.binary_search_by(|view| view.key.cmp(key)) {
                Ok(index) if old[index].is_current(&stamp) => Arc::clone(&old[index]),
                _ => Arc::new(ServiceView::read(&self.server, key, stamp).await?),
            });
        }
        let is_same = views
            .iter()
            .map(Arc::as_ptr)
            .eq(old.iter().map(Arc::as_ptr));
        Ok(if is_same {
            Arc::clone(old)
        } else {
            views.into()
        })
    }
}

pub(super) async fn live_services(
    server: &Trusted,
    namespace: &str,
) -> Result<BTreeSet<ServiceKey>, Error> {
    let mut request = v1::ListServicesRequest {
        namespace: namespace.to_owned(),
        ..Default::default()
    };
    let mut keys = BTreeSet::new();
    while server.is_listing_complete() {
        let page = server.list_services(&request).await?;
        request.after = page.services.last().and_then(|last| last.service.clone());
        for summary in page
            .services
            .iter()
            .filter(|one| one.instances + one.copies > 0)
        {
            keys.insert(convert::service_key(summary.service.as_ref())?);
        }
        if !page.more && server.is_listing_complete() {
            return Ok(keys);
        }
    }
    Err(incomplete())
}

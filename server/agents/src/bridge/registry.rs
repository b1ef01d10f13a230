//! The interface that both registries of a bridge implement.

use std::collections::BTreeSet;
use std::time::Duration;

use futures::future::{LocalBoxFuture, ok};
use futures::{FutureExt as _, StreamExt as _, TryStreamExt as _, stream};
use quorate_types::Instance;
use quorate_types::instance::DEFAULT_WEIGHT;

use super::plan::{Entry, Listing, Put, Target};

/// Maximum number of services and of instances in one registry, including the copies.
pub(super) const MAX_SERVICES: usize = 10_000;
pub(super) const MAX_INSTANCES: usize = 100_000;
/// Maximum concurrent requests for one registry and one kind of work.
const MAX_IN_FLIGHT: usize = 16;

pub(super) type Call<'a, T> = LocalBoxFuture<'a, Result<T, Trouble>>;

/// Why a request failed. The text names the registry, and has no secret.
#[derive(Debug, thiserror::Error)]
pub(super) enum Trouble {
    /// Other requests would fail too.
    #[error("{0}")]
    Unavailable(String),
    /// With the HTTP status, or 0.
    #[error("{1}")]
    Rejected(u16, String),
}

pub(super) trait Registry: Target {
    /// `expected` are services to read even if the list of services lacks them.
    fn read<'a>(&'a self, expected: &'a BTreeSet<String>) -> Call<'a, Listing>;

    fn put<'a>(&'a self, put: &'a Put) -> Call<'a, ()>;

    /// Succeeds if the copy is not there.
    fn remove<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()>;

    /// Like `remove`, for a copy that may get calls a little longer.
    fn retire<'a>(&'a self, copy: &'a Entry) -> Call<'a, ()> {
        self.remove(copy)
    }

    fn renew<'a>(&'a self, _copy: &'a Entry) -> Call<'a, ()> {
        ok(()).boxed_local()
    }

    /// The longest pause between two renewals.
    fn renewal_interval(&self) -> Duration {
        Duration::from_secs(25)
    }

    /// Removes what remains of the bridge after its copies.
    fn finish(&self) -> Call<'_, ()> {
        ok(()).boxed_local()
    }
}

/// Makes a call for each item, and returns the results in order. It stops if the registry is unavailable.
pub(super) async fn each<'a, I, T>(
    items: impl IntoIterator<Item = I>,
    call: impl FnMut(I) -> Call<'a, T>,
) -> Result<Vec<Result<T, Trouble>>, Trouble> {
    let results = stream::iter(items).map(call).buffered(MAX_IN_FLIGHT);
    let results = results.map(|result| match result {
        Err(trouble @ Trouble::Unavailable(_)) => Err(trouble),
        other => Ok(other),
    });
    results.try_collect().await
}

/// The instances of one service, and why they may not be all.
pub(super) type Part = (Vec<Instance>, Option<String>);

/// Reads services one by one. One that the registry rejects does not stop the others.
pub(super) async fn read_services<'a>(
    services: &'a BTreeSet<String>,
    read: impl Fn(&'a str) -> Call<'a, Part>,
) -> Result<Listing, Trouble> {
    check_size(services.len(), MAX_SERVICES, "services")?;
    let mut listing = Listing {
        services: services.clone(),
        ..Listing::default()
    };
    let parts =
        stream::iter(services).map(|service| read(service).map(move |part| (service, part)));
    let mut parts = parts.buffered(MAX_IN_FLIGHT);
    while let Some((service, part)) = parts.next().await {
        let (instances, gap) = match part {
            Err(Trouble::Rejected(_, why)) => (Vec::new(), Some(why)),
            other => other?,
        };
        (listing.partial).extend(gap.map(|why| (service.clone(), why)));
        (listing.entries).extend(instances.into_iter().map(|instance| Entry {
            service: service.clone(),
            instance,
        }));
        check_size(listing.entries.len(), MAX_INSTANCES, "instances")?;
    }
    Ok(listing)
}

pub(super) fn check_size(size: usize, limit: usize, what: &str) -> Result<(), Trouble> {
    if size <= limit {
        return Ok(());
    }
    let why = format!("a registry has more than {limit} {what}, the limit of a bridge");
    Err(Trouble::Unavailable(why))
}

/// The weight on a scale of whole numbers whose default is 1. A front end can choose a finer scale, but a copy
/// stands beside the old registry's own instances.
pub(super) fn whole_weight(instance: &Instance) -> u16 {
    (instance.weight.saturating_add(DEFAULT_WEIGHT / 2) / DEFAULT_WEIGHT).max(1)
}

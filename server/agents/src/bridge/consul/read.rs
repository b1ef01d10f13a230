//! Reads Consul's catalog. The leader says whether anything has changed, and any server lists the instances.

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use futures::FutureExt as _;
use http::Method;
use quorate_http::Response;
use quorate_mapping::consul::SERVERS;
use quorate_mapping::name::{escape, unescape};
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::Consul;
use super::entry::Health;
use crate::bridge::http::Request;
use crate::bridge::plan::Listing;
use crate::bridge::registry::{Part, Trouble, read_services};

const HIDES_SERVICES: &str =
    "Consul hides services; pass a token that may read all in --registry-credentials";
pub(in crate::bridge) const HIDES_INSTANCES: &str =
    "Consul hides instances; the token needs 'read' on the service and on all nodes";
const NO_INSTANCES: &str =
    "Consul lists the service without instances; the token may lack 'node:read'";
/// How long ago a server may have last heard from its leader.
const MAX_LAG: Duration = Duration::from_secs(1);
/// A [`Version`] does not cover a node's address, or the token's rights on nodes.
const MAX_AGE: Duration = Duration::from_secs(30);

/// The last full reading.
pub(super) struct Reading {
    version: Version,
    /// When that version was first seen.
    since: Instant,
    at: Instant,
    listing: Listing,
}

/// The index of the services, and the checks that do not pass. The checks' own index rises with each new output.
type Version = (String, BTreeSet<Check>);

#[derive(Deserialize, Eq, Ord, PartialEq, PartialOrd)]
#[serde(rename_all = "PascalCase")]
struct Check {
    node: String,
    #[serde(rename = "CheckID")]
    id: String,
    status: String,
}

fn header<'a>(response: &'a Response, name: &str) -> Option<&'a str> {
    response.headers.get(name)?.to_str().ok()
}

/// Consul leaves out what a token may not read. It says so since 1.11, and only to a request with a token.
fn is_filtered(response: &Response) -> bool {
    header(response, "x-consul-results-filtered-by-acls") == Some("true")
}

fn is_lagging(response: &Response) -> bool {
    let lag = header(response, "x-consul-lastcontact").and_then(|ms| ms.parse().ok());
    lag.map(Duration::from_millis) > Some(MAX_LAG)
        || header(response, "x-consul-knownleader") == Some("false")
}

impl Consul {
    pub(super) async fn listing(&self, expected: &BTreeSet<String>) -> Result<Listing, Trouble> {
        let last = self.last.take();
        let request = Request::new(Method::GET, &["v1", "catalog", "services"]);
        let response = self.http.exchange(&request).await?;
        let mut all: BTreeMap<String, IgnoredAny> = self.http.parse(&response.body)?;
        if all.remove(SERVERS).is_none() {
            return Err(Trouble::Rejected(0, HIDES_SERVICES.to_owned()));
        }
        let names = BTreeMap::from_iter(all.keys().map(|name| (escape(name).into_owned(), name)));
        let mut services = BTreeSet::from_iter(names.keys().cloned());
        let gap = is_filtered(&response).then(|| HIDES_SERVICES.to_owned());
        if gap.is_some() {
            // Only a service's own list shows whether it is hidden or gone.
            services.extend(expected.iter().cloned());
        }
        let (version, now) = (self.version(&response).await, Instant::now());
        let last = last.filter(|last| {
            Some(&last.version) == version.as_ref() && last.listing.services == services
        });
        let since = last.as_ref().map_or(now, |last| last.since);
        // A reading soon after a change may be from a server that lacked it.
        let (at, mut listing) =
            match last.filter(|last| last.at > since + MAX_LAG && now < last.at + MAX_AGE) {
                Some(last) => (last.at, last.listing),
                None => {
                    let reading = read_services(&services, |one| {
                        self.instances(one, names.get(one).copied()).boxed_local()
                    });
                    (now, reading.await?)
                }
            };
        listing.gap = gap;
        if let Some(version) = version.filter(|_| listing.partial.is_empty()) {
            let listing = listing.clone();
            self.last.replace(Some(Reading {
                version,
                since,
                at,
                listing,
            }));
        }
        Ok(listing)
    }

    /// `None` if Consul does not show all of it.
    async fn version(&self, services: &Response) -> Option<Version> {
        let (index, mut checks) = (header(services, "x-consul-index")?, BTreeSet::new());
        for state in ["warning", "critical"] {
            let request = Request::new(Method::GET, &["v1", "health", "state", state]);
            let response = self
                .http
                .exchange(&request)
                .await
                .ok()
                .filter(|one| !is_filtered(one))?;
            checks.extend(self.http.parse::<Vec<Check>>(&response.body).ok()?);
        }
        Some((index.to_owned(), checks))
    }

    /// `listed` is the service's name in Consul's list of services.
    async fn instances(&self, service: &str, listed: Option<&String>) -> Result<Part, Trouble> {
        let name = listed.map_or_else(|| unescape(service), Into::into);
        let request = Request::new(Method::GET, &["v1", "health", "service", &name]);
        let mut response = self
            .http
            .exchange(&request.clone().query(&[("stale", "")]))
            .await?;
        if is_lagging(&response) {
            response = self.http.exchange(&request).await?;
        }
        let mut entries: Vec<Health> = self.http.parse(&response.body)?;
        // Consul ignores the case of the name, and lists each spelling as a service.
        entries.retain(|one| one.service() == name);
        let gap = match listed.is_some() && entries.is_empty() {
            true => Some(NO_INSTANCES),
            false => is_filtered(&response).then_some(HIDES_INSTANCES),
        };
        Ok((
            entries.into_iter().map(Health::instance).collect(),
            gap.map(str::to_owned),
        ))
    }
}

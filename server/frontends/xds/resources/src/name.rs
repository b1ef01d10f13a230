//! Resource names. Each names its service, so a request needs no lookup.
//!
//! A listener or a route configuration is named `NAMESPACE/NAME` or `NAME`. A cluster and its endpoints are named
//! `NAMESPACE/NAME`, with `|subset|SUBSET` or `|lane|LANE` after it for a part of the instances. A subset that
//! several routes share is also named `|subset|SUBSET|route|ROUTE`.
//!
//! A listener may have `~` for each `/`. gRPC sends its listener's name as the `:authority` of each call, where strict
//! servers accept neither `/` nor `%2F`. No service's name contains a `~`.

use std::fmt;

use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, percent_decode_str, utf8_percent_encode};
use quorate_policy::{parse_service, qualified_name};
use quorate_types::{DEFAULT_NAMESPACE, Error, ErrorCode, ServiceKey};

/// A lane is any text, and a cluster's name appears in Envoy's metrics.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC.remove(b'.').remove(b'_').remove(b'-');

/// The service that a resource of any type belongs to.
///
/// # Errors
/// [`ErrorCode::InvalidArgument`] if the name has none of the forms above.
pub fn service_of(name: &str) -> Result<ServiceKey, Error> {
    ClusterName::parse(&with_slashes(name)).map(|name| name.service)
}

/// The name of a listener's route configuration.
pub(crate) fn with_slashes(listener: &str) -> String {
    listener.replace('~', "/")
}

/// The instances of a service that form one cluster.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Group {
    /// All instances that are in no lane.
    Base,
    /// The instances of a subset that are in no lane.
    Subset(String),
    /// The same, for the calls of one route.
    RouteSubset {
        /// The route's name.
        route: String,
        /// The subset's name.
        subset: String,
    },
    /// The instances of a lane.
    Lane(String),
}

/// The name of a cluster and of its endpoints.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClusterName {
    /// The called service.
    pub service: ServiceKey,
    /// The part of its instances.
    pub group: Group,
}

impl ClusterName {
    /// Reads the name that `Display` writes.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`] if the name has another form.
    pub fn parse(name: &str) -> Result<Self, Error> {
        let mut parts = name.split('|');
        let service = parse_service(parts.next().unwrap_or_default(), DEFAULT_NAMESPACE)?;
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        let group = match parts.take(5).collect::<Vec<_>>()[..] {
            [] => Group::Base,
            ["subset", subset] => Group::Subset(subset.to_owned()),
            ["subset", subset, "route", route] => Group::RouteSubset {
                route: route.to_owned(),
                subset: subset.to_owned(),
            },
            ["lane", lane] => Group::Lane(decoded(lane)),
            _ => {
                let message = format!("expected |subset|NAME or |lane|NAME after {service}");
                return Err(Error::new(ErrorCode::InvalidArgument, message));
            }
        };
        Ok(Self { service, group })
    }
}

impl fmt::Display for ClusterName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&qualified_name(&self.service))?;
        match &self.group {
            Group::Base => Ok(()),
            Group::Subset(subset) => write!(f, "|subset|{subset}"),
            Group::RouteSubset { route, subset } => write!(f, "|subset|{subset}|route|{route}"),
            Group::Lane(lane) => write!(f, "|lane|{}", utf8_percent_encode(lane, ESCAPED)),
        }
    }
}

//! The counts of this process's xDS server, for `/metrics`.

use std::sync::LazyLock;

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::gauge::Gauge;
use quorate_xds::Kind;
use quorate_xds::stream::Protocol;

pub(crate) static METRICS: LazyLock<Metrics> = LazyLock::new(Metrics::default);

/// An array is indexed by [`Protocol`] or by [`Kind`].
#[derive(Default)]
pub(crate) struct Metrics {
    pub(crate) streams: [Gauge; 2],
    pub(crate) refused_streams: Counter,
    pub(crate) responses: [Counter; Kind::ALL.len()],
    pub(crate) rejections: [Counter; Kind::ALL.len()],
    pub(crate) translations: Counter,
    pub(crate) load_reports: Counter,
}

pub(crate) fn protocol_name(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::StateOfTheWorld => "sotw",
        Protocol::Delta => "delta",
    }
}

pub(crate) fn type_name(kind: Kind) -> &'static str {
    match kind {
        Kind::Secret => "secret",
        Kind::Cluster => "cluster",
        Kind::Endpoints => "endpoints",
        Kind::Listener => "listener",
        Kind::Routes => "routes",
    }
}

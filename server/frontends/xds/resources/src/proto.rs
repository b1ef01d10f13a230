//! The xDS messages, generated from `proto/`.
//!
//! Those files declare only the fields that Quorate sends or reads, under Envoy's names and numbers.
//! `tests/interop/test_xds_protos.py` compares them with Envoy's own descriptors.

use prost::Name;

#[allow(missing_docs, unreachable_pub, clippy::all)]
mod packages {
    include!(concat!(env!("OUT_DIR"), "/packages.rs"));
}

pub use envoy::config::{
    cluster::v3 as cluster, core::v3 as core, endpoint::v3 as endpoint, listener::v3 as listener,
    route::v3 as route,
};
pub use envoy::extensions::filters::network::http_connection_manager::v3 as hcm;
pub use envoy::service::{discovery::v3 as discovery, load_stats::v3 as load_stats};
pub use envoy::r#type::matcher::v3 as matcher;
pub use google::protobuf::{Any, Duration, Struct, Value, value};
pub use packages::*;

/// The message with its type URL.
#[must_use]
pub fn pack<M: Name>(message: &M) -> Any {
    Any {
        type_url: M::type_url(),
        value: message.encode_to_vec().into(),
    }
}

/// The protobuf form of a duration.
#[must_use]
pub fn duration(time: std::time::Duration) -> Duration {
    Duration {
        seconds: time.as_secs() as i64,
        nanos: time.subsec_nanos() as i32,
    }
}

/// The source of a resource that comes on the same ADS stream.
#[must_use]
pub fn ads() -> core::ConfigSource {
    let source = core::config_source::ConfigSourceSpecifier::Ads(core::AggregatedConfigSource {});
    core::ConfigSource {
        config_source_specifier: Some(source),
        resource_api_version: core::ApiVersion::V3.into(),
    }
}

//! CDS: a cluster's balancing algorithm, outlier ejection, retry budget and protocol.

use std::collections::BTreeMap;
use std::time::Duration;

use prost::Name;
use quorate_balance::{Algorithm, BalancerConfig, RetryBudgetConfig};
use quorate_types::{Instance, InstanceStatus};

use super::Context;
use crate::name::Group;
use crate::proto::cluster::circuit_breakers::{Thresholds, thresholds::RetryBudget};
use crate::proto::cluster::cluster::{
    ClusterDiscoveryType, CommonLbConfig, DiscoveryType, DnsLookupFamily, EdsClusterConfig,
    LbConfig, LbPolicy, LeastRequestLbConfig, RoundRobinLbConfig, SlowStartConfig,
};
use crate::proto::cluster::{CircuitBreakers, Cluster, OutlierDetection};
use crate::proto::core::config_source::ConfigSourceSpecifier;
use crate::proto::core::{
    ConfigSource, Http1ProtocolOptions, Http2ProtocolOptions, RuntimeDouble, SelfConfigSource,
};
use crate::proto::endpoint::ClusterLoadAssignment;
use crate::proto::envoy::extensions::upstreams::http::v3::HttpProtocolOptions;
use crate::proto::envoy::extensions::upstreams::http::v3::http_protocol_options::{
    ExplicitHttpConfig, UpstreamProtocolOptions, explicit_http_config::ProtocolConfig,
};
use crate::proto::envoy::r#type::v3::Percent;
use crate::proto::hcm::HttpFilter;
use crate::proto::{Any, ads, duration, pack};
use crate::proxy::mtls_match;
use crate::sidecar::PROTOCOL_METADATA;
use crate::{Dialect, responses};

/// Both clients otherwise fail the calls beyond 1,024 in flight, a limit that no policy asked for. grpc-java reads the
/// value as a signed number.
const UNLIMITED: u32 = i32::MAX as u32;
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

pub(super) fn cluster(context: &Context<'_>, group: &Group, is_http2: bool) -> Cluster {
    let (config, dialect) = (&context.balancer, context.profile.dialect);
    let mut cluster = Cluster {
        name: context.cluster_name(group),
        cluster_discovery_type: Some(ClusterDiscoveryType::Type(DiscoveryType::Eds.into())),
        eds_cluster_config: Some(EdsClusterConfig {
            eds_config: Some(ads()),
        }),
        circuit_breakers: Some(circuit_breakers(Some(&config.retry_budget))),
        outlier_detection: Some(outlier_detection(config)),
        lrs_server: Some(ConfigSource {
            config_source_specifier: Some(ConfigSourceSpecifier::Self_(SelfConfigSource {})),
            ..ConfigSource::default()
        }),
        lrs_report_endpoint_metrics: vec![format!("{}*", responses::METRICS)],
        ..Cluster::default()
    };
    let (lb_policy, lb_config) = algorithm(config, dialect);
    cluster.lb_policy = lb_policy.into();
    if dialect == Dialect::Envoy {
        cluster.lb_config = lb_config;
        cluster.connect_timeout = Some(duration(CONNECT_TIMEOUT));
        cluster.common_lb_config = Some(CommonLbConfig {
            healthy_panic_threshold: Some(percent(config.panic_threshold)),
        });
        if context.profile.mtls {
            cluster.transport_socket_matches = vec![mtls_match(context.service)];
        }
        cluster.typed_extension_protocol_options = http_options(is_http2, responses::filters());
    }
    cluster
}

/// EDS carries only IP addresses, so Envoy gets the endpoints with the cluster and resolves their names itself.
pub(super) fn resolve_by_dns(cluster: &mut Cluster, endpoints: ClusterLoadAssignment) {
    let strict_dns = ClusterDiscoveryType::Type(DiscoveryType::StrictDns.into());
    cluster.cluster_discovery_type = Some(strict_dns);
    cluster.dns_lookup_family = DnsLookupFamily::V4Preferred.into();
    cluster.eds_cluster_config = None;
    cluster.load_assignment = Some(endpoints);
}

/// Whether all instances that get calls declare that they speak HTTP/2. While none gets calls, all of them count, so
/// that an outage does not replace the clusters.
pub(super) fn is_http2(instances: &[&Instance], omitted: &mut Vec<String>) -> bool {
    let declares = |instance: &&Instance| {
        let is = |name| {
            let protocol = instance.metadata.get(PROTOCOL_METADATA);
            protocol.is_some_and(|protocol| protocol.eq_ignore_ascii_case(name))
        };
        is("grpc") || is("http2")
    };
    let gets_calls = |one: &Instance| one.status == InstanceStatus::Up && one.weight > 0;
    let is_outage = !instances.iter().copied().any(gets_calls);
    let counted = (instances.iter().copied()).filter(|one| is_outage || gets_calls(one));
    let (declaring, others): (Vec<_>, Vec<_>) = counted.partition(declares);
    let first = others.iter().map(|one| &one.address).min();
    if let Some(first) = first.filter(|_| !declaring.is_empty()) {
        omitted.push(format!(
            "protocol: all instances get HTTP/1.1, because some lack the metadata protocol=grpc or protocol=http2, such as {first:?}"
        ));
    }
    others.is_empty() && !declaring.is_empty()
}

/// The `typed_extension_protocol_options` of a cluster.
pub(crate) fn http_options(is_http2: bool, http_filters: Vec<HttpFilter>) -> BTreeMap<String, Any> {
    let explicit = ExplicitHttpConfig {
        protocol_config: Some(match is_http2 {
            true => ProtocolConfig::Http2ProtocolOptions(Http2ProtocolOptions::default()),
            false => ProtocolConfig::HttpProtocolOptions(Http1ProtocolOptions::default()),
        }),
    };
    let options = HttpProtocolOptions {
        upstream_protocol_options: Some(UpstreamProtocolOptions::ExplicitHttpConfig(explicit)),
        http_filters,
    };
    [(HttpProtocolOptions::full_name(), pack(&options))].into()
}

/// Lifts the default limits on connections and requests.
pub(crate) fn circuit_breakers(budget: Option<&RetryBudgetConfig>) -> CircuitBreakers {
    CircuitBreakers {
        thresholds: vec![Thresholds {
            max_connections: Some(UNLIMITED),
            max_pending_requests: Some(UNLIMITED),
            max_requests: Some(UNLIMITED),
            retry_budget: budget.map(|budget| RetryBudget {
                budget_percent: Some(percent(budget.ratio)),
                min_retry_concurrency: Some(budget.per_second),
            }),
        }],
    }
}

/// Envoy's `RANDOM` ignores weights, and gRPC's C core rejects a cluster with `LEAST_REQUEST`.
fn algorithm(config: &BalancerConfig, dialect: Dialect) -> (LbPolicy, Option<LbConfig>) {
    let ramp = &config.slow_start;
    let slow_start_config = (!ramp.window.is_zero()).then(|| SlowStartConfig {
        slow_start_window: Some(duration(ramp.window)),
        aggression: Some(RuntimeDouble {
            default_value: ramp.aggression,
            runtime_key: "quorate.slow_start.aggression".to_owned(),
        }),
        min_weight_percent: Some(percent(ramp.least)),
    });
    match (config.algorithm, dialect) {
        (Algorithm::Maglev, Dialect::Envoy) => (LbPolicy::Maglev, None),
        (Algorithm::Maglev, Dialect::Grpc) => (LbPolicy::RingHash, None),
        (Algorithm::P2c, Dialect::Envoy) => {
            let config = LbConfig::LeastRequestLbConfig(LeastRequestLbConfig { slow_start_config });
            (LbPolicy::LeastRequest, Some(config))
        }
        _ => {
            let config = LbConfig::RoundRobinLbConfig(RoundRobinLbConfig { slow_start_config });
            (LbPolicy::RoundRobin, Some(config))
        }
    }
}

/// Neither client has a breaker for each instance. In Envoy, consecutive failures eject the instance instead.
fn outlier_detection(config: &BalancerConfig) -> OutlierDetection {
    let outlier = &config.outlier;
    let whole_percent = |fraction: f64| Some((fraction.min(1.0) * 100.0).round() as u32);
    let enforced = |is_on: bool| Some(if is_on { 100 } else { 0 });
    let min_hosts = u32::try_from(outlier.min_hosts).ok();
    OutlierDetection {
        consecutive_5xx: Some(config.breaker.consecutive_failures),
        interval: Some(duration(outlier.interval)),
        base_ejection_time: Some(duration(outlier.ejection)),
        max_ejection_time: Some(duration(outlier.max_ejection.max(outlier.ejection))),
        max_ejection_time_jitter: Some(duration(outlier.ejection.mul_f64(outlier.jitter))),
        max_ejection_percent: whole_percent(outlier.max_ejected),
        always_eject_one_host: Some(true),
        enforcing_success_rate: enforced(outlier.enabled),
        success_rate_minimum_hosts: min_hosts,
        success_rate_request_volume: Some(outlier.min_requests),
        success_rate_stdev_factor: Some((outlier.deviations * 1000.0).round() as u32),
        enforcing_failure_percentage: enforced(outlier.enabled && outlier.failure_rate <= 1.0),
        failure_percentage_threshold: whole_percent(outlier.failure_rate),
        failure_percentage_minimum_hosts: min_hosts,
        failure_percentage_request_volume: Some(outlier.min_requests),
    }
}

fn percent(fraction: f64) -> Percent {
    Percent {
        value: fraction * 100.0,
    }
}

//! Envoy's bootstrap file: the node, and its connection to the servers. Everything else arrives over ADS.

use std::net::IpAddr;

use quorate_policy::qualified_name;
use quorate_types::ServiceKey;
use serde_json::{Value, json};

use super::Role;
use crate::Kind;

/// The name of Envoy's cluster of Quorate servers. No service can have it, since Envoy also reports this cluster's
/// load.
const CLUSTER: &str = "@quorate";
/// Maximum number of client connections, on all listeners together.
const MAX_CONNECTIONS: u32 = 50_000;
const TYPES: &str = "type.googleapis.com/envoy.extensions";

/// The content of a bootstrap file.
#[derive(Clone)]
pub struct Bootstrap {
    /// The node's ID.
    pub id: String,
    /// The service in whose name it calls others.
    pub caller: ServiceKey,
    /// The zone that the proxy runs in, or empty.
    pub zone: String,
    /// The proxy's role: gateway or sidecar.
    pub role: Role,
    /// The host and client port of each server. An IPv6 address has no brackets.
    pub servers: Vec<(String, u16)>,
    /// TLS toward the servers.
    pub tls: Option<ServerTls>,
    /// The `authorization` header for the servers.
    pub authorization: Option<String>,
    /// Whether to use incremental xDS.
    pub delta: bool,
    /// The host and port of Envoy's admin interface.
    pub admin: Option<(String, u16)>,
}

/// TLS toward the servers. Envoy reloads only files that a secret names, and secrets from the servers cannot be used to
/// reach them. So these secrets are in files of their own.
#[derive(Clone, Debug)]
pub struct ServerTls {
    /// The file with the content of [`ca_secret`].
    pub ca_secret: String,
    /// The file with the content of [`certificate_secret`].
    pub certificate_secret: Option<String>,
    /// The name that the servers' certificates must have, instead of one of their hosts.
    pub server_name: Option<String>,
}

/// The content of [`ServerTls::ca_secret`].
#[must_use]
pub fn ca_secret(ca_file: &str) -> Value {
    json!({"resources": [{
        "@type": Kind::Secret.type_url(),
        "name": "ca",
        "validation_context": {"trusted_ca": {"filename": ca_file}},
    }]})
}

/// The content of [`ServerTls::certificate_secret`].
#[must_use]
pub fn certificate_secret(certificate_file: &str, key_file: &str) -> Value {
    json!({"resources": [{
        "@type": Kind::Secret.type_url(),
        "name": "certificate",
        "tls_certificate": {
            "certificate_chain": {"filename": certificate_file},
            "private_key": {"filename": key_file},
        },
    }]})
}

impl Bootstrap {
    /// The file's JSON.
    #[must_use]
    pub fn to_json(&self) -> Value {
        let mut grpc = json!({"envoy_grpc": {"cluster_name": CLUSTER, "authority": "quorate", "retry_policy": {
            "retry_back_off": {"base_interval": "0.25s", "max_interval": "5s"},
        }}});
        if let Some(authorization) = &self.authorization {
            let header = json!({"key": "authorization", "value": authorization});
            grpc["initial_metadata"] = json!([header]);
        }
        let source = |api_type: &str| {
            json!({
                "api_type": api_type,
                "transport_api_version": "V3",
                "grpc_services": [grpc],
                "set_node_on_first_message_only": true,
            })
        };
        // Without a timeout, Envoy is not ready until it has its configuration.
        let ads = json!({"ads": {}, "resource_api_version": "V3", "initial_fetch_timeout": "0s"});
        let mut bootstrap = json!({
            "node": {
                "id": self.id,
                "cluster": qualified_name(&self.caller),
                "locality": {"zone": self.zone},
                "metadata": self.role.metadata(&self.caller),
            },
            "dynamic_resources": {
                "ads_config": source(if self.delta { "DELTA_GRPC" } else { "GRPC" }),
                "cds_config": ads,
                "lds_config": ads,
            },
            "cluster_manager": {"load_stats_config": source("GRPC")},
            "overload_manager": {"resource_monitors": [{
                "name": "envoy.resource_monitors.global_downstream_max_connections",
                "typed_config": {
                    "@type": format!("{TYPES}.resource_monitors.downstream_connections.v3.DownstreamConnectionsConfig"),
                    "max_active_downstream_connections": MAX_CONNECTIONS,
                },
            }]},
            "static_resources": {"clusters": [self.cluster()]},
        });
        if let Some(admin) = &self.admin {
            bootstrap["admin"] = json!({"address": address(admin)});
        }
        bootstrap
    }

    fn cluster(&self) -> Value {
        let endpoint = |server| json!({"endpoint": {"address": address(server)}});
        let endpoints: Vec<Value> = self.servers.iter().map(endpoint).collect();
        let has_names = self.servers.iter().any(|(host, _)| !is_ip(host));
        let mut cluster = json!({
            "name": CLUSTER,
            "type": if has_names { "STRICT_DNS" } else { "STATIC" },
            "dns_lookup_family": "V4_PREFERRED",
            "connect_timeout": "2s",
            "load_assignment": {"cluster_name": CLUSTER, "endpoints": [{"lb_endpoints": endpoints}]},
            "typed_extension_protocol_options": {"envoy.extensions.upstreams.http.v3.HttpProtocolOptions": {
                "@type": format!("{TYPES}.upstreams.http.v3.HttpProtocolOptions"),
                // A new stream must not reuse a connection with a certificate that has since been replaced.
                "common_http_protocol_options": {"max_requests_per_connection": 1},
                // A server that has stopped responding must not hold the stream.
                "explicit_http_config": {"http2_protocol_options": {
                    "connection_keepalive": {"interval": "10s", "timeout": "5s"},
                }},
            }},
        });
        if let Some(tls) = &self.tls {
            let context = self.tls_context(tls);
            cluster["transport_socket"] =
                json!({"name": "envoy.transport_sockets.tls", "typed_config": context});
        }
        cluster
    }

    fn tls_context(&self, tls: &ServerTls) -> Value {
        let hosts: Vec<&String> = match &tls.server_name {
            Some(name) => vec![name],
            None => self.servers.iter().map(|(host, _)| host).collect(),
        };
        // Every service has a certificate of the same CA, so the name must be checked.
        let san = |host: &&String| {
            let kind = if is_ip(host) { "IP_ADDRESS" } else { "DNS" };
            json!({"san_type": kind, "matcher": {"exact": host}})
        };
        let secret = |name: &str, path: &String| {
            let source =
                json!({"path_config_source": {"path": path}, "resource_api_version": "V3"});
            json!({"name": name, "sds_config": source})
        };
        let certificates = tls.certificate_secret.iter();
        let certificates: Vec<_> = certificates
            .map(|path| secret("certificate", path))
            .collect();
        let names: Vec<Value> = hosts.iter().map(san).collect();
        let mut context = json!({
            "@type": format!("{TYPES}.transport_sockets.tls.v3.UpstreamTlsContext"),
            "common_tls_context": {
                "tls_params": {"tls_maximum_protocol_version": "TLSv1_3"},
                "alpn_protocols": ["h2"],
                "tls_certificate_sds_secret_configs": certificates,
                "combined_validation_context": {
                    "default_validation_context": {"match_typed_subject_alt_names": names},
                    "validation_context_sds_secret_config": secret("ca", &tls.ca_secret),
                },
            },
        });
        if let [host] = hosts[..]
            && !is_ip(host)
        {
            context["sni"] = json!(host);
        }
        context
    }
}

fn is_ip(host: &str) -> bool {
    host.parse::<IpAddr>().is_ok()
}

fn address((host, port): &(String, u16)) -> Value {
    json!({"socket_address": {"address": host, "port_value": port}})
}

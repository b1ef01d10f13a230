//! The table of etcd's flags that take effect. `inert.rs` has the others.

use super::flag::Flag;
use super::flag::Kind::{Duration, List, OneOf, Signed, Switch, Text, Unsigned, Urls};
use super::flag::Meaning::{Does, Sets};
use super::{gates, read};
use crate::auth;

/// Sets a setting of `quorate serve` to the result of a function of the value. `None` selects the default.
macro_rules! sets {
    ($setting:ident, $read:path) => {
        Sets(stringify!($setting), |to, text| {
            to.$setting = $read(text)?;
            Ok(())
        })
    };
    (tls.$setting:ident, $read:path) => {
        Sets(stringify!($setting), |to, text| {
            to.tls.$setting = $read(text)?;
            Ok(())
        })
    };
}

/// The same for a field of `EtcdOptions`.
macro_rules! does {
    ($($field:ident).+, $read:path, $effect:literal) => {
        Does($effect, |to, text| {
            if let Some(value) = $read(text)? {
                to.etcd.$($field).+ = value;
            }
            Ok(())
        })
    };
}

const LEVELS: &[&str] = &[
    "", "debug", "info", "warn", "warning", "error", "dpanic", "panic", "fatal", "DEBUG", "INFO",
    "WARN", "ERROR", "DPANIC", "PANIC", "FATAL",
];
const TLS_VERSIONS: &[&str] = &["", "TLS1.2", "TLS1.3"];

/// Values are applied in this order.
#[rustfmt::skip]
pub(super) const EFFECTIVE: &[Flag] = &[
    Flag::new("config-file", Text, "", Does("reads this YAML file instead of all other flags and variables", |_, _| Ok(()))),
    Flag::new("name", Text, "default", Sets("name", |to, text| { to.name = Some(text.to_owned()); Ok(()) })),
    Flag::new("data-dir", Text, "${name}.etcd", sets!(data_dir, read::path)),
    Flag::new("wal-dir", Text, "", Does("keeps a new member's write-ahead log in a subdirectory of this one", |to, text| { to.etcd.wal_dir = read::path(text)?; Ok(()) })),
    Flag::new("force-new-cluster", Switch, "false", Sets("force_new_cluster", |to, text| { to.force_new_cluster = text == "true"; Ok(()) })),
    // Addresses.
    Flag::new("listen-client-urls", Urls, "http://localhost:2379", sets!(listen_client, read::listen_urls)),
    Flag::new("listen-client-http-urls", Urls, "", does!(listen_http, read::listen_urls, "serves HTTP on these addresses, and only gRPC on those of --listen-client-urls")),
    Flag::new("listen-peer-urls", Urls, "http://localhost:2380", sets!(listen_peer, read::listen_urls)),
    Flag::new("listen-metrics-urls", Urls, "", sets!(listen_metrics_urls, read::listen_urls)),
    Flag::new("advertise-client-urls", Urls, "http://localhost:2379", sets!(advertise_client, read::list)),
    Flag::new("initial-advertise-peer-urls", Urls, "http://localhost:2380", sets!(advertise_peer, read::peer_urls)),
    Flag::new("socket-reuse-port", Switch, "false", does!(reuse_port, read::switch, "sets SO_REUSEPORT on the listening sockets")),
    Flag::new("grpc-keepalive-interval", Duration, "2h", does!(keepalive.interval, read::duration, "pings a client's HTTP/2 connection after this idle time, at least 1s; 0 disables pings")),
    Flag::new("grpc-keepalive-timeout", Duration, "20s", does!(keepalive.timeout, read::duration, "closes the connection if a ping gets no response in this time; 0 disables pings")),
    Flag::new("enable-grpc-gateway", Switch, "true", sets!(enable_grpc_gateway, read::switch)),
    Flag::new("enable-v2", Switch, "false", sets!(enable_v2, read::switch)),
    Flag::new("cors", Text, "", sets!(cors, read::list)),
    Flag::new("host-whitelist", Text, "*", sets!(host_whitelist, read::hosts)),
    // Bootstrap and membership.
    Flag::new("initial-cluster", Text, "", Sets("initial_cluster", read::initial_cluster)),
    Flag::new("initial-cluster-state", OneOf(&["new", "existing", ""]), "new", sets!(initial_cluster_state, read::choice)),
    Flag::new("initial-cluster-token", Text, "etcd-cluster", Sets("initial_cluster_token", |to, text| { to.initial_cluster_token = Some(text.to_owned()); Ok(()) })),
    Flag::new("discovery", Text, "", sets!(discovery, read::text)),
    Flag::new("discovery-srv", Text, "", sets!(discovery_srv, read::text)),
    Flag::new("discovery-srv-name", Text, "", sets!(discovery_srv_name, read::text)),
    Flag::new("discovery-endpoints", List, "", sets!(discovery_endpoints, read::list)),
    Flag::new("discovery-token", Text, "", sets!(discovery_token, read::text)),
    Flag::new("discovery-fallback", OneOf(&["exit", "proxy", ""]), "exit", sets!(discovery_fallback, read::choice)),
    Flag::new("discovery-insecure-transport", Switch, "true", sets!(tls.discovery_insecure_transport, read::switch)),
    Flag::new("discovery-insecure-skip-tls-verify", Switch, "false", sets!(tls.discovery_insecure_skip_tls_verify, read::switch)),
    Flag::new("discovery-cert", Text, "", sets!(tls.discovery_cert, read::path)),
    Flag::new("discovery-key", Text, "", sets!(tls.discovery_key, read::path)),
    Flag::new("discovery-cacert", Text, "", sets!(tls.discovery_cacert, read::path)),
    Flag::new("discovery-server-name", Text, "", does!(discovery_server_name, read::text, "expects this name in the certificate of the discovery service")),
    Flag::new("discovery-user", Text, "", sets!(discovery_user, read::text)),
    Flag::new("discovery-password", Text, "", Does("logs in at the discovery service with this password", |to, text| { text.clone_into(&mut to.discovery_password.0); Ok(()) })),
    Flag::new("proxy", OneOf(&["off", "on", "readonly", ""]), "off", does!(proxy, read::proxy, "joins the cluster as a proxy (on) or a read-only proxy (readonly)")),
    Flag::new("strict-reconfig-check", Switch, "true", does!(strict_reconfig_check, read::switch, "rejects membership changes while the cluster is unhealthy")),
    Flag::new("max-learners", Signed, "1", does!(max_learners, read::max_learners, "limits the number of members that are added as learners")),
    Flag::new("heartbeat-interval", Unsigned, "100", sets!(heartbeat_interval, read::milliseconds)),
    Flag::new("election-timeout", Unsigned, "1000", sets!(election_timeout, read::milliseconds)),
    Flag::new("feature-gates", Text, "", Does("sets feature gates, as NAME=true or NAME=false", gates::set)),
    Flag::new("set-member-localaddr", Switch, "false", does!(binds_peer_source, read::switch, "is the older form of the feature gate SetMemberLocalAddr")),
    // Storage and requests.
    Flag::new("auto-compaction-mode", OneOf(&["periodic", "revision", ""]), "periodic", sets!(auto_compaction_mode, read::choice)),
    Flag::new("auto-compaction-retention", Text, "0", Sets("auto_compaction_retention", read::retention)),
    Flag::new("quota-backend-bytes", Signed, "0", sets!(quota, read::quota)),
    Flag::new("max-request-bytes", Unsigned, "1572864", sets!(max_request_size, read::parsed)),
    // Not etcd's, which has no such limit.
    Flag::new("max-answer-size", Text, "256MiB", sets!(max_answer_size, read::parsed)),
    // Not etcd's, which defragments only on request.
    Flag::new("auto-defrag-after", Text, "0s", sets!(auto_defrag_after, read::parsed)),
    Flag::new("max-txn-ops", Unsigned, "128", sets!(max_txn_ops, read::max_txn_ops)),
    Flag::new("max-concurrent-streams", Unsigned, "4294967295", sets!(max_streams_per_connection, read::streams)),
    Flag::new("watch-progress-notify-interval", Duration, "10m", sets!(watch_progress_interval, read::period)),
    Flag::new("corrupt-check-time", Duration, "0s", sets!(corruption_check_interval, read::period)),
    // TLS and authentication.
    Flag::new("cert-file", Text, "", sets!(tls.cert_file, read::path)),
    Flag::new("key-file", Text, "", sets!(tls.key_file, read::path)),
    Flag::new("client-cert-auth", Switch, "false", sets!(tls.client_cert_auth, read::switch)),
    Flag::new("trusted-ca-file", Text, "", sets!(tls.trusted_ca_file, read::path)),
    Flag::new("auto-tls", Switch, "false", sets!(tls.auto_tls, read::switch)),
    Flag::new("client-cert-file", Text, "", sets!(tls.client_cert_file, read::path)),
    Flag::new("client-key-file", Text, "", sets!(tls.client_key_file, read::path)),
    Flag::new("client-crl-file", Text, "", sets!(tls.client_crl_file, read::path)),
    Flag::new("client-cert-allowed-cn", List, "", sets!(tls.client_cert_allowed_cn, read::list)),
    Flag::new("client-cert-allowed-hostname", List, "", sets!(tls.client_cert_allowed_hostname, read::list)),
    Flag::new("peer-cert-file", Text, "", sets!(tls.peer_cert_file, read::path)),
    Flag::new("peer-key-file", Text, "", sets!(tls.peer_key_file, read::path)),
    Flag::new("peer-client-cert-auth", Switch, "false", sets!(tls.peer_client_cert_auth, read::switch)),
    Flag::new("peer-trusted-ca-file", Text, "", sets!(tls.peer_trusted_ca_file, read::path)),
    Flag::new("peer-auto-tls", Switch, "false", sets!(tls.peer_auto_tls, read::switch)),
    Flag::new("peer-client-cert-file", Text, "", sets!(tls.peer_client_cert_file, read::path)),
    Flag::new("peer-client-key-file", Text, "", sets!(tls.peer_client_key_file, read::path)),
    Flag::new("peer-crl-file", Text, "", sets!(tls.peer_crl_file, read::path)),
    Flag::new("peer-cert-allowed-cn", List, "", sets!(tls.peer_cert_allowed_cn, read::list)),
    Flag::new("peer-cert-allowed-hostname", List, "", sets!(tls.peer_cert_allowed_hostname, read::list)),
    Flag::new("peer-skip-client-san-verification", Switch, "false", sets!(tls.peer_skip_client_san_verification, read::switch)),
    Flag::new("self-signed-cert-validity", Unsigned, "1", sets!(tls.self_signed_cert_validity, read::years)),
    Flag::new("cipher-suites", List, "", sets!(tls.cipher_suites, read::list)),
    Flag::new("tls-min-version", OneOf(TLS_VERSIONS), "TLS1.2", sets!(tls.tls_min_version, read::choice)),
    Flag::new("tls-max-version", OneOf(TLS_VERSIONS), "", sets!(tls.tls_max_version, read::choice)),
    Flag::new("auth-token", Text, "simple", Sets("auth_token", read::auth_token)),
    Flag::new("auth-token-ttl", Unsigned, "300", sets!(auth_token_ttl, read::token_ttl)),
    Flag::new("bcrypt-cost", Unsigned, "10", sets!(bcrypt_cost, auth::etcd_bcrypt_cost)),
    // Logs and metrics.
    Flag::new("log-level", OneOf(LEVELS), "info", sets!(log_level, read::log_level)),
    Flag::new("debug", Switch, "false", Does("is the older form of --log-level debug", |to, text| { if text == "true" { to.log_level = read::log_level("debug")?; } Ok(()) })),
    Flag::new("log-format", OneOf(&["json", "console", ""]), "json", sets!(log_format, read::log_format)),
    Flag::new("log-output", List, "", does!(log_targets, read::log_targets, "is the older form of --log-outputs")),
    Flag::new("log-outputs", List, "default", does!(log_targets, read::log_targets, "writes the log to stderr, stdout or files; default and systemd/journal mean stderr")),
    Flag::new("enable-log-rotation", Switch, "false", does!(log_rotation, read::log_rotation, "rotates the files of --log-outputs")),
    Flag::new("log-rotation-config-json", Text, "{\"maxsize\": 100}", Does("sets maxsize (MiB), maxage (days), maxbackups and compress; backups are named in UTC, whatever localtime is", read::log_rotation_config)),
    Flag::new("metrics", Text, "basic", Does("adds the histogram of gRPC latencies if it is extensive", |to, text| { to.etcd.extensive_metrics = text == "extensive"; Ok(()) })),
    Flag::new("warning-unary-request-duration", Duration, "300ms", does!(slow_request, read::slow_request, "logs a warning for each unary RPC that takes longer")),
];

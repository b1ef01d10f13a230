//! What etcd's flags mean here, those of 3.6 and of the versions before it.

use std::str::FromStr;
use std::time::Duration;

use clap::ValueEnum;
use quorate_types::input;

use crate::config::cluster::{InitialMember, PeerUrl};
use crate::config::values::{ByteSize, LogFormat, LogLevel, Period, cause, positive};
use crate::config::{ListenAddress, Role, ServeArguments, auth};

/// One flag.
#[derive(Debug)]
pub(crate) struct Flag {
    pub(crate) name: &'static str,
    /// Its default, as etcd shows it; of a setting that has another here, that.
    pub(crate) default: &'static str,
    /// True or false; the name alone is true.
    pub(super) is_switch: bool,
    pub(crate) meaning: Meaning,
}

/// What becomes of a flag.
#[derive(Clone, Copy, Debug)]
pub(crate) enum Meaning {
    /// Maps to a setting of `quorate serve`: the name of its field, and the function that sets it.
    Sets(
        &'static str,
        fn(&mut ServeArguments, &str) -> Result<(), String>,
    ),
    /// There is nothing to tune, or it is always so.
    Moot,
    /// It is not there; this is what happens instead.
    Absent(&'static str),
    /// It is not there, and who asks for it must not get something else.
    Refused(&'static str),
}

use Meaning::{Absent, Moot, Refused, Sets};

impl Flag {
    const fn value(name: &'static str, default: &'static str, meaning: Meaning) -> Self {
        Self {
            name,
            default,
            is_switch: false,
            meaning,
        }
    }

    const fn switch(name: &'static str, default: bool, meaning: Meaning) -> Self {
        Self {
            name,
            default: if default { "true" } else { "false" },
            is_switch: true,
            meaning,
        }
    }

    /// The flag of this name. Many were experimental once, and said so in front.
    pub(super) fn find(name: &str) -> Option<&'static Self> {
        let named = |name: &str| FLAGS.iter().find(|flag| flag.name == name);
        named(name).or_else(|| named(name.strip_prefix("experimental-")?))
    }

    pub(super) fn names() -> impl Iterator<Item = &'static str> {
        FLAGS.iter().map(|flag| flag.name)
    }
}

/// Sets one setting to what a text means.
macro_rules! sets {
    (|$text:ident| $setting:ident = $value:expr) => {
        Sets(stringify!($setting), |to, $text| {
            to.$setting = Some($value);
            Ok(())
        })
    };
    (|$text:ident| tls.$setting:ident = $value:expr) => {
        Sets(stringify!($setting), |to, $text| {
            // An empty value selects the default.
            if !input::trim($text).is_empty() {
                to.tls.$setting = Some($value);
            }
            Ok(())
        })
    };
}

/// All of them.
pub(crate) const FLAGS: &[Flag] = &[
    // Read before the others: see `EtcdRequest`.
    Flag::value("config-file", "", Moot),
    Flag::value("name", "default", sets!(|text| name = text.to_owned())),
    Flag::value(
        "data-dir",
        "${name}.etcd",
        sets!(|text| data_dir = text.into()),
    ),
    Flag::value(
        "listen-client-urls",
        "http://localhost:2379",
        sets!(|text| listen_client = listed(text, address)?),
    ),
    Flag::value(
        "listen-peer-urls",
        "http://localhost:2380",
        sets!(|text| listen_peer = listed(text, address)?),
    ),
    Flag::value(
        "advertise-client-urls",
        "http://localhost:2379",
        sets!(|text| advertise_client = listed(text, |url| Ok(url.to_owned()))?),
    ),
    Flag::value(
        "initial-advertise-peer-urls",
        "http://localhost:2380",
        sets!(|text| advertise_peer = listed(text, PeerUrl::from_str)?),
    ),
    Flag::value(
        "initial-cluster",
        "",
        sets!(|text| initial_cluster = listed(text, InitialMember::from_str)?),
    ),
    Flag::value(
        "initial-cluster-state",
        "new",
        sets!(|text| initial_cluster_state = choice(text)?),
    ),
    Flag::value(
        "initial-cluster-token",
        "etcd-cluster",
        sets!(|text| initial_cluster_token = text.to_owned()),
    ),
    Flag::value(
        "auto-compaction-mode",
        "periodic",
        sets!(|text| auto_compaction_mode = choice(text)?),
    ),
    Flag::value(
        "auto-compaction-retention",
        "0",
        sets!(|text| auto_compaction_retention = text.to_owned()),
    ),
    Flag::value(
        "max-request-bytes",
        "1572864",
        sets!(|text| max_request_size = ByteSize::from_str(text)?),
    ),
    Flag::value(
        "max-concurrent-streams",
        "10000",
        sets!(|text| max_streams_per_connection = input::count(text).map_err(cause)?),
    ),
    Flag::value(
        "log-level",
        "info",
        Sets("log_level", |to, text| {
            let level = if ["panic", "fatal", "dpanic"]
                .iter()
                .any(|name| input::is_name(text, name))
            {
                "error"
            } else {
                text
            };
            to.log_level = Some(LogLevel::from_str(level)?);
            Ok(())
        }),
    ),
    Flag::value(
        "log-format",
        "json",
        sets!(
            |text| log_format = match input::trim(text).to_lowercase().as_str() {
                "json" => LogFormat::Json,
                "console" => LogFormat::Text,
                _ => return Err("expected json or console".to_owned()),
            }
        ),
    ),
    // Storage.
    Flag::value(
        "wal-dir",
        "",
        Absent("the write-ahead log is always in the data directory"),
    ),
    Flag::value(
        "quota-backend-bytes",
        "0",
        Sets("quota", |to, text| {
            // As in etcd, 0 stands for the default, and less for none.
            to.quota = match input::trim(text).parse::<i64>() {
                Ok(0) => to.quota,
                Ok(..0) => Some(ByteSize(0)),
                _ => Some(ByteSize::from_str(text)?),
            };
            Ok(())
        }),
    ),
    Flag::switch(
        "unsafe-no-fsync",
        false,
        Absent("writes are always synced before they are acknowledged"),
    ),
    Flag::switch("memory-mlock", false, Absent("memory is never locked")),
    Flag::switch(
        "force-new-cluster",
        false,
        Sets("force_new_cluster", |to, text| {
            to.force_new_cluster = text == "true";
            Ok(())
        }),
    ),
    Flag::value("snapshot-count", "", Moot),
    Flag::value("snapshot-catchup-entries", "", Moot),
    Flag::value("max-snapshots", "", Moot),
    Flag::value("max-wals", "", Moot),
    Flag::value("backend-bbolt-freelist-type", "", Moot),
    Flag::value("backend-batch-interval", "", Moot),
    Flag::value("backend-batch-limit", "", Moot),
    Flag::value("bootstrap-defrag-threshold-megabytes", "", Moot),
    Flag::value("compaction-batch-limit", "", Moot),
    Flag::value("compaction-sleep-interval", "", Moot),
    Flag::switch("txn-mode-write-with-shared-buffer", true, Moot),
    Flag::switch("stop-grpc-service-on-defrag", false, Moot),
    // Consensus.
    Flag::value(
        "heartbeat-interval",
        "100",
        sets!(|text| heartbeat_interval = milliseconds(text)?),
    ),
    Flag::value(
        "election-timeout",
        "1000",
        sets!(|text| election_timeout = milliseconds(text)?),
    ),
    Flag::switch("initial-election-tick-advance", true, Moot),
    Flag::switch("pre-vote", true, Absent("pre-vote is always enabled")),
    Flag::switch(
        "strict-reconfig-check",
        true,
        Sets("", |to, text| {
            to.etcd.strict_reconfig_check = text == "true";
            Ok(())
        }),
    ),
    Flag::value(
        "max-learners",
        "1",
        Sets("", |to, text| {
            to.etcd.max_learners = Some(input::count(text).map_err(cause)?);
            Ok(())
        }),
    ),
    Flag::value("raft-read-timeout", "", Moot),
    Flag::value("raft-write-timeout", "", Moot),
    Flag::value(
        "corrupt-check-time",
        "0s",
        Sets("corruption_check_interval", |to, text| {
            to.corruption_check_interval = time_or_default(text)?;
            Ok(())
        }),
    ),
    Flag::switch("initial-corrupt-check", false, Moot),
    Flag::switch("compact-hash-check-enabled", false, Moot),
    Flag::value("compact-hash-check-time", "", Moot),
    Flag::value("downgrade-check-time", "", Moot),
    Flag::switch("enable-lease-checkpoint", false, Moot),
    Flag::switch("enable-lease-checkpoint-persist", false, Moot),
    // Finding the others.
    Flag::value("discovery", "", sets!(|text| discovery = text.to_owned())),
    Flag::value(
        "discovery-srv",
        "",
        sets!(|text| discovery_srv = text.to_owned()),
    ),
    Flag::value(
        "discovery-srv-name",
        "",
        sets!(|text| discovery_srv_name = text.to_owned()),
    ),
    Flag::value(
        "discovery-endpoints",
        "",
        sets!(|text| discovery_endpoints = listed(text, PeerUrl::from_str)?),
    ),
    Flag::value(
        "discovery-token",
        "",
        sets!(|text| discovery_token = text.to_owned()),
    ),
    Flag::value(
        "discovery-fallback",
        "exit",
        sets!(|text| discovery_fallback = choice(text)?),
    ),
    Flag::value(
        "proxy",
        "off",
        Sets("", |to, text| {
            to.etcd.proxy = match text {
                "off" => None,
                "on" => Some(Role::Proxy),
                "readonly" => Some(Role::ReadOnlyProxy),
                _ => return Err("expected off, on or readonly".to_owned()),
            };
            Ok(())
        }),
    ),
    Flag::value("proxy-failure-wait", "", Moot),
    Flag::value("proxy-refresh-interval", "", Moot),
    Flag::value("proxy-dial-timeout", "", Moot),
    Flag::value("proxy-write-timeout", "", Moot),
    Flag::value("proxy-read-timeout", "", Moot),
    Flag::value("discovery-proxy", "", Moot),
    Flag::value("discovery-dial-timeout", "", Moot),
    Flag::value("discovery-request-timeout", "", Moot),
    Flag::value("discovery-keepalive-time", "", Moot),
    Flag::value("discovery-keepalive-timeout", "", Moot),
    Flag::switch(
        "discovery-insecure-transport",
        true,
        sets!(|text| tls.discovery_insecure_transport = text == "true"),
    ),
    Flag::switch(
        "discovery-insecure-skip-tls-verify",
        false,
        sets!(|text| tls.discovery_insecure_skip_tls_verify = text == "true"),
    ),
    Flag::value(
        "discovery-cert",
        "",
        sets!(|text| tls.discovery_cert = text.into()),
    ),
    Flag::value(
        "discovery-key",
        "",
        sets!(|text| tls.discovery_key = text.into()),
    ),
    Flag::value(
        "discovery-cacert",
        "",
        sets!(|text| tls.discovery_cacert = text.into()),
    ),
    Flag::value(
        "discovery-user",
        "",
        sets!(|text| discovery_user = text.to_owned()),
    ),
    Flag::value(
        "discovery-password",
        "",
        Sets("discovery_password_file", |to, text| {
            text.clone_into(&mut to.discovery_password.0);
            Ok(())
        }),
    ),
    // Connections.
    Flag::value(
        "max-txn-ops",
        "128",
        sets!(|text| max_txn_ops = text.parse()?),
    ),
    Flag::value("grpc-keepalive-min-time", "", Moot),
    Flag::value("grpc-keepalive-interval", "", Moot),
    Flag::value("grpc-keepalive-timeout", "", Moot),
    Flag::switch("socket-reuse-port", false, Moot),
    Flag::switch("socket-reuse-address", false, Moot),
    Flag::value(
        "watch-progress-notify-interval",
        "10m",
        Sets("watch_progress_interval", |to, text| {
            to.watch_progress_interval = time_or_default(text)?;
            Ok(())
        }),
    ),
    Flag::value(
        "listen-client-http-urls",
        "",
        Absent("HTTP is served on the same port as gRPC"),
    ),
    Flag::switch(
        "enable-grpc-gateway",
        true,
        sets!(|text| enable_grpc_gateway = text == "true"),
    ),
    Flag::value("cors", "", sets!(|text| cors = listed(text, str::parse)?)),
    Flag::value(
        "host-whitelist",
        "*",
        sets!(|text| host_whitelist = listed(text, str::parse)?),
    ),
    Flag::switch("enable-v2", false, sets!(|text| enable_v2 = text == "true")),
    Flag::value("v2-deprecation", "", Moot),
    // Encryption and users.
    Flag::value("cert-file", "", sets!(|text| tls.cert_file = text.into())),
    Flag::value("key-file", "", sets!(|text| tls.key_file = text.into())),
    Flag::switch(
        "client-cert-auth",
        false,
        sets!(|text| tls.client_cert_auth = text == "true"),
    ),
    Flag::value(
        "trusted-ca-file",
        "",
        sets!(|text| tls.trusted_ca_file = text.into()),
    ),
    Flag::switch(
        "auto-tls",
        false,
        sets!(|text| tls.auto_tls = text == "true"),
    ),
    Flag::value(
        "peer-cert-file",
        "",
        sets!(|text| tls.peer_cert_file = text.into()),
    ),
    Flag::value(
        "peer-key-file",
        "",
        sets!(|text| tls.peer_key_file = text.into()),
    ),
    Flag::switch(
        "peer-client-cert-auth",
        false,
        sets!(|text| tls.peer_client_cert_auth = text == "true"),
    ),
    Flag::value(
        "peer-trusted-ca-file",
        "",
        sets!(|text| tls.peer_trusted_ca_file = text.into()),
    ),
    Flag::switch(
        "peer-auto-tls",
        false,
        sets!(|text| tls.peer_auto_tls = text == "true"),
    ),
    Flag::value(
        "client-cert-file",
        "",
        sets!(|text| tls.client_cert_file = text.into()),
    ),
    Flag::value(
        "client-key-file",
        "",
        sets!(|text| tls.client_key_file = text.into()),
    ),
    Flag::value(
        "client-crl-file",
        "",
        sets!(|text| tls.client_crl_file = text.into()),
    ),
    // etcd has this one only in its configuration file.
    Flag::value(
        "client-cert-allowed-cn",
        "",
        sets!(|text| tls.client_cert_allowed_cn = listed(text, |name| Ok(name.to_owned()))?),
    ),
    Flag::value(
        "client-cert-allowed-hostname",
        "",
        sets!(|text| tls.client_cert_allowed_hostname = listed(text, |name| Ok(name.to_owned()))?),
    ),
    Flag::value(
        "peer-client-cert-file",
        "",
        sets!(|text| tls.peer_client_cert_file = text.into()),
    ),
    Flag::value(
        "peer-client-key-file",
        "",
        sets!(|text| tls.peer_client_key_file = text.into()),
    ),
    Flag::value(
        "peer-crl-file",
        "",
        sets!(|text| tls.peer_crl_file = text.into()),
    ),
    Flag::value(
        "peer-cert-allowed-cn",
        "",
        sets!(|text| tls.peer_cert_allowed_cn = listed(text, |name| Ok(name.to_owned()))?),
    ),
    Flag::value(
        "peer-cert-allowed-hostname",
        "",
        sets!(|text| tls.peer_cert_allowed_hostname = listed(text, |name| Ok(name.to_owned()))?),
    ),
    Flag::switch(
        "peer-skip-client-san-verification",
        false,
        sets!(|text| tls.peer_skip_client_san_verification = text == "true"),
    ),
    Flag::value(
        "self-signed-cert-validity",
        "1",
        sets!(|text| tls.self_signed_cert_validity = positive(text)?),
    ),
    Flag::value(
        "cipher-suites",
        "",
        sets!(|text| tls.cipher_suites = listed(text, str::parse)?),
    ),
    Flag::value(
        "tls-min-version",
        "TLS1.2",
        sets!(|text| tls.tls_min_version = choice(text)?),
    ),
    Flag::value(
        "tls-max-version",
        "",
        sets!(|text| tls.tls_max_version = choice(text)?),
    ),
    Flag::value(
        "auth-token",
        "simple",
        sets!(|text| auth_token = text.parse()?),
    ),
    Flag::value(
        "auth-token-ttl",
        "300",
        // etcd takes 0 for its default.
        sets!(|text| auth_token_ttl = auth::token_ttl(if text == "0" { "300" } else { text })?),
    ),
    Flag::value(
        "bcrypt-cost",
        "10",
        sets!(|text| bcrypt_cost = auth::etcd_bcrypt_cost(text)?),
    ),
    // Telling how it is.
    Flag::value(
        "log-outputs",
        "stderr",
        Absent("logs are always written to stderr"),
    ),
    Flag::value("logger", "zap", Moot),
    Flag::switch(
        "enable-log-rotation",
        false,
        Absent("logs are always written to stderr"),
    ),
    Flag::value("log-rotation-config-json", "", Moot),
    Flag::switch("disable-log-sampling", false, Moot),
    Flag::value(
        "listen-metrics-urls",
        "",
        sets!(|text| listen_metrics_urls = listed(text, address)?),
    ),
    Flag::value(
        "metrics",
        "basic",
        Sets("", |to, text| {
            to.etcd.extensive_metrics = text == "extensive";
            Ok(())
        }),
    ),
    Flag::switch(
        "enable-pprof",
        false,
        Absent("there is no built-in profiler"),
    ),
    Flag::switch(
        "enable-distributed-tracing",
        false,
        Absent("distributed tracing is not supported"),
    ),
    Flag::value("distributed-tracing-address", "", Moot),
    Flag::value("distributed-tracing-service-name", "", Moot),
    Flag::value("distributed-tracing-instance-id", "", Moot),
    Flag::value("distributed-tracing-sampling-rate", "", Moot),
    Flag::value("warning-apply-duration", "", Moot),
    Flag::value("warning-unary-request-duration", "", Moot),
    Flag::value("feature-gates", "", Moot),
];

/// The parts of a list with commas.
fn listed<T>(text: &str, read: fn(&str) -> Result<T, String>) -> Result<Vec<T>, String> {
    input::list(text).map(read).collect()
}

/// One of the names that a setting can have.
fn choice<T: ValueEnum>(text: &str) -> Result<T, String> {
    T::from_str(input::trim(text), true).map_err(|_| {
        let names = T::value_variants().iter().filter_map(T::to_possible_value);
        let names: Vec<_> = names.map(|name| name.get_name().to_owned()).collect();
        format!("expected {}", names.join(" or "))
    })
}

fn milliseconds(text: &str) -> Result<Period, String> {
    Period::parse(text, Some(Duration::from_millis(1)))
}

/// A time such as `1m30s`, or the nanoseconds that etcd's files have; 0 stands for the default.
fn time_or_default(text: &str) -> Result<Option<Period>, String> {
    let time = match input::count(text) {
        Ok(nanos) => Period(Duration::from_nanos(nanos)),
        Err(_) => text.parse()?,
    };
    Ok((!time.0.is_zero()).then_some(time))
}

/// Where a URL asks to listen.
fn address(url: &str) -> Result<ListenAddress, String> {
    url.parse().map(ListenAddress::with_ipv4_localhost)
}

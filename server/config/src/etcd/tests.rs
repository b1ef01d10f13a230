use std::path::PathBuf;
use std::time::Duration;

use super::*;
use crate::{Config, InitialClusterState, LogFormat, Retention};

fn read(line: &str, environment: &[(&str, &str)]) -> Result<EtcdRequest, String> {
    let line = line.split_whitespace().map(str::to_owned);
    let environment = environment.iter();
    let environment = environment.map(|(name, value)| ((*name).to_owned(), (*value).to_owned()));
    EtcdRequest::read(line, environment)
}

fn settings(line: &str, environment: &[(&str, &str)]) -> EtcdSettings {
    match read(line, environment) {
        Ok(EtcdRequest::Serve(settings)) => *settings,
        other => panic!("{line}: {other:?}"),
    }
}

fn config(line: &str, environment: &[(&str, &str)]) -> Config {
    Config::resolve(settings(line, environment).arguments).unwrap()
}

#[test]
fn without_flags_it_is_as_etcd_is() {
    let config = config("", &[]);
    assert_eq!(config.name, "default");
    assert_eq!(config.data_dir, PathBuf::from("default.etcd"));
    assert_eq!(config.listen_client[0].as_str(), "127.0.0.1:2379");
    assert_eq!(config.listen_peer[0].as_str(), "127.0.0.1:2380");
    assert_eq!(config.log_format, LogFormat::Json);
    assert!(settings("", &[]).warnings.is_empty());
}

#[test]
fn a_member_of_a_cluster() {
    let config = config(
        "--name=infra1 -data-dir /var/lib/etcd --listen-client-urls http://localhost:1,http://10.0.0.1:1/ \
         --advertise-client-urls http://10.0.0.1:1 -listen-peer-urls=http://10.0.0.1:2 \
         --initial-advertise-peer-urls http://10.0.0.1:2 --initial-cluster-token=t \
         --initial-cluster infra0=http://10.0.0.0:2,infra1=http://10.0.0.1:2 \
         --initial-cluster-state existing --max-request-bytes 2097152 --log-level fatal \
         --log-format console --auto-compaction-retention 5m --max-concurrent-streams 9",
        &[],
    );
    assert_eq!(config.name, "infra1");
    assert_eq!(config.data_dir, PathBuf::from("/var/lib/etcd"));
    let clients: Vec<_> = config.listen_client.iter().map(|a| a.as_str()).collect();
    assert_eq!(clients, ["127.0.0.1:1", "10.0.0.1:1"]);
    assert_eq!(config.advertise_client, ["http://10.0.0.1:1"]);
    assert_eq!(config.listen_peer[0].as_str(), "10.0.0.1:2");
    assert_eq!(config.initial_cluster.len(), 2);
    assert_eq!(config.initial_cluster_token, "t");
    assert_eq!(config.initial_cluster_state, InitialClusterState::Existing);
    assert_eq!(config.max_request_bytes, 2 << 20);
    assert_eq!(config.max_streams_per_connection, 9);
    assert!(config.auto_compaction.is_some());
    assert_eq!(config.log_level.as_str(), "error");
}

#[test]
fn a_flag_wins_over_its_variable_and_the_last_flag_counts() {
    let variables = [
        ("ETCD_NAME", "from-variable"),
        ("ETCD_LISTEN_PEER_URLS", "http://127.0.0.1:7"),
        ("ETCD_DATA_DIR", ""),
        ("ETCD_SERVICE_HOST", "10.0.0.1"),
        ("HOME", "/root"),
    ];
    let given = settings("--name one --name two", &variables);
    assert_eq!(given.warnings.len(), 2, "{:?}", given.warnings);
    assert!(given.warnings[1].contains("--name and ETCD_NAME"));
    assert!(given.warnings[0].contains("ETCD_SERVICE_HOST"));
    let config = Config::resolve(given.arguments).unwrap();
    assert_eq!(config.name, "two");
    assert_eq!(config.data_dir, PathBuf::from("two.etcd"));
    assert_eq!(config.listen_peer[0].as_str(), "127.0.0.1:7");
}

#[test]
fn what_is_not_there_is_told_unless_it_is_the_default() {
    let quiet = "--max-txn-ops 128 --client-cert-auth=false --heartbeat-interval=100 --snapshot-count 5 \
                 --experimental-initial-corrupt-check --experimental-corrupt-check-time 1h";
    assert!(settings(quiet, &[]).warnings.is_empty());
    let loud = "--pre-vote=F --memory-mlock --enable-pprof=1";
    let warnings = settings(loud, &[]).warnings;
    for name in ["pre-vote", "memory-mlock", "enable-pprof"] {
        assert!(
            warnings.iter().any(|warning| warning.contains(name)),
            "{warnings:?}"
        );
    }
    assert!(
        !settings("--force-new-cluster=false", &[])
            .arguments
            .force_new_cluster
    );
    assert!(
        settings("--force-new-cluster", &[])
            .arguments
            .force_new_cluster
    );
}

#[test]
fn mistakes_are_told() {
    for (line, told) in [
        (
            "--listen-client-url http://localhost:1",
            "did you mean 'listen-client-urls'",
        ),
        ("--nonsense", "etcd --help"),
        ("serve", "'serve' is not a valid flag"),
        ("grpc-proxy start", "grpc-proxy"),
        ("--name", "requires a value"),
        ("--enable-pprof=maybe", "true or false"),
        (
            "--listen-client-urls https://localhost:1 --tls-min-version TLS1.1",
            "TLS1.2 or TLS1.3",
        ),
        ("--listen-client-urls localhost", "HOST:PORT"),
        ("--initial-cluster-state old", "new or existing"),
        ("--config-file /nowhere/etcd.yml", "/nowhere/etcd.yml"),
        ("---name x", "not a valid flag"),
    ] {
        let error = read(line, &[]).unwrap_err();
        assert!(error.contains(told), "{line}: {error}");
    }
}

#[test]
fn version_and_help() {
    for line in ["--version", "-version", "--version=true --name x"] {
        assert!(
            matches!(read(line, &[]), Ok(EtcdRequest::Version)),
            "{line}"
        );
    }
    for line in ["-h", "--help", "--name x -help"] {
        assert!(matches!(read(line, &[]), Ok(EtcdRequest::Help)), "{line}");
    }
    let help = help();
    assert!(
        help.contains("--listen-client-urls 'http://localhost:2379'"),
        "{help}"
    );
}

#[test]
fn a_file_counts_alone() {
    let file = tempfile::NamedTempFile::new().unwrap();
    let text = "# This is the configuration file for the etcd server.\n\
                name: 'from-file'\n\
                data-dir:\n\
                listen-client-urls: http://localhost:7\n\
                quota-backend-bytes: 0\n\
                initial-cluster:\n\
                strict-reconfig-check: true\n\
                log-outputs: [stderr]\n\
                client-transport-security:\n  cert-file:\n  client-cert-auth: false\n\
                peer-transport-security:\n  auto-tls: true\n  allowed-cn: [a, b]\n\
                something-new: 1\n";
    std::fs::write(file.path(), text).unwrap();
    let path = file.path().to_str().unwrap();
    let variables = [("ETCD_CONFIG_FILE", path)];
    assert!(settings("", &variables).warnings.len() < 4);
    let given = settings("--name from-flag", &variables);
    let told = given.warnings.join("\n");
    for name in ["only the configuration file", "something-new"] {
        assert!(told.contains(name), "{name}: {told}");
    }
    let config = Config::resolve(given.arguments).unwrap();
    assert_eq!(config.name, "from-file");
    assert!(config.tls.peer.auto);
    assert_eq!(config.tls.peer.allowed_cns, ["a", "b"]);
    assert_eq!(config.listen_client[0].as_str(), "127.0.0.1:7");
    std::fs::write(file.path(), "- a list").unwrap();
    assert!(
        read("", &variables)
            .unwrap_err()
            .contains("mapping of keys to values")
    );
}

#[test]
fn every_flag_is_there_once() {
    let mut names: Vec<_> = Flag::all().map(|flag| flag.name).collect();
    names.sort_unstable();
    let all = names.len();
    names.dedup();
    assert_eq!(names.len(), all);
}

#[test]
fn members_that_are_not_named_are_found() {
    let by_dns = config("--discovery-srv x.org --discovery-fallback proxy", &[]);
    assert_eq!(by_dns.discovery_srv.unwrap().domain, "x.org");
    assert_eq!(by_dns.discovery, None);
    let line = "--discovery-token t --discovery-endpoints http://a:1,http://b:1";
    let by_list = config(line, &[]).discovery.unwrap();
    assert_eq!((by_list.endpoints.len(), by_list.token.as_str()), (2, "t"));
    let nothing = config(
        "--discovery-srv= --discovery-token= --discovery-endpoints=",
        &[],
    );
    assert_eq!((nothing.discovery_srv, nothing.discovery), (None, None));
}

#[test]
fn times_are_read_as_etcd_has_them() {
    let resolve = |line| Config::resolve(settings(line, &[]).arguments);
    let line = "--heartbeat-interval 250 --election-timeout 2500 --experimental-watch-progress-notify-interval 1m30s";
    let config = resolve(line).unwrap();
    assert_eq!(config.timing.heartbeat.as_millis(), 250);
    assert_eq!(config.timing.election.as_millis(), 2500);
    assert_eq!(config.watch_progress_interval.as_secs(), 90);
    let config = resolve("--watch-progress-notify-interval 0").unwrap();
    assert_eq!(config.watch_progress_interval.as_secs(), 600);
    assert!(resolve("--heartbeat-interval 250").is_err());
    assert!(resolve("--heartbeat-interval 0").is_err());
}

#[test]
fn values_may_be_spelled_as_for_serve() {
    let plain = "--election-timeout 1500 --quota-backend-bytes 8589934592 --listen-client-urls http://localhost:1 \
                 --initial-cluster-state existing --log-level warn --force-new-cluster";
    let typed = "--election-timeout 1.5s --quota-backend-bytes 8Gi --listen-client-urls localhost:1, \
                 --initial-cluster-state Existing --log-level WARNING --force-new-cluster=yes";
    assert_eq!(config(typed, &[]), config(plain, &[]));
    let rejected = |line| {
        settings(line, &[])
            .warnings
            .join("\n")
            .matches("etcd would reject")
            .count()
    };
    assert_eq!((rejected(plain), rejected(typed)), (0, 6));
}

#[test]
fn the_delay_of_a_defragmentation_needs_a_unit() {
    assert!(read("--auto-defrag-after 2", &[]).is_err());
    let file = from_file("auto-defrag-after: 2h");
    assert!(!file.warnings.concat().contains("auto-defrag-after"));
    let delay = Config::resolve(file.arguments).unwrap().auto_defrag_after;
    assert_eq!(delay, Duration::from_secs(7200));
}

fn from_file(text: &str) -> EtcdSettings {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(file.path(), text).unwrap();
    settings(&format!("--config-file {}", file.path().display()), &[])
}

#[test]
fn every_default_is_valid_and_changes_nothing() {
    let unchanged = |line: &str| {
        let mut config = config(line, &[]);
        config.etcd.log_targets.clear();
        config
    };
    for flag in Flag::all().filter(|flag| !flag.default.contains(['$', ' ', '*'])) {
        assert!(flag.kind.decode(flag.default).is_some(), "{}", flag.name);
        // Listen URLs that are given are advertised.
        if !flag.name.starts_with("listen-") && flag.name != "initial-cluster" {
            let line = format!("--{}={}", flag.name, flag.default);
            assert_eq!(unchanged(&line), unchanged(""), "{line}");
        }
    }
}

#[test]
fn an_empty_choice_in_a_file_is_the_default() {
    let file = from_file(
        "proxy: ''\ndiscovery-fallback: ''\nlogger: ''\nv2-deprecation: ''\nlog-level: ''",
    );
    assert!(!file.warnings.concat().contains("etcd would reject"));
    assert_eq!(
        Config::resolve(file.arguments).unwrap(),
        Config::resolve(from_file("").arguments).unwrap()
    );
}

#[test]
fn numbers_and_retentions_have_gos_grammar() {
    let config = config(
        "--heartbeat-interval 0144 --election-timeout 0x7d0 --max-txn-ops 1_0",
        &[],
    );
    let timing = [config.timing.heartbeat, config.timing.election].map(|time| time.as_millis());
    assert_eq!((timing, config.max_txn_ops), ([100, 2000], 10));
    let minutes = |minutes: u64| Some(Retention::Period(Duration::from_secs(60 * minutes)));
    for (line, expected) in [
        ("010", minutes(600)),
        (".5h", minutes(30)),
        ("-1h", None),
        (
            "1us --auto-compaction-mode revision",
            Some(Retention::Revisions(1000)),
        ),
    ] {
        let line = format!("--auto-compaction-retention={line}");
        assert_eq!(self::config(&line, &[]).auto_compaction, expected, "{line}");
    }
}

#[test]
fn a_file_has_yaml_1_1s_types_merges_and_repeated_keys() {
    let given = from_file(
        "<<: {name: merged, max-txn-ops: 7}\nname: first\nname: last\nHeartbeat-Interval: 0144\n\
         election-timeout: 2e3\nsocket-options: {reuse-port: on}\ngrpc-keepalive-timeout: 1_000_000_000\n\
         discovery-config: {token: t, client: {endpoints: [h:1], auth: {token: ''}}}\n---\n[",
    );
    assert_eq!(given.warnings, [""; 0]);
    let config = Config::resolve(given.arguments).unwrap();
    assert_eq!((config.name.as_str(), config.max_txn_ops), ("last", 7));
    assert_eq!(config.timing.election, 20 * config.timing.heartbeat);
    assert!(config.etcd.reuse_port);
    assert_eq!(config.etcd.keepalive.timeout, Duration::from_secs(1));
    assert_eq!(config.discovery.unwrap().token, "t");
}

#[test]
fn messages_name_what_the_user_gave() {
    let message = "set --listen-client, 'max-request-size' (--peer-key-file) or 'name'; run 'quorate x --data-dir D' with --data-dir.";
    let variables = [("ETCD_MAX_REQUEST_BYTES", "5000"), ("ETCD_DATA_DIR", "d")];
    assert_eq!(
        settings("", &variables)
            .arguments
            .etcd
            .spelling
            .apply(message),
        "set --listen-client-urls, ETCD_MAX_REQUEST_BYTES (--peer-key-file) or 'name'; run 'quorate x --data-dir D' with ETCD_DATA_DIR."
    );
    let in_file = from_file("").arguments.etcd.spelling.apply(message);
    assert!(
        in_file.contains("('peer-transport-security.key-file')"),
        "{in_file}"
    );
}

#[test]
fn the_gate_for_the_local_address_picks_a_routable_peer_url() {
    let source = |gates: &str| {
        let line =
            format!("--initial-advertise-peer-urls http://127.0.0.1:1,http://10.0.0.1:1 {gates}");
        config(&line, &[]).etcd.peer_source.map(|ip| ip.to_string())
    };
    let set = "--feature-gates SetMemberLocalAddr=true --feature-gates AllAlpha=false";
    assert_eq!(source(set).as_deref(), Some("10.0.0.1"));
    assert_eq!(source("--feature-gates AllAlpha=1"), source(set));
    assert_eq!(source("--feature-gates LeaseCheckpoint=true"), None);
}

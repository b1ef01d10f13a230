use super::*;
use crate::config::{Config, InitialClusterState};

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
    assert_eq!(given.warnings.len(), 1, "{:?}", given.warnings);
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
    let loud = "--max-txn-ops 1000 --memory-mlock --wal-dir elsewhere --enable-pprof=1";
    let warnings = settings(loud, &[]).warnings;
    for name in ["max-txn-ops", "memory-mlock", "wal-dir", "enable-pprof"] {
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
    let mut names: Vec<_> = Flag::names().collect();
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
    let old = read("--discovery http://a:1/t", &[]).unwrap_err();
    assert!(old.contains("--discovery-token"), "{old}");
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
}

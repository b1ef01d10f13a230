//! Seeded property tests of the parsers: valid inputs are accepted, and mutated ones never cause a panic or a huge
//! allocation. `FUZZ_SEED` selects other inputs.

use std::time::Duration;
use std::{env, fs, panic};

use fastrand::Rng;
use quorate_fuzz::{mutate, target};
use quorate_server::settings_check::{etcd, serve};

fn random() -> Rng {
    let seed = env::var("FUZZ_SEED").map_or(0, |seed| seed.parse().expect("FUZZ_SEED is a number"));
    Rng::with_seed(seed)
}

fn mutate_bytes(bytes: &mut Vec<u8>, random: &mut Rng) {
    let tokens = [
        ",",
        "=",
        ":",
        "\"",
        "[",
        "\n",
        "é",
        "\0",
        "18446744073709551615",
    ];
    let at = random.usize(..=bytes.len());
    let end = bytes.len().min(at + random.usize(1..=8));
    let replacement = match random.u8(..6) {
        0 => Vec::new(),
        1 => bytes[at..end].repeat(2),
        2 => vec![0; end - at],
        3 => vec![0xff; end - at],
        4 => (at..end).map(|_| random.u8(..)).collect(),
        _ => random.choice(tokens).unwrap().into(),
    };
    bytes.splice(at..end, replacement);
}

fn survives_mutations(name: &str, cases: usize) {
    let target = target(name);
    let seeds = (target.seeds)();
    for (index, seed) in seeds.iter().enumerate() {
        assert!((target.run)(seed), "seed {index} is rejected");
    }
    let mut random = random();
    let mut accepted = 0;
    for _ in 0..cases {
        let mut input = random.choice(&seeds).unwrap().clone();
        for _ in 0..random.u8(1..=3) {
            if target.is_protobuf {
                mutate(&mut input, &mut random, &mut mutate_bytes);
            } else {
                mutate_bytes(&mut input, &mut random);
            }
        }
        let Ok(is_accepted) = panic::catch_unwind(|| (target.run)(&input)) else {
            panic!("{name} failed on b\"{}\"", input.escape_ascii());
        };
        accepted += usize::from(is_accepted);
    }
    // Otherwise the mutations do not get past the checksums, or the parser checks nothing.
    assert!(
        (1..cases).contains(&accepted),
        "accepted {accepted} of {cases}"
    );
}

#[test]
fn wal_segments() {
    survives_mutations("wal", 1000);
}

#[test]
fn raft_log() {
    survives_mutations("log", 60);
}

#[test]
fn snapshots() {
    survives_mutations("snapshot", 100);
}

#[test]
fn etcd_snapshots() {
    survives_mutations("etcd-snapshot", 100);
}

#[test]
fn client_cache() {
    survives_mutations("cache", 500);
}

#[test]
fn configuration() {
    survives_mutations("config", 1000);
}

#[test]
fn gateway_requests() {
    survives_mutations("gateway", 10_000);
}

#[test]
fn selectors() {
    survives_mutations("selector", 10_000);
}

#[test]
fn policies() {
    survives_mutations("policy", 1000);
}

#[test]
fn certificates() {
    survives_mutations("certificate", 3000);
}

#[test]
fn every_notation_reads_back_the_same_settings() {
    let mut random = random();
    let file = tempfile::NamedTempFile::new().unwrap();
    let path = file.path().to_str().unwrap();
    for _ in 0..50 {
        let units = [
            ("000ms", 1000),
            ("s", 1000),
            ("m", 60_000),
            ("h", 3_600_000),
        ];
        let ((unit, millis), count) = (random.choice(units).unwrap(), random.u64(1..=24));
        let interval = Duration::from_millis(count * millis);
        let kibibytes = random.usize(4..=65_536);
        let members: Vec<String> = (0..random.u8(1..6))
            .map(|index| {
                let host = random.choice(["10.0.0.1", "[::1]", "a.example"]).unwrap();
                format!("m{index}=http://{host}:{}", random.u16(1..))
            })
            .collect();
        let (list, bytes) = (members.join(","), kibibytes << 10);

        // The first eight flags are etcd's defaults.
        let flags = format!(
            "--name=m0 --data-dir=m0.etcd --initial-cluster-token=etcd-cluster --log-format=json \
             --max-streams-per-connection=4294967295 --advertise-client=http://localhost:2379 --auto-compaction-retention=0 \
             --auto-defrag-after=0 --watch-progress-interval={count}{unit} --max-request-size={kibibytes}KiB --initial-cluster={list}"
        );
        let settings = serve(&flags.split(' ').collect::<Vec<_>>()).unwrap();
        assert!(settings.contains(&format!("watch_progress_interval: {interval:?},")));
        assert!(settings.contains(&format!("max_request_bytes: {bytes},")));
        for member in &members {
            assert!(settings.contains(member.split_once('=').unwrap().1));
        }

        let toml = format!(
            "name = 'm0'\ndata-dir = 'm0.etcd'\ninitial-cluster-token = 'etcd-cluster'\nlog-format = 'json'\n\
             max-streams-per-connection = 4294967295\nadvertise-client = 'http://localhost:2379'\nauto-compaction-retention = '0'\n\
             auto-defrag-after = '0'\nwatch-progress-interval = '{count}{unit}'\nmax-request-size = '{bytes}'\ninitial-cluster = {members:?}"
        );
        fs::write(path, toml).unwrap();
        assert_eq!(serve(&["--config", path]).unwrap(), settings);

        let yaml = format!(
            "name: m0\nwatch-progress-notify-interval: {}\nmax-request-bytes: {bytes}\ninitial-cluster: {list}",
            interval.as_nanos()
        );
        fs::write(path, yaml).unwrap();
        assert_eq!(etcd(&["--config-file", path], &[]).unwrap(), settings);

        let flags = format!(
            "-name m0 --watch-progress-notify-interval {count}{unit} --max-request-bytes={bytes}"
        );
        let flags: Vec<_> = flags.split(' ').collect();
        let variables = [("ETCD_INITIAL_CLUSTER", list.as_str())];
        assert_eq!(etcd(&flags, &variables).unwrap(), settings);
    }
}

//! The client's cache file, read by a client whose server is down.
//!
//! The parts of the input, joined, are the file. The harness sets its length and its checksum.

use std::fs;
use std::time::Duration;

use prost::Message;
use quorate::{Client, Instance, PickOptions, ServiceKey};
use quorate_proto::v1::{ServiceSnapshot, ViewVersion};
use tokio::net::TcpSocket;
use xxhash_rust::xxh3::xxh3_128;

use crate::Target;
use crate::input::{Input, set_u32};

pub(crate) static TARGET: Target = Target {
    name: "cache",
    seeds,
    run,
    is_protobuf: true,
};

const HEADER: usize = 52;

fn seeds() -> Vec<Vec<u8>> {
    let mut header = b"QUORVIEW\x01".to_vec();
    header.resize(HEADER, 0);
    header[40..48].copy_from_slice(&1_700_000_000_000_u64.to_le_bytes());
    let instance = |number| {
        let mut instance = Instance::new(format!("10.0.0.{number}:80"));
        instance.zone = "east".into();
        instance.version = "1.2".into();
        instance.metadata.insert("tier".into(), "gold".into());
        (&instance).into()
    };
    let seed = |instances: u8| {
        let snapshot = ServiceSnapshot {
            service: Some((&ServiceKey::new("default", "web").unwrap()).into()),
            version: Some(ViewVersion {
                epoch: 3,
                revision: 9,
                content_hash: 0,
            }),
            instances: (0..instances).map(instance).collect(),
            complete: true,
            ..ServiceSnapshot::default()
        };
        Input::seed(vec![header.clone(), snapshot.encode_to_vec()])
    };
    [1, 3].map(seed).into()
}

fn run(input: &[u8]) -> bool {
    let Ok(input) = Input::decode(input) else {
        return false;
    };
    let mut file = input.parts.concat();
    let mut is_damaged = true;
    if let Some(length) = file.len().checked_sub(HEADER) {
        set_u32(&mut file, 48, length as u32);
        let checksum = crc32c::crc32c(&file[16..]);
        set_u32(&mut file, 12, checksum);
        is_damaged = input.damage(&mut file);
    }
    let directory = tempfile::tempdir().unwrap();
    let name = format!("default.web-{:032x}.view", xxh3_128(b"default\0web"));
    fs::write(directory.path().join(name), file).unwrap();

    // The paused clock skips the timeout, but not before the file is read.
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().start_paused(true).build().unwrap();
    let accepted = runtime.block_on(async {
        // Bound but not listening: the port is ours, and connections to it fail immediately.
        let server = TcpSocket::new_v4().unwrap();
        server.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let client = Client::builder()
            .endpoints([server.local_addr().unwrap().to_string()])
            .request_timeout(Duration::from_millis(10))
            .cache_dir(directory.path())
            .build()
            .unwrap();
        let Ok(view) = client.discover("web").await else {
            return false;
        };
        for instance in view.instances.iter() {
            assert_eq!(view.instance(&instance.id), Some(instance));
        }
        if let Ok(pick) = client.pick("web", &PickOptions::default()) {
            assert!(view.instance(pick.id()).is_some());
        }
        true
    });
    assert!(!(accepted && is_damaged), "the damage was not detected");
    accepted
}

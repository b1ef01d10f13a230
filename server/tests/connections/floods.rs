//! Backlogs that h2's defaults take for attacks. The frames are written in one piece, as they arrive after a pause.

use quorate::Client;
use quorate::kv::RangeOptions;
use quorate_proto::etcdserverpb::{LeaseKeepAliveRequest, RangeResponse};
use quorate_proto::mvccpb::KeyValue;
use quorate_tests::server::Server;
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

use super::{TIMEOUT, prefixed};

const PREFACE: &[u8; 24] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
/// Served on both ports.
const HEALTH: &str = "/grpc.health.v1.Health/Check";

/// One end of an HTTP/2 connection, frame by frame.
struct Wire {
    socket: BufReader<TcpStream>,
    unsent: Vec<u8>,
}

impl Wire {
    fn new(socket: TcpStream, opening: &[u8]) -> Self {
        let (socket, unsent) = (BufReader::new(socket), opening.to_vec());
        let mut wire = Self { socket, unsent };
        wire.frame(SETTINGS, 0, 0, &[]);
        wire
    }

    async fn connect(address: &str) -> Self {
        Self::new(TcpStream::connect(address).await.unwrap(), PREFACE)
    }

    /// Accepts an SDK's connection, and rejects its first request, for the cluster's identity, as etcd does.
    async fn accept(listener: &TcpListener) -> Self {
        let (mut socket, _) = listener.accept().await.unwrap();
        socket.read_exact(&mut [0; PREFACE.len()]).await.unwrap();
        let mut wire = Self::new(socket, &[]);
        let stream = wire.next(DATA).await;
        let unimplemented = [
            (":status", "200"),
            ("content-type", "application/grpc"),
            ("grpc-status", "12"),
        ];
        wire.headers(END_STREAM, stream, &unimplemented);
        wire
    }

    fn frame(&mut self, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
        let length = u32::try_from(payload.len()).unwrap().to_be_bytes();
        let head = [&length[1..], &[kind, flags], &stream.to_be_bytes()].concat();
        self.unsent.extend(head.iter().chain(payload));
    }

    fn headers(&mut self, flags: u8, stream: u32, fields: &[(&str, &str)]) {
        let mut block = Vec::new();
        for (name, value) in fields {
            block.push(0);
            for text in [name, value] {
                block.push(u8::try_from(text.len()).unwrap());
                block.extend(text.bytes());
            }
        }
        self.frame(HEADERS, END_HEADERS | flags, stream, &block);
    }

    fn request(&mut self, stream: u32, path: &str) {
        let fields = [
            (":method", "POST"),
            (":scheme", "http"),
            (":authority", "test"),
            (":path", path),
            ("content-type", "application/grpc"),
        ];
        self.headers(0, stream, &fields);
    }

    /// Responds with each byte in a frame of its own.
    fn respond(&mut self, stream: u32, response: &RangeResponse) {
        let fields = [(":status", "200"), ("content-type", "application/grpc")];
        self.headers(0, stream, &fields);
        for byte in prefixed(response) {
            self.frame(DATA, 0, stream, &[byte]);
        }
        self.headers(END_STREAM, stream, &[("grpc-status", "0")]);
    }

    async fn flush(&mut self) {
        let unsent = std::mem::take(&mut self.unsent);
        self.socket.write_all(&unsent).await.unwrap();
    }

    /// Sends what is queued, and returns the stream of the next frame of a kind.
    async fn next(&mut self, wanted: u8) -> u32 {
        self.flush().await;
        loop {
            let mut head = [0; 9];
            let read = tokio::time::timeout(TIMEOUT, self.socket.read_exact(&mut head));
            read.await.unwrap().unwrap();
            let mut payload = vec![0; usize::from(u16::from_be_bytes([head[1], head[2]]))];
            self.socket.read_exact(&mut payload).await.unwrap();
            assert_ne!(head[3], GOAWAY, "{}", String::from_utf8_lossy(&payload));
            if [SETTINGS, PING].contains(&head[3]) && head[4] != ACK {
                let echo: &[u8] = if head[3] == PING { &payload } else { &[] };
                self.frame(head[3], ACK, 0, echo);
                self.flush().await;
            }
            if head[3] == wanted {
                return u32::from_be_bytes(head[5..].try_into().unwrap());
            }
        }
    }

    async fn assert_served(&mut self, stream: u32) {
        self.request(stream, HEALTH);
        self.frame(DATA, END_STREAM, stream, &[0; 5]);
        while self.next(HEADERS).await != stream {}
    }
}

fn streams(count: u32) -> impl Iterator<Item = u32> {
    (0..count).map(|number| 2 * number + 1)
}

#[tokio::test]
async fn a_burst_of_cancelled_requests_keeps_the_connection() {
    let server = Server::start().unwrap();
    for address in [server.address(), server.peer_address()] {
        let mut wire = Wire::connect(address).await;
        for stream in streams(3000) {
            wire.request(stream, HEALTH);
            wire.frame(RST_STREAM, 0, stream, &8u32.to_be_bytes());
        }
        wire.assert_served(6001).await;
    }
}

#[tokio::test]
async fn request_bodies_that_arrive_after_their_response_keep_the_connection() {
    let server = Server::start().unwrap();
    for address in [server.address(), server.peer_address()] {
        let mut wire = Wire::connect(address).await;
        for stream in streams(1500) {
            wire.request(stream, "/no.such.Service/Method");
            assert_eq!(wire.next(HEADERS).await, stream);
        }
        for stream in streams(1500) {
            wire.frame(DATA, END_STREAM, stream, &[0; 5]);
        }
        wire.assert_served(3001).await;
    }
}

#[tokio::test]
async fn a_burst_of_lease_renewals_keeps_the_connection() {
    let server = Server::start().unwrap();
    let mut wire = Wire::connect(server.address()).await;
    wire.request(1, "/etcdserverpb.Lease/LeaseKeepAlive");
    for id in 1..8000 {
        wire.frame(DATA, 0, 1, &prefixed(&LeaseKeepAliveRequest { id }));
    }
    wire.assert_served(3).await;
}

async fn scripted_server() -> (TcpListener, Client) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let client = Client::builder().endpoints([address]);
    (listener, client.request_timeout(TIMEOUT).build().unwrap())
}

fn start_range(client: &Client) -> tokio::task::JoinHandle<()> {
    let client = client.clone();
    tokio::spawn(async move { drop(client.range(RangeOptions::prefix("a")).await.unwrap()) })
}

/// Serves a range on this connection, which the client must still be using.
async fn assert_uses(client: &Client, wire: &mut Wire, value_bytes: usize) {
    let range = start_range(client);
    let stream = wire.next(HEADERS).await;
    let response = RangeResponse {
        header: Some(Default::default()),
        kvs: vec![KeyValue {
            value: vec![0; value_bytes].into(),
            ..KeyValue::default()
        }],
        ..RangeResponse::default()
    };
    wire.respond(stream, &response);
    wire.flush().await;
    tokio::select! {
        served = range => served.unwrap(),
        _ = wire.next(GOAWAY) => {}
    }
}

#[tokio::test]
async fn the_sdk_takes_a_backlog_of_small_frames() {
    let (listener, client) = scripted_server().await;
    let _connecting = start_range(&client);
    let mut wire = Wire::accept(&listener).await;
    wire.next(HEADERS).await;
    assert_uses(&client, &mut wire, 40_000).await;
}

#[tokio::test]
async fn the_sdk_takes_late_responses_to_cancelled_requests() {
    let (listener, client) = scripted_server().await;
    let ranges: Vec<_> = (0..1500).map(|_| start_range(&client)).collect();
    let mut wire = Wire::accept(&listener).await;
    for _ in &ranges {
        wire.next(HEADERS).await;
    }
    ranges.iter().for_each(tokio::task::JoinHandle::abort);
    for _ in &ranges {
        wire.next(RST_STREAM).await;
    }
    for stream in streams(1501).skip(1) {
        wire.respond(stream, &RangeResponse::default());
    }
    assert_uses(&client, &mut wire, 1).await;
}

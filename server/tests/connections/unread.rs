//! The bound on unsent responses, seen from outside: how many responses begin while none is read.

use bytes::Bytes;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use h2::client::SendRequest;
use h2::{RecvStream, SendStream};
use http::Request;
use quorate_proto::etcdserverpb::kv_client::KvClient;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{
    PutRequest, RangeRequest, RequestOp, TxnRequest, WatchCreateRequest, WatchRequest, request_op,
};
use quorate_proto::v1;
use quorate_proto::v1::session_command::Body as Command;
use quorate_tests::server::Server;
use tokio::net::TcpStream;
use tokio::time::timeout;

use super::{TIMEOUT, prefixed};

/// With this flag a connection's share is 16 MiB, and the pool of reads 80 MiB.
const FLAGS: [&str; 2] = ["--max-answer-size", "16MiB"];
const VALUE_BYTES: usize = 1_400_000;
/// More than any greeting that precedes the large message, and less than a stream's first window.
const BEGUN: usize = 1000;

/// A request's path, and its body if it is gRPC.
type Call = (&'static str, Option<Vec<u8>>);

struct Response {
    body: RecvStream,
    received: usize,
    _request: SendStream<Bytes>,
}

impl Response {
    /// Reads up to a total of `bytes`. Returns whether they arrived.
    async fn read(&mut self, bytes: usize) -> bool {
        while self.received < bytes {
            let data = timeout(TIMEOUT, self.body.data()).await.unwrap();
            let Some(Ok(data)) = data else { return false };
            self.received += data.len();
            drop(self.body.flow_control().release_capacity(data.len()));
        }
        true
    }
}

async fn connect(server: &Server) -> SendRequest<Bytes> {
    let socket = TcpStream::connect(server.address()).await.unwrap();
    socket.set_nodelay(true).unwrap();
    let mut builder = h2::client::Builder::new();
    builder.initial_connection_window_size(1 << 30);
    let (sender, connection) = builder.handshake(socket).await.unwrap();
    tokio::spawn(connection);
    sender
}

/// Resolves when the large part of the response has begun.
async fn begin(sender: SendRequest<Bytes>, (path, body): Call) -> Response {
    let method = if body.is_some() { "POST" } else { "GET" };
    let request = Request::builder().method(method);
    let request = request.uri(format!("http://test{path}")).body(()).unwrap();
    let mut sender = sender.ready().await.unwrap();
    let (response, mut request) = sender.send_request(request, body.is_none()).unwrap();
    if let Some(body) = body {
        let is_last = !path.ends_with("Session");
        request.send_data(body.into(), is_last).unwrap();
    }
    let response = timeout(TIMEOUT, response).await.unwrap().unwrap();
    let mut response = Response {
        body: response.into_body(),
        received: 0,
        _request: request,
    };
    assert!(response.read(BEGUN).await, "{path}");
    response
}

async fn put_values(server: &Server, count: u8) -> RangeRequest {
    let mut kv = KvClient::connect(server.url()).await.unwrap();
    for number in 0..count {
        let put = PutRequest {
            key: vec![b'a', number],
            value: vec![0; VALUE_BYTES],
            ..PutRequest::default()
        };
        kv.put(put).await.unwrap();
    }
    RangeRequest {
        key: b"a".to_vec(),
        range_end: b"b".to_vec(),
        ..RangeRequest::default()
    }
}

/// Sends 20 requests on one connection, of which 12 fill its share. `call` makes the request with that number.
async fn assert_bounded(server: &Server, call: impl Fn(usize) -> Call) {
    let (path, _) = call(0);
    let stalled = connect(server).await;
    let requests = (0..20).map(|number| begin(stalled.clone(), call(number)));
    let mut waiting: FuturesUnordered<_> = requests.collect();
    let mut begun = Vec::new();
    while begun.len() < 10 {
        begun.extend(waiting.next().await);
    }
    // Another client is served meanwhile, which also gives the server time to send more than it should.
    for number in 20..23 {
        let mut other = begin(connect(server).await, call(number)).await;
        assert!(other.read(VALUE_BYTES).await, "{path}");
    }
    for _ in 0..100 {
        begun.extend(waiting.next().now_or_never().flatten());
        tokio::task::yield_now().await;
    }
    assert!(begun.len() <= 12, "{path}: {} began", begun.len());

    drop(begun);
    while let Some(mut response) = waiting.next().await {
        assert!(response.read(VALUE_BYTES).await, "{path}");
    }
}

#[tokio::test]
async fn unread_keys_are_bounded_in_every_api() {
    let server = Server::start_with(&FLAGS).unwrap();
    let range = put_values(&server, 1).await;
    let txn = TxnRequest {
        success: vec![RequestOp {
            request: Some(request_op::Request::RequestRange(range.clone())),
        }],
        ..TxnRequest::default()
    };
    let watch = WatchRequest {
        request_union: Some(RequestUnion::CreateRequest(WatchCreateRequest {
            key: vec![b'a', 0],
            start_revision: 1,
            ..WatchCreateRequest::default()
        })),
    };
    let calls = v1::CallRequests {
        requests: vec![v1::CallRequest {
            body: Some(v1::call_request::Body::Range(range.clone())),
            ..Default::default()
        }],
        withdrawn: Vec::new(),
    };
    for (path, body) in [
        ("/etcdserverpb.KV/Range", prefixed(&range)),
        ("/etcdserverpb.KV/Txn", prefixed(&txn)),
        ("/etcdserverpb.Watch/Watch", prefixed(&watch)),
        ("/quorate.v1.Calls/Exchange", prefixed(&calls)),
    ] {
        assert_bounded(&server, |_| (path, Some(body.clone()))).await;
    }
}

#[tokio::test]
async fn unread_services_are_bounded_in_every_api() {
    let server = Server::start_with(&FLAGS).unwrap();
    let http = reqwest::Client::new();
    let instance = serde_json::json!({"ttl_ms": 600_000, "metadata": {"a": "x".repeat(8000)}});
    for port in 1..=VALUE_BYTES / 8000 {
        let url = format!("{}/v1/services/a/instances/127.0.0.1:{port}", server.url());
        let response = http.put(url).body(instance.to_string()).send().await;
        response.unwrap().error_for_status().unwrap();
    }
    let service = Some(v1::ServiceKey {
        name: "a".to_owned(),
        ..Default::default()
    });
    let discover = prefixed(&v1::DiscoverRequest {
        service: service.clone(),
        ..Default::default()
    });
    let watch = prefixed(&v1::WatchServiceRequest {
        service: service.clone(),
        ..Default::default()
    });
    for call in [
        ("/quorate.v1.Registry/Discover", Some(discover)),
        ("/quorate.v1.Registry/WatchService", Some(watch)),
        ("/v1/services/a", None),
        ("/v1/services/a/events", None),
    ] {
        assert_bounded(&server, |_| call.clone()).await;
    }
    let session = |number: usize| {
        let open = Command::Open(v1::SessionOpen {
            client_id: format!("client-{number}"),
            ..Default::default()
        });
        let subscribe = Command::Subscribe(v1::SessionSubscribe {
            service: service.clone(),
            ..Default::default()
        });
        let commands = [open, subscribe].map(|body| v1::SessionCommand {
            request_id: 0,
            body: Some(body),
        });
        let commands = commands.into();
        let body = prefixed(&v1::SessionRequest { commands });
        ("/quorate.v1.Registry/Session", Some(body))
    };
    assert_bounded(&server, session).await;
}

#[tokio::test]
async fn connections_that_fill_the_pool_are_closed_for_one_that_reads() {
    let server = Server::start_with(&FLAGS).unwrap();
    let range = put_values(&server, 11).await;
    let call = || ("/etcdserverpb.KV/Range", Some(prefixed(&range)));
    let mut stalled = Vec::new();
    for _ in 0..5 {
        stalled.push(begin(connect(&server).await, call()).await);
    }
    let mut healthy = begin(connect(&server).await, call()).await;
    assert!(healthy.read(11 * VALUE_BYTES).await);
    assert!(!stalled[0].read(11 * VALUE_BYTES).await);
}

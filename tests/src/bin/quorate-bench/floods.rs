//! The ways in which a team floods a server: one caller's endless loop for each API.

use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use anyhow::{Result, ensure};
use futures::FutureExt as _;
use futures::future::BoxFuture;
use quorate::Registration;
use quorate_proto::etcdserverpb::watch_request::RequestUnion;
use quorate_proto::etcdserverpb::{
    LeaseGrantRequest, LeaseKeepAliveRequest, RangeRequest, WatchCancelRequest, WatchCreateRequest,
    WatchRequest,
};
use quorate_proto::v1;
use quorate_proto::v3lockpb::{LockRequest, UnlockRequest};
use quorate_xds::Kind;
use quorate_xds::proto::core::Node;
use quorate_xds::proto::discovery::{DiscoveryRequest, DiscoveryResponse};
use tokio::net::UdpSocket;

use crate::dns;
use crate::generator::{Connection, Connections, Method};
use crate::kv::put_request;
use crate::registry::address;

/// The keys and the instances that a team has.
pub(crate) const ITEMS: u64 = 1_000;
pub(crate) const SERVICES: u64 = 100;

/// The addresses of the front ends that have their own.
#[derive(Clone, Copy)]
pub(crate) struct Ports {
    pub(crate) consul: SocketAddr,
    pub(crate) dns: SocketAddr,
}

/// A user with a range of keys and a namespace, both named like it.
pub(crate) struct Team {
    pub(crate) name: &'static str,
    pub(crate) connections: Connections,
    pub(crate) sdk: quorate::Client,
    pub(crate) http: reqwest::Client,
    pub(crate) url: String,
    pub(crate) ports: Ports,
    /// The calls that have succeeded, and those that have failed.
    pub(crate) counts: [AtomicU64; 2],
}

impl Team {
    fn key(&self, number: u64) -> Vec<u8> {
        format!("{}/{}", self.name, number % ITEMS).into_bytes()
    }

    fn service(&self, number: u64) -> Option<v1::ServiceKey> {
        Some(v1::ServiceKey {
            namespace: self.name.to_owned(),
            name: format!("s{}", number % SERVICES),
        })
    }

    fn connection(&self, number: u64) -> &Connection {
        self.connections.of(number as usize)
    }

    pub(crate) async fn get(&self, number: u64) -> Result<()> {
        self.range(number, self.key(number), Vec::new()).await
    }

    async fn range(&self, number: u64, key: Vec<u8>, range_end: Vec<u8>) -> Result<()> {
        let request = RangeRequest {
            key,
            range_end,
            ..RangeRequest::default()
        };
        self.connection(number).call(request).await.map(drop)
    }

    pub(crate) async fn put(&self, number: u64) -> Result<()> {
        let request = put_request(self.key(number));
        self.connection(number).call(request).await.map(drop)
    }

    pub(crate) async fn register(&self, number: u64) -> Result<()> {
        let request = v1::RegisterRequest {
            service: self.service(number),
            instance: Some(v1::Instance {
                address: address(number % ITEMS),
                weight: 1 + (number / ITEMS % 2) as u32,
                ttl_ms: 3_600_000,
                ..v1::Instance::default()
            }),
            majority: false,
        };
        self.connection(number).call(request).await.map(drop)
    }

    pub(crate) async fn discover(&self, number: u64) -> Result<()> {
        let request = v1::DiscoverRequest {
            service: self.service(number),
            selector: String::new(),
        };
        self.connection(number).call(request).await.map(drop)
    }

    async fn lease(&self, number: u64, ttl: i64) -> Result<i64> {
        let grant = LeaseGrantRequest { ttl, id: 0 };
        Ok(self.connection(number).call(grant).await?.id)
    }

    /// Makes calls with ever new numbers, and counts their outcomes.
    async fn repeat<F: Future<Output = Result<()>>>(
        &self,
        caller: u64,
        call: impl Fn(u64) -> F,
    ) -> Result<()> {
        for count in 0.. {
            self.count(&call(caller + count * 1_009).await);
        }
        Ok(())
    }

    fn count<T>(&self, outcome: &Result<T>) {
        self.counts[usize::from(outcome.is_err())].fetch_add(1, Ordering::Relaxed);
    }

    /// Keeps one request in flight on a stream. `next` gets the response to the one before.
    async fn converse<M: Method>(
        &self,
        caller: u64,
        first: M,
        next: impl Fn(M::Answer) -> M,
    ) -> Result<()> {
        let mut exchange = self.connection(caller).exchange(first).await?;
        loop {
            let response = exchange.answer().await;
            self.count(&response);
            exchange.send(next(response?));
        }
    }
}

async fn send(request: reqwest::RequestBuilder) -> Result<()> {
    request.send().await?.error_for_status()?.bytes().await?;
    Ok(())
}

pub(crate) type Flood = fn(Arc<Team>, u64) -> BoxFuture<'static, Result<()>>;

macro_rules! floods {
    (|$team:ident, $caller:ident| $($name:literal => $body:expr;)*) => {
        &[$(($name, |$team, $caller| async move { let $team = &*$team; $body.await }.boxed())),*]
    };
}

/// The floods, each with its name.
pub(crate) const FLOODS: &[(&str, Flood)] = floods! { |team, caller|
    "get" => team.repeat(caller, |n| team.get(n));
    "get 1,000 keys" => team.repeat(caller, |n| team.range(n, "flood/".into(), "flood0".into()));
    "put" => team.repeat(caller, |n| team.put(n));
    "lease grant" => team.repeat(caller, |n| team.lease(n, 2).map(|it| it.map(drop)));
    "lease renewal" => renewals(team, caller);
    "lock and unlock" => locks(team, caller);
    "watch and cancel" => watches(team, caller);
    "put, SDK" => team.repeat(caller, |n| async move {
        team.sdk.put(team.key(n), vec![b'v'; 256]).await?;
        Ok(())
    });
    "register" => team.repeat(caller, |n| team.register(n));
    "register, SDK session" => team.repeat(caller, |n| async move {
        let instance = Registration::new(format!("s{}", n % SERVICES), address(ITEMS + caller));
        team.sdk.register(instance).await?.deregister().await?;
        Ok(())
    });
    "discover" => team.repeat(caller, |n| team.discover(n));
    "discover, HTTP" => team.repeat(caller, |n| {
        send(team.http.get(format!("{}/v1/services/s{}?namespace=flood", team.url, n % SERVICES)))
    });
    "apply a policy, HTTP" => team.repeat(caller, |n| {
        let policy = format!("{{service: flood/s{}, call: {{timeout: {}ms}}}}", n % SERVICES, 1_000 + n % 50_000);
        send(team.http.post(format!("{}/v1/policies", team.url)).body(policy))
    });
    "get, JSON gateway" => team.repeat(caller, |_| {
        send(team.http.post(format!("{}/v3/kv/range", team.url)).body(r#"{"key":"Zmxvb2QvMQ=="}"#))
    });
    "Consul's health query" => team.repeat(caller, |n| {
        send(team.http.get(format!("http://{}/v1/health/service/s{}?ns=flood", team.ports.consul, n % SERVICES)))
    });
    "xDS subscriptions" => subscriptions(team, caller);
    "DNS" => queries(team, caller);
};

async fn renewals(team: &Team, caller: u64) -> Result<()> {
    let id = team.lease(caller, 60).await?;
    let renewal = move || LeaseKeepAliveRequest { id };
    team.converse(caller, renewal(), |_| renewal()).await
}

async fn locks(team: &Team, caller: u64) -> Result<()> {
    let (lease, connection) = (team.lease(caller, 60).await?, team.connection(caller));
    team.repeat(caller, |_| async move {
        let name = format!("flood/lock{caller}").into_bytes();
        let key = connection.call(LockRequest { name, lease }).await?.key;
        connection.call(UnlockRequest { key }).await.map(drop)
    })
    .await
}

async fn watches(team: &Team, caller: u64) -> Result<()> {
    let request = |cancel: Option<i64>| WatchRequest {
        request_union: Some(match cancel {
            Some(watch_id) => RequestUnion::CancelRequest(WatchCancelRequest { watch_id }),
            None => RequestUnion::CreateRequest(WatchCreateRequest {
                key: team.key(caller),
                ..WatchCreateRequest::default()
            }),
        }),
    };
    team.converse(caller, request(None), |it| {
        request(it.created.then_some(it.watch_id))
    })
    .await
}

/// A query that the kernel has dropped counts as rejected.
async fn queries(team: &Team, caller: u64) -> Result<()> {
    let socket = &UdpSocket::bind("127.0.0.1:0").await?;
    socket.connect(team.ports.dns).await?;
    team.repeat(caller, |number| async move {
        socket
            .send(&dns::encode(
                &format!("s{}.service.flood.ns.quorate", number % SERVICES),
                1,
            ))
            .await?;
        let mut header = [0; 12];
        tokio::time::timeout(Duration::from_secs(1), socket.recv(&mut header)).await??;
        ensure!(header[6..8] != [0, 0], "no answer");
        Ok(())
    })
    .await
}

impl Method for DiscoveryRequest {
    const PATH: &str =
        "/envoy.service.discovery.v3.AggregatedDiscoveryService/StreamAggregatedResources";
    type Answer = DiscoveryResponse;
}

/// Each acknowledgement subscribes to another service.
async fn subscriptions(team: &Team, caller: u64) -> Result<()> {
    let number = AtomicU64::new(caller);
    let request = |last: DiscoveryResponse| DiscoveryRequest {
        node: Some(Node::default()),
        type_url: Kind::Endpoints.type_url().to_owned(),
        resource_names: vec![format!(
            "flood/s{}",
            number.fetch_add(1, Ordering::Relaxed) % SERVICES
        )],
        version_info: last.version_info,
        response_nonce: last.nonce,
        ..DiscoveryRequest::default()
    };
    team.converse(caller, request(DiscoveryResponse::default()), request)
        .await
}

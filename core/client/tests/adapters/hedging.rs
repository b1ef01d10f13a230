//! Hedged requests, through the loop that the tower and reqwest adapters share.

use std::collections::VecDeque;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use http::{Method, Request, Response};
use quorate::Instance;
use quorate::adapters::CallContext;
use quorate::adapters::HttpPolicy;
use quorate::adapters::tower::Balance;
use quorate::exchange::SAFE_TO_RACE_LABEL;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinHandle;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;
use tower::{BoxError, ServiceExt, service_fn};

use crate::policies::Governed;
use crate::provider::Speaks;
use crate::server::soon;

/// The calls after which a route has a delay.
const WARM: usize = 16;

/// An attempt that waits for the test to give it a status.
struct Held {
    instance: String,
    respond: oneshot::Sender<u16>,
}

/// Warms the route, starts a call, and returns its attempts as they are made.
async fn late_call(
    web: &Governed,
    method: Method,
) -> (JoinHandle<u16>, mpsc::UnboundedReceiver<Held>) {
    let (holder, held) = mpsc::unbounded_channel();
    let quick = Arc::new(Mutex::new(VecDeque::from([200; WARM])));
    let make = move |instance: &Instance| {
        let (holder, quick, id) = (holder.clone(), quick.clone(), instance.id.clone());
        service_fn(move |_: Request<()>| {
            let (respond, status) = oneshot::channel();
            let instance = id.clone();
            match quick.lock().unwrap().pop_front() {
                Some(status) => respond.send(status).unwrap(),
                None => holder.send(Held { instance, respond }).unwrap(),
            }
            async { Ok::<_, BoxError>(Response::builder().status(status.await?).body(())?) }
        })
    };
    let balance = Balance::new(web.caller.service("web").unwrap(), make, HttpPolicy);
    let call = move || {
        let request = Request::builder().method(&method).body(()).unwrap();
        tokio::spawn(status_of(balance.clone().oneshot(request)))
    };
    for _ in 0..WARM {
        assert_eq!(call().await.unwrap(), 200);
    }
    (call(), held)
}

async fn status_of(call: impl Future<Output = Result<Response<()>, BoxError>>) -> u16 {
    call.await.unwrap().status().as_u16()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_good_response_wins_or_else_the_last() {
    // The attempts that respond, in order, and the caller's status.
    for (responses, expected) in [
        (&[(1, 201)][..], 201),
        (&[(0, 202)], 202),
        (&[(1, 500), (0, 202)], 202),
        (&[(0, 500), (1, 201)], 201),
        (&[(0, 500), (1, 500)], 500),
    ] {
        let web = Governed::start(r#""call": {"hedge": true, "attempts": 2}"#).await;
        let _providers = web.providers(Speaks::Http, &["1", "1", "1"]).await;
        let (call, mut held) = late_call(&web, Method::GET).await;
        let (first, copy) = (soon(held.recv()).await, soon(held.recv()).await);
        let (first, copy) = (first.unwrap(), copy.unwrap());
        assert_ne!(first.instance, copy.instance);
        let mut attempts = [Some(first), Some(copy)];
        for &(index, status) in responses {
            let attempt = attempts[index].take().unwrap();
            attempt.respond.send(status).unwrap();
        }
        assert_eq!(soon(call).await.unwrap(), expected);
        for loser in attempts.into_iter().flatten() {
            assert!(loser.respond.is_closed());
        }
        assert!(held.try_recv().is_err());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_read_is_hedged_and_only_on_request() {
    for (call, method) in [
        (r#"{"hedge": true}"#, Method::POST),
        (r#"{"hedge": true}"#, Method::PUT),
        (r#"{"hedge": true}"#, Method::DELETE),
        (r#"{"hedge": true, "attempts": 1}"#, Method::GET),
        (r#"{"attempts": 2}"#, Method::GET),
    ] {
        let web = Governed::start(&format!(r#""call": {call}"#)).await;
        let _providers = web.providers(Speaks::Http, &["1", "1"]).await;
        let (_call, mut held) = late_call(&web, method).await;
        let _first = soon(held.recv()).await;
        let copy = tokio::time::timeout(Duration::from_millis(200), held.recv());
        assert!(copy.await.is_err(), "{call}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_call_is_lost_to_a_hung_instance_and_it_is_soon_avoided() {
    let web = Governed::start(r#""call": {"attempts": 2}"#).await;
    let providers = web.providers(Speaks::Http, &["1", "1", "1"]).await;
    let http = reqwest::Client::builder().no_proxy();
    let caller = quorate::adapters::reqwest::Caller::from_builder(web.caller.clone(), http)
        .unwrap()
        .hedged();
    let call = async || {
        let request = caller.http().get("http://web/items").build().unwrap();
        let response = soon(Box::pin(caller.send(request))).await;
        assert_eq!(response.unwrap().status(), 200);
    };
    for _ in 0..4 * WARM {
        call().await;
    }
    providers[0].behaviour.hangs.store(true, Ordering::SeqCst);
    let before = providers[0].hits();
    for _ in 0..240 {
        call().await;
    }
    let hung = providers[0].hits() - before;
    assert!(hung < 40, "{hung} of 240");
}

#[tokio::test(flavor = "multi_thread")]
async fn tonic_loses_no_call_to_a_hung_instance() {
    let web = Governed::start(r#""call": {"attempts": 2}"#).await;
    let providers = web.providers(Speaks::Grpc, &["1", "1"]).await;
    let channel = quorate::adapters::tonic::channel(&web.caller, "web").unwrap();
    let mut client = HealthClient::new(channel.hedged());
    let mut call = async || {
        let service = "web".to_owned();
        let context = CallContext::current().label(SAFE_TO_RACE_LABEL, "true");
        let response = soon(context.scope(client.check(HealthCheckRequest { service }))).await;
        response.unwrap();
    };
    for _ in 0..4 * WARM {
        call().await;
    }
    providers[0].behaviour.hangs.store(true, Ordering::SeqCst);
    let before = providers[0].hits();
    while providers[0].hits() == before {
        call().await;
    }
}

//! Picks and adapters under a traffic policy: routes, headers, timeouts and retries.

use std::sync::atomic::Ordering;

use bytes::Bytes;
use http::{Request, Response};
use quorate::adapters::reqwest::{CallError, Caller};
use quorate::adapters::tonic::channel;
use quorate::adapters::tower::Balance;
use quorate::adapters::{CallContext, HttpPolicy};
use quorate::{
    Call, Client, Error, ErrorCode, Fallback, Instance, Outcome, PickOptions, Registration,
    ServiceKey,
};
use quorate_policy::{Policy, Scope};
use quorate_registry::ServicePolicy;
use quorate_tests::cluster::until;
use tonic::Code;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;
use tower::{BoxError, ServiceExt, service_fn};

use crate::provider::{Provider, Speaks};
use crate::server::{Server, soon};

/// The service `web` with a policy that has the subsets `old` and `new`, and its caller `shop`.
pub(crate) struct Governed {
    pub(crate) server: Server,
    pub(crate) caller: Client,
    pub(crate) provider: Client,
    revision: u64,
}

impl Governed {
    /// `fields` are the policy's other fields, in JSON.
    pub(crate) async fn start(fields: &str) -> Self {
        let server = Server::start().await;
        let mut this = Self {
            caller: server.builder().caller("shop").build().unwrap(),
            provider: server.client(),
            server,
            revision: 0,
        };
        this.apply(fields).await;
        this
    }

    pub(crate) async fn apply(&mut self, fields: &str) {
        self.revision += 1;
        let document =
            format!(r#"{{"subsets": {{"old": "version=1", "new": "version=2"}}, {fields}}}"#);
        let policy = ServicePolicy {
            revision: self.revision,
            changed_at_ms: self.revision,
            policy: Policy::from_json(&document).unwrap().into(),
            document: document.into(),
        };
        let scope = Scope::Service(ServiceKey::new("", "web").unwrap());
        self.server
            .registry
            .set_policies(self.revision, vec![(scope, Some(policy))]);
        for client in [&self.caller, &self.provider] {
            let revision = || {
                client
                    .policy("web")
                    .unwrap()
                    .map(|policy| policy.revision())
            };
            until("the policy is in force", async || {
                revision() == Some(self.revision)
            })
            .await;
        }
    }

    /// Starts a provider of each version.
    pub(crate) async fn providers(&self, speaks: Speaks, versions: &[&str]) -> Vec<Provider> {
        let mut providers = Vec::new();
        for version in versions {
            providers.push(Provider::start_version(&self.provider, "web", speaks, version).await);
        }
        self.see(versions.len()).await;
        providers
    }

    pub(crate) async fn see(&self, instances: usize) {
        let web = self.caller.service("web").unwrap();
        let known = async || {
            web.view()
                .is_some_and(|view| view.instances.len() == instances)
        };
        until("the caller knows the instances", known).await;
    }

    /// Sends a request with reqwest, and returns the status and the address of the provider.
    pub(crate) async fn send(&self, method: &str, path: &str) -> Result<(u16, String), CallError> {
        let http = reqwest::Client::builder().no_proxy();
        let caller = Caller::from_builder(self.caller.clone(), http)?;
        let url = format!("http://web{path}");
        let request = caller.http().request(method.parse().unwrap(), url);
        let response = soon(Box::pin(caller.send(request.build()?))).await?;
        Ok((response.status().as_u16(), response.text().await?))
    }

    /// The output of a call, and the number of picks that it made.
    async fn attempts<T>(&self, call: impl Future<Output = T>) -> (T, u64) {
        let before = self.caller.metrics().picks;
        (soon(call).await, self.caller.metrics().picks - before)
    }
}

const ROUTES: &str = r#""lanes": {"label": "lane"}, "routes": [
    {"name": "testers", "match": {"caller": ["shop"], "labels": {"group": ["beta"]}}, "to": [{"subset": "new"}], "else": "old"},
    {"name": "reports", "match": {"method": ["POST"], "path": {"prefix": "/reports"}}, "to": [{"subset": "new"}]},
    {"name": "main", "to": [{"subset": "old"}], "call": {"timeout": "1m", "attempts": 2}}]"#;

#[tokio::test(flavor = "multi_thread")]
async fn a_pick_obeys_the_policy_and_tells_its_way_without_allocating() {
    let mut web = Governed::start(ROUTES).await;
    let registration = Registration::new("web", "h:1").version("1");
    let _old = web.provider.register(registration).await.unwrap();
    web.see(1).await;
    let (service, options) = (web.caller.service("web").unwrap(), PickOptions::default());

    let pick = service.pick(&options).unwrap();
    assert_eq!(
        (pick.route(), pick.subset(), pick.fallback()),
        (Some("main"), Some("old"), None)
    );
    assert_eq!(
        (pick.timeout().map(|t| t.as_secs()), pick.attempts()),
        (Some(60), Some(2))
    );
    let tester = Call::new().labels(&[("group", "beta")]);
    let pick = web.caller.pick_call("web", &options, &tester).unwrap();
    assert_eq!(
        (pick.route(), pick.fallback()),
        (Some("testers"), Some(Fallback::Else))
    );
    let error = service
        .pick_call(&options, &Call::new().method("POST").path("/reports"))
        .unwrap_err();
    assert_eq!(error.code(), ErrorCode::NoEndpoints);
    assert!(error.message().contains("route reports"), "{error}");

    let _plain = web
        .provider
        .register(Registration::new("plain", "h:2"))
        .await
        .unwrap();
    web.caller.discover("plain").await.unwrap();
    let plain = web.caller.service("plain").unwrap();
    let calls = || {
        for service in [&plain, &service] {
            service
                .pick_call(&options, &tester)
                .unwrap()
                .report(Outcome::Ok, None);
        }
    };
    // A service's first pick and first report allocate its tickets and counters.
    calls();
    assert_eq!(
        allocation_counter::measure(|| (0..100).for_each(|_| calls())).count_total,
        0
    );

    web.apply(r#""routes": []"#).await;
    assert_eq!(service.pick(&options).unwrap().route(), None);
}

#[tokio::test(flavor = "multi_thread")]
async fn reqwest_routes_by_method_path_and_context_and_names_its_caller() {
    let web = Governed::start(ROUTES).await;
    let providers = web.providers(Speaks::Http, &["1", "2"]).await;
    let [old, new] = [0, 1].map(|n| (200, providers[n].address.clone()));
    assert_eq!(web.send("GET", "/reports/7").await.unwrap(), old);
    assert_eq!(web.send("POST", "/reports/7?a=b").await.unwrap(), new);
    assert_eq!(
        providers[1].header("quorate-caller").as_deref(),
        Some("default/shop")
    );
    assert_eq!(providers[1].header("baggage"), None);

    let context = CallContext::current()
        .label("group", "beta")
        .with_lane(Some("blue"));
    assert_eq!(context.scope(web.send("GET", "/")).await.unwrap(), new);
    assert_eq!(providers[1].header("baggage").as_deref(), Some("lane=blue"));
}

#[tokio::test(flavor = "multi_thread")]
async fn reqwest_retries_as_the_policy_says_and_within_the_subset() {
    let web = Governed::start(
        r#""breaker": {"consecutive_failures": 100}, "call": {"attempts": 2, "retry_on": ["fail", "timeout"]}, "routes": [
        {"name": "slow", "match": {"path": {"prefix": "/slow"}}, "to": [{"subset": "new"}], "call": {"try_timeout": "30ms"}},
        {"name": "safe", "match": {"method": ["POST"], "path": {"prefix": "/safe"}}, "to": [{"subset": "old"}], "call": {"retry_on": ["fail"]}},
        {"name": "main", "to": [{"subset": "old"}]}]"#,
    )
    .await;
    let providers = web
        .providers(Speaks::Http, &["1", "1", "1", "2", "2", "2"])
        .await;
    for (method, path, status, expected) in [
        ("GET", "/", 500, 2),
        ("GET", "/", 429, 1),
        ("POST", "/", 500, 1),
        ("POST", "/safe", 500, 2),
    ] {
        for old in &providers[..3] {
            old.behaviour.http.store(status, Ordering::SeqCst);
        }
        let (response, attempts) = web.attempts(web.send(method, path)).await;
        assert_eq!(
            (response.unwrap().0, attempts),
            (status, expected),
            "{method} {path}"
        );
    }
    for new in &providers[3..] {
        new.behaviour.hangs.store(true, Ordering::SeqCst);
    }
    let (response, attempts) = web.attempts(web.send("GET", "/slow")).await;
    assert!(
        matches!(&response, Err(CallError::Http(error)) if error.is_timeout()),
        "{response:?}"
    );
    assert_eq!(attempts, 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn tower_retries_after_try_timeout_but_not_after_timeout() {
    let mut web = Governed::start(r#""call": {"try_timeout": "20ms", "attempts": 3}"#).await;
    let _providers = web.providers(Speaks::Http, &["1"; 4]).await;
    let hang = |_: &Instance| {
        service_fn(|_: Request<Bytes>| std::future::pending::<Result<Response<()>, BoxError>>())
    };
    let balance = Balance::new(web.caller.service("web").unwrap(), hang, HttpPolicy);
    for expected in [3, 1] {
        let (result, attempts) = web
            .attempts(balance.clone().oneshot(Request::new(Bytes::new())))
            .await;
        let code = result.unwrap_err().downcast_ref::<Error>().map(Error::code);
        assert_eq!((code, attempts), (Some(ErrorCode::Timeout), expected));
        web.apply(r#""call": {"timeout": "20ms", "attempts": 3}"#)
            .await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tonic_routes_by_path_and_enforces_timeouts_and_retries() {
    let mut web = Governed::start(
        r#""routes": [{"name": "check", "match": {"method": ["POST"], "path": {"exact": "/grpc.health.v1.Health/Check"}},
        "to": [{"subset": "new"}], "call": {"retry_on": ["fail"], "attempts": 2, "timeout": "1m"}}]"#,
    )
    .await;
    let providers = web.providers(Speaks::Grpc, &["1", "2", "2"]).await;
    let channel = channel(&web.caller, "web").unwrap();
    let mut client = HealthClient::new(channel.clone());
    let request = || HealthCheckRequest {
        service: "sent twice".to_owned(),
    };
    for provider in &providers[1..] {
        provider
            .behaviour
            .grpc
            .store(Code::Internal as i32, Ordering::SeqCst);
    }
    assert_eq!(
        soon(client.check(request())).await.unwrap_err().code(),
        Code::Internal
    );
    assert_eq!(
        providers.iter().map(Provider::hits).collect::<Vec<_>>(),
        [0, 1, 1]
    );
    assert_eq!(
        providers[1].header("quorate-caller").as_deref(),
        Some("default/shop")
    );
    assert!(providers[1].header("grpc-timeout").is_some());

    // Whether the limit ends before or after the stream's first message, the result is the same.
    web.apply(r#""call": {"timeout": "300ms"}"#).await;
    for provider in &providers {
        provider
            .behaviour
            .grpc
            .store(Code::Ok as i32, Ordering::SeqCst);
        provider.behaviour.stalls.store(true, Ordering::SeqCst);
    }
    let stream = async {
        let mut stream = client.watch(request()).await?.into_inner();
        stream.message().await?;
        stream.message().await
    };
    assert_eq!(
        soon(stream).await.unwrap_err().code(),
        Code::DeadlineExceeded
    );

    web.apply(r#""call": {"try_timeout": "30ms", "attempts": 2}"#)
        .await;
    for provider in &providers {
        provider.behaviour.hangs.store(true, Ordering::SeqCst);
    }
    for (channel, expected) in [(channel.clone(), 1), (channel.idempotent(), 2)] {
        let (result, attempts) = web
            .attempts(HealthClient::new(channel).check(request()))
            .await;
        assert_eq!(
            (result.unwrap_err().code(), attempts),
            (Code::DeadlineExceeded, expected)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn tonic_routes_by_metadata_and_does_not_retry_a_refusal() {
    let web = Governed::start(r#""routes": [{"name": "ann", "match": {"headers": {"x-user": ["ann"]}}, "to": [{"subset": "new"}]}]"#).await;
    let providers = web.providers(Speaks::Grpc, &["1", "2", "2"]).await;
    for provider in &providers[1..] {
        let behaviour = &provider.behaviour;
        behaviour
            .grpc
            .store(Code::ResourceExhausted as i32, Ordering::SeqCst);
        behaviour.refuses.store(true, Ordering::SeqCst);
    }
    let mut client = HealthClient::new(channel(&web.caller, "web").unwrap().idempotent());
    for _ in 0..10 {
        let mut request = tonic::Request::new(HealthCheckRequest::default());
        request
            .metadata_mut()
            .insert("x-user", "ann".parse().unwrap());
        let (result, picks) = web.attempts(client.check(request)).await;
        assert_eq!(
            (result.unwrap_err().code(), picks),
            (Code::ResourceExhausted, 1)
        );
    }
}

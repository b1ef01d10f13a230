//! Rust's callers and server for `costs.py`.

use std::env;

use anyhow::{Result, bail};
use axum::{Router, routing::get};
use quorate::adapters::reqwest::Caller;
use quorate::adapters::tower::{AdmitLayer, CallerSource};
use quorate::{Client, Registration};
use tokio::io::{AsyncBufReadExt, BufReader, stdin};
use tokio::net::TcpListener;
use tonic::transport::Endpoint;
use tonic_health::pb::HealthCheckRequest;
use tonic_health::pb::health_client::HealthClient;

async fn repeat(mut call: impl AsyncFnMut(u64) -> Result<()>) -> Result<()> {
    let (mut lines, mut numbers) = (BufReader::new(stdin()).lines(), 0..);
    while let Some(count) = lines.next_line().await? {
        for number in numbers.by_ref().take(count.parse()?) {
            call(number).await?;
        }
        println!();
    }
    Ok(())
}

async fn call_reqwest(client: Option<Client>, url: &str) -> Result<()> {
    let http = reqwest::Client::new();
    let caller = client.map(|client| Caller::from_builder(client, reqwest::Client::builder()));
    let caller = caller.transpose()?;
    Box::pin(repeat(async |number| {
        let request = http.get(format!("{url}{number}")).build()?;
        let response = match &caller {
            Some(caller) => caller.send(request).await?,
            None => http.execute(request).await?,
        };
        response.error_for_status()?.bytes().await?;
        Ok(())
    }))
    .await
}

async fn call_tonic(client: Option<Client>, target: &str) -> Result<()> {
    let request = HealthCheckRequest::default;
    if let Some(client) = client {
        let mut health = HealthClient::new(quorate::adapters::tonic::channel(&client, target)?);
        return repeat(async |_| Ok(health.check(request()).await.map(drop)?)).await;
    }
    let channel = Endpoint::try_from(format!("http://{target}"))?.connect_lazy();
    let mut health = HealthClient::new(channel);
    repeat(async |_| Ok(health.check(request()).await.map(drop)?)).await
}

async fn serve_axum(client: Option<Client>, service: &str) -> Result<()> {
    let mut app = Router::new().route("/items/{id}", get(async || r#"{"id":7}"#));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let mut _registration = None;
    if let Some(client) = client {
        _registration = Some(
            client
                .register(Registration::new(service, address.to_string()))
                .await?,
        );
        app = app.layer(AdmitLayer::new(
            client,
            service,
            CallerSource::unverified_header(),
        ));
    }
    println!("port {}", address.port());
    Ok(axum::serve(listener, app).await?)
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments = Vec::from_iter(env::args().skip(1));
    let builder = Client::builder().endpoints([env::var("QUORATE_ENDPOINTS")?]);
    let client = (!arguments[1].is_empty())
        .then(|| builder.build())
        .transpose()?;
    match Vec::from_iter(arguments.iter().map(String::as_str))[..] {
        ["reqwest", _, url] => call_reqwest(client, url).await,
        ["tonic", _, target] => Box::pin(call_tonic(client, target)).await,
        ["axum", service] => serve_axum(client, service).await,
        _ => bail!("unknown arguments {arguments:?}"),
    }
}

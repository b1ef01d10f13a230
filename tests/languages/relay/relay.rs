//! The relay in Rust: see `test_relays.py`.

use std::env;

use anyhow::Result;
use axum::Router;
use axum::http::{HeaderMap, StatusCode};
use axum::response::AppendHeaders;
use quorate::adapters::reqwest::Caller;
use quorate::adapters::tower::{AdmitLayer, CallerSource};
use tokio::net::TcpListener;

async fn relay(caller: &Caller, headers: &HeaderMap) -> Result<String> {
    let header = |name| headers.get(name).and_then(|value| value.to_str().ok());
    let Some((method, url)) = header("x-call").and_then(|call| call.split_once(' ')) else {
        return Ok(header("quorate-caller").unwrap_or_default().to_owned());
    };
    let mut request = caller.http().request(method.parse()?, url);
    if let Some(user) = headers.get("x-own-user") {
        request = request.header("x-user", user);
    }
    let response = Box::pin(caller.send(request.build()?)).await?;
    let status = response.status();
    response.bytes().await?;
    Ok(status.as_str().to_owned())
}

#[tokio::main]
async fn main() -> Result<()> {
    let builder = quorate::Client::builder().endpoints([env::var("QUORATE_ENDPOINTS")?]);
    let client = builder
        .request_timeout(std::time::Duration::from_secs(60))
        .build()?;
    let caller = Caller::from_builder(client.clone(), reqwest::Client::builder().no_proxy())?;
    let handler = move |headers: HeaderMap| async move {
        let text = relay(&caller, &headers)
            .await
            .unwrap_or_else(|_| "error".to_owned());
        let status = headers
            .get("x-status")
            .and_then(|status| StatusCode::from_bytes(status.as_bytes()).ok());
        let mark = headers
            .get("x-mark")
            .map(|mark| (quorate::REFUSED_HEADER, mark.clone()));
        (status.unwrap_or_default(), AppendHeaders(mark), text)
    };
    let admit = AdmitLayer::new(client.clone(), "relay", CallerSource::unverified_header());
    let app = Router::new()
        .fallback(handler)
        .layer(admit.exempt(["/exempt"]));
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let _registration = match env::var_os("RELAY_REGISTERS") {
        Some(_) => Some(
            client
                .register(quorate::Registration::new(
                    "relay",
                    listener.local_addr()?.to_string(),
                ))
                .await?,
        ),
        None => None,
    };
    println!("relay on port {}.", listener.local_addr()?.port());
    Ok(axum::serve(listener, app).await?)
}

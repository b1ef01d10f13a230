//! Receives the provider's redirect on a loopback port.

use std::collections::HashMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::time::Duration;

use axum::Router;
use axum::extract::RawQuery;
use axum::routing::get;
use http::StatusCode;
use quorate_server_base::failure::Failure;
use tokio::net::TcpListener;
use tokio::sync::{mpsc, oneshot};

use crate::failed;

/// How long the browser gets to read its response.
const CLOSE_TIMEOUT: Duration = Duration::from_millis(500);

pub(super) struct Callback {
    listener: TcpListener,
    address: SocketAddr,
}

impl Callback {
    pub(super) async fn listen(port: u16) -> Result<Self, Failure> {
        let cannot = |error| {
            let why = format!(
                "cannot listen on 127.0.0.1:{port}: {error}; choose another --callback-port"
            );
            failed(why)
        };
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, port))
            .await
            .map_err(cannot)?;
        let address = listener.local_addr().map_err(cannot)?;
        Ok(Self { listener, address })
    }

    pub(super) fn uri(&self, host: &str) -> String {
        format!("http://{host}:{}/callback", self.address.port())
    }

    /// Waits for the redirect with this state. Any other is ignored: every web page and local user can send one.
    pub(super) async fn code(self, state: String) -> Result<String, Failure> {
        let (sender, mut redirects) = mpsc::channel(1);
        let receive = move |RawQuery(query): RawQuery| async move {
            let query = query.unwrap_or_default();
            let fields: HashMap<String, String> = url::form_urlencoded::parse(query.as_bytes())
                .into_owned()
                .collect();
            if fields.get("state") != Some(&state) {
                return (
                    StatusCode::BAD_REQUEST,
                    "This is not the login that the terminal waits for.\n",
                );
            }
            let _ = sender.try_send(fields);
            (
                StatusCode::OK,
                "You can close this page. The terminal shows the result of the login.\n",
            )
        };
        let (stop, stopped) = oneshot::channel::<()>();
        let serving = axum::serve(
            self.listener,
            Router::new().route("/callback", get(receive)),
        );
        let serving = serving.with_graceful_shutdown(async { stopped.await.unwrap_or_default() });
        let serving = tokio::spawn(serving.into_future());
        let mut fields = redirects.recv().await.unwrap_or_default();
        drop(stop);
        let _ = tokio::time::timeout(CLOSE_TIMEOUT, serving).await;
        fields.remove("code").ok_or_else(|| {
            let [error, description] =
                ["error", "error_description"].map(|name| fields.remove(name).unwrap_or_default());
            failed(format!(
                "the provider rejected the login: {error} {description}"
            ))
        })
    }
}

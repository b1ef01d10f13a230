//! The HTTP endpoint of `--metrics-listen`, for commands that keep running.

use axum::Router;
use axum::routing::get;
use http::header::CONTENT_TYPE;
use prometheus_client::encoding::prometheus_text;
use prometheus_client::registry::Registry;
use quorate_server_base::failure::{Exit, Failure, warn};
use tokio::net::TcpListener;

/// Serves `/metrics` and the other `routes` for as long as the process runs.
pub(super) async fn serve(
    address: &str,
    routes: Router,
    metrics: impl Fn() -> Registry + Clone + Send + Sync + 'static,
) -> Result<(), Failure> {
    let failed = |error| {
        let why = format!("cannot listen on {address}: {error}; choose another --metrics-listen");
        Failure::new(Exit::Listen, why)
    };
    let address = quorate_types::input::address(address);
    let listener = match address.strip_prefix(':') {
        Some(port) => TcpListener::bind(format!("0.0.0.0:{port}")).await,
        None => TcpListener::bind(address).await,
    };
    let listener = listener.map_err(failed)?;
    let bound = listener.local_addr().map_err(failed)?;
    warn(format_args!("serving metrics at http://{bound}/metrics"));
    let scrape = get(move || async move {
        let mut text = String::new();
        // Writing finite numbers to a string cannot fail.
        let _ = prometheus_text::encode(&mut text, &metrics());
        ([(CONTENT_TYPE, prometheus_text::CONTENT_TYPE)], text)
    });
    tokio::spawn(axum::serve(listener, routes.route("/metrics", scrape)).into_future());
    Ok(())
}

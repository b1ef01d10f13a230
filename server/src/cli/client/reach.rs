//! Reaching a server for what the client library does not offer: the care for servers themselves.

use std::future::Future;
use std::time::Duration;

use tonic::transport::Channel;

use crate::dial::dial;
use crate::failure::{Exit, Failure};

/// Asks servers in turn, each for at most this long, until one answers. For what does no harm if it is asked twice.
///
/// # Errors
/// If none does, with the last one's reason.
pub(super) async fn first<T, Answer: Future<Output = Result<T, String>>>(
    endpoints: &[String],
    timeout: Duration,
    ask: impl Fn(Channel) -> Answer,
) -> Result<T, Failure> {
    let mut last = "no endpoint given".to_owned();
    for endpoint in endpoints {
        let asked = async { ask(connect(endpoint).await?).await };
        match tokio::time::timeout(timeout, asked).await {
            Ok(Ok(answer)) => return Ok(answer),
            Ok(Err(error)) => last = format!("{endpoint}: {error}"),
            Err(_) => last = format!("{endpoint}: no response within {timeout:?}"),
        }
    }
    Err(Failure::new(
        Exit::Unavailable,
        format!("no server is reachable: {last}; check --endpoints and that a server is running"),
    ))
}

/// Connects to one server. The error is a clause for people.
pub(super) async fn connect(endpoint: &str) -> Result<Channel, String> {
    // Some requests take long, but a server that is gone must not be waited for.
    dial(endpoint, |endpoint| {
        endpoint
            .http2_keep_alive_interval(Duration::from_secs(10))
            .keep_alive_timeout(Duration::from_secs(20))
    })
    .await
}

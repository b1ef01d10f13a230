//! Opens the gRPC connections that this binary makes without the SDK: to peers, from the command line, and for probes.

use tonic::transport::{Channel, Endpoint};

/// Far above the stream window, so that h2 does not take a backlog of small messages for a flood; see
/// `listener/flood_limits.rs`. The stream windows bound the memory.
const CONNECTION_WINDOW: u32 = 256 << 20;

/// Connects to `host:port` or a URL. `configure` sets the timeouts and flow control that suit the connection's use.
///
/// # Errors
/// The root cause, as a clause for an error message.
pub(crate) async fn dial(
    address: &str,
    configure: impl FnOnce(Endpoint) -> Endpoint,
) -> Result<Channel, String> {
    let url = if address.contains("://") {
        address.to_owned()
    } else {
        format!("http://{address}")
    };
    let endpoint = Endpoint::from_shared(url).map_err(|_| "invalid address".to_owned())?;
    let endpoint = endpoint
        .initial_connection_window_size(CONNECTION_WINDOW)
        // h2 counts every late response to a cancelled request, over the whole life of the connection.
        .http2_max_local_error_reset_streams(None);
    let connected = configure(endpoint).connect().await;
    connected.map_err(|error| root_cause(&error))
}

/// The system's error, without the layers that libraries wrap around it.
fn root_cause(error: &dyn std::error::Error) -> String {
    let mut cause = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    cause.to_string()
}

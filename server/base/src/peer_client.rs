//! Connects to another member's peer port, also before this process is a member.

use std::sync::OnceLock;
use std::time::Duration;

use quorate_proto::v1::peer_client::PeerClient;
use quorate_proto::v1::{IdentifyRequest, IdentifyResponse};
use tonic::Status;
use tonic::transport::Channel;

use crate::dial::{Outgoing, dial_with};

/// Maximum size of a message between members: the largest possible request plus its envelope.
pub const LARGEST_MESSAGE: usize = 80 << 20;
/// The HTTP/2 flow-control window of each stream, sized for a link with high latency and bandwidth.
pub const STREAM_WINDOW: u32 = 8 << 20;
/// The connection window, large enough that h2's limit on small frames never applies before flow control does; see
/// `flood_limits.rs`.
pub const CONNECTION_WINDOW: u32 = 128 * STREAM_WINDOW;
/// Timeout for connecting, and for the peer's first response after that.
pub const CONNECT_WITHIN: Duration = Duration::from_secs(2);
/// Metadata in the rejections of a server that waits to join a cluster: a random number that identifies its process.
pub const WAITING_PROCESS: &str = "quorate-waiting-process";
/// Interval between HTTP/2 keepalive pings.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(2);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(3);

/// The TLS settings for peers. They are global because a process is one member, which dials others from before it has a
/// data directory until it ends.
static TLS: OnceLock<Outgoing> = OnceLock::new();

/// Sets how this process uses TLS with other members, before it first connects to one.
pub fn use_tls(outgoing: Outgoing) {
    TLS.get_or_init(|| outgoing);
}

/// Connects to a member.
pub async fn connect(url: &str) -> Result<Channel, Status> {
    let connected = dial_with(url, TLS.get(), |endpoint| {
        endpoint
            .connect_timeout(CONNECT_WITHIN)
            .initial_stream_window_size(STREAM_WINDOW)
            .initial_connection_window_size(CONNECTION_WINDOW)
            .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
            .keep_alive_timeout(KEEPALIVE_TIMEOUT)
            .keep_alive_while_idle(true)
    });
    connected.await.map_err(|cause| {
        Status::with_metadata(
            cause.code(),
            format!("{url}: {}", cause.message()),
            cause.metadata().clone(),
        )
    })
}

/// Whether a member's host refuses a connection. A timeout or any other failure is no refusal.
pub async fn is_refused(url: &str) -> bool {
    let refused = crate::dial::is_refused(url, TLS.get());
    tokio::time::timeout(CONNECT_WITHIN, refused).await == Ok(true)
}

/// Requests the identity of the server at `url`, and the members of its cluster.
///
/// # Errors
/// The server does not respond, or is not in the cluster that the request names.
pub async fn identify(url: &str, request: IdentifyRequest) -> Result<IdentifyResponse, Status> {
    let answer = client(connect(url).await?).identify(request).await?;
    Ok(answer.into_inner())
}

/// A gRPC client for another member's peer service.
pub fn client(channel: Channel) -> PeerClient<Channel> {
    PeerClient::new(channel)
        .max_decoding_message_size(LARGEST_MESSAGE)
        .max_encoding_message_size(LARGEST_MESSAGE)
}

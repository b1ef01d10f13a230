//! Opens an edge node's stream to one member.

use std::sync::Arc;
use std::time::Duration;

use quorate_proto::etcdserverpb::AuthenticateRequest;
use quorate_proto::etcdserverpb::auth_client::AuthClient;
use quorate_proto::v1::edge_message::Body;
use quorate_proto::v1::edges_client::EdgesClient;
use quorate_proto::v1::{EdgeHello, EdgeMessage, UpstreamStatus};
use quorate_server_base::dial::{Outgoing, dial_with, readable};
use quorate_server_base::peer_client::{CONNECT_WITHIN, LARGEST_MESSAGE, STREAM_WINDOW};
use secrecy::{ExposeSecret as _, SecretString};
use tokio_stream::wrappers::ReceiverStream;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};

use crate::outbox::Outbox;

/// Timeout for the connection, the login and the first message together.
const OPEN_TIMEOUT: Duration = Duration::from_secs(5);
/// A member that hangs is abandoned after this ping interval plus the ping's timeout, well before its replicas
/// would expire the edge node's instances.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(1);
const KEEPALIVE_TIMEOUT: Duration = Duration::from_secs(3);

/// The edge node's own user.
#[derive(Clone)]
pub struct Login {
    pub user: String,
    pub password: SecretString,
}

/// An open stream.
pub(crate) struct Connection {
    /// The URL of the member's client port.
    pub(crate) url: String,
    pub(crate) channel: Channel,
    /// The first status that the member has sent.
    pub(crate) status: UpstreamStatus,
    pub(crate) outbox: Outbox,
}

pub(super) type Opened = (Arc<Connection>, Streaming<EdgeMessage>);

pub(super) async fn open(
    url: &str,
    tls: &Outgoing,
    login: Option<&Login>,
    hello: EdgeHello,
) -> Result<Opened, Status> {
    let opening = async {
        let channel = dial_with(url, Some(tls), |endpoint| {
            endpoint
                .connect_timeout(CONNECT_WITHIN)
                .initial_stream_window_size(STREAM_WINDOW)
                .http2_keep_alive_interval(KEEPALIVE_INTERVAL)
                .keep_alive_timeout(KEEPALIVE_TIMEOUT)
        });
        let channel = channel.await?;
        let (outbox, outgoing) = Outbox::new();
        outbox.send(Body::Hello(hello)).await;
        let mut request = Request::new(ReceiverStream::new(outgoing));
        if let Some(login) = login
            && let Some(token) = log_in(channel.clone(), login).await?
        {
            request.metadata_mut().insert("token", token);
        }
        let mut client =
            EdgesClient::new(channel.clone()).max_decoding_message_size(LARGEST_MESSAGE);
        let mut messages = client.attach(request).await?.into_inner();
        let Some(Body::Status(status)) = messages.message().await?.and_then(|first| first.body)
        else {
            return Err(Status::unavailable("the member has sent no status"));
        };
        let url = url.to_owned();
        Ok((
            Arc::new(Connection {
                url,
                channel,
                status,
                outbox,
            }),
            messages,
        ))
    };
    let opened = tokio::time::timeout(OPEN_TIMEOUT, Box::pin(opening)).await;
    let opened = opened.unwrap_or_else(|_| Err(Status::unavailable("no response")));
    opened.map_err(|status| match status.code() {
        Code::Unimplemented => {
            Status::failed_precondition("this server is no Quorate member; check --join")
        }
        _ => readable(status),
    })
}

/// `None` while authentication is disabled. It needs no quorum.
async fn log_in(channel: Channel, login: &Login) -> Result<Option<MetadataValue<Ascii>>, Status> {
    let mut request = Request::new(AuthenticateRequest {
        name: login.user.clone(),
        password: login.password.expose_secret().to_owned(),
    });
    request
        .metadata_mut()
        .insert("quorate-login", MetadataValue::from_static("local"));
    match AuthClient::new(channel).authenticate(request).await {
        Ok(response) => Ok(response.into_inner().token.parse().ok()),
        Err(status) if status.code() == Code::FailedPrecondition => Ok(None),
        // A member without a leader may not know the user yet.
        Err(status)
            if status.code() == Code::InvalidArgument
                && !status.metadata().contains_key("quorate-stale") =>
        {
            Err(Status::unauthenticated(
                "the member rejects the login; check --join-user and its password",
            ))
        }
        Err(status) => Err(status),
    }
}

//! Keeps a stream open to one member of a home cluster.

use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::{Duration, Instant};

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use quorate_http::Backoff;
use quorate_proto::v1;
use quorate_proto::v1::export_update::Body;
use quorate_proto::v1::links_client::LinksClient;
use quorate_registry::SourceId;
use quorate_server_base::address;
use quorate_server_base::authority::pinned::{self, Successors};
use quorate_server_base::dial::{Outgoing, dial_with, is_tls_failure, readable};
use quorate_server_base::links::token;
use quorate_server_base::printable::printable;
use quorate_types::{Error, ErrorCode};
use tokio::sync::{mpsc, watch};
use tokio::time::{sleep, timeout};
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Endpoint;
use tonic::{Code, Status, Streaming};

use super::home;

const CONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const CHECK_TIMEOUT: Duration = Duration::from_secs(2);
/// Timeout for the stream's next response. A member responds to a ping every second.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(4);
const MAX_PAUSE: Duration = Duration::from_secs(2);
/// The HTTP/2 stream window, enough for 40 MB/s at a round trip of 200 ms.
const STREAM_WINDOW: u32 = 8 << 20;
/// The snapshot of the largest service fits.
const MAX_RESPONSE_BYTES: usize = 256 << 20;
const MAX_QUEUED_REQUESTS: usize = 256;

pub(super) enum Event {
    /// With the stream's address, and the sender of its requests.
    Opened(SourceId, String, mpsc::Sender<v1::ExportRequest>),
    Response(SourceId, v1::ExportResponse),
    Failed(SourceId, String),
}

/// Runs until this future is dropped.
pub(super) async fn keep_open(
    address: String,
    import: v1::LinkImport,
    known: watch::Sender<v1::LinkHome>,
    liveness: Arc<Mutex<home::Liveness>>,
    events: mpsc::Sender<Event>,
) {
    static NEXT_ID: AtomicU64 = AtomicU64::new(0);
    let (mut backoff, mut logged) = (Backoff::up_to(MAX_PAUSE), String::new());
    loop {
        let id = NEXT_ID.fetch_add(1, Ordering::Relaxed);
        let (pins, mut is_open) = (known.borrow().ca_pins.clone(), false);
        let read = async {
            let opening = timeout(CONNECT_TIMEOUT, Box::pin(open(&address, &import, &pins)));
            let (requests, mut responses) = opening
                .await
                .map_err(|_| "timed out while connecting")?
                .map_err(reason)?;
            is_open = true;
            drop(
                events
                    .send(Event::Opened(id, address.clone(), requests))
                    .await,
            );
            loop {
                let response = timeout(RESPONSE_TIMEOUT, responses.message()).await;
                let response = response
                    .map_err(|_| "no response in time")?
                    .map_err(reason)?;
                let response = response.ok_or("the stream has ended")?;
                // No slot is read before the first heartbeat, so nothing is taken from a cluster that fails here.
                for update in &response.updates {
                    if let Some(Body::Heartbeat(heartbeat)) = &update.body {
                        liveness
                            .lock()
                            .admit(&known.borrow(), heartbeat, Instant::now())?;
                        let mut learned = Ok(());
                        known
                            .send_modify(|known| learned = home::learn(known, heartbeat, &address));
                        learned?;
                    }
                }
                drop(events.send(Event::Response(id, response)).await);
                backoff.reset();
                logged.clear();
            }
        };
        let Err::<Infallible, String>(error) = read.await;
        // Every user can read a link's error, and only root its addresses.
        if logged != error {
            tracing::info!(
                ?address,
                ?error,
                "a link has no stream to a member; will retry"
            );
            logged.clone_from(&error);
        }
        // A standby rejects the token until it is promoted, which is not why a link is down.
        if is_open || !home::is_of_standby(&known.borrow(), &address) {
            drop(events.send(Event::Failed(id, error)).await);
        }
        sleep(backoff.pause()).await;
    }
}

/// Fails if the home cluster rejects a token, so that an outdated one does not replace a link that works. A home that
/// cannot be reached is no reason to fail.
///
/// # Errors
/// `FailedPrecondition`.
pub async fn check_token(import: &v1::LinkImport) -> Result<(), Error> {
    let known = import.home.clone().unwrap_or_default();
    let mut addresses = import
        .token
        .as_ref()
        .map_or_else(Vec::new, |token| home::addresses(token, &known));
    addresses.retain(|address| !home::is_of_standby(&known, address));
    let mut attempts = FuturesUnordered::from_iter(
        addresses
            .into_iter()
            .map(|address| open(address, import, &known.ca_pins)),
    );
    let mut rejection = None;
    let is_accepted = async {
        while let Some(attempt) = attempts.next().await {
            match attempt {
                Ok(_) => return true,
                Err(status) if status.code() == Code::Unauthenticated => rejection = Some(status),
                Err(_) => {}
            }
        }
        false
    };
    let is_accepted = timeout(CHECK_TIMEOUT, is_accepted).await == Ok(true);
    match rejection.filter(|_| !is_accepted) {
        Some(status) => Err(Error::new(
            ErrorCode::FailedPrecondition,
            printable(status.message(), 400).to_string(),
        )),
        None => Ok(()),
    }
}

async fn open(
    address: &str,
    import: &v1::LinkImport,
    learned_pins: &[Vec<u8>],
) -> Result<
    (
        mpsc::Sender<v1::ExportRequest>,
        Streaming<v1::ExportResponse>,
    ),
    Status,
> {
    // The address is another cluster's text, which must not reach this machine's sockets.
    if address::is_unix(address) {
        return Err(Status::unavailable("invalid address"));
    }
    let token = import.token.clone().unwrap_or_default();
    let mut connector =
        token::connector(import).map_err(|error| Status::unavailable(error.message()))?;
    if !token.ca_pin.is_empty() {
        let (mut pins, mut pinned) = (learned_pins.to_vec(), None);
        if !pins.contains(&token.ca_pin) {
            pins.push(token.ca_pin.clone());
        }
        for pin in pins {
            let found = pinned::connector(connector.clone(), address, &pin, Successors::Trusted);
            pinned = found.await.map_err(Status::unavailable)?;
            if pinned.is_some() {
                break;
            }
        }
        let foreign = || {
            Status::unavailable(
                "the server does not have the token's CA, so it is of another cluster",
            )
        };
        connector = pinned.ok_or_else(foreign)?;
    }
    let tls = token::uses_tls(&token).then(|| Outgoing::always(connector));
    let configure = |endpoint: Endpoint| endpoint.initial_stream_window_size(STREAM_WINDOW);
    let channel = dial_with(address, tls.as_ref(), configure).await?;
    let (sender, requests) = mpsc::channel(MAX_QUEUED_REQUESTS);
    let first = v1::ExportRequest {
        region: token.region,
        secret: token.secret,
        ..Default::default()
    };
    drop(sender.try_send(first));
    let mut client = LinksClient::new(channel).max_decoding_message_size(MAX_RESPONSE_BYTES);
    let responses = client.export(ReceiverStream::new(requests)).await?;
    Ok((sender, responses.into_inner()))
}

fn reason(status: Status) -> String {
    let status = readable(status);
    match is_tls_failure(&status) {
        true => format!(
            "{} (a link gets its CA from 'link export --server-ca', and its certificate from 'link import --client-identity')",
            status.message()
        ),
        false => status.message().to_owned(),
    }
}

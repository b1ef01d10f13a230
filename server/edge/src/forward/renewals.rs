//! Sends the lease renewals of many clients on one stream. Each gets the member's own response, so none is acknowledged
//! early. The stream moves with the upstream, and repeats the open renewals there.

use std::collections::VecDeque;
use std::sync::Arc;
use std::time::Duration;

use futures::future::{self, BoxFuture};
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _, TryFutureExt as _};
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use tokio::sync::{mpsc, oneshot};
use tokio::time::{Instant, sleep_until};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Code, Status, Streaming};

use super::sharing::{Channel, Hub, closed};

/// Maximum number of renewals in flight for one client stream.
const MAX_IN_FLIGHT: usize = 256;
/// Without a response for this long, the edge node looks for another upstream. An ordinary election is shorter.
const STALL_TIMEOUT: Duration = Duration::from_secs(2);

type Outcome = Result<LeaseKeepAliveResponse, Status>;

pub(super) struct Renewal(LeaseKeepAliveRequest, oneshot::Sender<Outcome>);

pub(super) fn serve(
    channel: &Channel,
    requests: Streaming<LeaseKeepAliveRequest>,
) -> BoxStream<'static, Outcome> {
    // The hub belongs to no particular member.
    let Hub { commands, end } = channel.forwarder.renewals.join("", channel, run);
    let ended = Arc::clone(&end);
    let renew = move |request: Result<LeaseKeepAliveRequest, Status>| {
        let ((sender, outcome), end) = (oneshot::channel(), Arc::clone(&end));
        let sent = request.map(|request| drop(commands.send(Renewal(request, sender))));
        async move {
            sent?;
            match outcome.await {
                Ok(outcome) => outcome,
                Err(_) => Err(end.wait().await.clone()),
            }
        }
    };
    let outcomes = requests.map(renew).buffered(MAX_IN_FLIGHT);
    let ended = async move { ended.wait().await.clone() }.boxed();
    let all = stream::unfold(Some((outcomes.boxed(), ended)), |state| async move {
        let (mut outcomes, ended) = state?;
        match future::select(outcomes.next(), ended).await {
            future::Either::Left((outcome, ended)) => Some((outcome?, Some((outcomes, ended)))),
            future::Either::Right((status, _)) => Some((Err(status), None)),
        }
    });
    all.boxed()
}

fn run(
    channel: Channel,
    mut renewals: mpsc::UnboundedReceiver<Renewal>,
) -> BoxFuture<'static, Result<(), Status>> {
    Box::pin(async move {
        // The member responds in order.
        let mut in_flight = VecDeque::<Renewal>::new();
        let link = Arc::clone(&channel.forwarder.link);
        let (mut upstream, mut has_clients) = (link.current.subscribe(), true);
        'streams: loop {
            upstream.mark_unchanged();
            let (requests, outgoing) = mpsc::unbounded_channel();
            in_flight.retain(|one| !one.1.is_closed() && requests.send(one.0).is_ok());
            let mut client = LeaseClient::new(channel.clone());
            let opening = client
                .lease_keep_alive(UnboundedReceiverStream::new(outgoing))
                .boxed();
            let mut responses = opening
                .map_ok(tonic::Response::into_inner)
                .try_flatten_stream();
            let mut progressed_at = Instant::now();
            let status = loop {
                // A client may give up sooner than a stall is noticed.
                if !has_clients && in_flight.is_empty() {
                    return Ok(());
                }
                tokio::select! {
                    renewal = renewals.recv(), if has_clients => {
                        has_clients = renewal.is_some();
                        let Some(renewal) = renewal else { continue };
                        if in_flight.is_empty() {
                            progressed_at = Instant::now();
                        }
                        // If the stream has ended, its responses show why.
                        let _ = requests.send(renewal.0);
                        in_flight.push_back(renewal);
                    }
                    response = responses.next() => match response {
                        Some(Ok(response)) => {
                            progressed_at = Instant::now();
                            drop(in_flight.pop_front().map(|one| one.1.send(Ok(response))));
                        }
                        // The stream to a silent member is broken after the move.
                        _ if upstream.has_changed().is_ok_and(|has| has) && link.connection().is_some() => continue 'streams,
                        None => break closed(),
                        Some(Err(status)) => break status,
                    },
                    Ok(()) = upstream.changed() => if link.connection().is_some() {
                        continue 'streams;
                    },
                    () = sleep_until(progressed_at + STALL_TIMEOUT), if !in_flight.is_empty() => {
                        link.stalled.notify_waiters();
                        progressed_at = Instant::now();
                        if !has_clients {
                            return Ok(());
                        }
                    }
                }
            };
            // A lease with another user's keys ends the member's stream, and concerns only the client that has sent it.
            match in_flight.pop_front() {
                Some(denied) if status.code() == Code::PermissionDenied => {
                    drop(denied.1.send(Err(status)))
                }
                _ => return Err(status),
            }
        }
    })
}

//! Sends the lease renewals of many clients on one stream. Each gets the member's own response, so none is acknowledged
//! early.

use std::collections::VecDeque;
use std::sync::Arc;

use futures::future::{self, BoxFuture};
use futures::stream::{self, BoxStream};
use futures::{FutureExt as _, StreamExt as _};
use quorate_proto::etcdserverpb::lease_client::LeaseClient;
use quorate_proto::etcdserverpb::{LeaseKeepAliveRequest, LeaseKeepAliveResponse};
use tokio::sync::{mpsc, oneshot};
use tokio_stream::wrappers::UnboundedReceiverStream;
use tonic::{Code, Status, Streaming};

use super::sharing::{Channel, Hub, closed};

/// Of one client stream.
const MAX_IN_FLIGHT: usize = 256;

type Outcome = Result<LeaseKeepAliveResponse, Status>;

pub(super) struct Renewal(LeaseKeepAliveRequest, oneshot::Sender<Outcome>);

pub(super) fn serve(
    channel: &Channel,
    url: &str,
    requests: Streaming<LeaseKeepAliveRequest>,
) -> BoxStream<'static, Outcome> {
    let Hub { commands, end } = channel.forwarder.renewals.join(url, channel, run);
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
        loop {
            let (requests, outgoing) = mpsc::unbounded_channel();
            in_flight.retain(|one| !one.1.is_closed() && requests.send(one.0).is_ok());
            let mut client = LeaseClient::new(channel.clone());
            let opening = client.lease_keep_alive(UnboundedReceiverStream::new(outgoing));
            let mut responses = opening.await?.into_inner();
            let status = loop {
                tokio::select! {
                    renewal = renewals.recv() => {
                        let Some(renewal) = renewal else { return Ok(()) };
                        // If the stream has ended, its responses show why.
                        let _ = requests.send(renewal.0);
                        in_flight.push_back(renewal);
                    }
                    response = responses.message() => match response {
                        Ok(Some(response)) => drop(in_flight.pop_front().map(|one| one.1.send(Ok(response)))),
                        Ok(None) => break closed(),
                        Err(status) => break status,
                    },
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

//! Sending the whole state to a member that is further behind than the log goes back.

use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use quorate_proto::v1::snapshot_message::Body;
use quorate_proto::v1::{SnapshotBegin, SnapshotMessage};
use quorate_raft::{PeerError, SnapshotPieces, WireVote};
use quorate_server_base::peer_client::{client, connect};
use tokio::sync::mpsc;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::Channel;

use super::{LinkMetrics, Party};

/// How long the receiver may take no piece. A transfer holds up this member's compaction.
const TAKEN_WITHIN: Duration = Duration::from_secs(60);
/// Pieces that are read ahead of the connection; each has at most 1 MiB.
const QUEUED_PIECES: usize = 4;

/// Connects to the first address that answers.
async fn reach(urls: &[String]) -> Result<Channel, PeerError> {
    let mut why = "the peer's address is unknown".to_owned();
    for url in urls {
        match connect(url).await {
            Ok(channel) => return Ok(channel),
            Err(status) => status.message().clone_into(&mut why),
        }
    }
    Err(PeerError::not_sent(why))
}

/// Sends it, and returns the vote the member has when it has taken it over.
pub(super) async fn send(
    party: Party,
    to: u64,
    urls: Vec<String>,
    vote: WireVote,
    mut pieces: SnapshotPieces,
    metrics: Arc<LinkMetrics>,
) -> Result<WireVote, PeerError> {
    let channel = reach(&urls).await?;
    let message = |body| SnapshotMessage {
        envelope: Some(party.to(to)),
        body: Some(body),
    };
    let (messages, sent) = mpsc::channel(QUEUED_PIECES);
    // Says why it ends early. If the other side does, its answer says so.
    let reading = async move {
        let mut next = Some(Body::Begin(SnapshotBegin { vote: Some(vote) }));
        while let Some(body) = next {
            let message = message(body);
            metrics.sent(&message);
            let taken = tokio::time::timeout(TAKEN_WITHIN, messages.send(message)).await;
            let late =
                |_| format!("the member has read nothing for {TAKEN_WITHIN:?}; check its disk");
            if taken.map_err(late)?.is_err() {
                break;
            }
            let piece = pieces.next().await.transpose();
            let piece = piece.map_err(|error| format!("cannot read the snapshot: {error}"))?;
            next = piece.map(Body::Piece);
        }
        Ok::<(), String>(())
    };
    let mut client = client(channel);
    let installing = async {
        let answer = client.install_snapshot(ReceiverStream::new(sent)).await;
        answer.map_err(|status| status.message().to_owned())
    };
    let ((), answer) = tokio::try_join!(reading, installing).map_err(PeerError::unanswered)?;
    let vote = answer.into_inner().vote;
    vote.ok_or_else(|| PeerError::unanswered("the peer sent an empty response"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn any_address_will_do() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let there = format!("http://{}", listener.local_addr().unwrap());
        // Nobody can listen on port 0.
        let nowhere = "http://127.0.0.1:0".to_owned();
        assert!(reach(&[nowhere.clone(), there]).await.is_ok());
        let refused = reach(&[nowhere]).await.unwrap_err();
        assert!(refused.why.contains("127.0.0.1:0"), "{refused}");
        assert!(reach(&[]).await.is_err());
    }
}

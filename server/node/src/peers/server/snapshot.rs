//! Receives a snapshot: the peers' thread reads the stream, while another one writes the new store.

use std::time::Duration;

use prost::bytes::Bytes;
use quorate_proto::v1::snapshot_message::Body;
use quorate_proto::v1::{SnapshotAnswer, SnapshotMessage};
use quorate_server_base::readable::size;
use quorate_store::{Received, StoreFault};
use tokio::sync::mpsc;
use tonic::{Status, Streaming};

use super::PeerDoor;
use crate::member::Member;
use crate::member::quota::FileSpace;

/// How long the next piece may take.
const PIECE_WITHIN: Duration = Duration::from_secs(30);
/// Pieces that wait for the writing thread; each has at most 1 MiB.
const QUEUED_PIECES: usize = 8;
/// The free space is sampled again after so many bytes.
const BYTES_PER_SAMPLE: usize = 8 << 20;

impl PeerDoor {
    pub(super) async fn receive(
        &self,
        mut messages: Streaming<SnapshotMessage>,
    ) -> Result<SnapshotAnswer, Status> {
        self.admission.until_open().await;
        let Ok(alone) = self.receiving.clone().try_lock_owned() else {
            return Err(Status::resource_exhausted(
                "another snapshot is being received",
            ));
        };
        let vote = match self.next_body(&mut messages).await? {
            Some(Body::Begin(begin)) => begin.vote.unwrap_or_default(),
            Some(Body::Piece(_)) => return Err(out_of_order()),
            None => return Err(Status::invalid_argument("the snapshot is empty")),
        };
        tracing::info!("receiving a snapshot from the leader");
        let (pieces, queued) = mpsc::channel(QUEUED_PIECES);
        let member = self.member.clone();
        let writing = tokio::task::spawn_blocking(move || (write(&member, queued), alone));
        while let Some(body) = self.next_body(&mut messages).await? {
            let Body::Piece(piece) = body else {
                return Err(out_of_order());
            };
            if pieces.send(piece).await.is_err() {
                break;
            }
        }
        drop(pieces);
        let (state, _alone) = writing
            .await
            .map_err(|error| Status::internal(error.to_string()))?;
        let installed = self.member.node().install_snapshot(&vote, state?).await;
        let vote = installed.map_err(|refused| Status::failed_precondition(refused.message))?;
        Ok(SnapshotAnswer { vote: Some(vote) })
    }

    async fn next_body(
        &self,
        messages: &mut Streaming<SnapshotMessage>,
    ) -> Result<Option<Body>, Status> {
        let message = tokio::time::timeout(PIECE_WITHIN, messages.message()).await;
        let late = |_| Status::deadline_exceeded("timed out waiting for the next snapshot chunk");
        let Some(message) = message.map_err(late)?? else {
            return Ok(None);
        };
        let from = self.sender(message.envelope.as_ref())?;
        if let Some(metrics) = self.links.metrics(from) {
            metrics.received(&message);
        }
        message.body.map(Some).ok_or_else(out_of_order)
    }
}

fn out_of_order() -> Status {
    Status::invalid_argument("snapshot chunks arrived out of order")
}

/// Writes the pieces until their sender is dropped. Blocks, also to remove the file after a failure.
fn write(member: &Member, mut pieces: mpsc::Receiver<Bytes>) -> Result<Received, Status> {
    let failed = |fault: StoreFault| Status::data_loss(fault.to_string());
    let mut incoming = member.node().receive_snapshot().map_err(failed)?;
    let (mut written, mut next_sample) = (0, 0);
    while let Some(piece) = pieces.blocking_recv() {
        incoming.write(&piece).map_err(failed)?;
        written += piece.len();
        let Some(needed) = incoming.disk_bytes().filter(|_| written >= next_sample) else {
            continue;
        };
        member.sample_disk_free();
        let total = needed.max(written as u64);
        let space = FileSpace::of(member);
        let missing = space.missing_for_snapshot(total - written as u64, total);
        let room = missing.map(|_| space.max_snapshot_bytes(written as u64));
        member.snapshot_room().set(room);
        if let Some(missing) = missing {
            return Err(no_room(member, &size(missing)));
        }
        next_sample = written + BYTES_PER_SAMPLE;
    }
    incoming.finish().map_err(failed)
}

fn no_room(member: &Member, missing: &str) -> Status {
    let path = member.options().data_dir.display();
    Status::resource_exhausted(format!(
        "no room for the snapshot: free {missing} on the disk of {path}"
    ))
}

//! Snapshots between members: read out of the store as they are sent, taken over through openraft.

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream};
use quorate_store::snapshot::SnapshotSource;
use quorate_store::{EtcdError, Received, Store};

use crate::encoding::{self, Unreadable};
use crate::machine::Checkpoint;
use crate::peers::SnapshotPieces;
use crate::runtime::blocking;
use crate::types::TypeConfig;

/// In bytes. A piece is one message to a peer, and the store yields its catalog and its leases all at once.
const MAX_PIECE: usize = 1 << 20;

pub(crate) type Snapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, Checkpoint>;

/// A state that is being read out.
enum Reading {
    NotYet(Store),
    From(Box<SnapshotSource>),
}

impl Reading {
    /// The next piece, and the rest. Blocks for the disk.
    fn read(self) -> Result<Option<(Bytes, Self)>, EtcdError> {
        let mut source = match self {
            Self::NotYet(store) => Box::new(store.snapshot_for_member()?),
            Self::From(source) => source,
        };
        let piece = source.next_piece()?;
        Ok(piece.map(|piece| (piece.into(), Self::From(source))))
    }
}

/// The state as it is when the first piece is asked for, piece by piece. To be polled on a runtime with threads that
/// may block.
pub(crate) fn pieces(store: Store) -> SnapshotPieces {
    let pieces = stream::unfold(Some(Reading::NotYet(store)), |reading| async {
        let reading = reading?;
        match blocking(move || reading.read()).await {
            Ok(Ok(Some((piece, rest)))) => Some((Ok(piece), Some(rest))),
            Ok(Err(error)) => Some((Err(error), None)),
            // It is read to its end; or the runtime ends.
            Ok(Ok(None)) | Err(_) => None,
        }
    });
    let slices = |piece: Bytes| {
        let slices = piece
            .chunks(MAX_PIECE)
            .map(|slice| Ok(piece.slice_ref(slice)));
        stream::iter(Vec::from_iter(slices))
    };
    pieces.map_ok(slices).try_flatten().boxed()
}

/// A received state as openraft knows snapshots.
pub(crate) fn received(state: Received, cluster_id: u64) -> Result<Snapshot, Unreadable> {
    let (of, applied) = encoding::decode_applied(&state.mark().raft_state)?;
    if of != Some(cluster_id) {
        let why = "it belongs to another cluster";
        return Err(Unreadable::new("a snapshot", why));
    }
    let data = Checkpoint::Received(Box::new(state));
    Ok(crate::machine::snapshot(&applied, data))
}

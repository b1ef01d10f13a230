//! What nodes tell each other of an instance, and which of two such facts counts.

use std::sync::Arc;

use crate::owner::Keeper;
use crate::record::Record;
use crate::view::Tombstone;

/// The state of one instance, as a node knows it.
#[derive(Clone, Debug)]
pub(crate) enum Fact {
    /// It is there.
    Instance {
        record: Arc<Record>,
        /// When its keeper took it: a revision.
        claim: u64,
        keeper: Keeper,
    },
    /// It was removed.
    Removal(Tombstone),
}

/// Of two facts about an instance the one with the greater stamp counts, on every node; so it does
/// not matter in which order they come, nor how often.
///
/// Whoever registers an instance claims it, and what an owner says counts until there is a newer
/// claim. So a client that has moved to another node is not removed by the one it left, however
/// late that notices.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Stamp {
    pub(crate) claim: u64,
    /// The node that made the claim.
    pub(crate) member: u64,
    pub(crate) revision: u64,
    pub(crate) removed: bool,
    /// Two records with all else equal cannot be, but if they were, all would choose the same.
    pub(crate) hash: u64,
}

// === impl Fact ===

impl Fact {
    pub(crate) fn id(&self) -> &[u8] {
        match self {
            Self::Instance { record, .. } => record.id(),
            Self::Removal(tombstone) => tombstone.id.as_bytes(),
        }
    }

    /// The node that keeps the instance, if it is there.
    pub(crate) fn keeper(&self) -> Option<u64> {
        match self {
            Self::Instance { keeper, .. } => Some(keeper.run.member),
            Self::Removal(_) => None,
        }
    }

    pub(crate) fn stamp(&self) -> Stamp {
        match self {
            Self::Instance {
                record,
                claim,
                keeper,
            } => Stamp {
                claim: *claim,
                member: keeper.run.member,
                revision: record.revision(),
                removed: false,
                hash: record.hash().value(),
            },
            Self::Removal(tombstone) => Stamp {
                claim: tombstone.claim,
                member: tombstone.member,
                revision: tombstone.revision,
                removed: true,
                hash: 0,
            },
        }
    }
}

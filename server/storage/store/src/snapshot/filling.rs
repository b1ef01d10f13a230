//! A store's file made of a snapshot's parts.

use quorate_proto::snapshot::Head;
use quorate_proto::snapshot::part::Part as Kind;

use super::RevisionBump;
use crate::apply::AppliedMark;
use crate::catalog::Catalog;
use crate::draft::Draft;
use crate::error::StoreFault;
use crate::lease_rows::LeaseRow;
use crate::revision::Revision;
use crate::tables::Standing;

/// What has been taken of a snapshot.
pub(super) struct Filling {
    draft: Draft,
    /// Without its catalog.
    head: Head,
    catalog: Catalog,
    /// Whether rows that the compacted revision supersedes may be among those taken.
    pub(super) has_superseded_rows: bool,
}

/// A whole store, durable under a name of its own.
pub(super) struct Filled {
    pub(super) draft: Draft,
    pub(super) standing: Standing,
}

impl Filling {
    pub(super) fn new(draft: Draft) -> Self {
        Self {
            draft,
            head: Head::default(),
            catalog: Catalog::default(),
            has_superseded_rows: false,
        }
    }

    /// Writes a part. Blocks for the disk.
    pub(super) fn take(&mut self, part: Kind) -> Result<(), StoreFault> {
        match part {
            Kind::Head(mut head) => {
                let version = head.place.as_ref().map_or(0, |place| place.catalog_version);
                self.catalog = Catalog::new(version, std::mem::take(&mut head.catalog))?;
                self.head = head;
                Ok(())
            }
            Kind::Leases(leases) => self
                .draft
                .add_leases(leases.leases.into_iter().map(|lease| {
                    let row = LeaseRow {
                        ttl: lease.ttl_seconds,
                        remaining: lease.remaining_seconds,
                        holder: (!lease.holder.is_empty()).then(|| lease.holder.into()),
                    };
                    Ok((lease.id, row))
                })),
            Kind::Rows(rows) => self.draft.append(|push| {
                for row in &rows.rows {
                    push(Revision::new(row.main, row.sub), &row.record)?;
                }
                Ok(())
            }),
            Kind::End(_) => Ok(()),
        }
    }

    /// Makes it durable, once all parts were taken.
    pub(super) fn finish(self, bump: RevisionBump) -> Result<Filled, StoreFault> {
        let head = self.head;
        // A saved one has none: it begins a log of its own.
        let place = head.place.unwrap_or_default();
        let revision = head.revision.saturating_add(bump.amount);
        let standing = Standing {
            revision,
            compacted: if bump.mark_compacted {
                revision
            } else {
                head.compacted_revision
            },
            // The store deletes the rows between the two in the background, as after any compaction.
            compacted_rows: if self.has_superseded_rows {
                0
            } else {
                head.compacted_revision
            },
            proposed_at_ms: head.proposed_at_ms,
            mark: AppliedMark {
                index: place.index,
                raft_state: place.raft_state,
            },
            alarms: place.alarms.into_iter().collect(),
            catalog: self.catalog,
        };
        self.draft.finish(&standing, place.index)?;
        Ok(Filled {
            draft: self.draft,
            standing,
        })
    }
}

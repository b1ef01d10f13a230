//! Follows the mirrored documents of both sides' catalogs, and finds the changes that make them equal.
//!
//! Documents are copied whole, and the servers select them by the store's `kinds`. Only deleted policies are special.

use std::collections::BTreeMap;
use std::ops::Bound::{Excluded, Included, Unbounded};

use prost::Message;
use quorate_proto::v1::{MirrorCatalogRequest, MirrorCatalogResponse, MirroredDocument};
use quorate_server_catalog::policies::own_deletions;
use quorate_store::MAX_MIRROR_BATCH_BYTES;

use super::cluster::Cluster;
use super::stop::Stop;

/// How often a read of several pages is repeated for the changes that were made during it.
const MAX_PASSES: usize = 8;

/// The contents by name.
type Documents = BTreeMap<String, Vec<u8>>;

/// One side's documents, as of one version of its catalog.
#[derive(Default)]
struct Replica {
    version: u64,
    documents: Documents,
}

impl Replica {
    /// `false` for etcd, which has no documents.
    async fn refresh(&mut self, cluster: &Cluster) -> Result<bool, Stop> {
        for _ in 0..MAX_PASSES {
            let (mut after, mut first) = (String::new(), None);
            loop {
                let request = MirrorCatalogRequest {
                    since: self.version,
                    after: after.clone(),
                };
                let Some(page) = cluster.catalog(request).await? else {
                    return Ok(false);
                };
                let (version, more) = (page.version, page.more);
                let first = *first.get_or_insert(version);
                after = self.take(&after, page);
                if !more {
                    self.version = first;
                    if version == first {
                        return Ok(true);
                    }
                    break;
                }
            }
        }
        let why = format!(
            "the catalog of the {} changes faster than it can be read",
            cluster.name
        );
        Err(Stop::Retry(why))
    }

    /// Applies the page that follows a name, and returns its last name.
    fn take(&mut self, after: &str, page: MirrorCatalogResponse) -> String {
        let last = page
            .documents
            .last()
            .map_or(after, |one| &one.name)
            .to_owned();
        if page.is_listing {
            let end = if page.more {
                Included(last.as_str().max(after))
            } else {
                Unbounded
            };
            let covered = self.documents.range::<str, _>((Excluded(after), end));
            for name in Vec::from_iter(covered.map(|(name, _)| name.clone())) {
                self.documents.remove(&name);
            }
        }
        for MirroredDocument { name, content } in page.documents {
            match content {
                Some(content) => self.documents.insert(name, content),
                None => self.documents.remove(&name),
            };
        }
        last
    }
}

#[derive(Default)]
pub(super) struct Catalogs {
    source: Replica,
    destination: Replica,
}

impl Catalogs {
    /// Reads what has changed on both sides. `false` if the source is etcd.
    pub(super) async fn refresh(
        &mut self,
        source: &Cluster,
        destination: &Cluster,
    ) -> Result<bool, Stop> {
        let is_quorate = self.source.refresh(source).await?;
        if is_quorate {
            self.destination.refresh(destination).await?;
        }
        Ok(is_quorate)
    }

    /// The documents of the source, and those of the destination without the records that a standby adds.
    pub(super) fn comparable(&self) -> [Vec<(&String, &Vec<u8>)>; 2] {
        let (source, present) = (&self.source.documents, &self.destination.documents);
        let own = own_deletions(source, present);
        let copies = present.iter().filter(|(name, _)| !own.contains_key(*name));
        [source.iter().collect(), copies.collect()]
    }

    /// The changes of the destination. They are one batch, and so take effect together, unless they exceed its limit.
    pub(super) fn changes(&self) -> Vec<Vec<MirroredDocument>> {
        let (source, present) = (&self.source.documents, &self.destination.documents);
        let own = own_deletions(source, present);
        let wanted = |name: &String| source.get(name).or(own.get(name));
        let extra = present.keys().filter(|name| wanted(name).is_none());
        let new = source.keys().chain(own.keys());
        let new = new.filter(|name| present.get(*name) != wanted(name));
        let (mut batches, mut batch, mut bytes) = (Vec::new(), Vec::new(), 0);
        // A policy must not go before the record of its deletion is there.
        for name in new.chain(extra) {
            let change = MirroredDocument {
                name: name.clone(),
                content: wanted(name).cloned(),
            };
            bytes += change.encoded_len();
            batch.push(change);
            if bytes >= MAX_MIRROR_BATCH_BYTES / 2 {
                batches.push(std::mem::take(&mut batch));
                bytes = 0;
            }
        }
        batches.extend((!batch.is_empty()).then_some(batch));
        batches
    }
}

//! The catalog: named documents that the cluster keeps for itself, such as the registry's slot table.
//!
//! They are replicated as keys are, and are none: they have no history, take no revision, and no client of etcd's sees
//! them, or deletes them with "all keys". They are few and change rarely, so all are in memory, under one version.

use std::collections::BTreeMap;
use std::ops::Bound::{Included, Unbounded};
use std::sync::Arc;

use quorate_proto::log::{Amendment, Document};
use redb::ReadableTable;

use crate::error::{StoreFault, disk};

/// How the names of documents begin that are about this cluster's members. A saved snapshot has none of them.
const OF_CLUSTER: &str = "cluster/";
/// Among the single rows: what is before a document's name.
const ROW: &str = "catalog/";
/// Among the single rows.
const VERSION: &str = "catalog version";

/// The catalog at one version. Cheap to clone.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Catalog {
    version: u64,
    documents: Arc<BTreeMap<Arc<str>, Arc<[u8]>>>,
}

impl Catalog {
    /// Grows with each amendment.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The content of a document.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.documents.get(name).map(|content| &**content)
    }

    /// Names and contents of the documents whose names begin so, in their order.
    pub fn under<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a [u8])> {
        let from = self
            .documents
            .range::<str, _>((Included(prefix), Unbounded));
        from.map(|(name, content)| (&**name, &**content))
            .take_while(move |(name, _)| name.starts_with(prefix))
    }

    pub(crate) fn new(version: u64, documents: Vec<Document>) -> Self {
        Self {
            version,
            documents: Arc::new(documents.into_iter().map(entry).collect()),
        }
    }

    pub(crate) fn documents(&self) -> Vec<Document> {
        let document = |(name, content): (&str, &[u8])| Document {
            name: name.to_owned(),
            content: content.to_vec(),
        };
        self.under("").map(document).collect()
    }

    /// What another cluster can begin with.
    pub(crate) fn portable(&self) -> Self {
        let mut portable = self.clone();
        Arc::make_mut(&mut portable.documents).retain(|name, _| !name.starts_with(OF_CLUSTER));
        portable.version += 1;
        portable
    }

    /// Whether it was meant for this version, and is made.
    pub(crate) fn amend(&mut self, amendment: Amendment) -> bool {
        if amendment.version != self.version {
            return false;
        }
        self.version += 1;
        let documents = Arc::make_mut(&mut self.documents);
        for name in amendment.delete {
            documents.remove(&*name);
        }
        documents.extend(amendment.put.into_iter().map(entry));
        true
    }

    pub(crate) fn read(
        meta: &impl ReadableTable<&'static str, &'static [u8]>,
    ) -> Result<Self, StoreFault> {
        let action = "reading the catalog";
        let Some(version) = meta.get(VERSION).map_err(disk(action))? else {
            return Ok(Self::default());
        };
        let version = version.value().try_into().map(u64::from_le_bytes);
        let version =
            version.map_err(|_| StoreFault::damaged("the catalog version has the wrong size"))?;
        let mut documents = BTreeMap::new();
        for row in meta.iter().map_err(disk(action))? {
            let (name, content) = row.map_err(disk(action))?;
            if let Some(name) = name.value().strip_prefix(ROW) {
                documents.insert(name.into(), content.value().into());
            }
        }
        Ok(Self {
            version,
            documents: Arc::new(documents),
        })
    }

    /// Writes how it differs from the one that is on the disk; part of the caller's transaction.
    pub(crate) fn write(
        &self,
        before: &Self,
        meta: &mut redb::Table<'_, &'static str, &'static [u8]>,
    ) -> Result<(), StoreFault> {
        let action = "writing the catalog";
        for (name, _) in before
            .under("")
            .filter(|(name, _)| self.get(name).is_none())
        {
            meta.remove(&*format!("{ROW}{name}"))
                .map_err(disk(action))?;
        }
        for (name, content) in self.under("") {
            if before.get(name) != Some(content) {
                meta.insert(&*format!("{ROW}{name}"), content)
                    .map_err(disk(action))?;
            }
        }
        meta.insert(VERSION, &self.version.to_le_bytes()[..])
            .map_err(disk(action))?;
        Ok(())
    }
}

fn entry(document: Document) -> (Arc<str>, Arc<[u8]>) {
    (document.name.into(), document.content.into())
}

#[cfg(test)]
mod tests {
    use quorate_proto::log::command::Op;

    use super::*;
    use crate::apply::Reply;
    use crate::snapshot::SnapshotSource;
    use crate::testing::Fixture;

    fn amend(fixture: &Fixture, version: u64, put: &[&str], delete: &[&str]) -> bool {
        let document = |name: &&str| Document {
            name: (*name).to_owned(),
            content: vec![1],
        };
        let amendment = Amendment {
            version,
            put: put.iter().map(document).collect(),
            delete: delete.iter().map(ToString::to_string).collect(),
        };
        fixture.propose(Op::Amend(amendment)) == Ok(Reply::Amended(true))
    }

    fn names(fixture: &Fixture) -> Vec<String> {
        let documents = fixture.store.catalog().borrow().documents();
        documents
            .into_iter()
            .map(|document| document.name)
            .collect()
    }

    fn made_of(mut source: SnapshotSource) -> Fixture {
        let to = Fixture::new();
        let mut incoming = to.store.receive().unwrap();
        while let Some(piece) = source.next_piece().unwrap() {
            incoming.write(&piece).unwrap();
        }
        to.store.install(incoming.finish().unwrap()).unwrap();
        to
    }

    #[test]
    fn an_amendment_is_for_one_version_and_leaves_keys_and_revisions_alone() {
        let fixture = Fixture::new();
        assert!(amend(&fixture, 0, &["a", "b"], &[]));
        assert!(!amend(&fixture, 0, &["late"], &["a"]));
        assert!(amend(&fixture, 1, &["c"], &["b"]));
        assert_eq!(fixture.delete("\0", "\0").deleted, 0);
        assert_eq!(fixture.store.revision(), 1);
        let fixture = fixture.reopened();
        assert_eq!(names(&fixture), ["a", "c"]);
        assert!(amend(&fixture, 2, &[], &[]));
    }

    #[test]
    fn a_member_gets_all_of_it_and_another_cluster_nothing_about_this_one() {
        let from = Fixture::new();
        amend(&from, 0, &["a", "cluster/slots"], &[]);
        let member = made_of(from.store.snapshot_for_member().unwrap());
        assert_eq!(names(&member), ["a", "cluster/slots"]);
        assert!(amend(&member.reopened(), 1, &[], &[]));
        assert_eq!(
            names(&made_of(from.store.snapshot().unwrap()).reopened()),
            ["a"]
        );
        from.store.begin_log(from.store.applied()).unwrap();
        assert_eq!(names(&from), ["a"]);
        assert_eq!(names(&from.reopened()), ["a"]);
    }
}

//! The catalog: named documents that the cluster keeps for itself, such as the registry's slot table.
//!
//! They are replicated like keys, but have no history, take no revision, and are invisible to etcd clients. All are in
//! memory, under one version. Versions share their structure, so a change takes logarithmic time.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::sync::Arc;

use prost::Message as _;
use quorate_auth::{AuthError, AuthState, Change};
use quorate_proto::log::{Amendment, Document, QuietVersions};
use quorate_proto::v1::{MirrorCatalogResponse, MirroredDocument, StandbyState};
use redb::ReadableTable;
use rpds::RedBlackTreeMapSync;

use crate::error::{EtcdError, StoreFault, disk};
use crate::kinds::{self, Copies, KINDS};
use crate::standby;
use crate::tables::MetaTable;

/// The prefix of a document's key in the metadata table.
const ROW: &str = "catalog/";
/// The key of the catalog's version in the metadata table.
const VERSION: &str = "catalog version";
/// The document that holds the [`QuietVersions`].
const QUIET: &str = "cluster/quiet-versions";

/// The number of catalog updates whose changed names are kept. A reader that is further behind compares all documents.
const JOURNAL: u64 = 4_096;

/// The catalog at one version. Cheap to clone.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    version: u64,
    documents: RedBlackTreeMapSync<Arc<str>, Arc<[u8]>>,
    /// The number and size of the documents in each directory.
    usage: Arc<BTreeMap<Box<str>, (usize, usize)>>,
    /// The names that each recent version changed. Not stored.
    journal: RedBlackTreeMapSync<u64, Vec<Arc<str>>>,
    /// The documents under `auth/`, decoded.
    auth: Arc<AuthState>,
    /// The document `standby/state`, decoded.
    standby: Arc<StandbyState>,
}

impl PartialEq for Catalog {
    fn eq(&self, other: &Self) -> bool {
        self.version == other.version && self.documents == other.documents
    }
}

impl Eq for Catalog {}

impl Catalog {
    /// The expected version of an update that applies unconditionally.
    pub const ANY_VERSION: u64 = u64::MAX;

    /// The catalog's version, which grows with each update.
    #[must_use]
    pub fn version(&self) -> u64 {
        self.version
    }

    /// The users and roles.
    #[must_use]
    pub fn auth(&self) -> &Arc<AuthState> {
        &self.auth
    }

    /// The standby state; the default if the cluster has never been a standby.
    #[must_use]
    pub fn standby(&self) -> &StandbyState {
        &self.standby
    }

    /// Whether only a mirror may write keys and leases.
    #[must_use]
    pub fn is_standby(&self) -> bool {
        self.standby.is_standby
    }

    /// Checks that this mirror may write.
    ///
    /// # Errors
    /// [`EtcdError::NotStandby`] or [`EtcdError::MirrorReplaced`].
    pub fn check_mirror(&self, mirror: u64) -> Result<(), EtcdError> {
        if !self.is_standby() {
            return Err(EtcdError::NotStandby);
        }
        if mirror == 0 || mirror != self.standby.mirror {
            return Err(EtcdError::MirrorReplaced);
        }
        Ok(())
    }

    pub(crate) fn set_standby(&mut self, state: StandbyState) {
        self.advance([(standby::STATE.to_owned(), Some(state.encode_to_vec()))]);
        self.standby = Arc::new(state);
    }

    /// The cluster version, if one is recorded. Content that this release cannot read is from a newer one.
    #[must_use]
    pub fn cluster_version(&self) -> Option<u32> {
        let content = self.get(kinds::CLUSTER_VERSION)?;
        Some(u32::decode(content).unwrap_or(u32::MAX))
    }

    /// The content of a document.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&[u8]> {
        self.documents.get(name).map(|content| &**content)
    }

    /// Names and contents of the documents with this prefix, sorted by name.
    pub fn under<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = (&'a str, &'a [u8])> {
        let from = self
            .documents
            .range::<str, _>((Included(prefix), Unbounded));
        from.map(|(name, content)| (&**name, &**content))
            .take_while(move |(name, _)| name.starts_with(prefix))
    }

    /// The last name in a directory, which is the part of a name up to and including its first slash.
    #[must_use]
    pub fn last_in(&self, directory: &str) -> Option<&str> {
        // '0' follows '/'.
        let end = format!("{}0", directory.strip_suffix('/')?);
        let bounds = (Included(directory), Excluded(&*end));
        let (name, _) = self.documents.range::<str, _>(bounds).next_back()?;
        Some(name)
    }

    /// The number of documents in a directory, and the bytes of their contents.
    #[must_use]
    pub fn usage(&self, directory: &str) -> (usize, usize) {
        self.usage.get(directory).copied().unwrap_or_default()
    }

    /// The names of the documents that were added, changed or removed since an earlier version of this catalog.
    #[must_use]
    pub fn changed_since<'a>(&'a self, before: &'a Self) -> BTreeSet<&'a str> {
        let differs = |name: &&str| self.get(name) != before.get(name);
        let next = before.version + 1;
        if self.journal.contains_key(&next) {
            let names = self.journal.range(next..).flat_map(|(_, names)| names);
            return names.map(|name| &**name).filter(differs).collect();
        }
        if self.documents.ptr_eq(&before.documents) {
            return BTreeSet::new();
        }
        let names = self.documents.keys().chain(before.documents.keys());
        names.map(|name| &**name).filter(differs).collect()
    }

    /// A page of the mirrored documents after a name: those that changed after the version `since`, or all if that is
    /// not known. It ends with the document that reaches `max_bytes`.
    #[must_use]
    pub fn mirrored(&self, since: u64, after: &str, max_bytes: usize) -> MirrorCatalogResponse {
        self.page(since, after, max_bytes, kinds::is_mirrored)
    }

    /// A page like that of [`mirrored`](Self::mirrored), with the documents whose names are `wanted`.
    #[must_use]
    pub fn page(
        &self,
        since: u64,
        after: &str,
        max_bytes: usize,
        wanted: fn(&str) -> bool,
    ) -> MirrorCatalogResponse {
        let next = since.saturating_add(1);
        let is_listing = since == 0 || (since != self.version && !self.journal.contains_key(&next));
        let mut changed = BTreeSet::new();
        let names: Box<dyn Iterator<Item = &Arc<str>>> = if is_listing {
            let rest = self.documents.range::<str, _>((Excluded(after), Unbounded));
            Box::new(rest.map(|(name, _)| name))
        } else {
            changed.extend(self.journal.range(next..).flat_map(|(_, names)| names));
            Box::new(changed.into_iter().filter(|name| &***name > after))
        };
        let mut page = MirrorCatalogResponse {
            version: self.version,
            is_listing,
            ..MirrorCatalogResponse::default()
        };
        let mut bytes = 0;
        for name in names.filter(|name| wanted(name)) {
            if bytes >= max_bytes {
                page.more = true;
                break;
            }
            let document = MirroredDocument {
                name: name.to_string(),
                content: self.get(name).map(<[u8]>::to_vec),
            };
            bytes += document.encoded_len();
            page.documents.push(document);
        }
        page
    }

    pub(crate) fn new(version: u64, documents: Vec<Document>) -> Result<Self, StoreFault> {
        let mut catalog = Self {
            version,
            ..Self::default()
        };
        for document in documents {
            catalog.set(document.name.into(), Some(document.content.into()));
        }
        let auth = AuthState::load(catalog.under(quorate_auth::DIRECTORY)).map_err(|name| {
            StoreFault::damaged(format!("the catalog document {name:?} cannot be read"))
        })?;
        catalog.auth = Arc::new(auth);
        let state = StandbyState::decode(catalog.get(standby::STATE).unwrap_or_default());
        let state = state.map_err(|_| StoreFault::damaged("the standby state cannot be read"))?;
        catalog.standby = Arc::new(state);
        Ok(catalog)
    }

    /// Puts a document, or removes it.
    fn set(&mut self, name: Arc<str>, content: Option<Arc<[u8]>>) {
        let directory = &name[..name.find('/').map_or(0, |slash| slash + 1)];
        let usage = Arc::make_mut(&mut self.usage);
        let (count, bytes) = usage.entry(directory.into()).or_default();
        if let Some(old) = self.documents.get(&*name) {
            *count -= 1;
            *bytes -= old.len();
        }
        if let Some(content) = content {
            *count += 1;
            *bytes += content.len();
            self.documents.insert_mut(name, content);
        } else {
            self.documents.remove_mut(&*name);
        }
    }

    pub(crate) fn documents(&self) -> Vec<Document> {
        let document = |(name, content): (&str, &[u8])| Document {
            name: name.to_owned(),
            content: content.to_vec(),
        };
        self.under("").map(document).collect()
    }

    /// A copy without the documents that are local to this cluster, from which another cluster can start.
    pub(crate) fn portable(&self) -> Self {
        let mut portable = self.clone();
        let local = KINDS.iter().filter(|kind| kind.copies == Copies::None);
        for (name, _) in local.flat_map(|kind| self.under(kind.prefix)) {
            portable.set(name.into(), None);
        }
        portable.journal = RedBlackTreeMapSync::default();
        portable.version += 1;
        portable
    }

    /// Applies an update if its expected version matches, and returns whether it did.
    pub fn amend(&mut self, amendment: Amendment) -> bool {
        if amendment.version != Self::ANY_VERSION
            && !(self.quiet_since()..=self.version).contains(&amendment.version)
        {
            return false;
        }
        let removed = amendment.delete.into_iter().map(|name| (name, None));
        let put = amendment.put.into_iter();
        let put = put.map(|document| (document.name, Some(document.content)));
        self.advance(removed.chain(put));
        true
    }

    /// Puts and removes documents in a partial copy that no log entry changes.
    ///
    /// # Errors
    /// The name of a user's or role's document that cannot be read. Nothing is changed then.
    pub fn copy(&mut self, changes: BTreeMap<String, Option<Vec<u8>>>) -> Result<(), String> {
        let changes_auth = changes
            .keys()
            .any(|name| name.starts_with(quorate_auth::DIRECTORY));
        let mut next = self.clone();
        next.advance(changes);
        if changes_auth {
            let auth = AuthState::load(next.under(quorate_auth::DIRECTORY))?;
            next.auth = Arc::new(auth);
        }
        *self = next;
        Ok(())
    }

    /// Changes users or roles, and their documents.
    ///
    /// # Errors
    /// The change is invalid.
    pub fn change_auth(&mut self, change: Change) -> Result<(), AuthError> {
        let (auth, documents) = self.auth.apply(change)?;
        if !documents.is_empty() {
            self.auth = Arc::new(auth);
            self.advance(documents);
        }
        Ok(())
    }

    /// The oldest version from which only [quiet](Self::advance_quietly) changes lead to this one.
    fn quiet_since(&self) -> u64 {
        let quiet = self
            .get(QUIET)
            .and_then(|quiet| QuietVersions::decode(quiet).ok());
        quiet
            .filter(|quiet| quiet.last == self.version)
            .map_or(self.version, |quiet| quiet.first)
    }

    /// Changes documents that no catalog update depends on, without making updates in flight fail. Otherwise busy locks
    /// would starve them.
    pub(crate) fn advance_quietly(&mut self, mut changes: Vec<(String, Option<Vec<u8>>)>) {
        if changes.is_empty() {
            return;
        }
        let quiet = QuietVersions {
            first: self.quiet_since(),
            last: self.version + 1,
        };
        changes.push((QUIET.to_owned(), Some(quiet.encode_to_vec())));
        self.advance(changes);
    }

    /// Makes the next version, in which these documents are put or removed.
    pub(crate) fn advance(&mut self, changes: impl IntoIterator<Item = (String, Option<Vec<u8>>)>) {
        self.version += 1;
        let mut names = Vec::new();
        for (name, content) in changes {
            let name: Arc<str> = name.into();
            self.set(name.clone(), content.map(Arc::from));
            names.push(name);
        }
        self.journal.insert_mut(self.version, names);
        self.journal
            .remove_mut(&self.version.saturating_sub(JOURNAL));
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
        let mut documents = Vec::new();
        for row in meta.iter().map_err(disk(action))? {
            let (name, content) = row.map_err(disk(action))?;
            if let Some(name) = name.value().strip_prefix(ROW) {
                let (name, content) = (name.to_owned(), content.value().to_vec());
                documents.push(Document { name, content });
            }
        }
        Self::new(version, documents)
    }

    /// Writes the differences from the catalog on disk; part of the caller's transaction.
    pub(crate) fn write(&self, before: &Self, meta: &mut MetaTable<'_>) -> Result<(), StoreFault> {
        let action = "writing the catalog";
        for name in self.changed_since(before) {
            let row = format!("{ROW}{name}");
            match self.get(name) {
                Some(content) => meta.insert(&*row, content).map_err(disk(action))?,
                None => meta.remove(&*row).map_err(disk(action))?,
            };
        }
        meta.insert(VERSION, &self.version.to_le_bytes()[..])
            .map_err(disk(action))?;
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;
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
        fixture.apply(Op::Amend(amendment)) == Ok(Reply::Amended(true))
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

    proptest! {
        #![proptest_config(ProptestConfig { cases: 32, rng_seed: RngSeed::Fixed(14), ..ProptestConfig::default() })]

        #[test]
        fn every_version_matches_a_plain_map(
            steps in prop::collection::vec(("[a-c]/[0-3]", 0..3usize, "[a-c]/[0-3]", 0..10u8), 1..30),
        ) {
            let (mut catalog, mut model) = (Catalog::default(), BTreeMap::new());
            let mut versions = vec![(catalog.clone(), model.clone())];
            for (name, size, delete, event) in steps {
                model.remove(&delete);
                model.insert(name.clone(), vec![0; size]);
                let put = vec![Document { name, content: vec![0; size] }];
                assert!(catalog.amend(Amendment { version: catalog.version, put, delete: vec![delete] }));
                match event {
                    0 => catalog = Catalog::new(catalog.version, catalog.documents()).unwrap(),
                    1 => catalog = catalog.portable(),
                    _ => {}
                }
                for directory in ["a/", "b/", "c/"] {
                    let within: Vec<_> = model.iter().filter(|(name, _)| name.starts_with(directory)).collect();
                    let bytes = within.iter().map(|(_, content)| content.len()).sum::<usize>();
                    prop_assert_eq!(catalog.usage(directory), (within.len(), bytes));
                    prop_assert_eq!(catalog.last_in(directory), within.last().map(|(name, _)| name.as_str()));
                }
                versions.push((catalog.clone(), model.clone()));
                for (before, old) in &versions {
                    let changed = old.keys().chain(model.keys()).filter(|name| old.get(*name) != model.get(*name));
                    prop_assert_eq!(catalog.changed_since(before), changed.map(String::as_str).collect::<BTreeSet<_>>());
                }
            }
        }
    }

    #[test]
    fn a_change_copies_no_other_document_and_the_journal_is_bounded() {
        let mut catalog = Catalog::default();
        let mut add = |number: u64| {
            let put = vec![Document {
                name: format!("a/{number:05}"),
                content: vec![1],
            }];
            assert!(catalog.amend(Amendment {
                version: number,
                put,
                delete: Vec::new(),
            }));
            catalog.clone()
        };
        let first = add(0);
        let [before, after] = (1..5_000)
            .fold([first.clone(), first.clone()], |[_, last], number| {
                [last, add(number)]
            });
        let (_, content) = after.documents.first().unwrap();
        assert_eq!(Arc::strong_count(content), 1);
        assert_eq!(after.changed_since(&before), ["a/04999"].into());
        assert_eq!(after.journal.size() as u64, JOURNAL);
        assert_eq!(after.changed_since(&first).len(), 4_999);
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
    fn only_a_listed_kind_can_be_proposed() {
        let fixture = Fixture::new();
        for name in ["new/a", "cluster/new", "policy-clock-2", "gateway"] {
            let put = vec![Document {
                name: name.to_owned(),
                content: Vec::new(),
            }];
            let amendment = Amendment {
                put,
                ..Amendment::default()
            };
            let outcome = fixture.propose(Op::Amend(amendment));
            assert_eq!(outcome, Err(EtcdError::UnlistedDocument), "{name}");
        }
    }

    #[test]
    fn snapshots_and_mirrors_get_the_kinds_that_the_list_names() {
        let from = Fixture::new();
        // These two have commands and tests of their own.
        let kinds = KINDS.iter();
        let kinds =
            kinds.filter(|kind| ![quorate_auth::DIRECTORY, standby::STATE].contains(&kind.prefix));
        let sorted = |wanted: &[Copies]| {
            let kinds = kinds.clone().filter(|kind| wanted.contains(&kind.copies));
            Vec::from_iter(BTreeSet::from_iter(kinds.map(|kind| kind.prefix)))
        };
        let all = Vec::from_iter(kinds.clone().map(|kind| kind.prefix));
        assert!(amend(&from, 0, &all, &[]));
        assert_eq!(
            names(&made_of(from.store.snapshot().unwrap())),
            sorted(&[Copies::StandbyAndSnapshot, Copies::Snapshot])
        );
        let page = from.store.catalog().borrow().mirrored(0, "", usize::MAX);
        let mirrored = Vec::from_iter(page.documents.iter().map(|one| &*one.name));
        assert_eq!(mirrored, sorted(&[Copies::StandbyAndSnapshot]));
    }

    #[test]
    fn a_mirror_reads_the_changes_in_pages_or_everything_if_they_are_forgotten() {
        let mut catalog = Catalog::default();
        let put = |name: &str| (name.to_owned(), Some(vec![1]));
        catalog.advance(["gateway/a", "gateway/b", "gateway/c"].map(put));
        catalog.advance([
            ("gateway/a".to_owned(), None),
            put("gateway/d"),
            put("audit/1"),
        ]);
        let read = |catalog: &Catalog, since, after, max_bytes| {
            let page = catalog.mirrored(since, after, max_bytes);
            let name = |one: &MirroredDocument| match one.content {
                Some(_) => one.name.replace("gateway/", "+"),
                None => one.name.replace("gateway/", "-"),
            };
            let names = String::from_iter(page.documents.iter().map(name));
            (names, page.is_listing, page.more)
        };
        assert_eq!(read(&catalog, 1, "", 1), ("-a".into(), false, true));
        assert_eq!(
            read(&catalog, 1, "gateway/a", 1),
            ("+d".into(), false, false)
        );
        assert_eq!(read(&catalog, 2, "", 1), (String::new(), false, false));
        assert_eq!(read(&catalog, 3, "", 99), ("+b+c+d".into(), true, false));
        let restarted = Catalog::new(2, catalog.documents()).unwrap();
        assert_eq!(
            read(&restarted, 1, "gateway/b", 1),
            ("+c".into(), true, true)
        );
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

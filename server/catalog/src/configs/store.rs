//! The records: `config/NAMESPACE NAME` is a `ConfigDocument`, and `config-version/NAMESPACE NAME NUMBER` a
//! `ConfigVersion` with its body.

use prost::Message;
use quorate_documents::state::{candidate, grays, number};
use quorate_proto::convert;
use quorate_proto::log::{Amendment, Document};
use quorate_proto::v1::{ConfigDocument, ConfigVersion};
use quorate_store::Catalog;
use quorate_store::kinds::CONFIGS;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::{foreign, rejected};
use crate::catalog::{self, decode};
use crate::holder::Owner;
use crate::pool::Pool;

const VERSIONS: &str = "config-version/";
/// Maximum number of versions kept for one document.
const MAX_VERSIONS: usize = 100;
const MAX_HISTORY_BYTES: usize = 8 << 20;

/// A record is bounded by its fields, and a release must always be able to end.
const DOCUMENTS: Pool = Pool {
    directory: CONFIGS,
    max_count: 10_000,
    max_bytes: usize::MAX >> 1,
    holder: Owner::holder,
};
const CONTENTS: Pool = Pool {
    directory: VERSIONS,
    max_count: 200_000,
    max_bytes: 256 << 20,
    holder: Owner::holder,
};

fn name(key: &ServiceKey) -> String {
    format!("{CONFIGS}{} {}", key.namespace(), key.name())
}

fn history(key: &ServiceKey) -> String {
    format!("{VERSIONS}{} {} ", key.namespace(), key.name())
}

fn version_name(key: &ServiceKey, number: u64) -> String {
    format!("{}{number:020}", history(key))
}

/// A document's record, even if the document is deleted.
pub fn document(catalog: &Catalog, key: &ServiceKey) -> Option<ConfigDocument> {
    catalog::read(catalog, &name(key))
}

/// # Errors
/// `NotFound`.
pub fn existing(catalog: &Catalog, key: &ServiceKey) -> Result<ConfigDocument, Error> {
    document(catalog, key).ok_or_else(|| {
        let why = format!(
            "there is no document {key}; check its namespace with 'quorate config list', or publish it"
        );
        Error::new(ErrorCode::NotFound, why)
    })
}

/// All document records, sorted by namespace and name.
pub fn all(catalog: &Catalog) -> impl Iterator<Item = (ServiceKey, ConfigDocument)> {
    catalog.under(CONFIGS).filter_map(|(name, content)| {
        let document: ConfigDocument = decode(name, content)?;
        Some((convert::service_key(document.key.as_ref()).ok()?, document))
    })
}

/// The documents that differ between two versions of the catalog.
pub fn changed(before: &Catalog, now: &Catalog) -> Vec<ServiceKey> {
    let names = now.changed_since(before).into_iter();
    let names = names.filter_map(|name| name.strip_prefix(CONFIGS)?.split_once(' '));
    names
        .filter_map(|(namespace, name)| ServiceKey::new(namespace, name).ok())
        .collect()
}

/// A version with its body.
///
/// # Errors
/// `NotFound`.
pub fn version(catalog: &Catalog, key: &ServiceKey, number: u64) -> Result<ConfigVersion, Error> {
    catalog::read(catalog, &version_name(key, number)).ok_or_else(|| {
        let why = format!(
            "{key} has no version {number}; 'quorate config versions' lists those that are kept"
        );
        Error::new(ErrorCode::NotFound, why)
    })
}

/// What a parent gives its heirs: its current version, or with `in_release` the one that it releases, if any.
pub(super) fn offered(
    catalog: &Catalog,
    key: &ServiceKey,
    in_release: bool,
) -> Option<ConfigVersion> {
    let document = document(catalog, key)?;
    let released = candidate(&document).filter(|_| in_release);
    version(catalog, key, released.or(document.current.as_ref())?.number).ok()
}

/// A document's versions without their bodies, newest first.
pub fn versions(catalog: &Catalog, key: &ServiceKey) -> Vec<ConfigVersion> {
    let all = catalog::all::<ConfigVersion>(catalog, &history(key));
    all.iter().rev().map(without_body).collect()
}

pub(super) fn without_body(version: &ConfigVersion) -> ConfigVersion {
    ConfigVersion {
        body: None,
        ..version.clone()
    }
}

/// A copy of the catalog that takes the parts of one change, so that later parts and checks see the earlier ones.
pub(super) struct Editor<'a> {
    before: &'a Catalog,
    pub(super) after: Catalog,
    owner: Owner,
}

impl<'a> Editor<'a> {
    /// # Errors
    /// `FailedPrecondition` on a standby.
    pub(super) fn new(before: &'a Catalog, user: &str) -> Result<Self, Error> {
        if before.is_standby() {
            let why = "this cluster is a standby; change the document at the primary, or see 'quorate standby promote'";
            return Err(rejected(why.to_owned()));
        }
        Ok(Self {
            before,
            after: before.clone(),
            owner: Owner::named(user),
        })
    }

    fn apply(&mut self, put: Vec<Document>, delete: Vec<String>) {
        self.after.amend(Amendment {
            version: Catalog::ANY_VERSION,
            put,
            delete,
        });
    }

    /// A record counts against the user that has created it.
    fn put(&mut self, name: String, content: &impl Message) {
        let owner = self
            .after
            .get(&name)
            .map_or_else(|| self.owner.clone(), Owner::of);
        self.apply(vec![owner.document(name, content)], Vec::new());
    }

    pub(super) fn put_version(&mut self, key: &ServiceKey, version: &ConfigVersion) {
        self.put(version_name(key, version.number), version);
    }

    pub(super) fn delete_version(&mut self, key: &ServiceKey, number: u64) {
        self.apply(Vec::new(), vec![version_name(key, number)]);
    }

    pub(super) fn purge(&mut self, key: &ServiceKey) {
        let history = history(key);
        let names = self.after.under(&history).map(|(name, _)| name.to_owned());
        self.apply(Vec::new(), names.chain([name(key)]).collect());
    }

    /// Stores a document, and deletes its oldest versions while it has too many or all documents are too large.
    pub(super) fn put_document(&mut self, key: &ServiceKey, document: &mut ConfigDocument) {
        let last_valid = foreign::last_valid(&self.after, key, document);
        let in_use = [
            document.current.as_ref(),
            document.draft.as_ref(),
            candidate(document),
            last_valid.as_ref(),
        ]
        .map(number);
        let in_use = Vec::from_iter(grays(document).chain(in_use));
        // So that a revert, or the undoing of a deletion, is always possible.
        let last_two = Vec::from_iter(document.history.iter().rev().take(2).copied());
        let prefix = history(key);
        let sizes = self.after.under(&prefix);
        let sizes = sizes.filter_map(|(name, content)| {
            Some((name[prefix.len()..].parse().ok()?, content.len()))
        });
        let sizes: Vec<(u64, usize)> = sizes.collect();
        let (mut count, mut bytes) = (
            sizes.len(),
            sizes.iter().map(|(_, size)| size).sum::<usize>(),
        );
        for (old, size) in sizes {
            if in_use.contains(&old) || last_two.contains(&old) {
                continue;
            }
            if count <= MAX_VERSIONS
                && bytes <= MAX_HISTORY_BYTES
                && CONTENTS.check(self.before, &self.amendment()).is_ok()
            {
                break;
            }
            (count, bytes) = (count - 1, bytes - size);
            self.delete_version(key, old);
            document.history.retain(|number| *number != old);
        }
        self.put(name(key), document);
    }

    fn amendment(&self) -> Amendment {
        let mut amendment = catalog::unchanged(self.before);
        let names = self.after.changed_since(self.before).into_iter();
        for name in names.filter(|name| name.starts_with(CONFIGS) || name.starts_with(VERSIONS)) {
            match self.after.get(name) {
                Some(content) => amendment.put.push(Document {
                    name: name.to_owned(),
                    content: content.to_vec(),
                }),
                None => amendment.delete.push(name.to_owned()),
            }
        }
        amendment
    }

    /// `None` if nothing has changed.
    ///
    /// # Errors
    /// `ResourceExhausted`.
    pub(super) fn finish(self) -> Result<Option<Amendment>, Error> {
        let amendment = self.amendment();
        if DOCUMENTS
            .check(self.before, &amendment)
            .and(CONTENTS.check(self.before, &amendment))
            .is_err()
        {
            let why = format!(
                "document limit reached ({} documents, or {} versions of {} MiB); purge some ('quorate config delete --purge')",
                DOCUMENTS.max_count,
                CONTENTS.max_count,
                CONTENTS.max_bytes >> 20
            );
            return Err(Error::new(ErrorCode::ResourceExhausted, why));
        }
        Ok(Some(amendment).filter(|it| !it.put.is_empty() || !it.delete.is_empty()))
    }
}

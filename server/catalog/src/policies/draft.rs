//! The policies of one version of the catalog, with changes that are not stored yet laid over them.

use std::collections::BTreeMap;

use quorate_policy::{Document, Effective, Problems, Scope};
use quorate_proto::v1::PolicyRevision;
use quorate_store::Catalog;

use super::store;

pub struct Draft {
    pub(super) catalog: Catalog,
    pub(super) changed: BTreeMap<Scope, PolicyRevision>,
}

impl Draft {
    pub fn new(catalog: &Catalog) -> Self {
        Self {
            catalog: catalog.clone(),
            changed: BTreeMap::new(),
        }
    }

    /// The same policies without the changes.
    pub fn stored(&self) -> Self {
        Self::new(&self.catalog)
    }

    /// A scope's current revision, which may be a deletion.
    pub fn current(&self, scope: &Scope) -> Option<PolicyRevision> {
        let changed = self.changed.get(scope).cloned();
        changed.or_else(|| store::current(&self.catalog, scope))
    }

    pub fn document(&self, scope: &Scope) -> Result<Option<Document>, Problems> {
        let record = self.current(scope).filter(|record| !record.deleted);
        record
            .map(|record| Document::from_json(&record.json))
            .transpose()
    }

    /// The revision and the time of the newest part of an effective policy; zeros if it never had one.
    pub fn version(&self, scope: &Scope) -> (u64, u64) {
        let parts = [self.current(scope), self.current(&defaults_of(scope))];
        let versions = parts.iter().flatten().map(store::version);
        versions.max_by_key(|(_, time)| *time).unwrap_or_default()
    }

    /// A document with its namespace's defaults; `None` if there is neither.
    pub(crate) fn merged(&self, scope: &Scope) -> Result<Option<Effective>, Problems> {
        let defaults = self.document(&defaults_of(scope))?;
        let own = match scope {
            Scope::Service(_) => self.document(scope)?,
            Scope::Namespace(_) => None,
        };
        if defaults.is_none() && own.is_none() {
            return Ok(None);
        }
        Effective::new(defaults.as_ref(), own.as_ref()).map(Some)
    }

    /// The policy that clients receive: [`merged`](Self::merged), with a rollout's split.
    pub fn effective(&self, scope: &Scope) -> Result<Option<Effective>, Problems> {
        let split = self.current(scope).and_then(|record| record.split);
        Ok(self.merged(scope)?.map(|merged| {
            let overlaid = split.and_then(|split| quorate_rollout::overlay(&merged, &split));
            overlaid.unwrap_or(merged)
        }))
    }
}

fn defaults_of(scope: &Scope) -> Scope {
    Scope::Namespace(scope.namespace().to_owned())
}

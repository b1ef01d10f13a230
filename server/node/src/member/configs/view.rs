//! A document as its listeners get it, until it or a parent changes.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_documents::Profiles;
use quorate_proto::v1::ConfigForm;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::to_error;
use quorate_server_catalog::configs::{self, Choice, Lineage, Resolved};
use quorate_types::Error;
use tokio::sync::OnceCell;

use crate::member::Member;

/// Maximum number of cached contents. Readers choose their profiles, so the variants are otherwise unbounded.
const MAX_SHARED: usize = 32;

type Shared = Arc<OnceCell<Result<Arc<Resolved>, Error>>>;

pub struct View {
    pub lineage: Lineage,
    /// The version of the catalog that this view was read from.
    pub catalog_version: u64,
    /// Resolved contents by index and form, shared by listeners that request them at about the same time.
    resolved: Mutex<HashMap<(u64, ConfigForm), Shared>>,
}

impl View {
    pub(super) fn new(lineage: Lineage, catalog_version: u64) -> Arc<Self> {
        Arc::new(Self {
            lineage,
            catalog_version,
            resolved: Mutex::default(),
        })
    }

    /// # Errors
    /// As [`configs::resolve`].
    pub async fn resolve(
        &self,
        member: &Member,
        choice: &Choice,
        (form, profiles): (ConfigForm, &Profiles),
    ) -> Result<Arc<Resolved>, Error> {
        let shared = {
            let mut all = self.resolved.lock();
            if all.len() >= MAX_SHARED && !all.contains_key(&(choice.index, form)) {
                all.clear();
            }
            Arc::clone(all.entry((choice.index, form)).or_default())
        };
        let resolve = || {
            let (member, choice, profiles) = (member.clone(), choice.clone(), profiles.clone());
            let work = move || {
                Ok(configs::resolve(
                    &member.catalog(),
                    &choice,
                    (form, &profiles),
                    &member.options().secret_keys,
                ))
            };
            Box::pin(async {
                away(work)
                    .await
                    .map_err(|error| to_error(&error))?
                    .map(Arc::new)
            })
        };
        shared.get_or_init(resolve).await.clone()
    }

    /// Frees the content.
    pub(super) fn forget(&self) {
        self.resolved.lock().clear();
    }
}

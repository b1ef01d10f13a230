//! A document as its listeners get it, until it or a parent changes.

use std::collections::HashMap;
use std::sync::Arc;

use parking_lot::Mutex;
use quorate_proto::v1::ConfigForm;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::to_error;
use quorate_server_catalog::configs::{self, Choice, Lineage, Resolved};
use quorate_types::Error;
use tokio::sync::OnceCell;

use crate::member::Member;

type Shared = Arc<OnceCell<Result<Arc<Resolved>, Error>>>;

pub struct View {
    pub lineage: Lineage,
    /// Of the catalog that it was read from.
    pub catalog_version: u64,
    /// By index and form, for the listeners that want it at about the same time.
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
        form: ConfigForm,
    ) -> Result<Arc<Resolved>, Error> {
        let shared = Arc::clone(
            self.resolved
                .lock()
                .entry((choice.index, form))
                .or_default(),
        );
        let resolve = || {
            let (member, choice) = (member.clone(), choice.clone());
            let work = move || {
                Ok(configs::resolve(
                    &member.catalog(),
                    &choice,
                    form,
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

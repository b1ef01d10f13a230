//! How a request changes the update that is stored for an instance.

use quorate_proto::v1::AddressUpdate;
use quorate_types::Error;
use quorate_types::instance::check_metadata;

use super::host::{self, EXACT_WEIGHT};
use crate::instance::{Metadata, label};

/// Absent fields stay as they are.
#[derive(Default)]
pub struct Change {
    pub enabled: Option<bool>,
    pub weight: Option<f64>,
    pub metadata: Option<(Edit, Metadata)>,
}

/// An operation on the metadata entries that updates have added. The entries from the registration stay
/// underneath.
#[derive(Clone, Copy)]
pub enum Edit {
    Replace,
    Add,
    Remove,
}

impl Change {
    /// A `PUT` resets the fields that it leaves out.
    pub fn or_defaults(self) -> Self {
        Self {
            enabled: self.enabled.or(Some(true)),
            weight: self.weight.or(Some(1.0)),
            metadata: self.metadata.or(Some((Edit::Replace, Metadata::new()))),
        }
    }

    pub fn apply(&self, update: &mut AddressUpdate) -> Result<(), Error> {
        // In Nacos, even a partial first update starts from the defaults, and not from the registration.
        update.enabled = self.enabled.or(update.enabled).or(Some(true));
        let entries = &mut update.metadata.get_or_insert_default().entries;
        let old_weight = entries
            .remove(EXACT_WEIGHT)
            .and_then(|text| text.parse().ok());
        match &self.metadata {
            Some((Edit::Replace, given)) => entries.clone_from(given),
            Some((Edit::Add, given)) => entries.extend(given.clone()),
            Some((Edit::Remove, given)) => entries.retain(|key, _| !given.contains_key(key)),
            None => {}
        }
        let weight = self.weight.or(old_weight).unwrap_or(1.0);
        entries.insert(EXACT_WEIGHT.to_owned(), weight.to_string());
        update.weight = Some(host::weight(weight).into());
        update.version = entries
            .contains_key("version")
            .then(|| label(entries, "version"));
        if update
            .version
            .as_ref()
            .is_some_and(|text| text.contains(char::is_control))
        {
            return Err(crate::invalid(
                "the metadata's version contains a control character",
            ));
        }
        check_metadata(entries)
    }
}

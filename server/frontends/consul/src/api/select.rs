//! The entries that a query selects with `tag`, `node-meta` and `filter`.

use std::sync::Arc;

use quorate_types::{Error, ErrorCode};
use serde::Serialize;

use super::blocking::encode;
use super::error::invalid;
use super::json::{Listed, listed};
use super::request::Query;
use crate::service::ServiceView;

impl Query {
    /// The instances and stored nodes that have all of the query's tags and node metadata.
    pub(super) fn entries<'a>(
        &'a self,
        views: &'a [Arc<ServiceView>],
    ) -> impl Iterator<Item = Listed<'a>> {
        views
            .iter()
            .flat_map(|view| listed(view, &self.api))
            .filter(move |one| {
                let has_tag = |tag: &str| {
                    one.entry
                        .tags
                        .iter()
                        .any(|own| own.eq_ignore_ascii_case(tag))
                };
                let has_meta = |pair: &str| {
                    let (key, value) = pair.split_once(':').unwrap_or((pair, ""));
                    one.known_node()
                        .and_then(|node| node.meta.get(key))
                        .is_some_and(|own| own == value)
                };
                self.all("tag").all(has_tag) && self.all("node-meta").all(has_meta)
            })
    }

    pub(super) fn instances<'a>(
        &'a self,
        views: &'a [Arc<ServiceView>],
    ) -> impl Iterator<Item = Listed<'a>> {
        self.entries(views).filter(|one| !one.is_node())
    }

    /// The items whose document passes the filter.
    pub(super) fn filtered_by<T, D: Serialize>(
        &self,
        all: impl IntoIterator<Item = T>,
        document: impl Fn(&T) -> D,
    ) -> Result<Vec<T>, Error> {
        let mut kept = Vec::new();
        for one in all {
            if self.filter.is_none() || self.admits(&document(&one))? {
                kept.push(one);
            }
        }
        Ok(kept)
    }

    /// A JSON array of the documents that pass the filter.
    pub(super) fn encode_filtered<T: Serialize>(
        &self,
        all: impl IntoIterator<Item = T>,
    ) -> Result<Vec<u8>, Error> {
        let all = Vec::from_iter(all);
        encode(&self.filtered_by(&all, |one| *one)?)
    }

    fn admits(&self, document: &impl Serialize) -> Result<bool, Error> {
        let value = serde_json::to_value(document)
            .map_err(|error| Error::new(ErrorCode::Internal, error.to_string()))?;
        self.filter
            .as_ref()
            .map_or(Ok(true), |filter| filter.matches(&value))
            .map_err(bad_filter)
    }
}

pub(super) fn bad_filter(why: String) -> Error {
    invalid(format!("invalid filter: {why}"))
}

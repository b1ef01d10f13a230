//! The versions of a document and of its parents that a listener gets. Each of them can be in a release of its own.

use std::collections::HashMap;
use std::net::IpAddr;

use quorate_documents::Profiles;
use quorate_documents::selection::{self, GrayRule, Target};
use quorate_documents::state::active_release;
use quorate_proto::convert;
use quorate_proto::v1::{ConfigDocument, ConfigListener, ConfigVersion};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};
use xxhash_rust::xxh3::xxh3_64_with_seed;

use super::store;

/// All that decides which versions the listeners of a document get. It has no content.
#[derive(Debug, PartialEq)]
pub struct Lineage {
    key: ServiceKey,
    /// The document and its parents, or why one cannot be read.
    documents: HashMap<ServiceKey, Result<Offer, Error>>,
    /// The document's own. They inherit nothing, and need no current version.
    grays: Vec<(Head, GrayRule)>,
}

#[derive(Debug, PartialEq)]
struct Offer {
    current: Head,
    /// The version in release, with its target, its cut, and whether it is in a group.
    release: Option<(Head, Target, u64, bool)>,
}

#[derive(Debug, PartialEq)]
struct Head {
    number: u64,
    at_ms: u64,
    /// Differs for a version with the same number, after a purge or a restore.
    hash: u64,
    inherits: Vec<ServiceKey>,
    has_secrets: bool,
}

/// The versions that one listener gets.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Choice {
    /// Identifies them, on every member.
    pub index: u64,
    /// The parents' in their order, and then the document's own.
    pub versions: Vec<(ServiceKey, u64)>,
    /// The documents whose version has secrets.
    pub with_secrets: Vec<ServiceKey>,
    /// Whether the document's version is a beta or has a tag.
    pub is_gray: bool,
}

/// A listener's place in the order of a release. In a group, a process has the same place for every document.
pub fn bucket(key: &ServiceKey, listener: &ConfigListener, is_grouped: bool) -> u64 {
    if !is_grouped {
        return selection::bucket(key, listener);
    }
    let process = ConfigListener {
        id: match listener.process.is_empty() {
            true => listener.id.clone(),
            false => listener.process.clone(),
        },
        host: listener.host.clone(),
        instances: Vec::from_iter(listener.instances.first().cloned()),
        ..ConfigListener::default()
    };
    let seed = ServiceKey::new(key.namespace(), "push");
    selection::bucket(seed.as_ref().unwrap_or(key), &process)
}

impl Choice {
    /// The versions that were current before so many changes of the document or its parents. Reverted ones are skipped.
    ///
    /// # Errors
    /// `NotFound` if no such versions are kept.
    pub fn earlier(catalog: &Catalog, key: &ServiceKey, changes: u32) -> Result<Self, Error> {
        let none = || {
            let why = format!("{key} keeps no versions from {changes} changes ago");
            Error::new(ErrorCode::NotFound, why)
        };
        let mut pasts = HashMap::from([(key.clone(), past(catalog, key))]);
        let mut layers = Vec::new();
        for undone in 0..=changes {
            if undone > 0 {
                let changed = layers.iter().filter(|layer| pasts[*layer].len() > 1);
                let latest =
                    changed.max_by_key(|layer| pasts[*layer].last().map(|head| head.at_ms));
                latest
                    .and_then(|layer| pasts.get_mut(layer)?.pop())
                    .ok_or_else(none)?;
            }
            layers.clone_from(&pasts[key].last().ok_or_else(none)?.inherits);
            layers.push(key.clone());
            for layer in &layers {
                pasts
                    .entry(layer.clone())
                    .or_insert_with(|| past(catalog, layer));
            }
        }
        let mut choice = Self::default();
        for layer in &layers {
            choice.add(layer, pasts[layer].last().ok_or_else(none)?);
        }
        Ok(choice)
    }

    fn add(&mut self, key: &ServiceKey, head: &Head) {
        self.index = xxh3_64_with_seed(&head.hash.to_le_bytes(), self.index);
        self.versions.push((key.clone(), head.number));
        self.with_secrets
            .extend(head.has_secrets.then(|| key.clone()));
    }

    /// Mixes the reader's profiles into the index, so that the index changes when they do.
    #[must_use]
    pub fn with(mut self, profiles: &Profiles) -> Self {
        if !profiles.is_empty() {
            self.index = xxh3_64_with_seed(profiles.to_string().as_bytes(), self.index);
        }
        self
    }
}

impl Lineage {
    pub fn of(catalog: &Catalog, key: &ServiceKey) -> Self {
        let document = store::existing(catalog, key);
        let own = Offer::of(key, &document);
        let heads = own.iter().flat_map(|own| {
            [
                Some(&own.current),
                own.release.as_ref().map(|(head, ..)| head),
            ]
        });
        let parents = heads.flatten().flat_map(|head| &head.inherits);
        let mut documents = HashMap::from_iter(parents.map(|parent| {
            let offer = Offer::of(parent, &store::existing(catalog, parent));
            (parent.clone(), offer)
        }));
        documents.insert(key.clone(), own);
        let grays = document.into_iter().flat_map(|own| own.grays);
        let grays = grays
            .filter_map(|gray| Some((Head::of(key, gray.version.as_ref()?), GrayRule::of(&gray))));
        Self {
            key: key.clone(),
            documents,
            grays: grays.collect(),
        }
    }

    /// Whether this is the document, or one that it inherits.
    pub fn has(&self, key: &ServiceKey) -> bool {
        self.documents.contains_key(key)
    }

    /// A reader that is no `listener` gets the current versions. `source` is the address that it connects from.
    ///
    /// # Errors
    /// `NotFound` if the document has no current version; `FailedPrecondition` if a parent has none.
    pub fn choose(
        &self,
        listener: Option<&ConfigListener>,
        source: Option<IpAddr>,
    ) -> Result<Choice, Error> {
        let mut grays = self.grays.iter();
        let gray = listener.and_then(|one| grays.find(|(_, rule)| rule.includes(one, source)));
        let head = |key: &ServiceKey| {
            if let Some((head, _)) = gray {
                return Ok(head);
            }
            let Offer { current, release } = self.documents[key].as_ref().map_err(Error::clone)?;
            let chosen = release.as_ref().zip(listener).filter(
                |((_, target, cut, is_grouped), listener)| {
                    target.includes(listener, source) || bucket(key, listener, *is_grouped) < *cut
                },
            );
            Ok::<_, Error>(chosen.map_or(current, |((head, ..), _)| head))
        };
        let mut choice = Choice {
            is_gray: gray.is_some(),
            ..Choice::default()
        };
        for key in head(&self.key)?.inherits.iter().chain([&self.key]) {
            let head = head(key).map_err(|error| {
                Error::new(
                    ErrorCode::FailedPrecondition,
                    format!("{} inherits {key}, but {}", self.key, error.message()),
                )
            })?;
            choice.add(key, head);
        }
        Ok(choice)
    }
}

/// The versions of an existing document that have been current and were not reverted, the oldest first.
fn past(catalog: &Catalog, key: &ServiceKey) -> Vec<Head> {
    let document = store::document(catalog, key).filter(|own| own.current.is_some());
    let all = store::versions(catalog, key);
    let is_reverted = |number| all.iter().any(|own| own.restores > 0 && own.base == number);
    let history = document.into_iter().flat_map(|own| own.history);
    let kept = history.filter_map(|number| all.iter().find(|own| own.number == number));
    let kept = kept.filter(|version| !is_reverted(version.number));
    Vec::from_iter(kept.map(|version| Head::of(key, version)))
}

impl Offer {
    fn of(key: &ServiceKey, document: &Result<ConfigDocument, Error>) -> Result<Self, Error> {
        let document = document.as_ref().map_err(Error::clone)?;
        let current = document.current.as_ref().ok_or_else(|| {
            let why = match document.deleted {
                Some(_) => {
                    format!("the document {key} is deleted; 'quorate config revert' restores it")
                }
                None => format!(
                    "the document {key} has no released version; see 'quorate config release'"
                ),
            };
            Error::new(ErrorCode::NotFound, why)
        })?;
        let release = active_release(document).and_then(|release| {
            let target = Target::new(release.target.as_ref()).unwrap_or_default();
            let head = Head::of(key, release.version.as_ref()?);
            Some((head, target, release.cut, release.group.is_some()))
        });
        Ok(Self {
            current: Head::of(key, current),
            release,
        })
    }
}

impl Head {
    fn of(key: &ServiceKey, version: &ConfigVersion) -> Self {
        let at_ms = version
            .signature
            .as_ref()
            .map_or(0, |signature| signature.at_ms);
        let parents = version.inherits.iter();
        Self {
            number: version.number,
            at_ms,
            hash: xxh3_64_with_seed(
                [version.number, at_ms].map(u64::to_le_bytes).as_flattened(),
                key.stable_hash(),
            ),
            inherits: parents
                .filter_map(|parent| convert::service_key(Some(parent)).ok())
                .collect(),
            has_secrets: !version.secret_names.is_empty(),
        }
    }
}

//! Reads configurations and listens for their changes. A client identifies a content by its MD5.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use md5::{Digest as _, Md5};
use parking_lot::Mutex;
use quorate_mapping::nacos::config::{self, Fields};
use quorate_proto::v1;
use quorate_server_service::{ChosenConfig, ConfigWatch};
use quorate_types::{Error, ErrorCode, ServiceKey};
use tokio::sync::OnceCell;

use super::Configs;
use crate::names::Name;
use crate::{Api, MAX_CACHE_BYTES, absent_if_probe};

/// How often a listener compares again while this member cannot read the configuration.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);
/// Nacos's message for an absent configuration.
pub(super) const NO_CONFIG: &str = "config data not exist";

/// Cached contents, by document and the index of the chosen version.
type Contents = HashMap<(ServiceKey, u64), Arc<OnceCell<Arc<Content>>>>;

#[derive(Default)]
pub(crate) struct Cache {
    /// The cached contents, with their total size.
    contents: Mutex<(Contents, usize)>,
    /// Whether this member has had the cluster's newest state since its start.
    has_caught_up: AtomicBool,
}

pub(crate) struct Content {
    pub(crate) text: String,
    /// The text as a JSON string.
    pub(crate) json: String,
    pub(crate) md5: String,
    pub(crate) fields: Fields,
    /// The tag of a gray version, which is empty for the beta.
    pub(crate) gray: Option<String>,
    pub(crate) has_secrets: bool,
    pub(crate) version: u64,
    pub(crate) changed_ms: u64,
}

/// One client's interest in one configuration.
pub(crate) struct Listener {
    api: Arc<Api>,
    key: ServiceKey,
    pub(crate) watch: ConfigWatch,
    /// The MD5 that the client has, and the latest one that it knows of.
    has: String,
    notified: String,
    is_unsure: bool,
}

impl Content {
    /// In bytes, with its fields.
    pub(super) fn size(&self) -> usize {
        self.text.len() + self.fields.values().map(String::len).sum::<usize>()
    }
}

impl Cache {
    pub(crate) fn clear(&self) {
        drop(std::mem::take(&mut *self.contents.lock()));
    }
}

pub(crate) fn md5(text: &str) -> String {
    format!("{:032x}", u128::from_be_bytes(Md5::digest(text).into()))
}

fn no_leader() -> Error {
    Error::new(
        ErrorCode::Unavailable,
        "this member has no leader, so it may lack changes; try again, or use another",
    )
}

/// For a read: `None` for an invalid name, which nothing has.
pub(super) fn possible_key(name: &Name) -> Result<Option<ServiceKey>, Error> {
    match config::key(name) {
        Err(error) if name.name.is_empty() => Err(error),
        key => Ok(key.ok()),
    }
}

impl Api {
    async fn has_caught_up(&self) -> bool {
        let known = &self.contents.has_caught_up;
        if !known.load(Ordering::Relaxed) && Box::pin(self.service.catch_up()).await {
            known.store(true, Ordering::Relaxed);
        }
        known.load(Ordering::Relaxed)
    }

    /// `None` if there is no such document.
    async fn content(
        &self,
        key: &ServiceKey,
        chosen: Result<ChosenConfig, Error>,
    ) -> Result<Option<Arc<Content>>, Error> {
        let chosen = match chosen {
            Err(error) if error.code() == ErrorCode::NotFound => return Ok(None),
            chosen => chosen?,
        };
        let shared = Arc::clone(
            self.contents
                .contents
                .lock()
                .0
                .entry((key.clone(), chosen.index()))
                .or_default(),
        );
        let read = || {
            Box::pin(async {
                // Not `NotFound`, which would empty the client's copy: a newer change has removed the version.
                let moved = |error: Error| match error.code() {
                    ErrorCode::NotFound => Error::new(
                        ErrorCode::Unavailable,
                        "the document has changed; try again",
                    ),
                    _ => error,
                };
                let (update, own) = chosen.content().await.map_err(moved)?;
                let (fields, gray) = (config::fields_of(&own), chosen.gray_tag());
                let text = String::from_utf8_lossy(&update.data).into_owned();
                let (contents, bytes) = &mut *self.contents.contents.lock();
                *bytes += 2 * text.len() + fields.values().map(String::len).sum::<usize>();
                if *bytes > MAX_CACHE_BYTES {
                    (*contents, *bytes) = Default::default();
                }
                Ok::<_, Error>(Arc::new(Content {
                    json: serde_json::to_string(&text).unwrap_or_default(),
                    md5: md5(&text),
                    fields,
                    gray,
                    has_secrets: update.has_secrets,
                    version: update.version,
                    text,
                    changed_ms: own.signature.unwrap_or_default().at_ms,
                }))
            })
        };
        Ok(Some(Arc::clone(shared.get_or_try_init(read).await?)))
    }
}

impl Configs<'_> {
    /// Reads the content that this listener gets. Only the result `None` needs a quorum, because clients then delete
    /// their copies.
    pub(crate) async fn read(
        &self,
        name: &Name,
        listener: Option<&v1::ConfigListener>,
    ) -> Result<Option<Arc<Content>>, Error> {
        let Some(key) = possible_key(name)? else {
            return Ok(None);
        };
        if !self.api.has_caught_up().await {
            return Err(no_leader());
        }
        let read = || {
            self.api.content(
                &key,
                self.service.choose_config(self.caller, &key, listener),
            )
        };
        let found = match read().await {
            Ok(None) if Box::pin(self.service.catch_up()).await => read().await,
            Ok(None) => Err(no_leader()),
            found => found,
        };
        absent_if_probe(found, &name.name)
    }

    /// Reads like [`read`](Self::read), except that a request with a tag gets a gray version or nothing.
    pub(super) async fn read_tagged(
        &self,
        name: &Name,
        listener: Option<&v1::ConfigListener>,
        tag: &str,
    ) -> Result<Option<Arc<Content>>, Error> {
        if tag.trim().is_empty() {
            return self.read(name, listener).await;
        }
        let mut listener = listener.cloned().unwrap_or_default();
        listener.labels.insert("tag".to_owned(), tag.to_owned());
        let is_current = Box::pin(self.service.catch_up()).await;
        let content = Box::pin(self.read(name, Some(&listener))).await?;
        match content.filter(|content| content.gray.is_some()) {
            None if !is_current => Err(no_leader()),
            found => Ok(found),
        }
    }

    /// `None` if no change can ever reach the client. Its query then gets the reason.
    pub(crate) fn listen(
        &self,
        name: &Name,
        listener: Option<v1::ConfigListener>,
        md5: &str,
    ) -> Result<Option<Listener>, Error> {
        let Some(key) = possible_key(name)? else {
            return Ok(None);
        };
        let watch = match self.service.watch_config(self.caller, &key, listener) {
            Err(error) if error.code() == ErrorCode::PermissionDenied => return Ok(None),
            watch => watch?,
        };
        Ok(Some(Listener {
            api: Arc::clone(self.api),
            key,
            watch,
            has: md5.to_owned(),
            notified: md5.to_owned(),
            is_unsure: false,
        }))
    }
}

impl Listener {
    /// Whether the content differs from the latest one that the client knows of. A member that may lack changes reports
    /// none: the client may have come from one that has them.
    pub(crate) async fn has_news(&mut self) -> bool {
        let is_current = self.api.has_caught_up().await && self.api.server.has_leader();
        let content = self.api.content(&self.key, self.watch.choose()).await;
        let md5 = content.ok().filter(|_| is_current).map(|content| {
            content
                .map(|content| content.md5.clone())
                .unwrap_or_default()
        });
        self.is_unsure = md5.is_none();
        if md5.as_ref() == Some(&self.has) {
            self.watch.confirm();
        }
        md5.is_some_and(|md5| std::mem::replace(&mut self.notified, md5) != self.notified)
    }

    /// Resolves at the next change after [`has_news`](Self::has_news).
    pub(crate) async fn changed(&mut self) {
        loop {
            if self.is_unsure {
                tokio::time::sleep(RETRY_INTERVAL).await;
            } else {
                self.watch.changed().await;
            }
            if Box::pin(self.has_news()).await {
                return;
            }
        }
    }
}

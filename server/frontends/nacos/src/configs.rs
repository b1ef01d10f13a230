//! Nacos's configurations are configuration documents. A client knows a content by its MD5.

use std::collections::HashMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use md5::{Digest as _, Md5};
use parking_lot::Mutex;
use quorate_documents::state::{active_release, number};
use quorate_documents::{foreign, format_name, format_named, format_of_file};
use quorate_proto::v1::{self, ConfigAction, ConfigFormat, ConfigRules, ConfigVersionState};
use quorate_server_base::blocking::away;
use quorate_server_service::{Caller, ChosenConfig, ConfigWatch};
use quorate_types::{Error, ErrorCode, ServiceKey, input};
use tokio::sync::OnceCell;

use crate::names::Name;
use crate::naming::signature;
use crate::{Api, MAX_CACHE_BYTES, absent_if_probe, failed, invalid};

/// The reason of a gray version, by which its release is recognized.
const GRAY: &str = "gray version";
/// How often a listener compares again while this member cannot read the configuration.
const RETRY_INTERVAL: Duration = Duration::from_secs(1);

/// By document and index.
type Contents = HashMap<(ServiceKey, u64), Arc<OnceCell<Arc<Content>>>>;

#[derive(Default)]
pub(crate) struct Cache {
    /// With their total size.
    contents: Mutex<(Contents, usize)>,
    /// Whether this member has had the cluster's newest state since its start.
    has_caught_up: AtomicBool,
}

pub(crate) struct Content {
    pub(crate) text: String,
    /// The text as a JSON string.
    pub(crate) json: String,
    pub(crate) md5: String,
    pub(crate) kind: &'static str,
    pub(crate) version: u64,
    pub(crate) changed_ms: u64,
}

/// A publication. An empty text is an absent field.
#[derive(Default)]
pub(crate) struct Publication {
    pub(crate) content: String,
    pub(crate) kind: String,
    pub(crate) cas_md5: String,
    pub(crate) beta_ips: String,
    pub(crate) tag: String,
    pub(crate) encrypted_data_key: String,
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

/// Clients send `text` by default, and Nacos checks no content. So only another type is binding. A
/// document without one keeps its format; a new one gets that of its suffix, if it is valid in it.
pub(crate) async fn format_of(
    key: &ServiceKey,
    kind: &str,
    (content, rules): (&str, ConfigRules),
    exists: bool,
) -> Result<ConfigFormat, Error> {
    let stated = format_named(kind)
        .ok()
        .filter(|format| *format != ConfigFormat::Text);
    if stated.or(format_of_file(key.name())) == Some(ConfigFormat::Yaml)
        && is_only_text(content, rules).await?
    {
        return Ok(ConfigFormat::Text);
    }
    match stated {
        Some(format) => Ok(format),
        None if exists => Ok(ConfigFormat::Unspecified),
        None => or_text(format_of_file(key.name()), (content, rules)).await,
    }
}

async fn is_only_text(content: &str, rules: ConfigRules) -> Result<bool, Error> {
    let content = content.to_owned();
    away(move || Ok(foreign::is_only_text(&content, rules)))
        .await
        .map_err(failed)
}

pub(crate) async fn or_text(
    format: Option<ConfigFormat>,
    (content, rules): (&str, ConfigRules),
) -> Result<ConfigFormat, Error> {
    let Some(format) = format else {
        return Ok(ConfigFormat::Text);
    };
    let content = content.to_owned();
    let is_valid = away(move || Ok(foreign::is_valid(format, &content, rules)))
        .await
        .map_err(failed)?;
    Ok(if is_valid { format } else { ConfigFormat::Text })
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
                let (update, changed_ms) = chosen.content().await.map_err(moved)?;
                let text = String::from_utf8_lossy(&update.data).into_owned();
                let (contents, bytes) = &mut *self.contents.contents.lock();
                *bytes += 2 * text.len();
                if *bytes > MAX_CACHE_BYTES {
                    (*contents, *bytes) = Default::default();
                }
                Ok::<_, Error>(Arc::new(Content {
                    json: serde_json::to_string(&text).unwrap_or_default(),
                    md5: md5(&text),
                    kind: format_name(update.format()),
                    version: update.version,
                    text,
                    changed_ms,
                }))
            })
        };
        Ok(Some(Arc::clone(shared.get_or_try_init(read).await?)))
    }

    /// What this listener gets. It needs no quorum, but `None` does: clients then delete their copies.
    pub(crate) async fn read(
        &self,
        caller: &Caller,
        name: &Name,
        listener: Option<&v1::ConfigListener>,
    ) -> Result<Option<Arc<Content>>, Error> {
        let Some(key) = name.possible_key()? else {
            return Ok(None);
        };
        if !self.has_caught_up().await {
            return Err(no_leader());
        }
        let read = || self.content(&key, self.service.choose_config(caller, &key, listener));
        let found = match read().await {
            Ok(None) if Box::pin(self.service.catch_up()).await => read().await,
            Ok(None) => Err(no_leader()),
            found => found,
        };
        absent_if_probe(found, &name.name)
    }

    /// `None` if no change can ever reach the client. Its query then gets the reason.
    pub(crate) fn listen(
        self: &Arc<Self>,
        caller: &Caller,
        name: &Name,
        listener: Option<v1::ConfigListener>,
        md5: &str,
    ) -> Result<Option<Listener>, Error> {
        let Some(key) = name.possible_key()? else {
            return Ok(None);
        };
        let watch = match self.service.watch_config(caller, &key, listener) {
            Err(error) if error.code() == ErrorCode::PermissionDenied => return Ok(None),
            watch => watch?,
        };
        Ok(Some(Listener {
            api: Arc::clone(self),
            key,
            watch,
            has: md5.to_owned(),
            notified: md5.to_owned(),
            is_unsure: false,
        }))
    }

    /// Also a deleted one, by the newest state.
    pub(crate) async fn document(
        &self,
        caller: &Caller,
        key: &ServiceKey,
    ) -> Result<v1::ConfigDocument, Error> {
        let request = v1::GetConfigRequest {
            document: Some(key.into()),
            version: 0,
        };
        match Box::pin(self.service.get_config(caller, request)).await {
            Err(error) if error.code() == ErrorCode::NotFound => Ok(v1::ConfigDocument::default()),
            response => Ok(response.map_err(failed)?.document.unwrap_or_default()),
        }
    }

    /// Nacos's clients read a document with its secrets and inherited values. Storing that text would reveal the one and freeze
    /// the other, so they can only publish it unchanged.
    pub(crate) async fn is_served_already(
        &self,
        caller: &Caller,
        name: &Name,
        document: &v1::ConfigDocument,
        content: &str,
    ) -> Result<bool, Error> {
        if document
            .current
            .as_ref()
            .is_none_or(|one| one.inherits.is_empty() && one.secret_names.is_empty())
        {
            return Ok(false);
        }
        if Box::pin(self.read(caller, name, None))
            .await?
            .is_some_and(|served| served.text == content)
        {
            return Ok(true);
        }
        let why = format!(
            "{} has secrets or inherits, so change it with 'quorate config publish' or in the console",
            name.key()?
        );
        Err(Error::new(ErrorCode::FailedPrecondition, why))
    }

    pub(crate) async fn publish(
        &self,
        caller: &Caller,
        name: &Name,
        given: Publication,
    ) -> Result<(), Error> {
        if !given.encrypted_data_key.is_empty() {
            return Err(invalid(
                "contents that the client encrypts are not supported; use the secrets of 'quorate config publish'",
            ));
        }
        let key = name.key()?;
        let document = self.document(caller, &key).await?;
        if self
            .is_served_already(caller, name, &document, &given.content)
            .await?
        {
            return Ok(());
        }
        let mut if_version = None;
        if !given.cas_md5.is_empty() {
            // A request may arrive twice. Without a document, any MD5 creates it.
            let current = self.read(caller, name, None).await?;
            if current.as_ref().is_some_and(|current| {
                current.md5 != given.cas_md5 && current.text != given.content
            }) {
                return Err(Error::new(
                    ErrorCode::Conflict,
                    "the configuration's MD5 has changed; read it again",
                ));
            }
            if_version = Some(current.map_or(0, |current| current.version));
        }
        let target = match (
            input::list(&given.beta_ips)
                .map(str::to_owned)
                .collect::<Vec<_>>(),
            &*given.tag,
        ) {
            (addresses, _) if !addresses.is_empty() => Some(v1::ConfigTarget {
                addresses,
                selector: String::new(),
            }),
            (_, "") => None,
            (_, tag) if tag.contains([',', '=']) => {
                return Err(invalid("a tag must not have ',' or '='"));
            }
            (addresses, tag) => Some(v1::ConfigTarget {
                addresses,
                selector: format!("metadata.tag={tag}"),
            }),
        };
        let is_gray = target.is_some();
        if is_gray && document.current.is_none() {
            return Err(invalid(
                "a gray version needs a configuration to differ from; publish that first",
            ));
        }
        let format = format_of(
            &key,
            &given.kind,
            (&given.content, self.service.config_rules()),
            number(document.current.as_ref()) > 0,
        )
        .await?;
        let request = v1::PublishConfigRequest {
            documents: vec![v1::ConfigPublication {
                document: Some((&key).into()),
                content: Some(given.content),
                format: format.into(),
                if_version,
                ..Default::default()
            }],
            plan: target.map(|target| v1::ConfigPlan {
                target: Some(target),
                paused: true,
                ..Default::default()
            }),
            signature: signature(if is_gray { GRAY } else { "" }),
            awaits_release: !is_gray && gray_release(&document).is_some(),
            ..Default::default()
        };
        let changes = Box::pin(self.service.publish_config(caller, request))
            .await
            .map_err(failed)?
            .changes;
        // Publishing a gray version's content is how Nacos gives it to all.
        match changes
            .first()
            .filter(|change| !is_gray && change.state() == ConfigVersionState::Releasing)
        {
            Some(change) if gray_release(&document).is_some() => {
                self.change(caller, &key, ConfigAction::PromoteFull, change.version)
                    .await
            }
            _ => Ok(()),
        }
    }

    /// Succeeds also if there is no such document. Its versions stay.
    pub(crate) async fn remove(&self, caller: &Caller, name: &Name) -> Result<(), Error> {
        let Some(key) = name.possible_key()? else {
            return Ok(());
        };
        match self.change(caller, &key, ConfigAction::Delete, 0).await {
            Err(error) if error.code() == ErrorCode::NotFound => Ok(()),
            result => result,
        }
    }

    /// Succeeds also if there is no gray version.
    pub(crate) async fn stop_gray(&self, caller: &Caller, name: &Name) -> Result<(), Error> {
        let key = name.key()?;
        match gray_release(&self.document(caller, &key).await?) {
            Some(release) => {
                self.change(
                    caller,
                    &key,
                    ConfigAction::Abort,
                    number(release.version.as_ref()),
                )
                .await
            }
            None => Ok(()),
        }
    }

    async fn change(
        &self,
        caller: &Caller,
        key: &ServiceKey,
        action: ConfigAction,
        version: u64,
    ) -> Result<(), Error> {
        let request = v1::ChangeConfigRequest {
            document: Some(key.into()),
            action: action.into(),
            version,
            signature: signature(""),
            ..Default::default()
        };
        Box::pin(self.service.change_config(caller, request))
            .await
            .map(drop)
            .map_err(failed)
    }
}

/// The active release, if Nacos's API has started it.
pub(crate) fn gray_release(document: &v1::ConfigDocument) -> Option<&v1::ConfigRelease> {
    active_release(document).filter(|release| {
        release
            .version
            .as_ref()
            .and_then(|version| version.signature.clone())
            .is_some_and(|signature| signature.why == GRAY)
    })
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

//! Publishes and removes configurations.

use quorate_auth::ServiceRight::WriteConfig;
use quorate_documents::state::number;
use quorate_mapping::nacos::config::{self, Fields, TYPE};
use quorate_proto::v1::{self, ConfigAction, ConfigVersionState};
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::content::{md5, possible_key};
use super::{Configs, gray};
use crate::names::Name;
use crate::{failed, signature};

/// Nacos's message for a publication whose `casMd5` is outdated.
pub(super) const CAS_FAILED: &str = "Cas publish fail, server md5 may have changed.";

fn cas_failed() -> Error {
    let why = format!("the configuration's MD5 has changed; read it again. {CAS_FAILED}");
    Error::new(ErrorCode::Conflict, why)
}

/// An empty text is an absent field.
pub(super) struct Publication<'a> {
    pub(super) content: &'a str,
    pub(super) fields: Fields,
    pub(super) cas_md5: &'a str,
    pub(super) beta_ips: &'a str,
    pub(super) tag: &'a str,
}

impl Configs<'_> {
    /// Reads the newest state of a document, even a deleted one.
    pub(super) async fn document(&self, key: &ServiceKey) -> Result<v1::ConfigDocument, Error> {
        Box::pin(self.service.catch_up()).await;
        Ok(self
            .service
            .local_config(self.caller, key)?
            .unwrap_or_default())
    }

    /// Checks the right to write a document. A change of several documents checks all before it writes the first.
    pub(super) fn require_write(&self, key: &ServiceKey) -> Result<(), Error> {
        let allowed = self.service.permit(self.caller)?.require(key, WriteConfig);
        allowed.map_err(|error| {
            Error::new(
                error.code(),
                error.message().replacen("service", "document", 1),
            )
        })
    }

    /// Nacos's clients read a document with its secrets and inherited values. Storing that text would reveal the one and freeze
    /// the other, so they can only publish it unchanged.
    pub(crate) async fn is_served_already(
        &self,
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
        if Box::pin(self.read(name, None))
            .await?
            .is_some_and(|served| served.text == content)
        {
            return Ok(true);
        }
        let why = format!(
            "{} has secrets or inherits, so change it with 'quorate config publish' or in the console",
            config::key(name)?
        );
        Err(Error::new(ErrorCode::FailedPrecondition, why))
    }

    pub(super) async fn publish(&self, name: &Name, given: Publication<'_>) -> Result<(), Error> {
        let key = config::key(name)?;
        let document = self.document(&key).await?;
        if self
            .is_served_already(name, &document, given.content)
            .await?
        {
            return Ok(());
        }
        let rule = gray::rule(given.beta_ips, given.tag);
        let completes_release = rule.is_none() && gray::stored_as_release(&document).is_some();
        let mut publication = config::publication(name, given.content.to_owned(), given.fields)?;
        if !given.cas_md5.is_empty() {
            let replaced = rule
                .as_ref()
                .and_then(|rule| gray::find(&document, &rule.tag));
            let replaced = replaced.and_then(|gray| gray.version);
            let mut known = Vec::from_iter(
                self.read(name, None)
                    .await?
                    .map(|one| (one.version, one.md5.clone())),
            );
            if let Some(one) = &replaced {
                known.push((one.number, self.md5_of(&key, one.number)?));
            }
            // Without a document, any MD5 creates it.
            if !known.is_empty() && !known.iter().any(|(_, md5)| md5 == given.cas_md5) {
                return Err(cas_failed());
            }
            publication.if_version = Some(match rule {
                Some(_) => number(replaced.as_ref()),
                None => known.first().map_or(0, |(version, _)| *version),
            });
        }
        let foreign = publication.foreign.get_or_insert_default();
        // A gray version has the type of its configuration.
        if rule.is_some() && document.current.is_some() {
            let current = self.service.local_config_version(
                self.caller,
                &key,
                number(document.current.as_ref()),
            )?;
            foreign
                .attributes
                .insert(TYPE.to_owned(), config::fields_of(&current)[TYPE].clone());
        }
        let is_gray = rule.is_some();
        foreign.gray = rule;
        let expected = publication.if_version;
        let request = v1::PublishConfigRequest {
            documents: vec![publication],
            signature: signature(if is_gray { gray::REASON } else { "" }),
            awaits_release: completes_release,
            ..Default::default()
        };
        let published = Box::pin(self.service.publish_config(self.caller, request)).await;
        match published.map_err(failed)?.changes.first() {
            Some(change)
                if completes_release && change.state() == ConfigVersionState::Releasing =>
            {
                self.act(&key, ConfigAction::PromoteFull, change.version)
                    .await
            }
            // Another client has just published the same content.
            Some(change)
                if !change.is_new && expected.is_some_and(|version| version != change.version) =>
            {
                Err(cas_failed())
            }
            _ => Ok(()),
        }
    }

    /// The MD5 of a version's content as its author wrote it.
    pub(super) fn md5_of(&self, key: &ServiceKey, version: u64) -> Result<String, Error> {
        let version = self
            .service
            .local_config_version(self.caller, key, version)?;
        Ok(md5(&version.body.unwrap_or_default().content))
    }

    /// With a tag, only that gray version. Succeeds also if there is no such document. Its versions stay.
    pub(super) async fn remove(&self, name: &Name, tag: &str) -> Result<(), Error> {
        if !tag.is_empty() {
            return self.stop_gray(name, tag).await;
        }
        let Some(key) = possible_key(name)? else {
            return Ok(());
        };
        let document = self.document(&key).await?;
        if document.current.is_none() && !document.grays.is_empty() {
            return self.require_write(&key);
        }
        match self.act(&key, ConfigAction::Delete, 0).await {
            Err(error) if error.code() == ErrorCode::NotFound => Ok(()),
            result => result,
        }
    }

    pub(super) async fn act(
        &self,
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
        Box::pin(self.service.change_config(self.caller, request))
            .await
            .map(drop)
            .map_err(failed)
    }
}

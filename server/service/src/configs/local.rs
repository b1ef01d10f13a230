//! Reads and listeners for a protocol whose clients compare a hash of the content. Nothing here waits for a leader, so the
//! front end decides when this member's state is new enough.

use quorate_auth::ServiceRight::{ReadConfig, Secrets};
use quorate_documents::Profiles;
use quorate_documents::state::number;
use quorate_proto::v1;
use quorate_server_base::blocking::away;
use quorate_server_base::service_error::to_error;
use quorate_server_catalog::configs::{self, Choice, Lineage};
use quorate_server_node::member::Member;
use quorate_types::{Error, ServiceKey};

use super::listen::Subscription;
use crate::{Caller, Service, User};

/// The versions that one reader gets, and may read.
pub struct ChosenConfig {
    member: Member,
    choice: Choice,
}

/// A counted listener, until it is dropped.
pub struct ConfigWatch {
    key: ServiceKey,
    subscription: Subscription,
}

impl Service {
    /// A document's record, also a deleted one's.
    pub fn local_config(
        &self,
        caller: &Caller,
        key: &ServiceKey,
    ) -> Result<Option<v1::ConfigDocument>, Error> {
        let (admin, user) = self.admit_operator(caller)?;
        user.require_on_document(key, ReadConfig)?;
        Ok(configs::document(&admin.member.catalog(), key))
    }

    /// A version as its author wrote it, without its secrets.
    pub fn local_config_version(
        &self,
        caller: &Caller,
        key: &ServiceKey,
        number: u64,
    ) -> Result<v1::ConfigVersion, Error> {
        let (admin, user) = self.admit_operator(caller)?;
        user.require_on_document(key, ReadConfig)?;
        let mut version = configs::version(&admin.member.catalog(), key, number)?;
        version.body.get_or_insert_default().secrets.clear();
        Ok(version)
    }

    /// Chooses the versions that this listener gets, or the current versions if `listener` is `None`.
    pub fn choose_config(
        &self,
        caller: &Caller,
        key: &ServiceKey,
        listener: Option<&v1::ConfigListener>,
    ) -> Result<ChosenConfig, Error> {
        let (admin, user) = self.admit_operator(caller)?;
        user.require_on_document(key, ReadConfig)?;
        let choice = Lineage::of(&admin.member.catalog(), key).choose(listener, caller.source)?;
        ChosenConfig::new(&admin.member, &user, choice)
    }

    pub fn watch_config(
        &self,
        caller: &Caller,
        key: &ServiceKey,
        listener: Option<v1::ConfigListener>,
    ) -> Result<ConfigWatch, Error> {
        let mut request = v1::ReadConfigRequest {
            document: Some(key.into()),
            listener,
            ..Default::default()
        };
        let subscribed = self.subscribe_as_is(caller, &mut request, false);
        let (key, subscription) = subscribed.map_err(|error| to_error(&error))?;
        Ok(ConfigWatch { key, subscription })
    }
}

impl ChosenConfig {
    fn new(member: &Member, user: &User, choice: Choice) -> Result<Self, Error> {
        choice
            .with_secrets
            .iter()
            .try_for_each(|key| user.require_on_document(key, Secrets))?;
        Ok(Self {
            member: member.clone(),
            choice,
        })
    }

    /// Equal for equal content of one document.
    pub fn index(&self) -> u64 {
        self.choice.index
    }

    /// If it is a gray version: its tag, which is empty for the beta.
    pub fn gray_tag(&self) -> Option<String> {
        let (key, own) = self.choice.versions.last()?;
        let mut grays = configs::document(&self.member.catalog(), key)?
            .grays
            .into_iter();
        Some(
            grays
                .find(|gray| number(gray.version.as_ref()) == *own)?
                .tag,
        )
    }

    /// The text with inherited values and secrets, and the document's own version.
    pub async fn content(&self) -> Result<(v1::ConfigUpdate, v1::ConfigVersion), Error> {
        let (member, choice) = (self.member.clone(), self.choice.clone());
        let read = move || {
            let (catalog, keys) = (member.catalog(), &member.options().secret_keys);
            let resolved = configs::resolve(
                &catalog,
                &choice,
                (v1::ConfigForm::Content, &Profiles::default()),
                keys,
            )?;
            let own = choice
                .versions
                .last()
                .and_then(|(key, number)| configs::version(&catalog, key, *number).ok());
            Ok((resolved.update, own.unwrap_or_default()))
        };
        away(read).await.map_err(|error| to_error(&error))
    }
}

impl ConfigWatch {
    pub fn choose(&mut self) -> Result<ChosenConfig, Error> {
        let (user, listening) = (&self.subscription.user, &mut self.subscription.listening);
        let (_, choice) = listening.choose(&Profiles::default());
        user.require_on_document(&self.key, ReadConfig)?;
        listening.set_sent(choice.clone().ok());
        let chosen = ChosenConfig::new(&self.subscription.member, user, choice?);
        chosen.inspect_err(|error| listening.set_verdict(Err(error.message().to_owned())))
    }

    /// Notes that the client has what was chosen last.
    pub fn confirm(&self) {
        self.subscription.listening.set_verdict(Ok(()));
    }

    /// Keeps the listener counted until its next long poll is due.
    pub fn expect_return(&self) {
        self.subscription
            .listening
            .note(|record, _| record.expect_return());
    }

    /// Resolves when the choice may differ from the last one.
    pub async fn changed(&mut self) {
        // The sender lives as long as any receiver.
        drop(self.subscription.listening.view.changed().await);
    }
}

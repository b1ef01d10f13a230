//! Builds the content that a listener reads, by merging the chosen versions and decrypting their secrets.

use std::collections::BTreeMap;

use prost::Message as _;
use quorate_documents::state::candidate;
use quorate_documents::{Profiles, Stack, secrets};
use quorate_proto::v1::{
    ConfigDocument, ConfigForm, ConfigSecretsKey, ConfigUpdate, ConfigVersion,
};
use quorate_server_base::secret_keys::SecretKeys;
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};

use super::check::{check_parents, described, schema_of, versions};
use super::{Choice, foreign, rejected, store};

pub struct Resolved {
    pub update: ConfigUpdate,
    /// The secrets' values, which must be redacted from listeners' reports.
    pub secrets: Vec<String>,
}

/// A secret's cipher text is bound to this.
pub(super) fn context(key: &ServiceKey, name: &str) -> String {
    format!("{} {} {name}", key.namespace(), key.name())
}

pub(super) fn unreadable(key: &ServiceKey, name: &str) -> Error {
    rejected(format!(
        "this server cannot decrypt the secret {name} of {key}; start it with the cluster's --secrets-key-file, or set the secret again"
    ))
}

/// The worst case among the secrets of the versions that are in use.
pub fn secrets_key(
    catalog: &Catalog,
    key: &ServiceKey,
    document: &ConfigDocument,
    keys: &SecretKeys,
) -> ConfigSecretsKey {
    let in_use = [
        document.current.as_ref(),
        document.draft.as_ref(),
        candidate(document),
    ];
    let in_use = in_use
        .into_iter()
        .flatten()
        .filter(|one| !one.secret_names.is_empty());
    let whole = in_use.filter_map(|one| store::version(catalog, key, one.number).ok());
    let secrets = whole.flat_map(|one| {
        one.secret_names
            .into_iter()
            .zip(one.body.unwrap_or_default().secrets)
    });
    let needs = secrets.map(
        |(name, sealed)| match keys.open(&context(key, &name), &sealed) {
            Some((_, true)) => ConfigSecretsKey::Unspecified,
            Some((_, false)) => ConfigSecretsKey::Old,
            None => ConfigSecretsKey::Missing,
        },
    );
    needs.max().unwrap_or_default()
}

/// Decrypts a version's secrets, and returns them by name.
pub(super) fn open_secrets<'a>(
    key: &ServiceKey,
    version: &'a ConfigVersion,
    keys: &SecretKeys,
) -> Result<BTreeMap<&'a str, String>, Error> {
    let sealed = version.body.iter().flat_map(|body| &body.secrets);
    let opened = version
        .secret_names
        .iter()
        .zip(sealed)
        .map(|(name, sealed)| {
            let (value, _) = keys
                .open(&context(key, name), sealed)
                .ok_or_else(|| unreadable(key, name))?;
            Ok((name.as_str(), value))
        });
    opened.collect()
}

/// # Errors
/// `NotFound` if the catalog no longer has a version; `FailedPrecondition` without the key of a secret; `InvalidArgument`
/// if a forced change has broken the document, or its schema rejects the values of these profiles.
pub fn resolve(
    catalog: &Catalog,
    choice: &Choice,
    (form, profiles): (ConfigForm, &Profiles),
    keys: &SecretKeys,
) -> Result<Resolved, Error> {
    let layers = choice.versions.iter();
    let layers =
        layers.map(|(key, number)| Ok((key.clone(), store::version(catalog, key, *number)?)));
    let mut layers = layers.collect::<Result<Vec<_>, Error>>()?;
    let warning = match layers.last_mut() {
        Some((key, own)) if form != ConfigForm::Content => foreign::fall_back(catalog, key, own)?,
        _ => None,
    };
    check_parents(&layers)?;
    let opened = layers
        .iter()
        .map(|(key, version)| open_secrets(key, version, keys));
    let opened = opened.collect::<Result<Vec<_>, Error>>()?;
    let (stack, (key, own)) = (Stack::stored(versions(&layers)), &layers[layers.len() - 1]);
    let has_schema = own
        .body
        .as_ref()
        .is_some_and(|body| !body.schema.is_empty());
    // A publication cannot check every combination of profiles.
    if has_schema
        && (form != ConfigForm::Content || !profiles.is_empty())
        && stack.has_profiles()
        && let Some(schema) = schema_of(key, own)?
    {
        // A refusal that depended on a secret would reveal it to the schema's author.
        let withheld = Vec::from_iter(versions(&layers).map(secrets::withheld));
        Stack::stored(versions(&layers))
            .with_secrets(&withheld)
            .admit(profiles, &schema)
            .map_err(|problems| described(&layers, &problems))?;
    }
    let stack = stack.with_secrets(&opened);
    let data = match form {
        ConfigForm::Content => stack.text(profiles).map(String::into_bytes),
        _ => stack
            .values(profiles, form == ConfigForm::JsonValues)
            .map(|values| values.encode_to_vec()),
    };
    let data = data.map_err(|problem| described(&layers, &[problem]))?;
    let revealed = Vec::from_iter(opened.into_iter().flat_map(BTreeMap::into_values));
    let (version, format) = (own.number, own.format());
    let update = ConfigUpdate {
        index: choice.index,
        version,
        format: format.into(),
        has_secrets: !revealed.is_empty(),
        data: data.into(),
        warning,
    };
    Ok(Resolved {
        update,
        secrets: revealed,
    })
}

//! The format and the attributes of a version whose content, or an earlier one, has come unchecked from Nacos.

use std::collections::BTreeMap;

use quorate_documents::foreign::{DATA_KEY, TYPE, is_valid, mistake};
use quorate_documents::{format_name, format_of_file};
use quorate_proto::v1::ConfigFormat::{Text, Unspecified};
use quorate_proto::v1::{
    ConfigBody, ConfigDocument, ConfigFormat, ConfigPublication, ConfigRules, ConfigVersion,
};
use quorate_store::Catalog;
use quorate_types::{Error, ServiceKey};

use super::{invalid, store};

const MAX_ATTRIBUTES: usize = 32;
const MAX_ATTRIBUTE_BYTES: usize = 128 << 10;

/// A publication, and the version that it edits.
pub(super) struct Edit<'a> {
    pub(super) key: &'a ServiceKey,
    pub(super) old: &'a ConfigVersion,
    /// The body of `old`.
    pub(super) body: &'a ConfigBody,
    pub(super) given: &'a ConfigPublication,
    pub(super) rules: ConfigRules,
}

impl Edit<'_> {
    fn content(&self) -> &str {
        self.given.content.as_ref().unwrap_or(&self.body.content)
    }

    /// Whether any content is accepted as it is.
    pub(super) fn is_unchecked(&self) -> bool {
        let Self { old, given, .. } = self;
        given.foreign.is_some()
            && given
                .schema
                .as_ref()
                .unwrap_or(&self.body.schema)
                .is_empty()
            && (given.secrets.is_empty() && old.secret_names.is_empty())
            && (given.inherits.is_none() && old.inherits.is_empty())
    }

    /// The format, if anything shows it, and the lapsed one.
    pub(super) fn formats(&self) -> (Option<ConfigFormat>, ConfigFormat) {
        let known = |format: ConfigFormat| (format != Unspecified).then_some(format);
        let (stated, lapsed) = (known(self.given.format()), self.body.lapsed_format());
        let own = known(lapsed).or(known(self.old.format()));
        let implied = own.or(format_of_file(self.key.name()));
        let content = self.content();
        if self.given.foreign.is_none() {
            let stays = lapsed != Unspecified
                && content == self.body.content
                && stated.is_none_or(|format| format == Text);
            return match stays {
                true => (Some(Text), lapsed),
                false => (stated.or(implied), Unspecified),
            };
        }
        let mut candidates = stated
            .into_iter()
            .chain(implied.filter(|one| Some(*one) != stated));
        let valid = candidates.find(|format| is_valid(*format, content, self.rules));
        if valid.is_some() || !self.is_unchecked() {
            return (valid.or(stated).or(implied), Unspecified);
        }
        (
            Some(Text),
            own.filter(|own| *own != Text).unwrap_or(Unspecified),
        )
    }

    pub(super) fn attributes(
        &self,
        format: ConfigFormat,
    ) -> Result<BTreeMap<String, String>, Error> {
        let (key, mut all) = (self.key, self.body.attributes.clone());
        if self.content() != self.body.content {
            all.remove(DATA_KEY);
        }
        if ![self.old.format(), self.body.lapsed_format()].contains(&format) {
            all.remove(TYPE);
        }
        all.extend(
            self.given
                .foreign
                .iter()
                .flat_map(|one| one.attributes.clone()),
        );
        all.retain(|_, value| !value.is_empty());
        let bytes: usize = all
            .iter()
            .map(|(name, value)| name.len() + value.len())
            .sum();
        if all.len() > MAX_ATTRIBUTES || bytes > MAX_ATTRIBUTE_BYTES {
            return Err(invalid(format!(
                "{key} can have {MAX_ATTRIBUTES} fields beside its content, of {} KiB in all; shorten them",
                MAX_ATTRIBUTE_BYTES >> 10
            )));
        }
        Ok(all)
    }
}

/// Replaces a version whose format has lapsed by the document's last valid one, and returns a description of the mistake.
///
/// # Errors
/// `InvalidArgument` if no such version is kept.
pub(super) fn fall_back(
    catalog: &Catalog,
    key: &ServiceKey,
    version: &mut ConfigVersion,
) -> Result<Option<String>, Error> {
    let Some(body) = lapsed_body(version) else {
        return Ok(None);
    };
    let why = mistake(body.lapsed_format(), &body.content, version.rules());
    let warning = format!(
        "version {} of {key} came from Nacos, and is not valid {}{}; publish a correction",
        version.number,
        format_name(body.lapsed_format()),
        why.map(|why| format!(": {why}")).unwrap_or_default(),
    );
    // The reader's rights and parents were chosen for a version without either.
    *version = last_valid(catalog, key, &store::existing(catalog, key)?)
        .filter(|one| {
            one.format() != Text && one.secret_names.is_empty() && one.inherits.is_empty()
        })
        .ok_or_else(|| invalid(warning.clone()))?;
    Ok(Some(warning))
}

/// The newest version that has been current and whose format has not lapsed.
pub(super) fn last_valid(
    catalog: &Catalog,
    key: &ServiceKey,
    document: &ConfigDocument,
) -> Option<ConfigVersion> {
    let numbers = document.history.iter().rev();
    numbers
        .filter_map(|number| store::version(catalog, key, *number).ok())
        .find(|one| lapsed_body(one).is_none())
}

fn lapsed_body(version: &ConfigVersion) -> Option<&ConfigBody> {
    let body = version.body.as_ref();
    body.filter(|body| body.lapsed_format() != Unspecified)
}

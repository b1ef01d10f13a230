//! A service or a configuration is `NAME` in the default group, and `GROUP@@NAME` in any other.

use quorate_types::{DEFAULT_NAMESPACE, Error, ServiceKey};

use crate::invalid;

pub(crate) const DEFAULT_GROUP: &str = "DEFAULT_GROUP";
pub(crate) const PUBLIC: &str = "public";
const SEPARATOR: &str = "@@";

/// As a client has spelled it. Clients look responses up by their own spelling.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Name {
    pub(crate) namespace: String,
    pub(crate) group: String,
    pub(crate) name: String,
}

pub(crate) fn namespace(given: &str) -> &str {
    match given {
        "" | PUBLIC => DEFAULT_NAMESPACE,
        other => other,
    }
}

/// The group and the name.
pub(crate) fn split(name: &str) -> (&str, &str) {
    name.split_once(SEPARATOR).unwrap_or((DEFAULT_GROUP, name))
}

impl Name {
    /// `name` may have the group in it.
    pub(crate) fn new(namespace: &str, group: &str, name: &str) -> Self {
        let (group, name) = name.split_once(SEPARATOR).unwrap_or((group, name));
        Self {
            namespace: namespace.to_owned(),
            group: if group.is_empty() {
                DEFAULT_GROUP
            } else {
                group
            }
            .to_owned(),
            name: name.to_owned(),
        }
    }

    pub(crate) fn grouped(&self) -> String {
        [&self.group, SEPARATOR, &self.name].concat()
    }

    pub(crate) fn key(&self) -> Result<ServiceKey, Error> {
        if self.name.is_empty() || self.name.contains(SEPARATOR) || self.group.contains('@') {
            return Err(invalid(format!(
                "the request needs a serviceName or a dataId, with no '{SEPARATOR}' other than after its group"
            )));
        }
        let key = match &*self.group {
            DEFAULT_GROUP => ServiceKey::new(namespace(&self.namespace), &self.name),
            _ => ServiceKey::new(namespace(&self.namespace), &self.grouped()),
        };
        key.map_err(|error| invalid(error.message().replacen("service name", "the name", 1)))
    }

    /// For a read. Nacos allows more names than the registry, and nothing has one of those.
    pub(crate) fn possible_key(&self) -> Result<Option<ServiceKey>, Error> {
        if self.name.is_empty() {
            self.key().map(Some)
        } else {
            Ok(self.key().ok())
        }
    }
}

/// Whether a text matches a pattern in which `*` stands for any characters. An empty pattern matches all.
pub(crate) fn matches(pattern: &str, text: &str) -> bool {
    let Some((first, others)) = pattern.split_once('*') else {
        return pattern.is_empty() || pattern == text;
    };
    let (middle, last) = others.rsplit_once('*').unwrap_or(("", others));
    let rest = text
        .strip_prefix(first)
        .and_then(|rest| rest.strip_suffix(last));
    rest.and_then(|rest| {
        middle
            .split('*')
            .try_fold(rest, |rest, part| Some(rest.split_once(part)?.1))
    })
    .is_some()
}

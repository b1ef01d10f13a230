//! A service or a configuration is `NAME` in the default group, and `GROUP@@NAME` in any other.

use std::borrow::Cow;

use quorate_types::{DEFAULT_NAMESPACE, Error, ServiceKey};

use crate::invalid;
use crate::name::{escape, unescape};

/// The group of a request that names none.
pub const DEFAULT_GROUP: &str = "DEFAULT_GROUP";
/// The namespace of a request that names none.
pub const PUBLIC: &str = "public";
/// The namespace whose id in Nacos is `default`. No id in Nacos has a colon.
const NAMED_DEFAULT: &str = "nacos:default";
const SEPARATOR: &str = "@@";
/// Nacos's limits, in characters.
const MAX_NAMESPACE: usize = 64;
const MAX_GROUP: usize = 128;
const MAX_NAME: usize = 512;

/// The name of a service or a configuration, as a client has spelled it. Clients look responses up by their
/// own spelling.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Name {
    /// The namespace's id.
    pub namespace: String,
    /// Never empty.
    pub group: String,
    /// The `serviceName` or `dataId`, without the group.
    pub name: String,
}

fn is_word(text: &str, punctuation: &str, max: usize) -> bool {
    text.len() <= max
        && (text.chars()).all(|c| c.is_ascii_alphanumeric() || punctuation.contains(c))
}

/// Quorate's namespace for an id in Nacos.
#[must_use]
pub fn namespace(id: &str) -> Cow<'_, str> {
    match id {
        "" | PUBLIC => DEFAULT_NAMESPACE.into(),
        DEFAULT_NAMESPACE => NAMED_DEFAULT.into(),
        _ if is_word(id, "_-", MAX_NAMESPACE) => escape(id),
        _ => id.into(),
    }
}

/// The reverse of [`namespace`].
#[must_use]
pub fn namespace_id(stored: &str) -> Cow<'_, str> {
    let id = match stored {
        DEFAULT_NAMESPACE => PUBLIC.into(),
        NAMED_DEFAULT => DEFAULT_NAMESPACE.into(),
        _ => unescape(stored),
    };
    if namespace(&id) == stored {
        id
    } else {
        stored.into()
    }
}

impl Name {
    /// `name` may have the group in it.
    #[must_use]
    pub fn new(namespace: &str, group: &str, name: &str) -> Self {
        let (group, name) = name.split_once(SEPARATOR).unwrap_or((group, name));
        let group = if group.is_empty() {
            DEFAULT_GROUP
        } else {
            group
        };
        Self {
            namespace: namespace.to_owned(),
            group: group.to_owned(),
            name: name.to_owned(),
        }
    }

    /// The reverse of [`key`](Self::key): `stored` is Quorate's name, and `namespace` the id in Nacos.
    #[must_use]
    pub fn of_stored(namespace: &str, stored: &str) -> Self {
        Some(Self::new(namespace, "", &unescape(stored)))
            .filter(Self::is_valid_in_nacos)
            .unwrap_or_else(|| Self::new(namespace, "", stored))
    }

    /// `GROUP@@NAME`, also in the default group.
    #[must_use]
    pub fn grouped(&self) -> String {
        [&self.group, SEPARATOR, &self.name].concat()
    }

    /// Whether Nacos accepts the group, and the name as that of a service.
    #[must_use]
    pub fn is_valid_in_nacos(&self) -> bool {
        let is_banned = |c: char| {
            c.is_ascii_whitespace() || c.is_control() || ('\u{4e00}'..='\u{9fa5}').contains(&c)
        };
        is_word(&self.group, "_-.:", MAX_GROUP)
            && (1..=MAX_NAME).contains(&self.name.chars().count())
            && !self.name.starts_with('@')
            && !self.name.contains(SEPARATOR)
            && !self.name.contains(is_banned)
    }

    /// Quorate's namespace and name.
    ///
    /// # Errors
    /// `InvalidArgument` for a name that is valid neither in Nacos nor in Quorate.
    pub fn key(&self) -> Result<ServiceKey, Error> {
        if self.name.is_empty() || self.name.contains(SEPARATOR) || self.group.contains('@') {
            return Err(invalid(format!(
                "the request needs a serviceName or a dataId, with no '{SEPARATOR}' other than after its group"
            )));
        }
        let whole: Cow<'_, str> = match &*self.group {
            DEFAULT_GROUP => self.name.as_str().into(),
            _ => self.grouped().into(),
        };
        let stored = if self.is_valid_in_nacos() {
            escape(&whole)
        } else {
            Cow::Borrowed(&*whole)
        };
        ServiceKey::new(&namespace(&self.namespace), &stored)
            .map_err(|error| invalid(error.message().replacen("service name", "the name", 1)))
    }

    /// For a read: `None` for an invalid name, which nothing has.
    ///
    /// # Errors
    /// `InvalidArgument` for an empty name.
    pub fn possible_key(&self) -> Result<Option<ServiceKey>, Error> {
        if self.name.is_empty() {
            self.key().map(Some)
        } else {
            Ok(self.key().ok())
        }
    }
}

/// Whether a text matches a pattern in which `*` stands for any characters. An empty pattern matches all.
#[must_use]
pub fn matches(pattern: &str, text: &str) -> bool {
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_that_nacos_accepts_comes_back_unchanged() {
        for text in [
            "shop",
            "G@@shop",
            "consumers:a.B:1.0:*",
            "-g@@a$b,c",
            ".env",
            "größe",
        ] {
            let name = Name::new("-dev", "", text);
            let key = name.key().unwrap();
            let id = namespace_id(key.namespace());
            assert_eq!(Name::of_stored(&id, key.name()), name);
        }
        let key = |text: &str| Name::new("", "", text).key();
        assert_ne!(
            key(&"a".repeat(511)).unwrap(),
            key(&"a".repeat(512)).unwrap()
        );
        for text in [
            "",
            "a b",
            "@a",
            "g@@a@@b",
            "g*@@a",
            "商店",
            &"a".repeat(513),
        ] {
            assert!(key(text).is_err(), "{text}");
        }
    }

    #[test]
    fn a_name_of_another_protocol_is_listed_in_a_form_that_finds_it() {
        let stored = escape("Cart Service");
        assert_eq!(Name::of_stored("", &stored).key().unwrap().name(), stored);
    }

    #[test]
    fn the_id_default_is_not_the_public_namespace() {
        assert_eq!(namespace_id(&namespace("default")), "default");
        assert_eq!(namespace_id(&namespace("")), PUBLIC);
    }
}

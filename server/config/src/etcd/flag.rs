//! One of etcd's flags: the grammar of its value, and its meaning here.

use quorate_types::input;

use super::effective::EFFECTIVE;
use super::go;
use super::inert::INERT;
use crate::ServeArguments;

#[derive(Debug)]
pub struct Flag {
    pub name: &'static str,
    pub(super) kind: Kind,
    /// The default value, as it would be typed on the command line.
    pub default: &'static str,
    pub meaning: Meaning,
}

/// The type of a flag's value in etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    Text,
    /// Comma-separated; a sequence in the file.
    List,
    /// Comma-separated, in the file too.
    Urls,
    OneOf(&'static [&'static str]),
    /// The name alone is true.
    Switch,
    Signed,
    Unsigned,
    /// Nanoseconds in the file.
    Duration,
    /// A switch that takes any text.
    Obsolete,
}

/// Applies a value that [`Kind::decode`] has returned, or one in the syntax of `quorate serve`.
pub(super) type Setter = fn(&mut ServeArguments, &str) -> Result<(), String>;

#[derive(Clone, Copy, Debug)]
pub enum Meaning {
    /// Maps to a setting of `quorate serve`, by the name of its field.
    Sets(&'static str, Setter),
    /// Has the described effect, which `quorate serve` lacks.
    Does(&'static str, Setter),
    /// Nothing to tune, for this reason.
    Moot(&'static str),
    /// A feature that does not exist; a value other than the default logs this.
    Absent(&'static str),
}

/// A value for a flag, from the command line, the environment or the file.
#[derive(Debug)]
pub(super) struct Given {
    pub(super) flag: &'static Flag,
    /// The flag, variable or key, as the user wrote it.
    pub(super) source: String,
    /// The value, as the user wrote it.
    pub(super) text: String,
    /// `None` if etcd rejects the text.
    pub(super) decoded: Option<String>,
}

impl Flag {
    pub(super) const fn new(
        name: &'static str,
        kind: Kind,
        default: &'static str,
        meaning: Meaning,
    ) -> Self {
        Self {
            name,
            kind,
            default,
            meaning,
        }
    }

    /// The flags of etcd 3.4 to 3.7, and the settings that only its file has.
    pub fn all() -> impl Iterator<Item = &'static Self> {
        EFFECTIVE.iter().chain(INERT)
    }

    /// The flag of this name, with or without the prefix that many had in older versions.
    pub(super) fn find(name: &str) -> Option<&'static Self> {
        let name = name.strip_prefix("experimental-").unwrap_or(name);
        Self::all().find(|flag| flag.name == name)
    }

    /// The field of the setting of `quorate serve` that it maps to, spelled as a flag.
    pub(crate) fn setting(&self) -> Option<String> {
        match self.meaning {
            Meaning::Sets(field, _) => Some(field.replace('_', "-")),
            _ => None,
        }
    }
}

impl Kind {
    /// Reads a flag's or a variable's text as etcd does. Returns `true` or `false`, a decimal number, a duration's
    /// nanoseconds (0 if it is negative), or the text.
    pub(super) fn decode(self, text: &str) -> Option<String> {
        let is_valid = match self {
            Self::Switch => return go::boolean(text).map(|value| value.to_string()),
            Self::Signed => return go::integer(text).map(|value| value.to_string()),
            Self::Unsigned => return go::unsigned(text).map(|value| value.to_string()),
            Self::Duration => return go::duration(text).map(|nanos| nanos.max(0).to_string()),
            Self::Text | Self::List | Self::Obsolete => true,
            Self::OneOf(names) => names.contains(&text),
            Self::Urls => text.is_empty() || text.split(',').all(is_url),
        };
        is_valid.then(|| text.to_owned())
    }

    /// Describes the values that etcd accepts, for a warning.
    pub(super) fn expected(self) -> String {
        match self {
            Self::Text | Self::Obsolete => "a string",
            Self::List => "a list of strings",
            Self::Urls => "a string of comma-separated URLs with a scheme and no path",
            Self::OneOf(names) => {
                let names: Vec<_> = names
                    .iter()
                    .copied()
                    .filter(|name| !name.is_empty())
                    .collect();
                return format!("one of {}", names.join(", "));
            }
            Self::Switch => "true or false",
            Self::Signed => "an integer",
            Self::Unsigned => "an integer that is not negative",
            Self::Duration => "a duration such as 1m30s, or nanoseconds in a file",
        }
        .to_owned()
    }
}

fn is_url(text: &str) -> bool {
    let text = text.trim().to_ascii_lowercase();
    match text.split_once("://") {
        Some(("http" | "https", address)) => address.contains(':') && !address.contains('/'),
        _ => quorate_server_base::address::is_unix(&text),
    }
}

impl Given {
    /// From the command line or the environment.
    pub(super) fn new(flag: &'static Flag, source: String, text: String) -> Self {
        Self {
            flag,
            source,
            decoded: flag.kind.decode(&text),
            text,
        }
    }

    /// The value by etcd's grammar or, where that rejects it, for that of `quorate serve`.
    ///
    /// # Errors
    /// A switch that is neither true nor false in either.
    pub(super) fn value(&self) -> Result<String, String> {
        match &self.decoded {
            Some(value) => Ok(value.clone()),
            None if self.flag.kind == Kind::Switch => input::boolean(&self.text)
                .map(|value| value.to_string())
                .map_err(|cause| self.invalid(&cause.to_string())),
            None => Ok(self.text.clone()),
        }
    }

    pub(super) fn invalid(&self, cause: &str) -> String {
        format!("invalid value '{}' for {}: {cause}", self.text, self.source)
    }
}

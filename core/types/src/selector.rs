//! Which instances of a service a consumer wants: one notation for every language, URL and command line.

use std::collections::BTreeMap;
use std::num::NonZeroUsize;
use std::str::FromStr;

use crate::error::Error;

/// Longest selector, in bytes.
const LONGEST: usize = 1024;

/// Conditions that must all hold, separated by commas. The empty one selects all.
///
/// - `zone=Z`, `version=V`, `metadata.KEY=VALUE`: instances that have exactly this;
/// - `subset=K`: at most so many of those, such as can be called first;
/// - `consumer=NAME`: whose subset. The same name gets the same from every server, and when an instance comes or goes,
///   at most one of them changes.
///
/// Spaces around `=` are allowed, and so is `==`. `version==2` selects the version `2`, and also the literal version `=2`.
///
/// ```
/// let selector: quorate_types::Selector = "zone=fra-1,metadata.tier=gold,subset=5".parse()?;
/// assert_eq!(selector.zone.as_deref(), Some("fra-1"));
/// # Ok::<(), quorate_types::Error>(())
/// ```
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Selector {
    /// Only those that run there.
    pub zone: Option<String>,
    /// Only those of this version.
    pub version: Option<String>,
    /// Only those with all these labels.
    pub metadata: BTreeMap<String, String>,
    /// At most so many.
    pub subset: Option<NonZeroUsize>,
    /// Whose subset.
    pub consumer: Option<String>,
}

impl Selector {
    /// Whether an instance passes the filters; `has_label` says whether it has a key with a value.
    pub fn admits(
        &self,
        zone: &[u8],
        version: &[u8],
        has_label: impl Fn(&str, &str) -> bool,
    ) -> bool {
        let matches = |wanted: &Option<String>, actual: &[u8]| {
            wanted.as_deref().is_none_or(|wanted| {
                wanted.as_bytes() == actual || operand(wanted).as_bytes() == actual
            })
        };
        matches(&self.zone, zone)
            && matches(&self.version, version)
            && self.metadata.iter().all(|(key, value)| {
                let plain = (key.trim_end(), operand(value));
                has_label(key, value)
                    || (plain != (key.as_str(), value.as_str()) && has_label(plain.0, plain.1))
            })
    }
}

/// The value of `name==value` or `name = value`, given the text after the first `=`. That text itself is a valid value
/// too, so both must match.
fn operand(text: &str) -> &str {
    text.strip_prefix('=').unwrap_or(text).trim_start()
}

impl FromStr for Selector {
    type Err = Error;

    fn from_str(text: &str) -> Result<Self, Error> {
        if text.len() > LONGEST {
            return Err(Error::invalid(format!(
                "selector is longer than {LONGEST} bytes"
            )));
        }
        let mut selector = Self::default();
        for term in text
            .split(',')
            .map(str::trim)
            .filter(|term| !term.is_empty())
        {
            let wrong = |why| Error::invalid(format!("selector {term:?}: {why}"));
            let unknown = || wrong("expected zone=, version=, metadata.KEY=, subset= or consumer=");
            let (name, value) = term.split_once('=').ok_or_else(unknown)?;
            let is_repeated = match name.trim_end().to_ascii_lowercase().as_str() {
                "zone" => selector.zone.replace(value.to_owned()).is_some(),
                "version" => selector.version.replace(value.to_owned()).is_some(),
                "consumer" => selector.consumer.replace(value.to_owned()).is_some(),
                "subset" => {
                    let size = operand(value)
                        .parse()
                        .map_err(|_| wrong("expected a number, at least 1"))?;
                    selector.subset.replace(size).is_some()
                }
                _ => {
                    let key = name
                        .strip_prefix("metadata.")
                        .filter(|key| !key.is_empty())
                        .ok_or_else(unknown)?;
                    selector
                        .metadata
                        .insert(key.to_owned(), value.to_owned())
                        .is_some()
                }
            };
            if is_repeated {
                return Err(wrong(
                    "duplicate key; conditions are combined with AND, so each key may appear once",
                ));
            }
        }
        Ok(selector)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_misspelt_is_refused_rather_than_selecting_all_or_nothing() {
        for wrong in [
            "zone",
            "zones=a",
            "metadata.=a",
            "subset=0",
            "subset=x",
            "zone=a,zone=b",
        ] {
            assert!(wrong.parse::<Selector>().is_err(), "{wrong}");
        }
        assert_eq!(" ".parse(), Ok(Selector::default()));
    }

    #[test]
    fn a_double_equals_sign_and_spaces_compare_too() {
        let admits = |text: &str, version: &str| {
            let selector: Selector = text.parse().unwrap();
            selector.admits(b"", version.as_bytes(), |key, value| {
                (key, value) == ("tier", "gold")
            })
        };
        for text in [
            "version==2",
            "Version = 2",
            "version == 2, metadata.tier == gold",
        ] {
            assert!(admits(text, "2"), "{text}");
            assert!(!admits(text, "3"), "{text}");
        }
        assert!(admits("version==2", "=2"));
        assert!(!admits("version=2", "=2"));
        assert!(!admits("metadata.tier==silver", "2"));
    }
}

//! The placeholders `${secret:NAME}`. They are replaced in parsed values, so no secret can change a document's syntax.

use std::collections::{BTreeMap, HashSet};

use quorate_proto::v1::ConfigVersion;

use crate::syntax::{Text, parse};
use crate::tree::{Kind, Node, Place, Problem, Quotes, Scalar};

pub(crate) const START: &str = "${secret:";
/// Maximum number of placeholders in one document.
const MAX_PLACEHOLDERS: usize = 64;
/// Maximum size of one secret, and of all secrets of a version.
pub const MAX_SECRET_BYTES: usize = 16 << 10;
pub const MAX_SECRETS_BYTES: usize = 128 << 10;
/// A message that has this many consecutive bytes of a secret counts as quoting it.
const QUOTED_BYTES: usize = 6;

/// The names of the placeholders, each with the problem to report if it has no value.
///
/// # Errors
/// A mistake in the syntax; a placeholder is malformed, or there are too many.
pub fn names(version: &ConfigVersion) -> Result<BTreeMap<String, Problem>, Problem> {
    let (mut names, mut count) = (BTreeMap::new(), 0);
    let mut visit = |place: Place, scalar: &mut Scalar| {
        for rest in scalar.text.split(START).skip(1) {
            let malformed = "a secret is written ${secret:NAME}, with up to 64 letters, digits, '.', '_' or '-'";
            let (name, _) = placeholder(rest).ok_or_else(|| place.problem("", malformed))?;
            let why =
                format!("the secret {name} has no value; give one (as with --secret {name}=FILE)");
            names
                .entry(name.to_owned())
                .or_insert_with(|| place.problem("", why));
            count += 1;
            if count > MAX_PLACEHOLDERS {
                return Err(place.problem(
                    "",
                    format!("a document has at most {MAX_PLACEHOLDERS} secrets"),
                ));
            }
        }
        Ok(())
    };
    for mut section in parse(Text::of(version))? {
        section.each_scalar(&mut visit)?;
    }
    Ok(names)
}

/// Whether `old` has placeholders as plain text, and an edit of it adds none.
pub fn stay_literal(old: &ConfigVersion, edited: &str) -> bool {
    fn placeholders(content: &str) -> HashSet<&str> {
        let rests = content.split(START).skip(1);
        rests
            .filter_map(|rest| rest.split(['}', '\n']).next())
            .collect()
    }
    let known = placeholders(Text::of(old).content);
    old.secret_names.is_empty()
        && !known.is_empty()
        && placeholders(edited).is_subset(&known)
        // Those in comments do not count.
        && !names(old).is_ok_and(|names| names.is_empty())
}

/// The name, and the text after the closing brace.
fn placeholder(rest: &str) -> Option<(&str, &str)> {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || "._-".contains(letter);
    let parts = rest.split_once('}');
    parts.filter(|(name, _)| (1..=64).contains(&name.len()) && name.chars().all(is_allowed))
}

/// Replaces the placeholders of one document.
pub(crate) fn fill(tree: &mut Node, secrets: &BTreeMap<&str, String>) {
    let _ = tree.each_scalar(&mut |_, scalar| {
        let Some((before, rest)) = scalar.text.split_once(START) else {
            return Ok(());
        };
        let mut text = before.to_owned();
        for rest in rest.split(START) {
            match placeholder(rest).and_then(|(name, after)| Some((secrets.get(name)?, after))) {
                Some((secret, after)) => text.extend([secret, after]),
                None => text.extend([START, rest]),
            }
        }
        (scalar.text, scalar.quotes, scalar.is_secret) = (text, Quotes::Double, true);
        Ok(())
    });
}

/// Stand-ins for a version's secrets. A schema takes a value that has one for a string of unknown content.
pub fn withheld(version: &ConfigVersion) -> BTreeMap<&str, String> {
    let names = version.secret_names.iter();
    names
        .map(|name| (name.as_str(), format!("{START}{name}}}")))
        .collect()
}

/// Whether a value, or one inside it, was filled from [`withheld`].
pub(crate) fn is_withheld(node: &Node) -> bool {
    match &node.kind {
        Kind::Map(map) => map.values().any(is_withheld),
        Kind::List(items) => items.iter().any(is_withheld),
        Kind::Scalar(scalar) => scalar.is_secret && scalar.text.contains(START),
    }
}

/// Whether a message has a part of a secret, in any letter case. Escaping a secret leaves such parts.
pub fn is_quoted<'a>(message: &str, secrets: impl IntoIterator<Item = &'a str>) -> bool {
    let message = message.to_lowercase();
    let parts: HashSet<_> = message.as_bytes().windows(QUOTED_BYTES).collect();
    secrets.into_iter().any(|secret| {
        let secret = secret.to_lowercase();
        let mut own = secret.as_bytes().windows(QUOTED_BYTES);
        message.contains(&secret) || own.any(|part| parts.contains(part))
    })
}

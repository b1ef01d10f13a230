//! One grammar for the values that people type: in flags, variables, configuration files, query strings, JSON and
//! SDK arguments. [`text`] reads the files and pipes that hold them.
//!
//! Every parser ignores letter case and whatever [`trim`] removes. An error has the code
//! [`InvalidArgument`](ErrorCode::InvalidArgument) and states the cause and a valid form. It names neither the setting
//! nor the value: the caller adds both, for example with [`named`].

mod quantity;
#[cfg(test)]
mod tests;
pub mod text;

pub use quantity::{count, duration, fraction, percent, size};

use crate::error::Error;

/// Removes what editors, shells and `.env` files leave around a value: whitespace, a byte order mark and quotes.
#[must_use]
pub fn trim(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || matches!(c, '\u{feff}' | '"' | '\''))
}

/// Parses `true`, `yes`, `on` or `1`, or `false`, `no`, `off` or `0`. The first letter of true, false, yes or no is
/// enough.
///
/// # Errors
/// For any other text.
pub fn boolean(text: &str) -> Result<bool, Error> {
    match trim(text).to_ascii_lowercase().as_str() {
        "true" | "t" | "yes" | "y" | "on" | "1" => Ok(true),
        "false" | "f" | "no" | "n" | "off" | "0" => Ok(false),
        _ => Err(Error::invalid("expected true or false")),
    }
}

/// Whether `text` spells the enum value or setting `name`, in any letter case and with `-`, `_`, a space or nothing
/// between its words.
#[must_use]
pub fn is_name(text: &str, name: &str) -> bool {
    fn letters(text: &str) -> impl Iterator<Item = u8> + '_ {
        let bytes = text.bytes().filter(|byte| !b"-_ ".contains(byte));
        bytes.map(|byte| byte.to_ascii_lowercase())
    }
    letters(trim(text)).eq(letters(name))
}

/// The non-empty, trimmed items of a list that is separated by commas or line breaks.
pub fn list(text: &str) -> impl Iterator<Item = &str> {
    let items = text.split([',', '\n']).map(trim);
    items.filter(|item| !item.is_empty())
}

/// The `host:port` of an address that may be written as `http://host:port/`. The caller validates the result, which
/// still has any other scheme.
#[must_use]
pub fn address(text: &str) -> &str {
    let text = trim(text);
    let bare = match text.split_once("://") {
        Some((scheme, rest)) if scheme.eq_ignore_ascii_case("http") => rest,
        _ => text,
    };
    bare.strip_suffix('/').unwrap_or(bare)
}

/// Parses the value of the setting or argument `name`.
///
/// # Errors
/// The error of `parse`, preceded by the name and the first 64 characters of the value.
pub fn named<T>(
    name: &str,
    text: &str,
    parse: impl FnOnce(&str) -> Result<T, Error>,
) -> Result<T, Error> {
    parse(text).map_err(|error| {
        let shown: String = text.chars().take(64).collect();
        Error::new(error.code(), format!("invalid {name} {shown:?}: {error}"))
    })
}

//! The reading of stored document versions: yaml-rust2, or libyaml if that rejects the text.
//!
//! The two read a few texts differently, from each other and from [`load`](crate::load), and a version keeps its values.

mod libyaml;
mod strict;

use crate::{Error, Node, Rules, Why};

/// Reads the root of each of a text's documents, with the first parser that accepts it.
///
/// # Errors
/// A limit, or the mistake of the parser that has read further.
pub fn load(text: &str, rules: &Rules) -> Result<Vec<Node>, Error> {
    let first = match strict::load(text, rules) {
        Ok(documents) => return Ok(documents),
        // The choice of the parser must not depend on the limits, since a stored text is read with fewer.
        Err(error) if matches!(error.why, Why::Exceeds(_)) => return Err(error),
        Err(error) => error,
    };
    match libyaml::load(text, rules) {
        Ok(documents) => Ok(documents),
        Err(second) if second.line > first.line => Err(second),
        Err(_) => Err(first),
    }
}

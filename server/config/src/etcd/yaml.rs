//! The values of etcd's configuration file, which keep whether a scalar was quoted.

use quorate_yaml::{Kind, Repeats, Rules, Why};

/// Maximum nesting of lists and mappings. etcd's settings need four levels.
const MAX_DEPTH: usize = 16;
/// Maximum number of values plus bytes of text, with aliases expanded.
const MAX_SIZE: usize = 100_000;

#[derive(Clone, Debug)]
pub(super) enum Node {
    Null,
    /// Without quotes, so its text decides its type.
    Plain(String),
    Quoted(String),
    Sequence(Vec<Node>),
    /// Each key once.
    Mapping(Vec<(String, Node)>),
}

/// The first document of a text.
///
/// # Errors
/// One sentence with the line.
pub(super) fn load(text: &str) -> Result<Node, String> {
    let rules = Rules {
        max_depth: MAX_DEPTH,
        max_size: MAX_SIZE,
        repeats: Repeats::LastWins,
        only_first: true,
        ..Rules::DEFAULT
    };
    let loaded = quorate_yaml::load(text, &rules).map_err(|error| match error.why {
        Why::Exceeds(_) => format!(
            "line {}: the settings exceed {MAX_DEPTH} levels of nesting, or {MAX_SIZE} bytes with aliases \
             expanded; remove the keys that are not etcd flags",
            error.line
        ),
        why => format!("line {}: {why}", error.line),
    })?;
    loaded.first().map_or(Ok(Node::Null), convert)
}

fn convert(node: &quorate_yaml::Node) -> Result<Node, String> {
    Ok(match node.kind() {
        Kind::Scalar(scalar) => {
            // A tag such as `!!int` overrides the quotes.
            let is_plain = scalar.is_plain() || (node.tag().is_some() && !scalar.is_tagged_string);
            match is_plain {
                true if scalar.spells_null() => Node::Null,
                true => Node::Plain(scalar.text.clone()),
                false => Node::Quoted(scalar.text.clone()),
            }
        }
        Kind::Sequence(items) => {
            Node::Sequence(items.iter().map(convert).collect::<Result<_, _>>()?)
        }
        Kind::Mapping(entries) => {
            let entries = entries.iter().map(|(key, value)| match convert(key)? {
                Node::Plain(name) | Node::Quoted(name) => Ok((name, convert(value)?)),
                _ => Err(format!("line {}: a key is not a scalar", key.line)),
            });
            let mut entries = entries.collect::<Result<Vec<_>, String>>()?;
            entries.sort_by(|(one, _), (other, _)| one.cmp(other));
            Node::Mapping(entries)
        }
    })
}

//! YAML, with anchors and the merge key `<<`. Scalars have the types of YAML 1.2.

use quorate_proto::v1::ConfigRules;
use quorate_yaml::{Error, Limit, Rules, Style, Why, Yaml};

use super::{MAX_NODES, Source, Text, json_real, repeated, too_deep, too_many_nodes};
use crate::tree::{Kind, MAX_DEPTH, Map, Node, Problem, Quotes};

/// Maximum total size of the values that anchors and aliases copy. A few lines can otherwise stand for gigabytes.
const MAX_COPIED_BYTES: usize = 16 << 20;

fn load(given: &Text<'_>) -> Result<Vec<quorate_yaml::Node>, Error> {
    let rules = Rules {
        max_depth: MAX_DEPTH,
        max_values: if given.is_limited {
            MAX_NODES
        } else {
            usize::MAX
        },
        max_copied_bytes: MAX_COPIED_BYTES,
        limits_lookahead: given.is_limited,
        ..Rules::DEFAULT
    };
    match given.rules {
        ConfigRules::OneParser => quorate_yaml::load(given.unmarked(), &rules),
        _ => quorate_yaml::earlier::load(given.unmarked(), &rules),
    }
}

pub(super) fn parse(source: &Source<'_>) -> Result<Vec<Node>, Problem> {
    let loaded = load(&source.given).map_err(|error| problem(source, error))?;
    let mut sections = Vec::new();
    for root in loaded {
        if (root.scalar()).is_some_and(|scalar| scalar.is_plain() && scalar.text.is_empty()) {
            continue;
        }
        if !sections.is_empty() && !source.given.has_sections() {
            return Err(source.line(root.line).problem(
                "",
                "a second YAML document begins here, but this version's rules have no sections",
            ));
        }
        sections.push(convert(source, &root));
    }
    Ok(sections)
}

fn problem(source: &Source<'_>, Error { line, why }: Error) -> Problem {
    let place = source.line(line);
    let message = match why {
        Why::Exceeds(Limit::Depth) => return too_deep(place),
        Why::Exceeds(Limit::Values | Limit::Size) => return too_many_nodes(place),
        Why::RepeatedKey(key) => return repeated(place, &key),
        Why::NotMergeable => return place.problem("<<", why.to_string()),
        Why::Exceeds(Limit::CopiedBytes) => {
            format!(
                "the aliases stand for more than {} MiB",
                MAX_COPIED_BYTES >> 20
            )
        }
        Why::Syntax(message) if blames_tab(source, line, &message) => {
            format!("{message}; indent with spaces, not tabs")
        }
        Why::Syntax(message)
            if message.starts_with("unexpected character")
                || message.ends_with("cannot start any token") =>
        {
            format!("{message}; put the value in quotes")
        }
        why => why.to_string(),
    };
    place.problem("", message)
}

/// A parser's message may not name the tab, or name it on the line before.
fn blames_tab(source: &Source<'_>, line: usize, message: &str) -> bool {
    let content = source.text.lines().nth(line.wrapping_sub(1));
    content.is_some_and(|content| content.trim_start_matches([' ', '-']).starts_with('\t'))
        || message.split(' ').any(|word| word == "tab")
}

fn convert(source: &Source<'_>, node: &quorate_yaml::Node) -> Node {
    let kind = match node.kind() {
        quorate_yaml::Kind::Scalar(scalar) => {
            let is_newest = source.given.rules == ConfigRules::OneParser;
            let mut kind = match scalar.is_plain() {
                true if is_newest && node.tag() == Some("!") => {
                    Kind::bare(scalar.text.clone(), None)
                }
                true if is_newest && scalar.spells_null() => {
                    Kind::bare(scalar.text.clone(), Some("null".to_owned()))
                }
                true => plain(scalar.text.clone()),
                false => Kind::quoted(&scalar.text, quotes(scalar)),
            };
            source.locate(&mut kind, |_| scalar.span(source.text, &source.line_starts));
            kind
        }
        quorate_yaml::Kind::Sequence(items) => {
            Kind::List(items.iter().map(|item| convert(source, item)).collect())
        }
        quorate_yaml::Kind::Mapping(entries) => {
            // The loader has rejected the keys that are not scalars.
            let entries = entries.iter().filter_map(|(key, value)| {
                let name = key.scalar()?;
                let value = Node {
                    place: source.line(key.line),
                    key_quotes: quotes(name),
                    ..convert(source, value)
                };
                Some((name.text.clone(), value))
            });
            Kind::Map(Map::from_iter(entries))
        }
    };
    Node {
        tag: node.tag().map(Box::from),
        ..Node::new(source.line(node.line), kind)
    }
}

fn quotes(scalar: &quorate_yaml::Scalar) -> Quotes {
    match scalar.style {
        _ if scalar.is_plain() => Quotes::None,
        Style::SingleQuoted => Quotes::Single,
        _ => Quotes::Double,
    }
}

fn plain(text: String) -> Kind {
    let literal = match Yaml::from_str(&text) {
        // A postal code or a file mode, whose zero matters.
        _ if matches!(text.as_bytes(), [b'0', b'0'..=b'9', ..]) => None,
        Yaml::Null => Some("null".to_owned()),
        Yaml::Boolean(flag) => Some(flag.to_string()),
        Yaml::Integer(number) => Some(number.to_string()),
        Yaml::Real(real) => json_real(&real),
        _ => None,
    };
    Kind::bare(text, literal)
}

//! A policy's conditions as route matchers. A label of a call is the request header of the same name.

use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use quorate_policy::{Attribute, Condition, PathMatch, baggage};

use crate::Dialect;
use crate::proto::matcher::regex_matcher::{EngineType, GoogleRe2};
use crate::proto::matcher::string_matcher::MatchPattern;
use crate::proto::matcher::{RegexMatcher, StringMatcher};
use crate::proto::route::HeaderMatcher;
use crate::proto::route::header_matcher::HeaderMatchSpecifier;
use crate::proto::route::route_match::PathSpecifier;

/// The bytes that clients percent-encode in a path.
const ENCODED: &AsciiSet = &(CONTROLS.add(b' ').add(b'"').add(b'#').add(b'%').add(b'<'))
    .add(b'>')
    .add(b'?')
    .add(b'`')
    .add(b'{')
    .add(b'}');
/// Envoy's default limit on the instructions of a compiled regular expression. It rejects a configuration that
/// exceeds it.
const MAX_PROGRAM_SIZE: usize = 100;

/// The header that carries an attribute; `None` if the client cannot match on a header of that name.
pub(crate) fn header_name(attribute: &Attribute, dialect: Dialect) -> Option<String> {
    let (Attribute::Label(name) | Attribute::Header(name)) = attribute;
    let name = name.to_ascii_lowercase();
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-".contains(&byte);
    let is_hidden = name.ends_with("-bin") || name.starts_with("grpc-");
    (name.bytes().all(is_allowed) && !(is_hidden && dialect == Dialect::Grpc)).then_some(name)
}

/// The conditions on method, labels and headers; `None` if no call of this client can meet them.
pub(crate) fn headers(condition: &Condition, dialect: Dialect) -> Option<Vec<HeaderMatcher>> {
    let (methods, mut matchers) = (&condition.methods, Vec::new());
    match dialect {
        _ if methods.is_empty() => {}
        Dialect::Envoy => matchers.push(one_of(":method", methods)),
        Dialect::Grpc if methods.iter().any(|method| method == "POST") => {}
        Dialect::Grpc => return None,
    }
    for (attribute, values) in &condition.values {
        matchers.push(one_of(&header_name(attribute, dialect)?, values));
    }
    Some(matchers)
}

/// The condition on the path. A route has one specifier, so each of these needs a route of its own.
pub(crate) fn paths(condition: &Condition, dialect: Dialect) -> Vec<PathSpecifier> {
    let any = || PathSpecifier::Prefix("/".to_owned());
    if condition.paths.is_empty() {
        return vec![any()];
    }
    let encoded = |path: &str| utf8_percent_encode(path, ENCODED).to_string();
    let specifier = |path: &PathMatch| match path {
        PathMatch::Exact(path) => PathSpecifier::Path(encoded(path)),
        PathMatch::Prefix(path) => match (encoded(path.trim_end_matches('/')), dialect) {
            (path, _) if path.is_empty() => any(),
            (path, Dialect::Envoy) => PathSpecifier::PathSeparatedPrefix(path),
            // gRPC lacks that specifier, but its paths are always /SERVICE/METHOD.
            (path, Dialect::Grpc) if path.rfind('/') == Some(0) => {
                PathSpecifier::Prefix(path + "/")
            }
            (path, Dialect::Grpc) => PathSpecifier::Path(path),
        },
    };
    condition.paths.iter().map(specifier).collect()
}

/// Matches a header that has one of the values.
pub(crate) fn one_of(header: &str, values: &[impl AsRef<str>]) -> HeaderMatcher {
    if let [value] = values {
        return matcher(header, MatchPattern::Exact(value.as_ref().to_owned()));
    }
    let values: Vec<_> = values.iter().map(|it| literal(it.as_ref())).collect();
    // Node's client anchors a pattern with ^ and $, which would bind to the first and the last value only.
    matches(header, format!("(?:{})", values.join("|")))
}

/// Matches a header whose whole value matches a pattern for [`regex`].
pub(crate) fn matches(header: &str, pattern: String) -> HeaderMatcher {
    matcher(header, MatchPattern::SafeRegex(regex(pattern)))
}

/// The pattern that matches only this text.
pub(crate) fn literal(text: &str) -> String {
    text.chars().map(escaped).collect()
}

/// Matches baggage that has this lane, or any lane.
pub(super) fn lane(lane: Option<&str>) -> HeaderMatcher {
    let spellings = |byte: u8| match char::from(byte) {
        plain @ ('0'..='9' | 'a'..='z' | 'A'..='Z' | '.' | '_' | '-') => escaped(plain),
        plain @ '!'..='~' if !",;".contains(plain) => {
            format!("(?:{}|(?i:%{byte:02X}))", escaped(plain))
        }
        _ => format!("(?i:%{byte:02X})"),
    };
    let value = match lane {
        Some(lane) => lane.bytes().map(spellings).collect::<String>() + r"[ \t]*(?:[;,].*)?",
        None => r"[^;, \t].*".to_owned(),
    };
    let pattern = regex(format!(r"(?:.*,)?[ \t]*lane[ \t]*=[ \t]*{value}"));
    matcher(baggage::HEADER, MatchPattern::SafeRegex(pattern))
}

/// An RE2 pattern that must match the whole text. It must not have counted repetitions.
pub(crate) fn regex(regex: String) -> RegexMatcher {
    // A byte of the pattern compiles to at most one instruction, and a class with all of UTF-8 to ten. The field
    // that lifts the limit is deprecated and makes Envoy log a warning, so it is only sent when needed.
    let wide_classes = regex.matches(".*").count() + regex.matches("[^").count();
    let size = regex.len() + 10 * wide_classes + 4;
    let limit = GoogleRe2 {
        max_program_size: u32::try_from(2 * size).ok(),
    };
    RegexMatcher {
        regex,
        engine_type: (size > MAX_PROGRAM_SIZE).then_some(EngineType::GoogleRe2(limit)),
    }
}

fn escaped(character: char) -> String {
    match character {
        '_' | '-' => character.into(),
        _ if character.is_ascii_punctuation() => format!("\\{character}"),
        _ => character.into(),
    }
}

fn matcher(header: &str, pattern: MatchPattern) -> HeaderMatcher {
    HeaderMatcher {
        name: header.to_owned(),
        header_match_specifier: Some(HeaderMatchSpecifier::StringMatch(StringMatcher {
            match_pattern: Some(pattern),
        })),
    }
}

//! The kinds of single values in a document: the spellings that each accepts, and its canonical one.

use std::time::Duration;

use quorate_types::instance::MAX_LABEL;
use quorate_types::{Error, Selector, input, status};
use serde_json::Value;

use crate::call::Attribute;
use crate::header::why_not_propagated;
use crate::name::Scope;
use crate::problem::{shown, suggest};

const MAX_NAME: usize = 63;
const MAX_TEXT: usize = 1024;
const MAX_WEIGHT: u64 = 1_000_000;
const MAX_RATE: f64 = 1_000_000.0;
pub(super) const DAY: Duration = Duration::from_secs(86_400);
/// The server sets these labels on alerts.
const RESERVED_ALERT_LABELS: [&str; 4] = ["alertname", "cluster", "namespace", "service"];

const METHODS: [&str; 7] = ["GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"];

/// A message and a fix.
type Fault = (String, String);

/// Ranges include both ends.
#[derive(Clone)]
pub(super) enum Scalar {
    Boolean,
    Count(u64, u64),
    /// `15%` is 0.15.
    Number(f64, f64),
    Duration(Duration, Duration),
    Choice(Vec<&'static str>),
    /// A count that may have a `%` sign.
    Weight,
    /// From 1 to 100.
    Percent,
    /// From 50 to 99.99.
    Percentile,
    Rate,
    /// The name of a subset, route or limit.
    Name,
    /// A label's value.
    Text,
    /// A label's key or a zone.
    Key,
    /// A label's key, which may follow `labels.`. A key that starts with `headers.` keeps that prefix.
    Sticky,
    /// A request header's name.
    Header,
    /// The name of a header that may be copied to another request.
    PropagatedHeader,
    HeaderValue,
    /// The `per` of a limit.
    LimitKey,
    /// A label or a header, with its prefix.
    Attribute,
    /// A Prometheus label name.
    AlertLabel,
    Scope,
    Caller,
    Method,
    Path,
    Selector,
    /// An HTTP status or a gRPC code that reports an error.
    Status,
}

impl Scalar {
    pub(super) fn canonical(&self, value: &Value, namespace: &str) -> Result<Value, Fault> {
        let text = match value {
            Value::String(text) => text.clone(),
            Value::Bool(_) | Value::Number(_) => value.to_string(),
            _ => return Err(("expected a single value".to_owned(), self.fix())),
        };
        self.parse(&text, namespace).map_err(|(cause, fix)| {
            let colon = if cause.is_empty() { "" } else { ": " };
            let message = format!("invalid value \"{}\"{colon}{cause}", shown(&text));
            (message, if fix.is_empty() { self.fix() } else { fix })
        })
    }

    /// Either part of the fault may be empty.
    fn parse(&self, given: &str, namespace: &str) -> Result<Value, Fault> {
        let text = input::trim(given);
        let is_text = |max| (1..=max).contains(&text.len()) && !text.contains(char::is_control);
        let is_made_of =
            |others: &str| (text.chars()).all(|c| c.is_ascii_alphanumeric() || others.contains(c));
        let text_if = |is_valid: bool| is_valid.then(|| text.into());
        let value: Option<Value> = match self {
            Self::Boolean => input::boolean(text).ok().map(Value::from),
            Self::Count(min, max) => count(text, *min, *max)?,
            Self::Weight => count(text.trim_end_matches('%'), 0, MAX_WEIGHT)?,
            Self::Number(min, max) => number(text, *min, *max)?,
            Self::Percentile => number(text.trim_matches(['p', 'P', '%']), 50.0, 99.99)?,
            Self::Percent => {
                let percent = input::percent(text).map_err(explained)?;
                (percent > 0).then(|| percent.into())
            }
            Self::Duration(min, max) => {
                let duration = input::duration(text, None).map_err(explained)?;
                (*min..=*max)
                    .contains(&duration)
                    .then(|| duration_text(duration).into())
            }
            Self::Rate => rate(text).map(|(calls, period)| {
                let period = duration_text(period);
                let unit = period.strip_prefix('1');
                let unit = unit.filter(|unit| unit.starts_with(char::is_alphabetic));
                format!("{calls}/{}", unit.unwrap_or(&period)).into()
            }),
            Self::Choice(names) => {
                let name = names.iter().find(|name| input::is_name(text, name));
                let name = name.ok_or_else(|| (String::new(), suggest(text, names)))?;
                Some((*name).into())
            }
            Self::Name if text.contains('=') => {
                let fix = "put quotes around a subset's filters, since a comma ends a value in {}";
                return Err((String::new(), fix.to_owned()));
            }
            Self::Name => text_if(is_text(MAX_NAME) && is_made_of("._-")),
            // Compared byte by byte with a call's label, so it is not trimmed.
            Self::Text => (1..=MAX_TEXT).contains(&given.len()).then(|| given.into()),
            // A comma would be a list without its brackets.
            Self::Key => text_if(is_text(MAX_LABEL) && !text.contains(',')),
            Self::Sticky => {
                let key = Self::Key.parse(sticky_label(text), namespace)?;
                let is_like_header = |key: &&str| key.starts_with(Attribute::HEADERS);
                let escaped = key.as_str().filter(is_like_header);
                let escaped = escaped.map(|key| format!("labels.{key}").into());
                Some(escaped.unwrap_or(key))
            }
            Self::Header => {
                (is_text(MAX_NAME) && is_made_of("._-")).then(|| text.to_ascii_lowercase().into())
            }
            Self::PropagatedHeader => match why_not_propagated(&text.to_ascii_lowercase()) {
                Some(why) => return Err((why.to_owned(), "remove it from the list".to_owned())),
                None => return Self::Header.parse(text, namespace),
            },
            Self::HeaderValue => text_if(is_text(MAX_TEXT)),
            Self::Attribute | Self::LimitKey if text.starts_with(Attribute::HEADERS) => {
                let name = Self::Header.parse(&text[Attribute::HEADERS.len()..], namespace)?;
                name.as_str().map(|name| format!("headers.{name}").into())
            }
            Self::Attribute | Self::LimitKey if text.starts_with(Attribute::LABELS) => {
                let key = Self::Key.parse(&text[Attribute::LABELS.len()..], namespace)?;
                key.as_str().map(|key| format!("labels.{key}").into())
            }
            Self::Attribute => None,
            Self::LimitKey => ["caller", "method", "path"]
                .into_iter()
                .find(|name| input::is_name(text, name))
                .map(Value::from),
            Self::AlertLabel => text_if(
                is_text(MAX_NAME)
                    && is_made_of("_")
                    && text.starts_with(char::is_alphabetic)
                    && !RESERVED_ALERT_LABELS.contains(&text),
            ),
            Self::Caller if matches!(text, "*" | "*/*") => Some(text.into()),
            Self::Scope | Self::Caller => {
                let scope = Scope::parse(text, namespace).map_err(|error| {
                    // The error repeats the name, which may be long.
                    let cause = error.message().rsplit("\" ").next().unwrap_or_default();
                    (cause.split(';').take(1).collect(), String::new())
                })?;
                Some(scope.to_string().into())
            }
            Self::Method if is_misspelled_method(text) => {
                return Err((String::new(), suggest(text, &METHODS)));
            }
            Self::Method => {
                (is_text(MAX_NAME) && is_made_of("_-")).then(|| text.to_ascii_uppercase().into())
            }
            Self::Path if text.contains('*') => {
                let fix = "use prefix for everything below a path, or %2A for an asterisk";
                return Err(("there are no wildcards".to_owned(), fix.to_owned()));
            }
            Self::Path => {
                text_if(is_text(MAX_TEXT) && text.starts_with('/') && !text.contains(['?', '#']))
            }
            Self::Status => status::parse(text).map(|code| status::name(code).into()),
            Self::Selector if text.contains('*') => {
                return Err(("there are no wildcards".to_owned(), String::new()));
            }
            Self::Selector => given.parse::<Selector>().ok().and_then(|selector| {
                let is_filter = selector.subset.is_none() && selector.consumer.is_none();
                (is_filter && !is_misread(given)).then(|| given.trim().into())
            }),
        };
        value.ok_or_else(Fault::default)
    }

    fn fix(&self) -> String {
        format!("write {}", self.expected())
    }

    /// The accepted values, as a noun phrase.
    pub(super) fn expected(&self) -> String {
        match self {
            Self::Boolean => "true or false".to_owned(),
            Self::Count(min, max) => format!("a whole number from {min} to {max}"),
            Self::Number(min, max) if *max <= 2.0 => {
                format!("a fraction from {min} to {max}, or a percentage such as 50%")
            }
            Self::Number(min, max) => format!("a number from {min} to {max}"),
            Self::Duration(min, max) => {
                let (min, max) = (duration_text(*min), duration_text(*max));
                format!("a duration from {min} to {max}")
            }
            Self::Choice(names) => format!("one of {}", names.join(", ")),
            Self::Weight => format!("a whole number from 0 to {MAX_WEIGHT}, as a ratio"),
            Self::Percent => "a whole percentage from 1 to 100".to_owned(),
            Self::Percentile => "a percentile from 50 to 99.99".to_owned(),
            Self::Rate => {
                format!("a rate such as 100/s, 5/min or 20/10s, from 1/d to {MAX_RATE}/s")
            }
            Self::Name => {
                format!("a name of 1 to {MAX_NAME} ASCII letters, digits, '.', '_' and '-'")
            }
            Self::Text => format!("a text of 1 to {MAX_TEXT} bytes"),
            Self::Key => format!("1 to {MAX_LABEL} bytes without commas or control characters"),
            Self::Sticky => format!("headers.NAME, or a label's key of {}", Self::Key.expected()),
            Self::Header | Self::PropagatedHeader => {
                format!("a header name of 1 to {MAX_NAME} ASCII letters, digits, '.', '_' and '-'")
            }
            Self::HeaderValue => format!("1 to {MAX_TEXT} bytes without control characters"),
            Self::Attribute => "labels.KEY or headers.NAME".to_owned(),
            Self::LimitKey => "caller, method, path, labels.KEY or headers.NAME".to_owned(),
            Self::AlertLabel => format!(
                "a letter followed by letters, digits and '_', other than {}",
                RESERVED_ALERT_LABELS.join(", ")
            ),
            Self::Scope => "NAME, NAMESPACE/NAME or NAMESPACE/*".to_owned(),
            Self::Caller => "NAME, NAMESPACE/NAME, NAMESPACE/*, \"*/*\" or \"*\"".to_owned(),
            Self::Method => "a method such as GET".to_owned(),
            Self::Status => {
                "an HTTP status from 400 to 599, or a gRPC code such as NOT_FOUND".to_owned()
            }
            Self::Path => "a path that starts with / and has no query".to_owned(),
            Self::Selector => {
                "filters such as \"version=1.4,zone=eu-1,metadata.KEY=VALUE\", each at most once"
                    .to_owned()
            }
        }
    }
}

/// The label that a value of `sticky` names.
pub(super) fn sticky_label(text: &str) -> &str {
    let key = text.strip_prefix(Attribute::LABELS);
    key.filter(|key| !input::trim(key).starts_with(Attribute::LABELS))
        .unwrap_or(text)
}

/// The errors of [`input`] have the form `cause; fix`, or only name the expected form.
fn explained(error: Error) -> Fault {
    match error.message().split_once("; ") {
        Some((cause, fix)) => (cause.to_owned(), fix.to_owned()),
        None => Fault::default(),
    }
}

/// Whether a selector would take quotes, or a filter after a missing comma, for part of a value.
fn is_misread(selector: &str) -> bool {
    let starts_filter = |word: &str| {
        ["zone=", "version=", "metadata."]
            .iter()
            .any(|s| word.starts_with(s))
    };
    let has_two = |term: &str| {
        term.trim()
            .split([' ', ';', '&'])
            .skip(1)
            .any(starts_filter)
    };
    selector.contains(|c: char| c.is_control() || c == '"' || c == '\'')
        || selector.split(',').any(has_two)
}

/// Whether one edit turns it into a common method. No registered HTTP method is that close to one.
fn is_misspelled_method(text: &str) -> bool {
    let text = shown(text).to_ascii_uppercase();
    let is_close = |method: &&str| strsim::osa_distance(&text, method) == 1;
    METHODS.iter().any(is_close)
}

fn count(text: &str, min: u64, max: u64) -> Result<Option<Value>, Fault> {
    let count: u64 = input::count(text).map_err(explained)?;
    Ok((min..=max).contains(&count).then(|| count.into()))
}

fn number(text: &str, min: f64, max: f64) -> Result<Option<Value>, Fault> {
    let number = rounded(input::fraction(text).map_err(explained)?);
    Ok((min..=max).contains(&number).then(|| number.into()))
}

/// To six decimals, which every JSON reader reads back exactly.
fn rounded(number: f64) -> f64 {
    ((number * 1e6).round() / 1e6).abs()
}

/// The calls and the period of `100/s`, `5 per minute`, `20/10s` or `100 rps`, if the rate is in range.
pub(super) fn rate(text: &str) -> Option<(f64, Duration)> {
    let text = text.to_lowercase();
    let (calls, period) = (text.split_once('/'))
        .or_else(|| text.split_once(" per "))
        .or_else(|| Some((text.strip_suffix("rps").or(text.strip_suffix("qps"))?, "s")))?;
    let calls = match input::count::<u32>(calls) {
        Ok(calls) => f64::from(calls),
        // `1.000` may be a thousand.
        Err(error) if error.message().contains("ambiguous") || calls.contains('%') => return None,
        Err(_) => rounded(input::fraction(calls).ok()?),
    };
    let period = period.trim();
    let one = if period.starts_with(char::is_alphabetic) {
        "1"
    } else {
        ""
    };
    let period = input::duration(&format!("{one}{period}"), None).ok()?;
    let per_second = calls / period.as_secs_f64();
    let is_in_range = period <= DAY && (1.0 / DAY.as_secs_f64()..=MAX_RATE).contains(&per_second);
    // Three decimals would read back as ambiguous.
    let reads_back = calls < 1.0 || calls.to_string().split('.').nth(1).map(str::len) != Some(3);
    (is_in_range && reads_back).then_some((calls, period))
}

/// In the largest unit that needs no fraction.
fn duration_text(duration: Duration) -> String {
    let nanos = duration.as_nanos();
    let units = [
        ("h", 3_600_000_000_000),
        ("m", 60_000_000_000),
        ("s", 1_000_000_000),
        ("ms", 1_000_000),
        ("us", 1_000),
    ];
    match units.iter().find(|(_, size)| nanos.is_multiple_of(*size)) {
        _ if nanos == 0 => "0s".to_owned(),
        Some((unit, size)) => format!("{}{unit}", nanos / size),
        None => format!("{nanos}ns"),
    }
}

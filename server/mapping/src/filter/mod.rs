//! Consul's filter expressions, evaluated on the JSON of a response's entries.

mod parse;
#[cfg(test)]
mod tests;

use regex_automata::meta::Regex;
use serde_json::Value;

/// The endings of the fields whose keys are users' text. Anywhere else, an unknown key is a mistake in the filter.
const MAPS: [&str; 3] = ["Meta", "TaggedAddresses", "Header"];
/// Fields that Consul's filters know and that an entry may omit. They count as empty.
const OPTIONAL: [&str; 15] = [
    "Kind",
    "ServiceKind",
    "Proxy",
    "ServiceProxy",
    "Connect",
    "ServiceConnect",
    "SocketPath",
    "ServiceSocketPath",
    "Locality",
    "ServiceLocality",
    "Namespace",
    "Partition",
    "PeerName",
    "Interval",
    "Timeout",
];

/// A parsed expression.
#[derive(Clone, Debug)]
pub struct Filter(Expression);

#[derive(Clone, Debug)]
enum Expression {
    Any(Vec<Expression>),
    All(Vec<Expression>),
    Not(Box<Expression>),
    Match(Match),
}

#[derive(Clone, Debug)]
struct Match {
    selector: Vec<String>,
    test: Test,
    /// Unlike `not`, this applies to each element of a list on the selector's path.
    is_negated: bool,
}

#[derive(Clone, Debug)]
enum Test {
    Equals(String),
    Contains(String),
    IsEmpty,
    Matches(Regex),
}

impl Filter {
    /// An empty text matches everything.
    ///
    /// # Errors
    /// The text is no expression, or exceeds a limit.
    pub fn parse(text: &str) -> Result<Self, String> {
        parse::expression(text).map(Self)
    }

    /// # Errors
    /// A selector names no field of the entry, or its operator or value does not suit the field's type.
    pub fn matches(&self, entry: &Value) -> Result<bool, String> {
        self.0.holds(entry)
    }
}

impl Expression {
    /// Evaluates all operands, so that a mistake shows whatever the others yield.
    fn holds(&self, entry: &Value) -> Result<bool, String> {
        match self {
            Self::Any(all) => all
                .iter()
                .try_fold(false, |found, one| Ok(one.holds(entry)? || found)),
            Self::All(all) => all
                .iter()
                .try_fold(true, |held, one| Ok(one.holds(entry)? && held)),
            Self::Not(inner) => Ok(!inner.holds(entry)?),
            Self::Match(one) => one
                .holds(entry, 0)
                .map_err(|why| format!("selector {:?} {why}", one.selector.join("."))),
        }
    }
}

impl Match {
    /// `value` is what the first `depth` parts of the selector lead to.
    fn holds(&self, value: &Value, depth: usize) -> Result<bool, &'static str> {
        let (passed, [key, ..]) = self.selector.split_at(depth) else {
            return Ok(self.test.holds(value)? != self.is_negated);
        };
        if let Value::Array(all) = value {
            return all
                .iter()
                .try_fold(false, |found, one| Ok(found || self.holds(one, depth)?));
        }
        let is_map = |field: &String| MAPS.iter().any(|ending| field.ends_with(ending));
        let is_optional = |field: &String| OPTIONAL.contains(&field.as_str());
        match value.get(key) {
            Some(inner) => self.holds(inner, depth + 1),
            // In Consul, a missing key both matches and does not match a pattern.
            None if passed.last().is_some_and(is_map) => Ok(match self.test {
                Test::Equals(_) | Test::Contains(_) => self.is_negated,
                Test::IsEmpty => !self.is_negated,
                Test::Matches(_) => true,
            }),
            None if value.is_null()
                || is_map(key)
                || self.selector[..=depth].iter().any(is_optional) =>
            {
                self.holds(&Value::Null, depth + 1)
            }
            None => Err("is not valid; use the fields of the unfiltered response"),
        }
    }
}

impl Test {
    /// `Null` stands for the empty value of any type.
    fn holds(&self, value: &Value) -> Result<bool, &'static str> {
        Ok(match (self, value) {
            (Self::Equals(given), Value::String(text)) => given == text,
            (Self::Equals(given), Value::Number(number)) => {
                number.as_i64() == Some(given.parse().or(Err("needs a whole number"))?)
            }
            (Self::Equals(given), Value::Bool(flag)) => {
                *flag == boolean(given).ok_or("needs true or false")?
            }
            (Self::Equals(given), Value::Null) => given.is_empty() || boolean(given) == Some(false),
            (Self::Contains(given), Value::String(text)) => text.contains(given),
            (Self::Contains(given), Value::Array(all)) if all.iter().all(Value::is_string) => {
                all.iter().any(|one| one == given)
            }
            (Self::Contains(given), Value::Object(map)) => map.contains_key(given),
            (Self::Contains(_), Value::Null) => false,
            (Self::IsEmpty, Value::String(text)) => text.is_empty(),
            (Self::IsEmpty, Value::Array(all)) => all.is_empty(),
            (Self::IsEmpty, Value::Object(map)) => map.is_empty(),
            (Self::IsEmpty, Value::Null) => true,
            (Self::Matches(pattern), Value::String(text)) => pattern.is_match(text),
            (Self::Matches(pattern), Value::Null) => pattern.is_match(""),
            _ => {
                return Err(
                    "does not take this operator; use == for a single value, and 'contains' or 'is empty' for a list or a map",
                );
            }
        })
    }
}

fn boolean(text: &str) -> Option<bool> {
    match &*text.to_ascii_lowercase() {
        "1" | "t" | "true" => Some(true),
        "0" | "f" | "false" => Some(false),
        _ => None,
    }
}

//! The subjects and resources of quotas, and their limits as people type and read them.

use std::fmt;

use quorate_auth::MAX_NAME_BYTES;
use quorate_proto::v1;
use quorate_types::{Error, ServiceKey, input};

use crate::readable;
use crate::service_error::invalid;

/// The user or namespace that a quota limits.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Subject {
    Namespace(String),
    User(String),
}

impl Subject {
    /// # Errors
    /// `InvalidArgument` unless it has exactly one name, and that is valid.
    pub fn of(subject: Option<&v1::QuotaSubject>) -> Result<Self, Error> {
        match subject.map_or(("", ""), |one| (&*one.user, &*one.namespace)) {
            (user, "") if !user.is_empty() => {
                check_user(user).map(|()| Self::User(user.to_owned()))
            }
            ("", namespace) if !namespace.is_empty() => {
                ServiceKey::new(namespace, "any").map(|_| Self::Namespace(namespace.to_owned()))
            }
            _ => Err(invalid(
                "a quota is of either a user or a namespace; name one of them",
            )),
        }
    }

    pub fn kind(&self) -> &'static str {
        match self {
            Self::Namespace(_) => "namespace",
            Self::User(_) => "user",
        }
    }

    pub fn name(&self) -> &str {
        let (Self::Namespace(name) | Self::User(name)) = self;
        name
    }

    pub fn to_wire(&self) -> Option<v1::QuotaSubject> {
        let (user, namespace) = match self.clone() {
            Self::Namespace(name) => (String::new(), name),
            Self::User(name) => (name, String::new()),
        };
        Some(v1::QuotaSubject { user, namespace })
    }
}

/// Formats the subject in the command line's syntax.
impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", self.kind(), self.name())
    }
}

pub fn check_user(name: &str) -> Result<(), Error> {
    if name.is_empty() || name.len() > MAX_NAME_BYTES || name.contains(char::is_control) {
        return Err(invalid(format!(
            "a user's name must have 1 to {MAX_NAME_BYTES} bytes, without control characters"
        )));
    }
    Ok(())
}

/// A resource that a quota can limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Resource {
    Instances,
    StoredBytes,
    Leases,
    Watches,
    Requests,
}

impl Resource {
    pub const ALL: [Self; 5] = [
        Self::Instances,
        Self::StoredBytes,
        Self::Leases,
        Self::Watches,
        Self::Requests,
    ];

    /// The resource's name in JSON, protobuf and metrics.
    pub fn name(self) -> &'static str {
        match self {
            Self::Instances => "instances",
            Self::StoredBytes => "stored_bytes",
            Self::Leases => "leases",
            Self::Watches => "watches",
            Self::Requests => "requests_per_second",
        }
    }

    /// The resource's name in messages.
    pub fn noun(self) -> String {
        self.name().replace('_', " ")
    }

    pub fn field(self, amounts: &mut v1::QuotaAmounts) -> &mut Option<u64> {
        match self {
            Self::Instances => &mut amounts.instances,
            Self::StoredBytes => &mut amounts.stored_bytes,
            Self::Leases => &mut amounts.leases,
            Self::Watches => &mut amounts.watches,
            Self::Requests => &mut amounts.requests_per_second,
        }
    }

    pub fn of(self, amounts: Option<v1::QuotaAmounts>) -> Option<u64> {
        *self.field(&mut amounts?)
    }

    /// The amounts that a function gives.
    pub fn amounts(mut of: impl FnMut(Self) -> Option<u64>) -> v1::QuotaAmounts {
        let mut amounts = v1::QuotaAmounts::default();
        for resource in Self::ALL {
            *resource.field(&mut amounts) = of(resource);
        }
        amounts
    }

    pub fn readable(self, amount: u64) -> String {
        match self {
            Self::StoredBytes => readable::size(amount),
            _ => amount.to_string(),
        }
    }

    /// `None` is no limit.
    fn parse(self, text: &str) -> Result<Option<u64>, Error> {
        let text = input::trim(text);
        if input::is_name(text, "none") || input::is_name(text, "unlimited") {
            return Ok(None);
        }
        match self {
            Self::StoredBytes => input::size(text).map(Some),
            Self::Requests => rate(text).map(Some),
            _ => input::count(text).map(Some),
        }
    }
}

/// A request that sets or removes limits, from their texts in the order of [`Resource::ALL`].
///
/// # Errors
/// `InvalidArgument`, which names the resource.
pub fn change_limits(texts: [Option<String>; 5]) -> Result<v1::SetQuotaRequest, Error> {
    let mut request = v1::SetQuotaRequest::default();
    for (resource, text) in Resource::ALL.into_iter().zip(texts) {
        let Some(text) = text else { continue };
        match input::named(&resource.noun(), &text, |text| resource.parse(text))? {
            None => request.remove_limits.push(resource.name().to_owned()),
            limit => *resource.field(request.limits.get_or_insert_default()) = limit,
        }
    }
    Ok(request)
}

/// Parses `500`, `500/s` or `6000/min` into a number per second.
fn rate(text: &str) -> Result<u64, Error> {
    let (count, unit) = text.split_once('/').unwrap_or((text, "s"));
    let period = input::duration(&format!("1{}", unit.trim()), None);
    let period = period
        .ok()
        .filter(|_| unit.trim().starts_with(char::is_alphabetic));
    match (
        input::count::<u64>(count)?,
        period.map(|period| period.as_secs()),
    ) {
        (count, Some(seconds @ 1..)) if count % seconds == 0 => Ok(count / seconds),
        _ => Err(invalid(
            "expected a rate that comes to a whole number of requests per second, such as 500, 500/s or 6000/min",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rate_is_a_whole_number_per_second() {
        for (text, expected) in [
            ("500", 500),
            ("1,000/s", 1000),
            ("6000 / min", 100),
            ("0/h", 0),
        ] {
            assert_eq!(rate(text), Ok(expected), "{text}");
        }
        for text in ["10/min", "5/", "5/0s", "5/ms", "-1", "1.5"] {
            assert!(rate(text).is_err(), "{text}");
        }
    }
}

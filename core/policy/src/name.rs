//! Service names as text, in documents, the caller header and certificates.
//!
//! The text is `namespace/name`, split at the first `/`. Both parts may contain a `/` themselves, so one in a
//! namespace is written `%2F`. No name contains a `%`.

use std::fmt;

use quorate_types::service::MAX_NAME;
use quorate_types::{DEFAULT_NAMESPACE, Error, ServiceKey, input};

/// The request header in which a caller states its name.
pub const CALLER_HEADER: &str = "quorate-caller";

/// The response header or gRPC trailer that marks a rejection as one of this caller or key, and not as overload. Its
/// value is `denied` for a caller list, and `limited` for a limit that [`is_per_caller`](crate::Limit::is_per_caller).
pub const REFUSED_HEADER: &str = "quorate-refused";

/// `namespace/name`, also for the default namespace.
#[must_use]
pub fn qualified_name(key: &ServiceKey) -> String {
    format!("{}/{}", escape(key.namespace()), key.name())
}

/// Parses `namespace/name`, or a name in `namespace`.
///
/// # Errors
/// [`ErrorCode::InvalidArgument`](quorate_types::ErrorCode) if either part is not a valid name.
pub fn parse_service(text: &str, namespace: &str) -> Result<ServiceKey, Error> {
    let (namespace, name) = parts(text, namespace)?;
    ServiceKey::new(&namespace, name)
}

fn parts<'a>(text: &'a str, namespace: &str) -> Result<(String, &'a str), Error> {
    let text = input::trim(text);
    match text.split_once('/') {
        None => Ok((namespace.to_owned(), text)),
        Some(("", _)) => Err(Error::invalid("namespace is empty")),
        Some((namespace, name)) => Ok((namespace.replace("%2F", "/").replace("%2f", "/"), name)),
    }
}

fn escape(namespace: &str) -> String {
    namespace.replace('/', "%2F")
}

/// The namespace, still escaped, and the name of a caller.
pub(crate) fn split(caller: &str) -> (&str, &str) {
    let parts = caller.split_once('/');
    parts.unwrap_or((DEFAULT_NAMESPACE, caller))
}

/// Whether a header's value has the length and characters of a name. Does not allocate.
pub(crate) fn is_caller(text: &str) -> bool {
    let is_valid = |part: &str, max: usize| {
        let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._-:/@+%".contains(&byte);
        (1..=max).contains(&part.len()) && part.bytes().all(is_allowed)
    };
    let (namespace, name) = split(text);
    is_valid(namespace, MAX_NAME * "%2F".len()) && is_valid(name, MAX_NAME)
}

/// The services that a document applies to.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Scope {
    /// One service.
    Service(ServiceKey),
    /// The defaults for all services of a namespace.
    Namespace(String),
}

impl Scope {
    /// Parses `namespace/name` or `namespace/*`. Without a `/`, the namespace is `namespace`.
    ///
    /// # Errors
    /// [`ErrorCode::InvalidArgument`](quorate_types::ErrorCode) if either part is not a valid name.
    pub fn parse(text: &str, namespace: &str) -> Result<Self, Error> {
        let (namespace, name) = parts(text, namespace)?;
        if name == "*" {
            let any = ServiceKey::new(&namespace, "_")?;
            return Ok(Self::Namespace(any.namespace().to_owned()));
        }
        ServiceKey::new(&namespace, name).map(Self::Service)
    }

    /// The namespace.
    #[must_use]
    pub fn namespace(&self) -> &str {
        match self {
            Self::Service(key) => key.namespace(),
            Self::Namespace(namespace) => namespace,
        }
    }
}

impl fmt::Display for Scope {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Service(key) => f.write_str(&qualified_name(key)),
            Self::Namespace(namespace) => write!(f, "{}/*", escape(namespace)),
        }
    }
}

/// The caller that a verified certificate identifies, given its URI subject alternative names.
///
/// It must have exactly one SPIFFE ID: `spiffe://quorate/ns/NAMESPACE/service/NAME`, as Quorate issues them, or
/// `spiffe://DOMAIN/ns/NAMESPACE/sa/NAME`, as Istio and SPIRE do. Otherwise the caller is unnamed.
pub fn caller_of_certificate<'a>(uris: impl IntoIterator<Item = &'a str>) -> Option<String> {
    let mut ids = (uris.into_iter()).filter_map(|uri| uri.strip_prefix("spiffe://"));
    let (Some(id), None) = (ids.next(), ids.next()) else {
        return None;
    };
    let key = match id.split('/').collect::<Vec<_>>()[..] {
        [_, _, "", ..] => return None,
        ["quorate", "ns", namespace, "service", name] => {
            ServiceKey::new(&decode_segment(namespace)?, &decode_segment(name)?)
        }
        [_, "ns", namespace, "sa", name] => ServiceKey::new(namespace, name),
        _ => return None,
    };
    key.ok().as_ref().map(qualified_name)
}

/// The SPIFFE ID in the certificates that Quorate issues for a service.
#[must_use]
pub fn spiffe_id(key: &ServiceKey) -> String {
    let (namespace, name) = (spiffe_segment(key.namespace()), spiffe_segment(key.name()));
    format!("spiffe://quorate/ns/{namespace}/service/{name}")
}

/// A name as one segment of a SPIFFE path, which allows only letters, digits, `.`, `-` and `_`, and no
/// percent-encoding. Any other byte becomes `..HH`, and so does a dot that could be taken for the start of that, so
/// different names stay different.
#[must_use]
pub fn spiffe_segment(name: &str) -> String {
    let bytes = name.as_bytes();
    let is_plain = |byte: &u8| byte.is_ascii_alphanumeric() || b"-_".contains(byte);
    let encode = |(at, byte): (usize, &u8)| {
        if is_plain(byte) || (*byte == b'.' && bytes.get(at + 1).is_some_and(is_plain)) {
            char::from(*byte).to_string()
        } else {
            format!("..{byte:02x}")
        }
    };
    bytes.iter().enumerate().map(encode).collect()
}

/// Quorate's authority writes a byte that SPIFFE does not allow as `..HH`.
fn decode_segment(segment: &str) -> Option<String> {
    let mut pieces = segment.split("..");
    let mut name = pieces.next()?.to_owned();
    for piece in pieces {
        let (hex, rest) = piece.split_at_checked(2)?;
        name.push(u8::from_str_radix(hex, 16).ok()?.into());
        name.push_str(rest);
    }
    Some(name)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_qualified_name_reads_back_wherever_its_slashes_are() {
        for (namespace, name) in [("default", "a"), ("a/b", "c"), ("a", "b/c"), ("a/", "b/")] {
            let key = ServiceKey::new(namespace, name).unwrap();
            let text = qualified_name(&key);
            assert!(is_caller(&text));
            assert_eq!(parse_service(&text, "other"), Ok(key));
        }
    }

    #[test]
    fn scopes() {
        let parse = |text| Scope::parse(text, "shop").map(|scope| scope.to_string());
        assert_eq!(parse(" orders ").unwrap(), "shop/orders");
        assert_eq!(parse("*").unwrap(), "shop/*");
        assert_eq!(parse("ops/*").unwrap(), "ops/*");
        for wrong in ["", "/a", "a/", "*/a", "*/*", "a/b*", "a b"] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }

    #[test]
    fn only_a_service_certificate_names_a_caller() {
        for (id, expected) in [
            ("quorate/ns/shop/service/web.v2", Some("shop/web.v2")),
            ("quorate/ns/a..2fb/service/c..2e.d", Some("a%2Fb/c..d")),
            ("cluster.local/ns/shop/sa/web", Some("shop/web")),
            ("other/ns/shop/service/web", None),
            ("quorate/ns//service/web", None),
            ("quorate/ns/shop/service/web/x", None),
            ("quorate/ns/shop/service/a..2", None),
            ("quorate/user/web", None),
            ("quorate/member/01", None),
        ] {
            let uri = format!("spiffe://{id}");
            let caller = caller_of_certificate(["https://example.com", &uri]);
            assert_eq!(caller.as_deref(), expected, "{id}");
            assert_eq!(caller_of_certificate([uri.as_str(); 2]), None);
        }
    }
}

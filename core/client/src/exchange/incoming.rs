//! Reads an incoming request by its service's policy: the caller, and the headers for the next hop.

use quorate_policy::{Call, Policy};

use super::header_text;
use crate::{Client, caller_of_certificate_der};

/// A longer header is not propagated. The same bound as for the baggage.
const MAX_PROPAGATED_BYTES: usize = 8192;

/// A request as a middleware has received it.
#[derive(Clone, Copy)]
pub struct Incoming<'a> {
    /// The name in `quorate-caller`, and the headers that [`Client::incoming_headers`] names, as [`header_text`].
    pub call: Call<'a>,
    /// The peer's verified certificate in DER. Empty if the server asked for one and has none.
    pub certificate: Option<&'a [u8]>,
    /// Whether the middleware's options let `quorate-caller` name a caller that has no certificate.
    pub trusts_header: bool,
}

/// An incoming request's caller and the headers to propagate.
#[derive(Clone, Default)]
pub struct Received {
    /// The caller's name, for the admission and for the `quorate-caller` that the application sees. Empty if the caller
    /// is unnamed.
    pub caller: String,
    /// Whether a verified certificate names the caller.
    pub is_verified: bool,
    /// The headers for the calls that the request causes, unless they have such a header themselves.
    pub propagated: Vec<(String, String)>,
}

impl Incoming<'_> {
    /// Reads the request for a service with this policy.
    #[must_use]
    pub fn read(&self, policy: Option<&Policy>) -> Received {
        // Audit mode changes nothing, and its counts should name the callers that still need a certificate.
        let needs_certificate = policy.is_some_and(|it| it.callers.verified && !it.callers.audit);
        let caller = match self.certificate {
            Some(der) => caller_of_certificate_der(der),
            None if self.trusts_header && !needs_certificate => {
                self.call.get_caller().map(str::to_owned)
            }
            None => None,
        };
        let header = |name: &String| {
            let value = header_text(self.call.header(name)?.as_bytes());
            (value.len() <= MAX_PROPAGATED_BYTES).then(|| (name.clone(), value))
        };
        let names = policy.into_iter().flat_map(|it| &it.headers.propagated);
        Received {
            is_verified: self.certificate.is_some() && caller.is_some(),
            caller: caller.unwrap_or_default(),
            propagated: names.filter_map(header).collect(),
        }
    }
}

impl Client {
    /// The headers that a service's policy limits by or propagates. On `None`, await
    /// [`policy_known`](Self::policy_known), unless the request is exempt.
    #[doc(hidden)]
    #[must_use]
    pub fn incoming_headers(&self, service: &str) -> Option<Vec<String>> {
        let names = self.with_provider(service, |provider| {
            // The admission reports a failure.
            let _ = provider.readiness()?;
            Some(provider.policy().map_or_else(Vec::new, |policy| {
                [&*policy.headers.limits, &*policy.headers.propagated].concat()
            }))
        });
        names.unwrap_or(Some(Vec::new()))
    }

    /// Reads a request by the policy in force, from memory.
    #[doc(hidden)]
    #[must_use]
    pub fn receive(&self, service: &str, incoming: &Incoming<'_>) -> Received {
        let policy = self.with_provider(service, |provider| provider.policy());
        incoming.read(policy.ok().flatten().as_deref())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(document: &str, certificate: Option<&[u8]>, headers: &[(&str, &str)]) -> Received {
        let incoming = Incoming {
            call: Call::new().caller("shop/web").headers(&headers),
            certificate,
            trusts_header: true,
        };
        incoming.read(Some(&Policy::from_json(document).unwrap()))
    }

    #[test]
    fn the_header_names_a_caller_only_without_mutual_tls_and_without_an_enforced_verification() {
        for (document, certificate, expected) in [
            ("{}", None, "shop/web"),
            ("{}", Some(&[][..]), ""),
            (r#"{"callers": {"verified": true}}"#, None, ""),
            (
                r#"{"callers": {"verified": true, "mode": "audit"}}"#,
                None,
                "shop/web",
            ),
        ] {
            let received = read(document, certificate, &[]);
            assert_eq!((&*received.caller, received.is_verified), (expected, false));
        }
    }

    #[test]
    fn only_named_headers_within_the_bound_are_propagated() {
        let long = "x".repeat(MAX_PROPAGATED_BYTES + 1);
        let headers = [("A", "1"), ("b", "é"), ("c", &long), ("other", "2")];
        let received = read(
            r#"{"propagate_headers": ["a", "b", "c", "d"]}"#,
            None,
            &headers,
        );
        let expected =
            [("a", "1"), ("b", "%C3%A9")].map(|(name, value)| (name.into(), value.into()));
        assert_eq!(received.propagated, expected);
    }
}

//! Reads an incoming request by its service's policy: the caller, and the headers for the next hop.

use quorate_policy::{Call, Policy};

use super::{OwnedCall, header_text};
use crate::{Admission, Client, Refusal, caller_of_certificate_der};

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

/// The result of [`Client::begin_serving`].
#[derive(Default)]
pub struct Begun {
    /// The caller, and the headers to propagate.
    pub received: Received,
    /// Whether the policy has yet to arrive. Unless the request is exempt, await
    /// [`policy_known`](Client::policy_known) and begin again.
    pub is_early: bool,
    /// The refusal, or the admission if the request's end has to release it.
    pub decision: Option<Result<Admission, Refusal>>,
}

fn header_names(policy: &Policy) -> Vec<String> {
    [&*policy.headers.limits, &*policy.headers.propagated].concat()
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
    /// Reads a request and, if it `admits`, applies the caller lists and limits, all from memory.
    ///
    /// `incoming` needs only the claimed caller. If the service has a policy, `describe` gets the names of the headers
    /// to read, and returns those with the method, the path and the labels.
    ///
    /// # Errors
    /// That of `describe`.
    #[doc(hidden)]
    pub fn begin_serving<E>(
        &self,
        service: &str,
        incoming: Incoming<'_>,
        admits: bool,
        describe: impl FnOnce(&[String]) -> Result<OwnedCall, E>,
    ) -> Result<Begun, E> {
        // In this order, because both arrive at once. The admission reports a failure.
        let known = self.with_provider(service, |provider| {
            (provider.readiness().is_none(), provider.policy())
        });
        let (is_early, policy) = known.unwrap_or_default();
        let described = policy
            .as_ref()
            .map(|policy| describe(&header_names(policy)));
        let described = described.transpose()?.unwrap_or_default();
        let call = (incoming
            .call
            .method(&described.method)
            .path(&described.path))
        .labels(&described.labels)
        .headers(&described.headers);
        let received = Incoming { call, ..incoming }.read(policy.as_deref());
        let call = call.caller(&received.caller).verified(received.is_verified);
        let decision = (admits && !is_early).then(|| self.try_admit(service, &call));
        Ok(Begun {
            is_early: is_early || matches!(decision, Some(None)),
            decision: (decision.flatten())
                .filter(|decision| decision.as_ref().map_or(true, Admission::holds_slot)),
            received,
        })
    }

    /// The headers that a service's policy limits by or propagates. On `None`, await
    /// [`policy_known`](Self::policy_known), unless the request is exempt.
    #[doc(hidden)]
    #[must_use]
    pub fn incoming_headers(&self, service: &str) -> Option<Vec<String>> {
        let names = self.with_provider(service, |provider| {
            // The admission reports a failure.
            let _ = provider.readiness()?;
            Some(
                provider
                    .policy()
                    .map_or_else(Vec::new, |policy| header_names(&policy)),
            )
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

//! Sends rejected secrets again. A secret names files, and Envoy does not report that missing ones have appeared.

use std::sync::Arc;

use prost::Message as _;

use super::Versioned;
use super::subscription::{Sent, Subscription};
use crate::proto::core::data_source::Specifier;
use crate::proto::envoy::extensions::transport_sockets::tls::v3::{Secret, secret};
use crate::{Kind, Resource};

impl Subscription {
    pub(super) fn retry_secrets(&mut self) {
        for name in self.acks.rejected.keys() {
            if let Some(Sent::Here(sent)) = self.sent.get_mut(name)
                && let Some(next) = respelled(sent)
                && self.acks.retries.insert(name.clone())
            {
                *sent = Arc::new(next);
            }
        }
    }
}

/// The same secret, with one leading slash more or less in a path.
///
/// Envoy acknowledges a secret that equals the previous one without reading its files, even if it rejected that one.
fn respelled(sent: &Versioned) -> Option<Versioned> {
    let mut decoded = Secret::decode(&sent.resource.body[..]).ok()?;
    let file = match decoded.r#type.as_mut()? {
        secret::Type::TlsCertificate(certificate) => certificate.certificate_chain.as_mut()?,
        secret::Type::ValidationContext(context) => context.trusted_ca.as_mut()?,
    };
    let Some(Specifier::Filename(path)) = &mut file.specifier else {
        return None;
    };
    if path.starts_with("//") {
        path.remove(0);
    } else if path.starts_with('/') {
        path.insert(0, '/');
    } else {
        return None;
    }
    Some(Versioned {
        resource: Resource::new(Kind::Secret, sent.name(), &decoded),
        version: sent.version,
        is_drained: false,
    })
}

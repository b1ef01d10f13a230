//! The TLS versions and cipher suites that the settings allow.

use std::sync::Arc;

use quorate_server_config::{CipherSuite, TlsSettings, TlsVersion};
use rustls::SupportedProtocolVersion;
use rustls::crypto::CryptoProvider;
use rustls::version::{TLS12, TLS13};

static ONLY_TLS12: &[&SupportedProtocolVersion] = &[&TLS12];
static ONLY_TLS13: &[&SupportedProtocolVersion] = &[&TLS13];

#[derive(Clone, Debug)]
pub(super) struct Protocol {
    pub(super) provider: Arc<CryptoProvider>,
    pub(super) versions: &'static [&'static SupportedProtocolVersion],
}

impl Protocol {
    /// # Errors
    /// One sentence, if the settings contradict each other or leave nothing.
    pub(super) fn of(settings: &TlsSettings) -> Result<Self, String> {
        let listed = &settings.cipher_suites;
        if settings.min_version > settings.max_version {
            return Err(
                "--tls-min-version is above --tls-max-version; remove one of them".to_owned(),
            );
        }
        if settings.min_version == TlsVersion::Tls13 && !listed.is_empty() {
            return Err(
                "--cipher-suites is for TLS 1.2, which --tls-min-version excludes; remove one of them".to_owned(),
            );
        }
        for suite in listed {
            if let CipherSuite::Obsolete(name) = suite {
                tracing::warn!(
                    "ignoring {name} in --cipher-suites: only ECDHE with AES-GCM or ChaCha20 is supported"
                );
            }
        }
        let mut provider = Arc::unwrap_or_clone(quorate_tls::provider());
        provider.cipher_suites.retain(|suite| {
            listed.is_empty()
                || suite.tls13().is_some()
                || listed.contains(&CipherSuite::Tls12(suite.suite()))
        });
        if settings.client.keeps_proofs {
            super::transcript::record(&mut provider);
        }
        let has_tls12 = settings.min_version == TlsVersion::Tls12
            && provider
                .cipher_suites
                .iter()
                .any(|suite| suite.tls13().is_none());
        let versions = match (has_tls12, settings.max_version) {
            (true, TlsVersion::Tls13) => rustls::ALL_VERSIONS,
            (true, TlsVersion::Tls12) => ONLY_TLS12,
            (false, TlsVersion::Tls13) => ONLY_TLS13,
            (false, TlsVersion::Tls12) => {
                return Err(
                    "--cipher-suites has no supported suite for TLS 1.2; add one such as \
                            TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256, or remove --tls-max-version"
                        .to_owned(),
                );
            }
        };
        Ok(Self {
            provider: Arc::new(provider),
            versions,
        })
    }
}

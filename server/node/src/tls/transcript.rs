//! Gets the messages of a TLS 1.3 handshake out of rustls, which shows a verifier only their hash.
//!
//! The cipher suites here have a hash that keeps its input. rustls computes the hash that a client has signed in the same
//! call in which it verifies the signature, so the verifier finds that input in a thread-local variable. If a later
//! rustls did otherwise, members would reject the proofs, since they check the hash.

use std::cell::RefCell;
use std::sync::LazyLock;

use rustls::crypto::hash::{Context, Hash, HashAlgorithm, Output};
use rustls::crypto::{CipherSuiteCommon, CryptoProvider};
use rustls::{SupportedCipherSuite, Tls13CipherSuite};

thread_local! {
    static LAST_HASHED: RefCell<Vec<u8>> = const { RefCell::new(Vec::new()) };
}

static SUITES: LazyLock<Vec<Tls13CipherSuite>> = LazyLock::new(|| {
    let provider = quorate_tls::provider();
    let suites = provider.cipher_suites.iter().filter_map(|one| one.tls13());
    let recording = suites.map(|suite| Tls13CipherSuite {
        common: CipherSuiteCommon {
            hash_provider: Box::leak(Box::new(RecordingHash(suite.common.hash_provider))),
            ..suite.common
        },
        ..*suite
    });
    recording.collect()
});

/// Makes [`take`] work in this provider's handshakes.
pub(super) fn record(provider: &mut CryptoProvider) {
    for suite in &mut provider.cipher_suites {
        if let Some(recording) = SUITES.iter().find(|one| one.common.suite == suite.suite()) {
            *suite = SupportedCipherSuite::Tls13(recording);
        }
    }
}

/// The messages that the signature covers which is being verified.
pub(super) fn take() -> Vec<u8> {
    LAST_HASHED.take()
}

struct RecordingHash(&'static dyn Hash);

impl Hash for RecordingHash {
    fn start(&self) -> Box<dyn Context> {
        Box::new(Recording(self.0.start(), Vec::new()))
    }

    fn hash(&self, data: &[u8]) -> Output {
        self.0.hash(data)
    }

    fn output_len(&self) -> usize {
        self.0.output_len()
    }

    fn algorithm(&self) -> HashAlgorithm {
        self.0.algorithm()
    }
}

struct Recording(Box<dyn Context>, Vec<u8>);

impl Context for Recording {
    fn fork_finish(&self) -> Output {
        LAST_HASHED.with_borrow_mut(|last| last.clone_from(&self.1));
        self.0.fork_finish()
    }

    fn fork(&self) -> Box<dyn Context> {
        Box::new(Self(self.0.fork(), self.1.clone()))
    }

    fn finish(self: Box<Self>) -> Output {
        self.0.finish()
    }

    fn update(&mut self, data: &[u8]) {
        self.0.update(data);
        self.1.extend_from_slice(data);
    }
}

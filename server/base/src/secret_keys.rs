//! The keys of `--secrets-key-file`, which encrypt the secrets of configuration documents. No copy of the cluster's
//! data has them.

use std::fmt;
use std::str::FromStr;

use base64::Engine as _;
use base64::prelude::BASE64_STANDARD;
use quorate_types::{Error, ErrorCode};
use ring::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use ring::hmac;
use ring::rand::{SystemRandom, generate};

/// The keys for secrets. The first one encrypts, and any of them can decrypt.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct SecretKeys(Vec<[u8; 32]>);

impl fmt::Debug for SecretKeys {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} keys", self.0.len())
    }
}

/// A key on each line, in hexadecimal or Base64.
impl FromStr for SecretKeys {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let key = |line: &str| {
            let byte = |at| u8::from_str_radix(line.get(at..at + 2)?, 16).ok();
            let bytes: Vec<u8> = match line.len() {
                64 => (0..64).step_by(2).map(byte).collect::<Option<_>>()?,
                _ => BASE64_STANDARD.decode(line).ok()?,
            };
            bytes.try_into().ok()
        };
        let lines = text.lines().map(str::trim).zip(1..);
        let keys = lines.filter(|(line, _)| !line.is_empty() && !line.starts_with('#'));
        let invalid = |number| {
            format!("line {number} is not a key of 32 bytes; make one with 'openssl rand -hex 32'")
        };
        let keys = keys.map(|(line, number)| key(line).ok_or_else(|| invalid(number)));
        Ok(Self(keys.collect::<Result<_, _>>()?))
    }
}

impl SecretKeys {
    /// Returns a nonce and the cipher text. `context` names the secret, so that it cannot be moved to another.
    ///
    /// # Errors
    /// `FailedPrecondition` without a key.
    pub fn seal(&self, context: &str, secret: &str) -> Result<Vec<u8>, Error> {
        let key = self.keys().next().ok_or_else(|| {
            let why = "this server has no key for secrets; start every member with the same --secrets-key-file";
            Error::new(ErrorCode::FailedPrecondition, why)
        })?;
        let failed = |_| Error::new(ErrorCode::Internal, "cannot encrypt a secret");
        let nonce: [u8; NONCE_LEN] = generate(&SystemRandom::new()).map_err(failed)?.expose();
        let mut sealed = secret.as_bytes().to_vec();
        key.seal_in_place_append_tag(
            Nonce::assume_unique_for_key(nonce),
            Aad::from(context),
            &mut sealed,
        )
        .map_err(failed)?;
        Ok([&nonce[..], &sealed].concat())
    }

    /// The secret, and whether the first key has encrypted it.
    pub fn open(&self, context: &str, sealed: &[u8]) -> Option<(String, bool)> {
        let (nonce, cipher_text) = sealed.split_first_chunk()?;
        self.keys().enumerate().find_map(|(index, key)| {
            let (nonce, mut bytes) = (Nonce::assume_unique_for_key(*nonce), cipher_text.to_vec());
            let secret = key
                .open_in_place(nonce, Aad::from(context), &mut bytes)
                .ok()?;
            Some((str::from_utf8(secret).ok()?.to_owned(), index == 0))
        })
    }

    /// Identifies each key without revealing it.
    pub fn ids(&self) -> Vec<u64> {
        let id = |key: &[u8; 32]| {
            let hash = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), b"key id");
            hash.as_ref().first_chunk().copied().map(u64::from_be_bytes)
        };
        self.0.iter().filter_map(id).collect()
    }

    fn keys(&self) -> impl Iterator<Item = LessSafeKey> {
        let keys = self
            .0
            .iter()
            .filter_map(|key| UnboundKey::new(&AES_256_GCM, key).ok());
        keys.map(LessSafeKey::new)
    }
}

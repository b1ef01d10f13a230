//! Files in the format of [age](https://age-encryption.org/v1), which the program `age` decrypts too.
//!
//! A new leader has no private key, but must know whether the archive's last file is of its own log. So the header of an
//! archive file has one more stanza, `quorate-fingerprint HEX`, which other programs ignore.

use std::cell::Cell;
use std::collections::HashSet;
use std::fs::File;
use std::io::{self, BufRead, ErrorKind, Read, Write};
use std::path::Path;
use std::sync::Arc;

use age::{DecryptError, Decryptor, EncryptError, Encryptor, Identity, IdentityFile, Recipient};
use age_core::format::{FileKey, Stanza};
use prost::Message as _;
use quorate_proto::log::LogEntry;
use quorate_types::input;
use ring::digest::{SHA256, digest};

use crate::FaultKind::{Damaged, Encrypted};
use crate::format;

pub(crate) const MAGIC: &[u8] = b"age-encryption.org/";
const FINGERPRINT_TAG: &str = "quorate-fingerprint";
const MAX_RECIPIENTS: usize = 20;

/// One or more public keys.
#[derive(Clone)]
pub struct Recipients {
    keys: Arc<[Box<dyn Recipient + Send + Sync>]>,
    id: u64,
}

/// Any number of private keys.
#[derive(Clone, Default)]
pub struct Identities(Vec<Arc<dyn Identity + Send + Sync>>);

/// A pipe counts as unencrypted, because it can be read only once.
pub fn is_encrypted(path: &Path) -> bool {
    let mut start = [0; MAGIC.len()];
    path.is_file()
        && File::open(path)
            .and_then(|mut file| file.read_exact(&mut start))
            .is_ok()
        && start == MAGIC
}

impl Recipients {
    /// `None` for no text. Blank text is an error: it may come from a file that is missing.
    ///
    /// # Errors
    /// What is wrong, without the text, which may be a private key.
    pub fn parse(texts: &[String]) -> Result<Option<Self>, String> {
        if texts.is_empty() {
            return Ok(None);
        }
        let lines = texts
            .iter()
            .flat_map(|text| text.lines())
            .filter(|line| !line.trim_start().starts_with('#'));
        let words = lines.flat_map(input::list).flat_map(str::split_whitespace);
        let mut words = Vec::from_iter(words.map(str::to_lowercase));
        words.sort();
        words.dedup();
        if !(1..=MAX_RECIPIENTS).contains(&words.len()) {
            return Err(format!(
                "give 1 to {MAX_RECIPIENTS} public keys from age-keygen"
            ));
        }
        let recipients = Self {
            keys: words
                .iter()
                .map(|word| recipient(word))
                .collect::<Result<_, _>>()?,
            id: hash(words.concat().as_bytes()),
        };
        match recipients.encrypt(None, &mut io::empty(), &mut io::sink()) {
            Ok(()) => Ok(Some(recipients)),
            Err(_) => Err("these keys cannot be combined; give only post-quantum keys (age1pq1...) or only others".to_owned()),
        }
    }

    /// A hash of the keys that does not depend on their order.
    pub fn id(&self) -> u64 {
        self.id
    }

    /// Identifies a log that ends with this entry, together with these keys. It is public, so it covers the entry's place and
    /// time, and none of its commands.
    pub fn fingerprint(&self, entry: &LogEntry) -> u64 {
        let time = format::time_of(entry).unwrap_or(0).to_le_bytes();
        hash(
            &[
                &self.id.to_le_bytes()[..],
                &time,
                &entry.id.unwrap_or_default().encode_to_vec(),
            ]
            .concat(),
        )
    }

    pub fn encrypt(
        &self,
        fingerprint: Option<u64>,
        from: &mut dyn Read,
        to: &mut dyn Write,
    ) -> io::Result<()> {
        let first = Marked(&*self.keys[0], fingerprint);
        let others = self.keys[1..].iter().map(|key| &**key as &dyn Recipient);
        let encryptor = Encryptor::with_recipients(others.chain([&first as &dyn Recipient]));
        let mut writer = encryptor.map_err(io::Error::other)?.wrap_output(to)?;
        io::copy(from, &mut writer)?;
        writer.finish().map(drop)
    }
}

#[allow(deprecated, reason = "X25519 is what age-keygen makes by default")]
fn recipient(text: &str) -> Result<Box<dyn Recipient + Send + Sync>, &'static str> {
    match (
        text.parse::<age::x25519::Recipient>(),
        text.parse::<age::pq::Recipient>(),
    ) {
        (Ok(key), _) => Ok(Box::new(key)),
        (_, Ok(key)) => Ok(Box::new(key)),
        _ if text.starts_with("age-secret-key-") => {
            Err("this is a private key; give its public key, which 'age-keygen -y FILE' prints")
        }
        _ => Err("expected a public key that starts with age1, as 'age-keygen -y FILE' prints it"),
    }
}

fn hash(bytes: &[u8]) -> u64 {
    u64::from_le_bytes(
        digest(&SHA256, bytes)
            .as_ref()
            .first_chunk()
            .copied()
            .unwrap_or_default(),
    )
}

impl Identities {
    /// Adds the keys in a file of age-keygen. The error does not quote it.
    pub fn add(&mut self, text: &str) -> Result<(), &'static str> {
        let text = Vec::from_iter(text.lines().map(input::trim)).join("\n");
        let keys = IdentityFile::from_buffer(text.as_bytes())
            .ok()
            .and_then(|file| file.into_identities().ok());
        let keys = keys.filter(|keys| !keys.is_empty());
        self.0.extend(
            keys.ok_or("expected the file of age-keygen, with a line AGE-SECRET-KEY-...")?
                .into_iter()
                .map(Arc::from),
        );
        Ok(())
    }

    pub fn decrypt(&self, from: &mut dyn BufRead, to: &mut dyn Write) -> anyhow::Result<()> {
        let damaged = || Damaged.because("it is damaged (decryption failed)").into();
        let keys = self.0.iter().map(|key| &**key as &dyn Identity);
        let copied = match Decryptor::new_buffered(from).and_then(|file| file.decrypt(keys)) {
            Ok(mut reader) => io::copy(&mut reader, to),
            Err(DecryptError::Io(error)) => Err(error),
            Err(DecryptError::NoMatchingKeys) if self.0.is_empty() => {
                return Err(Encrypted.because("it is encrypted").into());
            }
            Err(DecryptError::NoMatchingKeys) => {
                return Err(Encrypted.because("it is encrypted to another key").into());
            }
            Err(_) => return Err(damaged()),
        };
        copied.map(drop).map_err(|error| match error.kind() {
            ErrorKind::InvalidData | ErrorKind::UnexpectedEof => damaged(),
            _ => error.into(),
        })
    }
}

/// A recipient that adds the fingerprint's stanza to its own.
struct Marked<'a>(&'a dyn Recipient, Option<u64>);

impl Recipient for Marked<'_> {
    fn wrap_file_key(&self, key: &FileKey) -> Result<(Vec<Stanza>, HashSet<String>), EncryptError> {
        let (mut stanzas, labels) = self.0.wrap_file_key(key)?;
        stanzas.extend(self.1.map(|fingerprint| Stanza {
            tag: FINGERPRINT_TAG.to_owned(),
            args: vec![format!("{fingerprint:016x}")],
            body: Vec::new(),
        }));
        Ok((stanzas, labels))
    }
}

/// The fingerprint in an encrypted file's header.
pub(crate) fn fingerprint_in(file: &[u8]) -> Option<u64> {
    /// The library shows stanzas only to an identity.
    struct Reader(Cell<Option<u64>>);
    impl Identity for Reader {
        fn unwrap_stanza(&self, stanza: &Stanza) -> Option<Result<FileKey, DecryptError>> {
            if stanza.tag == FINGERPRINT_TAG {
                self.0
                    .set(u64::from_str_radix(stanza.args.first()?, 16).ok());
            }
            None
        }
    }
    let reader = Reader(Cell::new(None));
    drop(
        Decryptor::new_buffered(file)
            .ok()?
            .decrypt([&reader as &dyn Identity].into_iter()),
    );
    reader.0.get()
}

//! Writes chains field by field, also those that rcgen would not.

use rcgen::{KeyPair, PublicKeyData as _, SigningKey as _};
use rustls::pki_types::{CertificateDer, UnixTime, alg_id};

use crate::{Certificate, Roots, Usage, certificate_defect};

pub(super) fn der(tag: u8, parts: &[&[u8]]) -> Vec<u8> {
    let contents = parts.concat();
    let header = match contents.len().to_be_bytes() {
        [.., 0, low @ 0..0x80] => vec![tag, low],
        [.., 0, low] => vec![tag, 0x81, low],
        [.., high, low] => vec![tag, 0x82, high, low],
    };
    [header, contents].concat()
}

pub(super) fn seq(parts: &[&[u8]]) -> Vec<u8> {
    der(0x30, parts)
}

/// An organization and any common name, as PrintableStrings.
pub(super) fn name(texts: &[&str]) -> Vec<u8> {
    let set = |(text, kind): (&&str, u8)| {
        der(
            0x31,
            &[&seq(&[
                &[6, 3, 0x55, 4, kind],
                &der(0x13, &[text.as_bytes()]),
            ])],
        )
    };
    seq(&[&texts.iter().zip([10, 3]).flat_map(set).collect::<Vec<_>>()])
}

pub(super) const TRUE: &[u8] = &[1, 1, 0xff];
pub(super) const PAST: &str = "20010101000000Z";

#[derive(Clone)]
pub(super) struct Fields {
    pub(super) is_version_1: bool,
    pub(super) serial: &'static [u8],
    pub(super) subject: Vec<u8>,
    pub(super) not_after: &'static str,
    /// The extensions, by the last number of their OID `2.5.29.*`.
    pub(super) extensions: std::collections::BTreeMap<u8, Vec<u8>>,
    pub(super) key: u8,
    pub(super) is_forged: bool,
}

impl Fields {
    pub(super) fn set(&mut self, number: u8, is_critical: bool, value: &[u8]) {
        let flag = if is_critical { TRUE } else { &[] };
        self.extensions.insert(
            number,
            seq(&[&[6, 3, 0x55, 29, number], flag, &der(4, &[value])]),
        );
    }

    /// `list` is 0 for a permitted name, and 1 for an excluded one.
    pub(super) fn constrain(&mut self, list: u8, tag: u8, base: &[u8]) {
        self.set(
            30,
            false,
            &seq(&[&der(0xa0 + list, &[&seq(&[&der(tag, &[base])])])]),
        );
    }

    pub(super) fn key(&self) -> KeyPair {
        let header = b"\x30\x2e\x02\x01\x00\x30\x05\x06\x03\x2b\x65\x70\x04\x22\x04\x20";
        KeyPair::try_from([&header[..], &[self.key; 32]].concat()).unwrap()
    }

    pub(super) fn signed_by(&self, issuer: &Self) -> CertificateDer<'static> {
        let extensions: Vec<_> = self.extensions.values().map(Vec::as_slice).collect();
        let [version, extensions] = match self.is_version_1 {
            true => Default::default(),
            false => [der(0xa0, &[&[2, 1, 2]]), der(0xa3, &[&seq(&extensions)])],
        };
        let algorithm = seq(&[&alg_id::ED25519]);
        let dates = ["20000101000000Z", self.not_after].map(|date| der(0x18, &[date.as_bytes()]));
        let signed = seq(&[
            &version,
            &der(2, &[self.serial]),
            &algorithm,
            &issuer.subject,
            &seq(&[&dates.concat()]),
            &self.subject,
            &self.key().subject_public_key_info(),
            &extensions,
        ]);
        let mut signature = issuer.key().sign(&signed).unwrap();
        signature[0] ^= u8::from(self.is_forged);
        seq(&[&signed, &algorithm, &der(3, &[&[0], &signature])]).into()
    }
}

#[derive(Clone)]
pub(super) struct Case {
    /// The leaf is first, and the root last.
    pub(super) path: Vec<Fields>,
    pub(super) host: Option<&'static str>,
    pub(super) is_pinned: bool,
}

pub(super) type Edit = fn(&mut Case);

impl Case {
    /// An ordinary chain.
    pub(super) fn new(intermediates: u8) -> Self {
        let fields = |key: u8| {
            let mut one = Fields {
                is_version_1: false,
                serial: &[1],
                subject: name(&["Corp", &key.to_string()]),
                not_after: "29990101000000Z",
                extensions: Default::default(),
                key,
                is_forged: false,
            };
            match key {
                0 => one.set(17, false, &seq(&[b"\x82\x06a.test\x86\x0ax://a.test"])),
                _ => one.set(19, true, &seq(&[TRUE])),
            }
            one
        };
        Self {
            path: (0..intermediates + 2).map(fields).collect(),
            host: Some("a.test"),
            is_pinned: false,
        }
    }

    pub(super) fn with(&self, edit: impl FnOnce(&mut Self)) -> Self {
        let mut changed = self.clone();
        edit(&mut changed);
        changed
    }

    pub(super) fn root(&mut self) -> &mut Fields {
        self.path.last_mut().unwrap()
    }

    pub(super) fn chain(&self) -> Vec<CertificateDer<'static>> {
        self.path
            .windows(2)
            .map(|pair| pair[0].signed_by(&pair[1]))
            .collect()
    }

    pub(super) fn trusted(&self) -> CertificateDer<'static> {
        let root = self.path.last().unwrap();
        match self.is_pinned {
            true => self.chain().remove(0),
            false => root.signed_by(root),
        }
    }

    pub(super) fn verdict(&self) -> Result<Option<&'static str>, String> {
        self.verdict_of(&Roots::new([self.trusted()]))
    }

    /// Any legacy form, or the defect.
    pub(super) fn verdict_of(&self, roots: &Roots) -> Result<Option<&'static str>, String> {
        let (chain, host) = (self.chain(), self.host.map(|host| host.try_into().unwrap()));
        let leaf = Certificate::parse(&chain[0]).unwrap();
        let verified = roots.verify(
            &leaf,
            &chain[1..],
            Usage::Server,
            host.as_ref(),
            UnixTime::now(),
        );
        Ok(verified.map_err(|error| certificate_defect(&error))?.form())
    }

    #[track_caller]
    pub(super) fn assert_rejected(&self, why: &str) {
        let verdict = self.verdict();
        assert!(
            verdict.as_ref().is_err_and(|found| found.contains(why)),
            "{verdict:?} lacks {why:?}"
        );
    }
}

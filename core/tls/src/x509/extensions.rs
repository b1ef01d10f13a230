//! The extensions that decide whether a chain is valid (RFC 5280, section 4.2).

use std::collections::BTreeSet;

use super::names::{Constraints, Name};
use super::reader::{CONSTRUCTED, INTEGER, OCTET_STRING, OID, PRIMITIVE, Reader, SEQUENCE, is_oid};

const AUTHORITY_INFO_ACCESS: &[u8] = &[0x2b, 6, 1, 5, 5, 7, 1, 1];
/// The tag of a URI among general names.
const URI: u8 = PRIMITIVE + 6;

/// The default is a certificate without extensions.
#[derive(Default)]
pub(super) struct Extensions<'a> {
    /// Whether an extension is malformed or repeated. webpki may not mind, so the others are still
    /// read.
    pub(super) is_malformed: bool,
    /// Whether the extended key usages are an empty list, or the basic constraints have further
    /// fields.
    pub(super) is_loose: bool,
    pub(super) has_unknown_critical: bool,
    pub(super) has_basic_constraints: bool,
    pub(super) is_ca: bool,
    pub(super) max_intermediates: Option<usize>,
    /// Whether the certificate has key usages, and keyCertSign is not among them.
    pub(super) forbids_signing: bool,
    /// The extended key usages; none allows all.
    pub(super) purposes: Vec<&'a [u8]>,
    pub(super) names: Vec<Name<'a>>,
    /// The alternative names of all kinds, in DER.
    pub(super) names_der: &'a [u8],
    pub(super) constraints: Option<Constraints<'a>>,
    pub(super) key_id: Option<&'a [u8]>,
    pub(super) issuer_key_id: Option<&'a [u8]>,
    pub(super) policies: Vec<&'a [u8]>,
    /// From a policy of the issuer to one of the subject.
    pub(super) policy_mappings: Vec<(&'a [u8], &'a [u8])>,
    /// How many certificates may follow before each of these takes effect.
    pub(super) require_explicit_policy: Option<usize>,
    pub(super) inhibit_policy_mapping: Option<usize>,
    pub(super) inhibit_any_policy: Option<usize>,
}

impl<'a> Extensions<'a> {
    pub(super) fn parse(list: &'a [u8]) -> Self {
        let (mut all, mut seen) = (Self::default(), BTreeSet::new());
        let list = Reader(list)
            .enter(SEQUENCE)
            .and_then(|list| list.all(|list| list.enter(SEQUENCE)));
        all.is_malformed = list.is_none();
        for mut extension in list.into_iter().flatten() {
            let mut read = || {
                let (id, is_critical) = (extension.oid()?, extension.flag()?);
                seen.insert(id).then_some(())?;
                let is_known = all.add(id, is_critical, extension.enter(OCTET_STRING)?)?;
                all.has_unknown_critical |= is_critical && !is_known;
                Some(())
            };
            all.is_malformed |= read().is_none();
        }
        all
    }

    /// The tags and contents of the alternative names of all kinds.
    pub(super) fn general_names(&self) -> impl Iterator<Item = (u8, &'a [u8])> + use<'a> {
        let mut list = Reader(self.names_der).enter(SEQUENCE);
        std::iter::from_fn(move || list.as_mut()?.any())
    }

    /// Returns whether the extension is understood in full. RFC 5280 forbids some to be critical.
    fn add(&mut self, id: &[u8], is_critical: bool, mut value: Reader<'a>) -> Option<bool> {
        if id == AUTHORITY_INFO_ACCESS {
            value.enter(SEQUENCE)?.all(|list| {
                let mut access = list.enter(SEQUENCE)?;
                access.oid().and_then(|_| access.optional(URI))
            })?;
            return (!is_critical).then_some(true);
        }
        // 2.5.29.*
        let [0x55, 29, number] = *id else {
            return Some(false);
        };
        match number {
            14 | 35 if is_critical => return None,
            // subjectKeyIdentifier
            14 => self.key_id = Some(value.read(OCTET_STRING)?),
            // keyUsage, which has nine bits
            15 => {
                let (bits, _) = value.bits()?;
                let [first, second] = [0, 1].map(|at| bits.get(at).copied().unwrap_or(0));
                self.forbids_signing = (first != 0 || second >= 0x80) && first & 0x04 == 0;
            }
            // subjectAltName
            17 => {
                self.names_der = value.0;
                self.names = self
                    .general_names()
                    .filter_map(Name::new)
                    .flatten()
                    .collect();
                value.enter(SEQUENCE)?.all(|list| Name::new(list.any()?))?;
                let are_valid = self.names.iter().all(|name| name.is_well_formed());
                return are_valid.then_some(!self.names.is_empty());
            }
            // basicConstraints
            19 => {
                self.has_basic_constraints = true;
                let mut fields = value.enter(SEQUENCE)?;
                self.is_ca = fields.flag()?;
                if fields.is_at(INTEGER) {
                    self.max_intermediates = Some(fields.count(INTEGER)??);
                }
                self.is_loose |= !fields.0.is_empty();
            }
            // nameConstraints
            30 => {
                let (constraints, is_complete) = Constraints::parse(value)?;
                self.constraints = Some(constraints);
                return Some(is_complete);
            }
            // cRLDistributionPoints: revocation lists come from files.
            31 => drop(value.enter(SEQUENCE)?.all(distribution_point)?),
            // certificatePolicies
            32 => {
                let list = value.enter(SEQUENCE)?;
                self.policies =
                    list.all(|list| list.enter(SEQUENCE)?.read(OID).filter(|id| is_oid(id)))?;
                let distinct: BTreeSet<_> = self.policies.iter().collect();
                return (distinct.len() == self.policies.len()).then_some(true);
            }
            // policyMappings
            33 => {
                self.policy_mappings = value.enter(SEQUENCE)?.all(|list| {
                    let mut pair = list.enter(SEQUENCE)?;
                    Some((pair.read(OID)?, pair.read(OID)?))
                })?;
            }
            // authorityKeyIdentifier
            35 => self.issuer_key_id = value.enter(SEQUENCE)?.optional(PRIMITIVE)?,
            // policyConstraints
            36 => {
                let mut fields = value.enter(SEQUENCE)?;
                self.require_explicit_policy = fields.count(PRIMITIVE)?;
                self.inhibit_policy_mapping = fields.count(PRIMITIVE + 1)?;
            }
            // extKeyUsage
            37 => {
                self.purposes = value.enter(SEQUENCE)?.all(Reader::oid)?;
                self.is_loose |= self.purposes.is_empty();
            }
            // inhibitAnyPolicy
            54 if value.is_at(INTEGER) => self.inhibit_any_policy = value.count(INTEGER)?,
            54 => return None,
            _ => return Some(false),
        }
        Some(true)
    }
}

/// Skips one, and checks its form up to its last URI.
fn distribution_point(list: &mut Reader<'_>) -> Option<()> {
    if let Some(name) = list.enter(SEQUENCE)?.optional(CONSTRUCTED)? {
        let mut names = Reader(name).enter(CONSTRUCTED)?;
        while names.optional(URI)?.is_some() {}
    }
    Some(())
}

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
    pub(super) has_unknown_critical: bool,
    pub(super) is_ca: bool,
    pub(super) max_intermediates: Option<usize>,
    /// It has key usages, and keyCertSign is not among them.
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
    /// `None` if one is malformed or repeated.
    pub(super) fn parse(list: &'a [u8]) -> Option<Self> {
        let (mut all, mut seen) = (Self::default(), BTreeSet::new());
        Reader(list).enter(SEQUENCE)?.all(|list| {
            let mut extension = list.enter(SEQUENCE)?;
            let (id, is_critical) = (extension.oid()?, extension.flag()?);
            let is_known = all.add(id, is_critical, extension.enter(OCTET_STRING)?)?;
            all.has_unknown_critical |= is_critical && !is_known;
            seen.insert(id).then_some(())
        })?;
        Some(all)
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
                let names = value.enter(SEQUENCE)?.all(Name::read)?;
                self.names = names.into_iter().flatten().collect();
                let are_valid = self.names.iter().all(|name| name.is_well_formed());
                return are_valid.then_some(!self.names.is_empty());
            }
            // basicConstraints
            19 => {
                let mut fields = value.enter(SEQUENCE)?;
                self.is_ca = fields.flag()?;
                if fields.is_at(INTEGER) {
                    self.max_intermediates = Some(fields.count(INTEGER)??);
                }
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
            37 => self.purposes = value.enter(SEQUENCE)?.all(Reader::oid)?,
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

//! The extensions that decide whether a chain is valid (RFC 5280, section 4.2).

use std::collections::BTreeSet;

use super::names::{Constraints, Name};
use super::reader::{BIT_STRING, INTEGER, OCTET_STRING, OID, PRIMITIVE, Reader, SEQUENCE};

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
            let (id, is_critical) = (extension.read(OID)?, extension.flag()?);
            let is_known = all.add(id, extension.enter(OCTET_STRING)?)?;
            all.has_unknown_critical |= is_critical && !is_known;
            seen.insert(id).then_some(())
        })?;
        Some(all)
    }

    /// Returns whether the extension may be critical: it is understood in full, and RFC 5280 allows that.
    fn add(&mut self, id: &[u8], mut value: Reader<'a>) -> Option<bool> {
        // 2.5.29.*
        let [0x55, 29, number] = *id else {
            return Some(false);
        };
        match number {
            // subjectKeyIdentifier
            14 => {
                self.key_id = Some(value.read(OCTET_STRING)?);
                return Some(false);
            }
            // keyUsage
            15 => {
                let (_unused, bits) = value.read(BIT_STRING)?.split_first()?;
                self.forbids_signing = bits.iter().any(|byte| *byte != 0) && bits[0] & 0x04 == 0;
            }
            // subjectAltName
            17 => {
                let names = value.enter(SEQUENCE)?.all(Name::read)?;
                self.names = names.into_iter().flatten().collect();
                let are_valid = self.names.iter().all(|name| name.is_well_formed());
                return are_valid.then_some(!self.names.is_empty());
            }
            // basicConstraints
            19 => {
                let mut fields = value.enter(SEQUENCE)?;
                self.is_ca = fields.flag()?;
                self.max_intermediates = fields.count(INTEGER)?;
            }
            // nameConstraints
            30 => {
                let (constraints, is_complete) = Constraints::parse(value)?;
                self.constraints = Some(constraints);
                return Some(is_complete);
            }
            // cRLDistributionPoints: revocation lists come from files.
            31 => {}
            // certificatePolicies
            32 => {
                let list = value.enter(SEQUENCE)?;
                self.policies = list.all(|list| list.enter(SEQUENCE)?.read(OID))?;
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
            35 => {
                self.issuer_key_id = value.enter(SEQUENCE)?.optional(PRIMITIVE)?;
                return Some(false);
            }
            // policyConstraints
            36 => {
                let mut fields = value.enter(SEQUENCE)?;
                self.require_explicit_policy = fields.count(PRIMITIVE)?;
                self.inhibit_policy_mapping = fields.count(PRIMITIVE + 1)?;
            }
            // extKeyUsage
            37 => self.purposes = value.enter(SEQUENCE)?.all(|list| list.read(OID))?,
            // inhibitAnyPolicy
            54 => self.inhibit_any_policy = Some(value.count(INTEGER)??),
            _ => return Some(false),
        }
        Some(true)
    }
}

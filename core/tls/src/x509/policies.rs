//! Whether a path has the certificate policies that its CAs require (RFC 5280, section 6.1).
//!
//! Any policy will do, so it only matters whether the RFC's tree of policies ends up empty. That depends on its
//! deepest level alone, which is kept as a set and cannot grow exponentially.

use std::collections::BTreeSet;

use super::Certificate;

const ANY: &[u8] = &[0x55, 29, 32, 0];

/// `path` has the leaf first, and the trust anchor last.
pub(super) fn are_satisfied(path: &[&Certificate<'_>]) -> bool {
    let [leaf, intermediates @ .., _anchor] = path else {
        return true;
    };
    let (mut until_explicit, mut until_no_mapping, mut until_no_any) =
        (path.len(), path.len(), path.len());
    let (mut expected, mut all_have_policies) = (BTreeSet::from([ANY]), true);
    for ca in intermediates.iter().rev() {
        let (own, is_self_issued) = (&ca.extensions, ca.subject == ca.issuer);
        let valid = narrow(&expected, &own.policies, until_no_any > 0 || is_self_issued);
        all_have_policies &= !own.policies.is_empty();
        expected.clone_from(&valid);
        for (from, _) in &own.policy_mappings {
            expected.remove(from);
        }
        for &(from, to) in own.policy_mappings.iter().filter(|_| until_no_mapping > 0) {
            if all_have_policies && (from == ANY || to == ANY) {
                return false;
            }
            if valid.contains(from) || valid.contains(ANY) {
                expected.insert(to);
            }
        }
        for (left, limit) in [
            (&mut until_explicit, own.require_explicit_policy),
            (&mut until_no_mapping, own.inhibit_policy_mapping),
            (&mut until_no_any, own.inhibit_any_policy),
        ] {
            let counted = left.saturating_sub(usize::from(!is_self_issued));
            *left = counted.min(limit.unwrap_or(usize::MAX));
        }
    }
    let own = &leaf.extensions;
    let is_required = until_explicit <= 1 || own.require_explicit_policy == Some(0);
    !is_required || !narrow(&expected, &own.policies, until_no_any > 0).is_empty()
}

/// The policies that are valid for a certificate with `own`, below CAs that lead to `expected`.
fn narrow<'a>(
    expected: &BTreeSet<&'a [u8]>,
    own: &[&'a [u8]],
    allows_any: bool,
) -> BTreeSet<&'a [u8]> {
    let mut valid = BTreeSet::new();
    for &policy in own {
        if policy != ANY && (expected.contains(policy) || expected.contains(ANY)) {
            valid.insert(policy);
        } else if policy == ANY && allows_any {
            valid.extend(expected.iter().copied());
        }
    }
    valid
}

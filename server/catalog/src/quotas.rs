//! Quotas in the catalog: `quota/user NAME` or `quota/namespace NAME` holds a `Quota`.

mod coverage;

use prost::Message;
use quorate_proto::log::Amendment;
use quorate_proto::v1;
use quorate_server_base::quota_terms::{Resource, Subject, check_user};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};

pub use self::coverage::{Coverage, KeyRanges, added_instance, persistent_instances, warnings};
use crate::catalog::{self, document};
use crate::invalid;

const QUOTAS: &str = "quota/";
const MAX_QUOTAS: usize = 2_000;
const MAX_BYTES: usize = 4 << 20;
const MAX_USERS: usize = 100;
const MAX_PREFIXES: usize = 16;
const MAX_PREFIX_BYTES: usize = 256;

fn name(subject: &Subject) -> String {
    format!("{QUOTAS}{subject}")
}

pub fn get(catalog: &Catalog, subject: &Subject) -> Option<v1::Quota> {
    catalog::read(catalog, &name(subject))
}

pub fn all(catalog: &Catalog) -> impl Iterator<Item = (Subject, v1::Quota)> + use<> {
    let quotas = catalog::all::<v1::Quota>(catalog, QUOTAS).into_iter();
    quotas.filter_map(|quota| Some((Subject::of(quota.subject.as_ref()).ok()?, quota)))
}

/// Whether a quota, or what one covers, may differ between two versions.
pub fn have_changed(before: &Catalog, now: &Catalog) -> bool {
    let matters =
        |name: &&str| name.starts_with(QUOTAS) || name.starts_with(quorate_auth::DIRECTORY);
    before.usage(QUOTAS).0 + now.usage(QUOTAS).0 > 0
        && now.changed_since(before).iter().any(matters)
}

/// Creates or changes a quota, with an audit record. Also returns the quota.
///
/// # Errors
/// `InvalidArgument`; `Conflict` if another namespace's quota names one of the users; `ResourceExhausted`.
pub fn set(
    catalog: &Catalog,
    request: &v1::SetQuotaRequest,
    signature: &v1::Signature,
) -> Result<(Amendment, v1::Quota), Error> {
    let subject = Subject::of(request.subject.as_ref())?;
    let old = get(catalog, &subject);
    let mut quota = v1::Quota {
        subject: subject.to_wire(),
        signature: Some(signature.clone()),
        ..old.clone().unwrap_or_default()
    };
    let limits = quota.limits.get_or_insert_default();
    for name in &request.remove_limits {
        let resource = Resource::ALL.into_iter().find(|one| one.name() == name);
        *resource
            .ok_or_else(|| invalid("a limit to remove is not one of a quota's five"))?
            .field(limits) = None;
    }
    *limits = Resource::amounts(|one| one.of(request.limits).or(one.of(Some(*limits))));
    for (list, new) in [
        (&mut quota.users, &request.users),
        (&mut quota.prefixes, &request.prefixes),
    ] {
        if let Some(new) = new {
            list.clone_from(&new.names);
            list.sort_unstable();
            list.dedup();
        }
    }
    check(catalog, &subject, &quota)?;
    let (count, bytes) = catalog.usage(QUOTAS);
    let bytes =
        bytes.saturating_sub(old.as_ref().map_or(0, Message::encoded_len)) + quota.encoded_len();
    if count + usize::from(old.is_none()) > MAX_QUOTAS || bytes > MAX_BYTES {
        let why = format!(
            "limit on quotas reached ({MAX_QUOTAS} quotas or {} MiB); remove some with 'quorate quota delete'",
            MAX_BYTES >> 20
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, why));
    }
    let amendment = catalog::putting(catalog, [document(name(&subject), &quota)]);
    let action = format!("set the quota of {subject}: {}", describe(&quota));
    let action = quorate_server_base::printable::printable(&action, 2_048);
    let amendment = catalog::audited(catalog, amendment, action, signature)?;
    Ok((amendment, quota))
}

/// Deletes a quota, with an audit record. Also returns the quota.
///
/// # Errors
/// `InvalidArgument`; `NotFound`.
pub fn delete(
    catalog: &Catalog,
    subject: &Subject,
    signature: &v1::Signature,
) -> Result<(Amendment, v1::Quota), Error> {
    let quota = get(catalog, subject).ok_or_else(|| {
        let why = format!("{subject} has no quota; 'quorate quota list' shows the quotas");
        Error::new(ErrorCode::NotFound, why)
    })?;
    let amendment = catalog::deleting(catalog, [name(subject)]);
    let action = format!("delete the quota of {subject}");
    let amendment = catalog::audited(catalog, amendment, action, signature)?;
    Ok((amendment, quota))
}

/// The limits and lists of a quota, on one line.
pub fn describe(quota: &v1::Quota) -> String {
    let limits = Resource::ALL.into_iter().filter_map(|resource| {
        let limit = resource.readable(resource.of(quota.limits)?);
        Some(format!("{} {limit}", resource.noun()))
    });
    let mut parts = Vec::from_iter(limits);
    if parts.is_empty() {
        parts.push("no limits".to_owned());
    }
    for (noun, list) in [("users", &quota.users), ("prefixes", &quota.prefixes)] {
        parts.extend((!list.is_empty()).then(|| format!("{noun} {}", list.join(","))));
    }
    parts.join("; ")
}

fn check(catalog: &Catalog, subject: &Subject, quota: &v1::Quota) -> Result<(), Error> {
    let is_valid = |prefix: &String| (1..=MAX_PREFIX_BYTES).contains(&prefix.len());
    if quota.prefixes.len() > MAX_PREFIXES || !quota.prefixes.iter().all(is_valid) {
        return Err(invalid(format!(
            "a quota can name up to {MAX_PREFIXES} prefixes of 1 to {MAX_PREFIX_BYTES} bytes"
        )));
    }
    if quota.users.is_empty() {
        return Ok(());
    }
    if matches!(subject, Subject::User(_)) || quota.users.len() > MAX_USERS {
        return Err(invalid(format!(
            "only a namespace's quota can name users, and at most {MAX_USERS}"
        )));
    }
    quota.users.iter().try_for_each(|user| check_user(user))?;
    for (other, theirs) in all(catalog).filter(|(other, _)| other != subject) {
        if let Some(user) = theirs
            .users
            .iter()
            .find(|user| quota.users.binary_search(user).is_ok())
        {
            let why = format!(
                "user {user} already belongs to {other}; first remove it there ('quorate quota set {other} --users')"
            );
            return Err(Error::new(ErrorCode::Conflict, why));
        }
    }
    Ok(())
}

//! Silences in the catalog. One is in force for as long as it is stored; the leader deletes it when it is over.

use prost::Message;
use quorate_alert::silence::{describe, ends_at_ms, targets_of};
use quorate_proto::log::Amendment;
use quorate_proto::v1::{Alert, AlertTarget, Signature, Silence};
use quorate_server_base::readable;
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode};

use super::catalog::{self, document};
use super::holder::{Holder, namespace_in};
use super::pool::Pool;

const SILENCES: &str = "silence/";
const POOL: Pool = Pool {
    directory: SILENCES,
    max_count: 2_000,
    max_bytes: usize::MAX,
    holder: |name, content| {
        let silence = Silence::decode(content).unwrap_or_default();
        Holder::signer(silence.signature, namespace_in(name))
    },
};

fn name(target: &AlertTarget) -> String {
    format!(
        "{SILENCES}{} {} {}",
        target.namespace, target.service, target.alert
    )
}

fn get(catalog: &Catalog, target: &AlertTarget) -> Option<Silence> {
    catalog::read(catalog, &name(target))
}

/// The stored silences, sorted by namespace, service and alert.
pub fn all(catalog: &Catalog) -> Vec<Silence> {
    catalog::all(catalog, SILENCES)
}

/// The silence that ends last among those that cover an alert.
pub fn covering(catalog: &Catalog, alert: &Alert) -> Option<Silence> {
    if catalog.usage(SILENCES).0 == 0 {
        return None;
    }
    let found = targets_of(alert).filter_map(|target| get(catalog, &target));
    found.max_by_key(ends_at_ms)
}

/// Stores a silence in the place of one with the same target, with an audit record.
///
/// # Errors
/// `InvalidArgument`; `ResourceExhausted`.
pub fn set(catalog: &Catalog, silence: &Silence) -> Result<Amendment, Error> {
    let target = silence.target.clone().unwrap_or_default();
    let signature = silence.signature.clone().unwrap_or_default();
    let amendment = catalog::putting(catalog, [document(name(&target), silence)]);
    POOL.check(catalog, &amendment).map_err(|_| {
        let why = format!(
            "silence limit reached ({}); end some with 'quorate alerts unsilence', and silence a whole namespace instead",
            POOL.max_count
        );
        Error::new(ErrorCode::ResourceExhausted, why)
    })?;
    let duration = readable::duration(std::time::Duration::from_millis(silence.duration_ms));
    let action = format!("silence {} for {duration}", describe(&target));
    catalog::audited(catalog, amendment, action, &signature)
}

/// Deletes the silence with exactly this target, with an audit record. Also returns the silence.
///
/// # Errors
/// `InvalidArgument`; `NotFound`.
pub fn clear(
    catalog: &Catalog,
    target: &AlertTarget,
    signature: &Signature,
) -> Result<(Amendment, Silence), Error> {
    let text = describe(target);
    let silence = get(catalog, target).ok_or_else(|| {
        let why = format!(
            "no silence has exactly this target: {text}; 'quorate alerts silences' lists them"
        );
        Error::new(ErrorCode::NotFound, why)
    })?;
    let amendment = catalog::deleting(catalog, [name(target)]);
    let action = format!("end the silence of {text}");
    let amendment = catalog::audited(catalog, amendment, action, signature)?;
    Ok((amendment, silence))
}

/// Deletes those of the `expired` silences that were not replaced meanwhile; `None` if there are none.
pub fn expire(catalog: &Catalog, expired: &[Silence]) -> Option<Amendment> {
    let names = expired.iter().filter_map(|silence| {
        let target = silence.target.as_ref()?;
        (get(catalog, target)? == *silence).then(|| name(target))
    });
    let delete: Vec<_> = names.collect();
    (!delete.is_empty()).then(|| catalog::deleting(catalog, delete))
}

//! Rollouts in the catalog.

use prost::Message;
use quorate_proto::convert;
use quorate_proto::log::Amendment;
use quorate_proto::v1::{Rollout, Signature};
use quorate_store::Catalog;
use quorate_types::{Error, ErrorCode, ServiceKey};

use super::catalog::{self, document};
use super::holder::{Holder, namespace_in};
use super::policies;
use super::pool::Pool;

const ROLLOUTS: &str = "rollout/";
/// The limits on services with a rollout, ended ones included.
const POOL: Pool = Pool {
    directory: ROLLOUTS,
    max_count: 10_000,
    max_bytes: 64 << 20,
    holder: |name, content| {
        let started = Started::decode(content).unwrap_or_default();
        Holder::signer(started.signature, namespace_in(name))
    },
};

/// One field of a `Rollout`, which is cheap to read without its events.
#[derive(Message)]
struct Started {
    #[prost(message, optional, tag = "11")]
    signature: Option<Signature>,
}

fn name(service: &ServiceKey) -> String {
    format!("{ROLLOUTS}{} {}", service.namespace(), service.name())
}

/// The latest rollout of each service, as stored.
pub fn all(catalog: &Catalog) -> impl Iterator<Item = (ServiceKey, Rollout)> {
    let all = catalog::all::<Rollout>(catalog, ROLLOUTS).into_iter();
    all.filter_map(|one| Some((convert::service_key(one.service.as_ref()).ok()?, one)))
}

pub fn stored(catalog: &Catalog, service: &ServiceKey) -> Option<Rollout> {
    catalog::read(catalog, &name(service))
}

/// A service's latest rollout, also reflecting a change of policy that the leader has yet to record.
pub fn get(catalog: &Catalog, service: &ServiceKey, now_ms: u64) -> Option<Rollout> {
    let stored = stored(catalog, service)?;
    Some(released(catalog, service, &stored, now_ms).unwrap_or(stored))
}

/// The rollout's next state if its split is no longer in the policy.
pub fn released(
    catalog: &Catalog,
    service: &ServiceKey,
    rollout: &Rollout,
    now_ms: u64,
) -> Option<Rollout> {
    let (percent, plan) = (rollout.percent?, rollout.plan.as_ref()?);
    let is_in_force = policies::split(catalog, service).is_some_and(|split| {
        (&split.route, &split.subset, split.percent) == (&plan.route, &plan.subset, percent)
    });
    (!is_in_force).then(|| quorate_rollout::release(rollout, now_ms))
}

/// Stores a rollout, and in the same step puts its percentage in force.
///
/// # Errors
/// `FailedPrecondition` if the policy cannot take the split; `ResourceExhausted`.
pub fn put(catalog: &Catalog, service: &ServiceKey, rollout: &Rollout) -> Result<Amendment, Error> {
    let mut amendment = catalog::unchanged(catalog);
    if rollout.percent.is_some() {
        let split = policies::merged(catalog, service).and_then(|effective| {
            let split = quorate_rollout::split_of(rollout, effective.policy())?;
            quorate_rollout::overlay(&effective, &split).map(|_| split)
        });
        let split = split.ok_or_else(|| {
            let why = format!("the rollout's route in the policy of {service} must list its subset and another one");
            Error::new(ErrorCode::FailedPrecondition, why)
        })?;
        if policies::split(catalog, service).as_ref() != Some(&split) {
            amendment = policies::set_split(catalog, service, Some(split))?;
        }
    }
    amendment.put.push(document(name(service), rollout));
    if POOL.check(catalog, &amendment).is_ok() {
        return Ok(amendment);
    }
    // A full catalog must still be able to stop a canary, so an existing rollout loses its oldest events instead.
    let Some(old) = catalog.get(&name(service)) else {
        let why = format!(
            "rollout limit reached ({} services or {} MiB); an ended rollout is forgotten a day after its route changes",
            POOL.max_count,
            POOL.max_bytes >> 20
        );
        return Err(Error::new(ErrorCode::ResourceExhausted, why));
    };
    let mut shortened = rollout.clone();
    while shortened.events.len() > 1 && shortened.encoded_len() > old.len() {
        shortened.events.remove(0);
    }
    amendment.put.pop();
    amendment.put.push(document(name(service), &shortened));
    Ok(amendment)
}

pub fn delete(catalog: &Catalog, service: &ServiceKey) -> Amendment {
    catalog::deleting(catalog, [name(service)])
}

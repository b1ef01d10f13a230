//! Silences: their targets, their duration and their end.

use std::time::Duration;

use quorate_proto::v1::{Alert, AlertTarget, Silence};
use quorate_types::{Error, ErrorCode, ServiceKey, input};

use crate::rules::{EVICTION_BUDGET, NAMES};
use crate::stopwatch::{Now, Stopwatch};
use crate::{backups, outlook, servers};

/// The namespace of a target that covers all namespaces.
pub const ALL_NAMESPACES: &str = "*";
const MIN_DURATION_MS: u64 = 1_000;
const MAX_DURATION_MS: u64 = 30 * 86_400_000;

fn invalid(why: impl Into<String>) -> Error {
    Error::new(ErrorCode::InvalidArgument, why.into())
}

/// A target in its one spelling. The service `*` means any.
///
/// # Errors
/// `InvalidArgument`.
pub fn target(given: Option<AlertTarget>) -> Result<AlertTarget, Error> {
    let mut target = given.ok_or_else(|| invalid("the request has no target"))?;
    if target.service == "*" {
        target.service.clear();
    }
    match (&*target.namespace, &*target.service) {
        (ALL_NAMESPACES, "") => {}
        (ALL_NAMESPACES, _) => return Err(invalid("a service needs its namespace, not '*'")),
        (namespace, service) => {
            let key = ServiceKey::new(namespace, if service.is_empty() { "any" } else { service })?;
            key.namespace().clone_into(&mut target.namespace);
        }
    }
    if !target.alert.is_empty() {
        let given = input::trim(&target.alert).replace(['-', '_'], "");
        let names = [
            &NAMES[..],
            &servers::RULES.map(|(name, ..)| name),
            &backups::NAMES,
            &outlook::NAMES,
        ]
        .concat();
        let known = names.iter().find(|name| name.eq_ignore_ascii_case(&given));
        let unknown = || invalid(format!("unknown alert; use one of {}", names.join(", ")));
        target.alert = (*known.ok_or_else(unknown)?).to_owned();
    }
    Ok(target)
}

/// Checks that a silence can cover an alert, and that it ends in time.
///
/// # Errors
/// `InvalidArgument`.
pub fn check(target: &AlertTarget, duration_ms: u64) -> Result<(), Error> {
    let alert = &target.alert;
    let is_of_servers = servers::RULES.iter().any(|(name, ..)| name == alert)
        || [backups::NAMES.as_slice(), &outlook::NAMES]
            .concat()
            .contains(&&**alert);
    if (alert == EVICTION_BUDGET || is_of_servers) && target.namespace != ALL_NAMESPACES {
        return Err(invalid(format!(
            "{alert} concerns the whole cluster; silence '*/*', or over HTTP the namespace '*'"
        )));
    }
    if !(MIN_DURATION_MS..=MAX_DURATION_MS).contains(&duration_ms) {
        return Err(invalid(
            "a silence must last from 1s to 30d; set it again to extend it, and end it with 'quorate alerts unsilence'",
        ));
    }
    Ok(())
}

/// All targets that cover an alert.
pub fn targets_of(alert: &Alert) -> impl Iterator<Item = AlertTarget> {
    let own = alert.service.iter();
    let own = own.flat_map(|key| [(&*key.namespace, &*key.name), (&*key.namespace, "")]);
    own.chain([(ALL_NAMESPACES, "")])
        .flat_map(|(namespace, service)| {
            [&*alert.name, ""].map(|name| AlertTarget {
                namespace: namespace.to_owned(),
                service: service.to_owned(),
                alert: name.to_owned(),
            })
        })
}

/// Such as `all alerts of shop/orders`.
pub fn describe(target: &AlertTarget) -> String {
    let alert = if target.alert.is_empty() {
        "all alerts"
    } else {
        &target.alert
    };
    match (&*target.namespace, &*target.service) {
        (ALL_NAMESPACES, _) => format!("{alert} in all namespaces"),
        (namespace, "") => format!("{alert} in namespace {namespace}"),
        (namespace, service) => format!("{alert} of {namespace}/{service}"),
    }
}

fn starts_at_ms(silence: &Silence) -> u64 {
    silence.signature.as_ref().map_or(0, |one| one.at_ms)
}

/// The silence's end, by the wall clock of the member that stored it.
pub fn ends_at_ms(silence: &Silence) -> u64 {
    starts_at_ms(silence).saturating_add(silence.duration_ms)
}

/// Times the silences. Every member does so, so that a new leader need not rely on its wall clock.
#[derive(Debug, Default)]
pub struct Expiry {
    ages: Stopwatch<Silence>,
    was_current: bool,
}

impl Expiry {
    /// The silences that are over. `is_current` is whether `all` is up to date: a silence that is missing from one such
    /// list has just begun when it is in the next. Only the age of any other comes from the wall clock, once.
    pub fn expired(&mut self, all: Vec<Silence>, is_current: bool, now: Now) -> Vec<Silence> {
        let sees_beginnings = std::mem::replace(&mut self.was_current, is_current) && is_current;
        self.ages.next_round();
        let is_over = |silence: &Silence| {
            let initial = if sees_beginnings {
                Duration::ZERO
            } else {
                now.since(starts_at_ms(silence))
            };
            self.ages.age(silence.clone(), initial, now)
                >= Duration::from_millis(silence.duration_ms)
        };
        all.into_iter().filter(is_over).collect()
    }
}

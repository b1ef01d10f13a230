//! What operators have decided about instances. It changes what consumers are shown, never what is kept or replicated:
//! so it outlasts any registration, and when it ends, the instance is as it reports itself.

use std::sync::Arc;

use quorate_proto::v1::r#override::Effect;
use quorate_proto::v1::{Override, OverrideTarget};
use quorate_types::{SLOTS, ServiceKey};

use crate::plane::{Plane, publish};
use crate::record::Record;
use crate::service::What;

/// All that hold, the oldest first.
pub(crate) type Overrides = Arc<[Override]>;

/// Those for the instances of one service.
pub(crate) struct Rules<'a>(Vec<(&'a OverrideTarget, &'a Override)>);

fn fits(wanted: &str, found: &[u8]) -> bool {
    wanted.is_empty() || wanted.as_bytes() == found
}

fn of_service<'a>(
    all: &'a [Override],
    key: &ServiceKey,
) -> impl DoubleEndedIterator<Item = (&'a OverrideTarget, &'a Override)> {
    let all = all
        .iter()
        .filter_map(|one| Some((one.target.as_ref()?, one)));
    all.filter(|(target, _)| {
        fits(&target.namespace, key.namespace().as_bytes())
            && fits(&target.service, key.name().as_bytes())
    })
}

/// The eviction budget of a service, in percent, if an operator has given one.
pub(crate) fn eviction_percent(all: &[Override], key: &ServiceKey) -> Option<u8> {
    of_service(all, key)
        .rev()
        .find_map(|(_, one)| match one.effect? {
            Effect::EvictionPercent(percent) => Some(percent.min(100) as u8),
            Effect::OutOfService(_) | Effect::Weight(_) => None,
        })
}

impl<'a> Rules<'a> {
    pub(crate) fn of(all: &'a [Override], key: &ServiceKey) -> Self {
        Self(
            of_service(all, key)
                .filter(|(_, one)| !matches!(one.effect, Some(Effect::EvictionPercent(_))))
                .collect(),
        )
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// Those for one instance.
    pub(crate) fn about(&self, record: &Record) -> impl Iterator<Item = &'a Override> {
        let (host, zone) = record.place();
        let theirs = self.0.iter().filter(move |(target, _)| {
            fits(&target.id, record.id()) && fits(&target.host, host) && fits(&target.zone, zone)
        });
        theirs.map(|(_, one)| *one)
    }

    /// An instance as consumers see it; `None` if it is out of service.
    pub(crate) fn show(&self, record: &Arc<Record>) -> Option<Arc<Record>> {
        let mut weight = None;
        for one in self.about(record) {
            match one.effect {
                Some(Effect::OutOfService(true)) => return None,
                Some(Effect::Weight(given)) => weight = u16::try_from(given).ok(),
                _ => {}
            }
        }
        Some(weight.map_or_else(|| record.clone(), |weight| record.weighing(weight).into()))
    }
}

impl Plane {
    /// These hold from now on, and no others.
    pub(crate) fn set_overrides(&self, all: &Overrides) {
        let before = self.slots.lock_number(0).overrides.clone();
        let only_in = |some: &[Override], others: &[Override]| -> Vec<_> {
            some.iter()
                .filter(|one| !others.contains(one))
                .cloned()
                .collect()
        };
        if before == *all {
            return;
        }
        let changes = [
            (only_in(&before, all), What::Restored),
            (only_in(all, &before), What::Overridden),
        ];
        let moment = self.lease.moment();
        for number in 0..SLOTS {
            let mut slot = self.slots.lock_number(number);
            slot.overrides = all.clone();
            let mut subscribers = Vec::new();
            for service in slot.services_mut() {
                for (changed, what) in &changes {
                    let touched: Vec<_> = service
                        .touched_by(&Rules::of(changed, service.key()))
                        .cloned()
                        .collect();
                    for record in &touched {
                        service.timeline.add(
                            moment.unix,
                            &String::from_utf8_lossy(record.id()),
                            *what,
                        );
                    }
                    if !touched.is_empty() {
                        service.restart_history(moment);
                        subscribers.push(service.subscribers());
                    }
                }
            }
            drop(slot);
            publish(subscribers);
        }
    }
}

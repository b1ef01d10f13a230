//! Zone preference within one subset or lane, by Envoy's priority levels: a zone keeps all calls while 72 % of its
//! instances are available, and below that passes the missing part to the next.

use quorate_balance::{PanicRule, Pool};

use super::Origin;
use super::decision::Request;
use crate::Policy;

use super::regions::REMOTE;

/// A call goes to standby instances after so many others have failed it: their whole region may be down.
const TRIED_BEFORE_STANDBY: usize = 2;
/// The health of a zone that can take all calls.
pub(super) const FULL: u64 = 10_000;
/// The health of a zone whose instances are all available: Envoy's overprovisioning factor of 1.4.
const OVERPROVISIONED: u64 = 14_000;

/// A caller's zones, in order.
#[derive(Debug)]
pub(super) struct Preference<'a> {
    pub(super) zones: Vec<&'a str>,
    /// Whether all other zones follow.
    pub(super) others: bool,
}

impl<'a> Preference<'a> {
    /// `None` if the caller has no preference.
    pub(super) fn of(policy: &'a Policy, origin: Origin<'a>) -> Option<Self> {
        let settings = policy.zones.as_ref()?;
        let mut zones = Vec::new();
        if settings.prefer_local {
            zones.push(origin.zone.filter(|zone| !zone.is_empty())?);
        }
        zones.extend(settings.then.iter().map(String::as_str));
        (!zones.is_empty()).then_some(Self {
            zones,
            others: settings.others,
        })
    }

    /// 0 is the best; `None` for a zone that gets no calls.
    pub(super) fn priority(&self, zone: &str) -> Option<usize> {
        let listed = self.zones.iter().position(|&listed| listed == zone);
        listed.or(self.others.then_some(self.zones.len()))
    }
}

/// The groups of one subset or lane.
#[derive(Clone, Debug)]
pub(super) struct Place {
    /// The instances of the subset or lane in all zones that the caller may use.
    pub(super) whole: Tier,
    /// The same by priority; empty if they all have the same.
    pub(super) tiers: Box<[Tier]>,
    /// The most that the zones of this region take together, of [`FULL`].
    pub(super) local_share: u64,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Tier {
    pub(super) group: usize,
    /// The group's endpoints, and the instances that would be in it if they were not down.
    pub(super) size: usize,
    /// 0 for the preferred zone.
    pub(super) priority: usize,
}

/// Which endpoints can take a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Mode {
    /// Endpoints with a closed breaker or a probe that is due. Without probes, an empty subset would never recover.
    Probing,
    /// Endpoints with a closed breaker.
    Closed,
    /// All endpoints, whatever their health.
    Panic,
}

/// The group that gets a call.
#[derive(Clone, Copy, Debug)]
pub(super) struct ZoneChoice {
    pub(super) group: usize,
    pub(super) is_remote: bool,
    pub(super) rule: PanicRule,
}

impl Tier {
    fn choice(self, rule: PanicRule) -> ZoneChoice {
        ZoneChoice {
            group: self.group,
            is_remote: self.priority > 0,
            rule,
        }
    }
}

impl Place {
    /// The pool that takes every call, if there is no choice of zones and no fallback to note.
    #[inline]
    pub(super) fn only_pool<'a, P>(&self, groups: &'a [Pool<P>]) -> Option<&'a Pool<P>> {
        let pool = &groups[self.whole.group];
        (self.tiers.is_empty() && self.whole.priority == 0 && pool.available(&[]) > 0)
            .then_some(pool)
    }

    /// Chooses a zone; `None` if the place is empty in this mode.
    #[inline(always)]
    pub(super) fn choose<P>(&self, request: &Request<'_, P>, mode: Mode) -> Option<ZoneChoice> {
        let pool = &request.groups[self.whole.group];
        if mode == Mode::Panic {
            return (pool.size() > 0).then(|| self.whole.choice(PanicRule::Allowed));
        }
        if !self.tiers.is_empty()
            && let Some(choice) = self.by_priority(request, mode)
        {
            return Some(choice);
        }
        if pool.available(&[]) > 0 {
            return Some(self.whole.choice(PanicRule::Allowed));
        }
        (mode == Mode::Probing && pool.is_due(request.context.now))
            .then(|| self.whole.choice(PanicRule::Never))
    }

    #[inline(never)]
    fn by_priority<P>(&self, request: &Request<'_, P>, mode: Mode) -> Option<ZoneChoice> {
        let health = |tier: &Tier| {
            health(
                &request.groups[tier.group],
                tier.size,
                request.context.exclude,
            )
        };
        if request.context.exclude.len() >= TRIED_BEFORE_STANDBY {
            let mut standby = self.tiers.iter().filter(|tier| tier.priority > REMOTE);
            if let Some(tier) = standby.find(|tier| health(tier) > 0) {
                return Some(tier.choice(PanicRule::Never));
            }
        }
        // The part of the calls that a tier and those before it take.
        let add = |sum: u64, tier: &Tier, health: u64| match tier.priority {
            ..REMOTE => (sum + health).min(self.local_share),
            _ => sum + health,
        };
        let mut total = 0;
        for tier in &self.tiers {
            if total >= FULL || (total > 0 && tier.priority > REMOTE) {
                break;
            }
            match health(tier) {
                0 if mode == Mode::Probing
                    && request.groups[tier.group].is_due(request.context.now) =>
                {
                    return Some(tier.choice(PanicRule::Never));
                }
                health if total == 0 && add(0, tier, health) == FULL => {
                    return Some(tier.choice(PanicRule::Never));
                }
                health => total = add(total, tier, health),
            }
        }
        // A zone panics only if all zones together cannot take the calls.
        let has_standby = self.tiers.last().is_some_and(|tier| tier.priority > REMOTE);
        let rule = if total < FULL && !has_standby {
            PanicRule::Allowed
        } else {
            PanicRule::Never
        };
        let point = (u64::from(request.draw.zone) * total.min(FULL)) >> 32;
        let mut sum = 0;
        let tier = self.tiers.iter().find(|tier| {
            sum = add(sum, tier, health(tier));
            point < sum
        });
        Some(tier?.choice(rule))
    }
}

/// The part of the calls that a zone can take, of `FULL`. A retry skips a zone in which it has tried every instance.
#[inline]
fn health<P>(pool: &Pool<P>, size: usize, exclude: &[&str]) -> u64 {
    if pool.available(exclude) == 0 {
        return 0;
    }
    let (available, size) = (pool.available(&[]) as u64, size as u64);
    if available == size {
        return FULL;
    }
    (OVERPROVISIONED * available / size).clamp(1, FULL)
}

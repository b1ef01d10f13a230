//! Routes one call through a compiled policy: route, lane and split, and the fallbacks from an empty lane or subset.
//!
//! A pick checks that the target's pool has an available endpoint. Reports keep that count current, so failover needs
//! no rebuild. A pool without one still accepts the call when a probe is due, or its breakers could never close. An
//! empty target's share is divided by a second, independent draw, so other sticky keys stay in place.

use fastrand::Rng;
use quorate_balance::{PickContext, Pool};
use xxhash_rust::xxh3::{xxh3_64, xxh3_64_with_seed};

use super::Fallback;
use super::table::{BUCKETS, Leaf, Route, Table, Target};
use super::zones::{Mode, ZoneChoice};
use crate::{Call, MissingLane};

/// The random numbers of one routing decision.
#[derive(Clone, Copy, Debug)]
pub(super) struct Draw {
    /// Chooses the target; below `BUCKETS`.
    pub(super) bucket: u32,
    /// Chooses another if that one is empty, so that the sticky keys of the other targets stay where they are.
    pub(super) spill: u32,
    pub(super) zone: u32,
}

impl Draw {
    #[inline]
    pub(super) fn new(split: u64, zone: u32) -> Self {
        Self {
            bucket: (split % u64::from(BUCKETS)) as u32,
            spill: (split >> 32) as u32,
            zone,
        }
    }
}

/// The lane that a call asks for.
#[derive(Clone, Copy, Debug)]
pub(super) struct Lane {
    /// The lane's position among the lanes that have instances.
    index: Option<usize>,
    pub(super) missing: MissingLane,
}

/// The input of a decision.
pub(super) struct Request<'a, P> {
    pub(super) groups: &'a [Pool<P>],
    pub(super) context: &'a PickContext<'a>,
    pub(super) lane: Option<Lane>,
    pub(super) draw: Draw,
}

pub(super) struct Decision<'a, T> {
    pub(super) leaf: &'a Leaf<T>,
    pub(super) zone: ZoneChoice,
    pub(super) fallback: Option<Fallback>,
}

impl<T> Table<T> {
    /// The first route that matches.
    #[inline(always)]
    pub(super) fn route(&self, call: &Call<'_>) -> &Route<T> {
        let mut routes = self.routes.iter();
        let found = routes.find(|route| route.condition.matches_request(call));
        found.unwrap_or(&self.last)
    }

    #[inline]
    pub(super) fn lane(&self, call: &Call<'_>) -> Option<Lane> {
        let (missing, name) = (self.missing_lane?, call.lane()?);
        let index = self.lanes.binary_search_by(|lane| (**lane).cmp(&name)).ok();
        Some(Lane { index, missing })
    }

    /// The hash of the call's sticky label or header, if its route splits by one.
    #[inline]
    pub(super) fn sticky(&self, route: &Route<T>, call: &Call<'_>) -> Option<u64> {
        let key = call.get(route.sticky.as_ref()?)?;
        (!key.is_empty()).then(|| xxh3_64_with_seed(key.as_bytes(), self.salt))
    }

    /// The context with the hash of the policy's key, as a program's own pick by that value would have it.
    #[inline]
    pub(super) fn keyed<'a>(
        &self,
        call: &Call<'_>,
        context: &PickContext<'a>,
    ) -> Option<PickContext<'a>> {
        let attribute = self.hash.as_ref().filter(|_| context.hash.is_none())?;
        let hash = Some(xxh3_64(call.get(attribute)?.as_bytes()));
        Some(PickContext { hash, ..*context })
    }

    /// The number that decides the split.
    #[inline(always)]
    pub(super) fn split(
        &self,
        route: &Route<T>,
        call: &Call<'_>,
        hash: Option<u64>,
        rng: &mut Rng,
    ) -> u64 {
        self.sticky(route, call)
            .unwrap_or_else(|| chance(hash, self.salt, rng))
    }

    #[inline]
    pub(super) fn draw(&self, split: u64, hash: Option<u64>, rng: &mut Rng) -> Draw {
        Draw::new(split, chance(hash, !self.salt, rng) as u32)
    }
}

/// A random number, or one derived from `hash`: a pick with a hash must reach the same instance each time.
#[inline(always)]
fn chance(hash: Option<u64>, seed: u64, rng: &mut Rng) -> u64 {
    match hash {
        Some(hash) => xxh3_64_with_seed(&hash.to_le_bytes(), seed),
        None => rng.u64(..),
    }
}

impl<T> Route<T> {
    /// Where the call goes: to available endpoints if it can reach any, else to unavailable ones.
    #[inline]
    pub(super) fn decide<P>(
        &self,
        request: &Request<'_, P>,
        mode: Mode,
    ) -> Option<Decision<'_, T>> {
        self.lane_or_split(request, mode)
            .or_else(|| self.in_panic(request))
    }

    #[cold]
    fn in_panic<P>(&self, request: &Request<'_, P>) -> Option<Decision<'_, T>> {
        self.lane_or_split(request, Mode::Panic)
    }

    #[inline(always)]
    fn lane_or_split<P>(&self, request: &Request<'_, P>, mode: Mode) -> Option<Decision<'_, T>> {
        let mut fallback = None;
        if let Some(lane) = request.lane {
            let own = (lane.index).and_then(|index| self.lanes[index].enter(request, mode, None));
            if own.is_some() || lane.missing == MissingLane::Fail {
                return own;
            }
            fallback = Some(Fallback::EmptyLane);
        }
        (self.target(request)?.leaf.enter(request, mode, fallback))
            .or_else(|| self.spill(request, mode))
    }

    /// The target of the call's bucket. A retry stays in the subset of the instance that it tried last.
    #[inline]
    fn target<P>(&self, request: &Request<'_, P>) -> Option<&Target<T>> {
        let drawn = self.target_of(request.draw.bucket);
        if request.context.exclude.is_empty() {
            return drawn;
        }
        self.tried(request, drawn).or(drawn)
    }

    /// Subsets can overlap, so `drawn` goes first.
    #[cold]
    fn tried<'a, P>(
        &'a self,
        request: &Request<'_, P>,
        drawn: Option<&'a Target<T>>,
    ) -> Option<&'a Target<T>> {
        request.context.exclude.iter().rev().find_map(|id| {
            let mut targets = drawn.into_iter().chain(&self.targets);
            targets.find(|target| request.groups[target.leaf.place.whole.group].contains(id))
        })
    }

    #[inline]
    pub(super) fn target_of(&self, bucket: u32) -> Option<&Target<T>> {
        self.targets.iter().find(|target| bucket < target.end)
    }

    /// The call's target is empty: another one by weight, or `else`.
    #[cold]
    fn spill<P>(&self, request: &Request<'_, P>, mode: Mode) -> Option<Decision<'_, T>> {
        let open = || {
            self.targets.iter().filter_map(|target| {
                let decision = target
                    .leaf
                    .enter(request, mode, Some(Fallback::EmptySubset))?;
                Some((u64::from(target.weight), decision))
            })
        };
        let total: u64 = open().map(|(weight, _)| weight).sum();
        let point = (u64::from(request.draw.spill) * total) >> 32;
        let (mut sum, mut chosen) = (0, None);
        for (weight, decision) in open() {
            (sum, chosen) = (sum + weight, Some(decision));
            if point < sum {
                break;
            }
        }
        chosen.or_else(|| (self.otherwise.as_ref()?).enter(request, mode, Some(Fallback::Else)))
    }
}

impl<T> Leaf<T> {
    /// Sends the call here, unless this is empty.
    #[inline(always)]
    fn enter<P>(
        &self,
        request: &Request<'_, P>,
        mode: Mode,
        fallback: Option<Fallback>,
    ) -> Option<Decision<'_, T>> {
        let zone = self.place.choose(request, mode)?;
        Some(Decision {
            leaf: self,
            zone,
            fallback: fallback.or(zone.is_remote.then_some(Fallback::Zone)),
        })
    }
}

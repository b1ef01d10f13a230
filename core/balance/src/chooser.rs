//! The pick of one member from a pool.

use crate::alias::AliasTable;
use crate::call::{PickContext, Why};
use crate::config::BalancerConfig;
use crate::gate::{Admission, Event};
use crate::history::ServiceHistory;
use crate::pool::{Member, Pool, Table};
use crate::ticket::Tickets;
use crate::{p2c, probes};
use fastrand::Rng;
use quorate_types::worker;

/// The maximum number of random draws before a full scan. With half of the endpoints unavailable, 1 pick in 256 scans.
const DRAWS: u32 = 8;

/// Whether a pick may return an endpoint that is ejected or has a tripped breaker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum PanicRule {
    /// Yes, below the panic threshold, and when all are unavailable.
    Allowed,
    /// No, because other endpoints can take the call. A probe is still sent.
    Never,
}

/// The state and settings that all pools of a service share.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shared<'a> {
    pub(crate) tickets: &'a Tickets,
    pub(crate) history: &'a ServiceHistory,
    pub(crate) config: &'a BalancerConfig,
    /// Endpoints of the whole service that can be drawn.
    pub(crate) eligible: usize,
}

/// A member, and how it came to be picked.
type Choice = (usize, Why);

/// What becomes of a draw that has hit a doubtful member.
enum Screening {
    Probe,
    /// That member, or its substitute.
    Use(usize),
}

/// The state of one pick in progress.
pub(crate) struct Chooser<'a, P> {
    pub(crate) pool: &'a Pool<P>,
    pub(crate) shared: Shared<'a>,
    pub(crate) ctx: &'a PickContext<'a>,
    pub(crate) rule: PanicRule,
    /// Whether health is ignored.
    pub(crate) panic: bool,
}

impl<P> Chooser<'_, P> {
    /// Picks a member; `None` if there is none, or none that the rule allows.
    #[inline(always)]
    pub(crate) fn choose(&self, rng: &mut Rng) -> Option<Choice> {
        let table = self.pool.table.as_ref()?;
        // Outside the loop, or the compiler prepares all that any later draw could need.
        self.draw(table, 0, rng)
            .or_else(|| self.draw_again(table, rng))
    }

    #[inline(always)]
    fn draw(&self, table: &Table, attempt: u32, rng: &mut Rng) -> Option<Choice> {
        let hash = self.ctx.hash;
        self.admit(
            match (table, hash) {
                (Table::Maglev, _) | (_, Some(_)) => self.pool.maglev().draw(hash, attempt, rng),
                (Table::Random(alias), None) => alias.draw(rng),
                (Table::Stride(stride), None) => stride.draw(&self.pool.sequence),
                (Table::P2c(alias), None) => return self.better_of_two(alias, attempt == 0, rng),
            },
            attempt == 0,
        )
    }

    #[cold]
    fn draw_again(&self, table: &Table, rng: &mut Rng) -> Option<Choice> {
        if let Some(choice) = (1..DRAWS).find_map(|attempt| self.draw(table, attempt, rng)) {
            return Some(choice);
        }
        match self.ctx.hash {
            // The last resort sticks, too.
            Some(hash) => self.search(&mut Rng::with_seed(hash)),
            None => self.search(rng),
        }
    }

    fn excluded(&self, member: &Member<P>) -> bool {
        let own = &*member.endpoint.id;
        member.stats.gate.is_withdrawn()
            || (self.ctx.exclude.iter()).any(|&id| id == own || worker::endpoint_id(id) == own)
    }

    /// Whether the member may be called without a closer look, as nearly all are.
    #[inline(always)]
    fn is_clear(&self, member: &Member<P>) -> bool {
        self.ctx.exclude.is_empty() && member.stats.gate.is_clear()
    }

    /// Whether the member may be called although it is ejected or its breaker has tripped. Panic spreads the load so
    /// that the healthy few are not overrun; one that reports overload protects itself, so calls to the failed ones
    /// would be lost for nothing.
    fn overrides_gate(&self, member: &Member<P>) -> bool {
        self.panic && (!self.pool.has_overloaded || member.stats.is_overloaded(self.ctx.now))
    }

    fn passes(&self, member: &Member<P>) -> bool {
        member.stats.gate.admission(self.ctx.now) == Admission::Pass || self.overrides_gate(member)
    }

    #[inline(never)]
    pub(crate) fn is_candidate(&self, member: &Member<P>) -> bool {
        self.passes(member) && !self.excluded(member)
    }

    /// The drawn member, if it may be called. One that is due for a probe is claimed.
    ///
    /// With `avoids_overload`, a call without a hash passes over a member that has reported overload. That applies to
    /// the first draw alone, so that such a member is picked when two draws in a row hit one.
    #[inline(always)]
    fn admit(&self, drawn: u32, avoids_overload: bool) -> Option<Choice> {
        let index = drawn as usize;
        if self.is_clear(&self.pool.members[index]) {
            return Some((index, self.reason(index)));
        }
        self.examine(index, avoids_overload)
    }

    #[cold]
    fn examine(&self, index: usize, avoids_overload: bool) -> Option<Choice> {
        let member = &self.pool.members[index];
        let has_overload = member.stats.gate.has_overload(self.ctx.now);
        if self.excluded(member) || (has_overload && avoids_overload && self.ctx.hash.is_none()) {
            return None;
        }
        match member.stats.gate.admission(self.ctx.now) {
            Admission::Due if self.claim(member) => Some((index, Why::Probe)),
            Admission::Pass => Some((index, self.reason(index))),
            Admission::Due | Admission::Refuse => {
                self.overrides_gate(member).then_some((index, Why::Panic))
            }
        }
    }

    #[cold]
    fn claim(&self, member: &Member<P>) -> bool {
        let lost_at = self.ctx.now.after(self.shared.config.breaker.probe_timeout);
        let (now, lost_at) = (self.ctx.now.as_millis(), lost_at.as_millis());
        member.stats.gate.apply(Event::Claim { now, lost_at })
    }

    #[inline]
    fn reason(&self, index: usize) -> Why {
        if self.panic {
            Why::Panic
        } else if self.pool.is_warming
            && self.pool.shares[index].warmth < 1.0
            && self.ctx.hash.is_none()
        {
            Why::SlowStart
        } else {
            Why::Normal
        }
    }

    /// The member whose turn it is, unless it is to be avoided, or calls wait there and a random rival is less busy.
    /// Among healthy members that keep up, this is weighted round robin.
    #[inline(always)]
    fn better_of_two(
        &self,
        alias: &AliasTable,
        avoids_overload: bool,
        rng: &mut Rng,
    ) -> Option<Choice> {
        // If a re-pick took a turn, calls that each re-pick once would all begin at the same one of two members.
        let first = match self.ctx.exclude.is_empty() {
            true => alias.draw_in_turn(&self.pool.sequence),
            false => alias.draw(rng),
        } as usize;
        if !self.is_sound(first) {
            return self.replace_doubtful(first, alias, avoids_overload, rng);
        }
        Some(self.less_busy(first, alias, rng))
    }

    #[inline(always)]
    fn is_sound(&self, index: usize) -> bool {
        let member = &self.pool.members[index];
        self.is_clear(member)
            && !member
                .stats
                .history
                .is_suspect(self.shared.history, self.ctx.now)
    }

    /// A probe is sent without a rival.
    #[cold]
    fn replace_doubtful(
        &self,
        drawn: usize,
        alias: &AliasTable,
        avoids_overload: bool,
        rng: &mut Rng,
    ) -> Option<Choice> {
        let choice = match self.screen(drawn, alias, rng) {
            Screening::Probe => return self.examine(drawn, false).map(|_| (drawn, Why::Probe)),
            Screening::Use(index) => self.examine(index, avoids_overload)?,
        };
        Some(match choice.1 {
            Why::Probe => choice,
            _ => self.less_busy(choice.0, alias, rng),
        })
    }

    /// Compares a doubtful member with the others.
    fn screen(&self, drawn: usize, alias: &AliasTable, rng: &mut Rng) -> Screening {
        // A panic threshold protects the healthy few from exactly these calls.
        if self.panic && self.pool.available(&[]) > 0 {
            return Screening::Use(drawn);
        }
        let (member, now) = (&self.pool.members[drawn], self.ctx.now);
        let (comparison, history) = (self.compare(drawn, alias, rng), &member.stats.history);
        let is_due = member.stats.gate.admission(now) == Admission::Due && !self.excluded(member);
        // The breaker's backoff is too short for a slow endpoint.
        if is_due && comparison.fitness > 0.0 {
            return Screening::Probe;
        }
        let is_candidate = self.is_candidate(member);
        if is_candidate && rng.f32() < comparison.fitness {
            return Screening::Use(drawn);
        }
        // Until they end, the calls in flight are its probe.
        let may_probe = (is_due || is_candidate)
            && !member.stats.gate.has_overload(now)
            && (history.is_flagged() || history.waiting.silence(now) >= Some(probes::MAX_WAIT));
        let (service, pick) = (&self.shared.history.probes, self.shared.tickets.issued());
        let is_slow = history.slow_row().is_full() && !history.slow_row().is_hung();
        match may_probe && history.probes.claim(service, is_slow, pick, now) {
            true => Screening::Probe,
            false => Screening::Use(comparison.substitute),
        }
    }

    /// A random member that may take a call from a busy one.
    #[inline(always)]
    fn rival(&self, alias: &AliasTable, rng: &mut Rng) -> Option<usize> {
        let drawn = alias.draw(rng) as usize;
        match self.is_sound(drawn) {
            true => Some(drawn),
            false => self.doubtful_rival(drawn, alias, rng),
        }
    }

    #[cold]
    fn doubtful_rival(&self, drawn: usize, alias: &AliasTable, rng: &mut Rng) -> Option<usize> {
        let comparison = self.compare(drawn, alias, rng);
        let is_fit = self.is_candidate(&self.pool.members[drawn]) && rng.f32() < comparison.fitness;
        let index = if is_fit { drawn } else { comparison.substitute };
        let member = &self.pool.members[index];
        (self.is_candidate(member) && !member.stats.gate.has_overload(self.ctx.now))
            .then_some(index)
    }

    #[inline(always)]
    fn less_busy(&self, first: usize, alias: &AliasTable, rng: &mut Rng) -> Choice {
        let (mut index, load) = (first, self.load(first));
        if load.waiting > 0.0
            && let Some(second) = self.rival(alias, rng)
            && rng.f32() < p2c::chance_to_yield(load, self.load(second), self.queue())
        {
            index = second;
        }
        (index, self.reason(index))
    }

    /// The mean number of requests in flight per endpoint.
    fn queue(&self) -> f32 {
        self.shared.tickets.outstanding() as f32 / self.shared.eligible.max(1) as f32
    }

    #[inline]
    fn load(&self, index: usize) -> p2c::Load {
        let stats = &self.pool.members[index].stats;
        p2c::Load {
            outstanding: stats.outstanding() as f32,
            waiting: stats.waiting() as f32,
            unit: self.pool.shares[index].unit,
        }
    }

    /// Scans all members after the draws have failed. In order of preference: an available member, one due for a probe,
    /// an available but excluded one, and any member if the panic rule allows it.
    #[cold]
    fn search(&self, rng: &mut Rng) -> Option<Choice> {
        let admission = |member: &Member<P>| member.stats.gate.admission(self.ctx.now);
        if let Some(index) = self.lottery(rng, |m| self.is_candidate(m)) {
            return Some((index, self.reason(index)));
        }
        if let Some(index) =
            self.lottery(rng, |m| admission(m) == Admission::Due && !self.excluded(m))
            && self.claim(&self.pool.members[index])
        {
            return Some((index, Why::Probe));
        }
        if let Some(index) = self.lottery(rng, |m| self.passes(m)) {
            return Some((index, Why::ExcludedFallback));
        }
        if self.rule == PanicRule::Never {
            return None;
        }
        // Everything dead means everything alive.
        let index = self
            .lottery(rng, |m| !self.excluded(m))
            .or_else(|| self.lottery(rng, |_| true))?;
        Some((index, Why::Panic))
    }

    /// Draws one of the accepted members by weight, in one pass (weighted reservoir sampling).
    fn lottery(&self, rng: &mut Rng, accept: impl Fn(&Member<P>) -> bool) -> Option<usize> {
        let (mut sum, mut winner) = (0.0, None);
        for (index, (member, share)) in self.pool.members.iter().zip(&self.pool.shares).enumerate()
        {
            if share.weight > 0.0 && !member.stats.gate.is_withdrawn() && accept(member) {
                // Slow start would move a key as time passes.
                let weight = match self.ctx.hash {
                    Some(_) => f32::from(member.endpoint.weight),
                    None => share.weight,
                };
                sum += weight;
                if winner.is_none() || rng.f32() * sum < weight {
                    winner = Some(index);
                }
            }
        }
        winner
    }
}

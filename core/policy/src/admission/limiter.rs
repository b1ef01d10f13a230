//! The state of one limit: a bucket or a count of calls in flight for each key, up to `max_keys`.

use std::collections::HashMap;
use std::hash::{BuildHasher, Hash, Hasher};
use std::mem;
use std::sync::Arc;
use std::time::Duration;

use quorate_balance::Moment;

use super::rate::{Bucket, Rate};
use crate::call::Call;
use crate::model::{Limit, LimitKey, LimitKind};
use crate::{condition, name};

/// The retry-after of a concurrency limit, which cannot know when a call will end.
const CONCURRENCY_WAIT: Duration = Duration::from_millis(100);
/// A process with too small a share gets a larger one about this soon.
const SHARE_WAIT: Duration = Duration::from_secs(1);
/// A full table is searched for idle keys at most this often.
const SWEEP_INTERVAL: Duration = Duration::from_secs(1);

#[derive(Debug)]
pub(super) struct Limiter {
    limit: Limit,
    /// This process's fraction of a fleet limit.
    pub(super) share: f64,
    /// Calls that needed this limit since the last report.
    pub(super) demand: u64,
    /// The calls in `demand` that were rejected.
    pub(super) shortfall: u64,
    cells: Cells,
    /// The cell of the call that was last checked, if it matched.
    pending: Option<Place>,
}

#[derive(Debug, Default)]
struct Cells {
    /// The state of each key, by a randomly keyed hash, so that long keys take no more memory and collisions cannot be
    /// chosen.
    keyed: HashMap<u64, Cell>,
    /// For a limit without `per`, and for keys beyond `max_keys`.
    shared: Cell,
    next_sweep: Moment,
}

#[derive(Clone, Copy, Debug)]
enum Place {
    Shared,
    Key(u64),
}

#[derive(Debug, Default)]
struct Cell {
    bucket: Bucket,
    /// Each call in flight holds a clone.
    slot: Option<Arc<()>>,
}

impl Cell {
    fn in_flight(&self) -> usize {
        let slot = self.slot.as_ref();
        slot.map_or(0, |slot| Arc::strong_count(slot) - 1)
    }
}

impl Limiter {
    /// With the state of `previous`, for which [`continues_as`](Self::continues_as) holds.
    pub(super) fn new(limit: Limit, previous: Option<Self>) -> Self {
        match previous {
            Some(previous) => Self { limit, ..previous },
            None => Self {
                limit,
                share: 1.0,
                demand: 0,
                shortfall: 0,
                cells: Cells::default(),
                pending: None,
            },
        }
    }

    /// Whether this state is meaningful for `limit`.
    pub(super) fn continues_as(&self, limit: &Limit) -> bool {
        let old = &self.limit;
        (&old.name, &old.per) == (&limit.name, &limit.per)
            && mem::discriminant(&old.kind) == mem::discriminant(&limit.kind)
    }

    pub(super) fn name(&self) -> &Arc<str> {
        &self.limit.name
    }

    pub(super) fn is_fleet(&self) -> bool {
        matches!(self.limit.kind, LimitKind::Rate { fleet: true, .. })
    }

    pub(super) fn is_concurrency(&self) -> bool {
        matches!(self.limit.kind, LimitKind::Concurrency(_))
    }

    /// Whether the limit applies to the call that was last checked.
    pub(super) fn matched(&self) -> bool {
        self.pending.is_some()
    }

    /// The retry-after, if the limit refuses the call. Takes nothing yet.
    pub(super) fn check(&mut self, call: &Call<'_>, now: Moment) -> Option<Duration> {
        let matches = self.limit.condition.covers(call);
        self.pending = matches.then(|| self.place(call, now));
        let cell = match self.pending? {
            Place::Shared => &mut self.cells.shared,
            // Every limit admits the first call of a key.
            Place::Key(key) => self.cells.keyed.get_mut(&key)?,
        };
        match self.limit.kind {
            LimitKind::Concurrency(max) => {
                (cell.in_flight() >= max as usize).then_some(CONCURRENCY_WAIT)
            }
            LimitKind::Rate { per_second, .. } => {
                let wait = cell.bucket.wait(rate(&self.limit, self.share)?, now)?;
                let unshared = Duration::try_from_secs_f64(1.0 / per_second).unwrap_or(wait);
                Some(wait.min(unshared.max(SHARE_WAIT)))
            }
        }
    }

    /// Counts the call that was last checked. Returns its slot in a concurrency limit.
    pub(super) fn commit(&mut self, now: Moment) -> Option<Arc<()>> {
        let cell = match self.pending? {
            Place::Shared => &mut self.cells.shared,
            Place::Key(key) => self.cells.keyed.entry(key).or_default(),
        };
        match rate(&self.limit, self.share) {
            Some(rate) => {
                cell.bucket.take(rate, now);
                None
            }
            None => Some(cell.slot.get_or_insert_default().clone()),
        }
    }

    fn place(&mut self, call: &Call<'_>, now: Moment) -> Place {
        let Some(per) = &self.limit.per else {
            return Place::Shared;
        };
        let Cells {
            keyed, next_sweep, ..
        } = &mut self.cells;
        let key = keyed.hasher().hash_one(Key(per, call));
        let has_room = |keyed: &HashMap<_, _>| keyed.len() < self.limit.max_keys;
        if has_room(keyed) || keyed.contains_key(&key) {
            return Place::Key(key);
        }
        if now >= *next_sweep {
            *next_sweep = now.after(SWEEP_INTERVAL);
            keyed.retain(|_, cell| cell.in_flight() > 0 || !cell.bucket.is_full(now));
        }
        if has_room(keyed) {
            Place::Key(key)
        } else {
            Place::Shared
        }
    }
}

/// `None` for a concurrency limit.
fn rate(limit: &Limit, share: f64) -> Option<Rate> {
    match limit.kind {
        LimitKind::Concurrency(_) => None,
        LimitKind::Rate {
            per_second,
            burst,
            fleet,
        } => Some(Rate::new(
            per_second,
            burst,
            if fleet { share } else { 1.0 },
        )),
    }
}

/// A call's value of `per`. Spellings that match alike hash alike, and calls without a value share one key.
struct Key<'a>(&'a LimitKey, &'a Call<'a>);

impl Hash for Key<'_> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        let Self(per, call) = self;
        match per {
            LimitKey::Caller => call.get_caller().map(name::split).hash(state),
            LimitKey::Value(attribute) => call.get(attribute).hash(state),
            LimitKey::Method => {
                let method = condition::handler_method(call).bytes();
                method.for_each(|byte| state.write_u8(byte.to_ascii_uppercase()));
            }
            LimitKey::Path => {
                let path = condition::handler_path(call);
                path.for_each(|byte| state.write_u8(byte));
            }
        }
    }
}

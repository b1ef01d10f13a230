//! Who keeps instances in this cluster: nodes, each from one start to its end.
//!
//! A node is the truth for what its clients registered, and any message of it keeps all of that
//! alive here: one lease for a node, not one per instance. What a node kept before it restarted is
//! nobody's until its clients are back, so a run has an epoch.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};

use parking_lot::Mutex;
use quorate_types::ContentHash;

use super::run_users::RunUsers;
use super::silence::Search;

/// One run of a node's registry.
pub(crate) struct Run {
    pub(crate) member: u64,
    pub(crate) epoch: u64,
    /// When it was last known to live, on the lease clock; that may have been before this node was.
    heard: AtomicI64,
    /// How many instances it keeps, as this node knows.
    instances: AtomicU64,
    /// What it keeps in each slot, as this node knows; sorted, and without the empty slots. Nothing is locked under it.
    shares: Mutex<Vec<Share>>,
    pub(super) search: Mutex<Search>,
    pub(crate) users: RunUsers,
}

#[derive(Default)]
struct Share {
    slot: u16,
    instances: u32,
    /// The sum of their [`fingerprint`]s.
    digest: u64,
}

/// This node's run, and those of others that keep something.
pub(crate) struct Runs {
    pub(crate) me: Arc<Run>,
    others: Mutex<BTreeMap<(u64, u64), Arc<Run>>>,
}

// === impl Run ===

impl Run {
    pub(crate) fn new(member: u64, epoch: u64, heard: i64) -> Arc<Self> {
        Arc::new(Self {
            member,
            epoch,
            heard: AtomicI64::new(heard),
            instances: AtomicU64::new(0),
            shares: Mutex::default(),
            search: Mutex::default(),
            users: RunUsers::default(),
        })
    }

    /// It lived at this moment.
    pub(crate) fn hear(&self, at: i64) {
        self.heard.fetch_max(at, Ordering::AcqRel);
    }

    /// For how many milliseconds nobody is known to have heard it.
    pub(crate) fn silence(&self, now: u64) -> u64 {
        let heard = self.heard.load(Ordering::Acquire);
        u64::try_from(now as i64 - heard).unwrap_or(0)
    }

    pub(crate) fn instances(&self) -> u64 {
        self.instances.load(Ordering::Acquire)
    }

    pub(crate) fn gains(&self, slot: u16, fingerprint: u64) {
        self.instances.fetch_add(1, Ordering::AcqRel);
        self.count(slot, 1, fingerprint);
    }

    pub(crate) fn loses(&self, slot: u16, fingerprint: u64) {
        self.instances.fetch_sub(1, Ordering::AcqRel);
        self.count(slot, -1, fingerprint.wrapping_neg());
    }

    fn count(&self, slot: u16, instances: i32, fingerprint: u64) {
        let mut shares = self.shares.lock();
        let found = shares.binary_search_by_key(&slot, |share| share.slot);
        let index = found.unwrap_or_else(|index| {
            let empty = Share {
                slot,
                ..Share::default()
            };
            shares.insert(index, empty);
            index
        });
        let share = &mut shares[index];
        share.instances = share.instances.wrapping_add_signed(instances);
        share.digest = share.digest.wrapping_add(fingerprint);
        if share.instances == 0 {
            shares.remove(index);
        }
    }

    /// The digests of the slots in which it has instances, in their order.
    pub(crate) fn digests(&self) -> Vec<(u16, u64)> {
        let shares = self.shares.lock();
        shares
            .iter()
            .map(|share| (share.slot, share.digest))
            .collect()
    }
}

impl fmt::Debug for Run {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Run({:x} since {})", self.member, self.epoch)
    }
}

// === impl Runs ===

impl Runs {
    pub(crate) fn new(me: Arc<Run>) -> Self {
        Self {
            me,
            others: Mutex::default(),
        }
    }

    /// A run by its identity; `heard`: when it was last known to live, if that is later than what
    /// is known here. `true` if it is a new one.
    pub(crate) fn find(&self, member: u64, epoch: u64, heard: i64) -> (Arc<Run>, bool) {
        if (member, epoch) == (self.me.member, self.me.epoch) {
            return (self.me.clone(), false);
        }
        let mut others = self.others.lock();
        if let Some(run) = others.get(&(member, epoch)) {
            run.hear(heard);
            return (run.clone(), false);
        }
        let run = Run::new(member, epoch, heard);
        others.insert((member, epoch), run.clone());
        (run, true)
    }

    pub(super) fn of_nodes(&self, nodes: impl Iterator<Item = u64>) -> Vec<Arc<Run>> {
        let others = self.others.lock();
        let runs = nodes.flat_map(|node| others.range((node, 0)..=(node, u64::MAX)));
        runs.map(|(_, run)| run.clone()).collect()
    }

    /// Forgets a run that keeps nothing any more, unless somebody else is about to use it.
    pub(super) fn forget(&self, run: &Arc<Run>) -> bool {
        let mut others = self.others.lock();
        // Here, and where it is asked for.
        let unused = run.instances() == 0 && Arc::strong_count(run) <= 2;
        if unused {
            others.remove(&(run.member, run.epoch));
        }
        unused
    }
}

/// What an instance adds to its owner's digest: sums of these are the same where the same owner
/// keeps the same records of the same services.
pub(crate) fn fingerprint(service: u64, record: ContentHash, claim: u64) -> u64 {
    // SplitMix64's mixing, so that differences do not cancel out in a sum.
    let mut mixed = service
        ^ record
            .value()
            .wrapping_add(claim.wrapping_mul(0x9e37_79b9_7f4a_7c15));
    mixed = (mixed ^ (mixed >> 30)).wrapping_mul(0xbf58_476d_1ce4_e5b9);
    mixed = (mixed ^ (mixed >> 27)).wrapping_mul(0x94d0_49bb_1331_11eb);
    mixed ^ (mixed >> 31)
}

//! The guards of all loops as one type, for the bindings.

use std::time::SystemTime;

use crate::election::Leadership;
use crate::lock::LockGuard;
use crate::partitions::{Partition, Tenure};
use crate::queue::{Item, UndeliveredClaim};
use crate::schedule::ScheduledRun;

/// A guard on its way to the program.
#[derive(Debug)]
pub enum Work {
    /// An item of a queue. If it is dropped, it does not count as a delivery.
    Claim(UndeliveredClaim),
    /// Any other guard.
    Granted(LockGuard, Subject),
}

/// The item, time or partition that a guard is for.
#[derive(Debug)]
pub enum Subject {
    /// A lock, a leadership and the like have none.
    None,
    /// An item of a queue.
    Item(Item),
    /// A time of a schedule.
    Time(SystemTime),
    /// An owned partition.
    Partition(Tenure),
}

impl Work {
    /// Delivers the work. The guard's `finish` completes it.
    pub fn into_parts(self) -> (LockGuard, Subject) {
        match self {
            Self::Claim(claim) => {
                let (guard, item) = claim.into_parts();
                (guard, Subject::Item(item))
            }
            Self::Granted(guard, subject) => (guard, subject),
        }
    }
}

impl From<UndeliveredClaim> for Work {
    fn from(claim: UndeliveredClaim) -> Self {
        Self::Claim(claim)
    }
}

impl From<ScheduledRun> for Work {
    fn from(run: ScheduledRun) -> Self {
        let time = Subject::Time(run.scheduled());
        Self::Granted(run.into(), time)
    }
}

impl From<Partition> for Work {
    fn from(partition: Partition) -> Self {
        let tenure = Subject::Partition(partition.tenure.clone());
        Self::Granted(partition.into(), tenure)
    }
}

impl From<Leadership> for Work {
    fn from(leadership: Leadership) -> Self {
        LockGuard::from(leadership).into()
    }
}

impl From<LockGuard> for Work {
    fn from(guard: LockGuard) -> Self {
        Self::Granted(guard, Subject::None)
    }
}

impl AsRef<LockGuard> for Work {
    fn as_ref(&self) -> &LockGuard {
        match self {
            Self::Claim(claim) => claim.as_ref(),
            Self::Granted(guard, _) => guard,
        }
    }
}

//! Who is in the cluster: changed while it runs, by whoever leads, asked by any member.
//!
//! A new member has no vote at first. It gets one once it has the log, by itself or when somebody says so; until then
//! it counts for no majority, so adding one never costs the cluster its own. Voters come and go through joint
//! consensus (Ongaro's Raft thesis, 4.3), one change at a time. A leader that is to go hands the leadership over
//! first.
//!
//! | file | its job |
//! |---|---|
//! | `roll` | who belongs to it and who once did, as applied |
//! | `rules` | what may be changed: pure |
//! | `changer` | makes a change, on the leader |
//! | `ask` | finds the leader for a change, from any member |
//! | `steward` | what a leader does by itself: finishes changes, gives votes |
//! | `presence` | how a member makes itself known, and notices that it was removed |
//! | `links` | tells [`Peers`](crate::Peers) who there is |

mod ask;
mod changer;
mod links;
mod presence;
mod roll;
mod rules;
mod steward;

use crate::types::Member;

pub(crate) use self::ask::Asker;
pub(crate) use self::changer::{Changer, Parts};
pub(crate) use self::presence::{Presence, Removal};
pub(crate) use self::roll::Roll;
pub(crate) use self::{links::follow as follow_links, steward::serve as steward};

/// A change of who is in the cluster, or of who leads it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MemberChange {
    /// A new member, without a vote at first; [`Member::suffrage`] says how it comes to one.
    Add {
        /// Its id: of nobody before. Asked for again with the same, it is the same member.
        id: u64,
        /// Where it is reached, at least.
        member: Member,
    },
    /// It leaves for good.
    Remove {
        /// Which.
        id: u64,
    },
    /// The other members reach it elsewhere from now on.
    Move {
        /// Which.
        id: u64,
        /// Where.
        peer_urls: Vec<String>,
    },
    /// It gets a vote.
    Promote {
        /// Which.
        id: u64,
    },
    /// It leads from now on.
    Lead {
        /// Which.
        id: u64,
    },
}

//! Makes changes of the membership, on the member that leads: one at a time, each to its end whether or not whoever
//! asked still waits.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::{ChangeMembershipError, ClientWriteError, RaftError};
use openraft::raft::{ChangeMembershipRequest, Precondition};
use openraft::{ChangeMembers, Instant as _};
use quorate_proto::v1::AnnounceRequest;
use quorate_store::EtcdError;
use tokio::runtime::Handle;
use tokio::sync::{Mutex, Semaphore, watch};
use tokio::time::Instant;

use super::rules::{self, Health, Step, View};
use super::{MemberChange, Roll};
use crate::barrier::Barrier;
use crate::error::ProposeError;
use crate::routing::{Route, Routing};
use crate::types::{LeaderId, Member, Raft};

/// Changes that wait for their turn.
const MOST_WAITING: usize = 64;
/// Pause while another change is not committed yet, or a decision was overtaken.
const TRY_AGAIN: Duration = Duration::from_millis(10);
/// How many entries a member may lack and still count as in sync. There are always some on their way.
const IN_SYNC: u64 = 100;

/// Makes changes, while this member leads. A cheap handle.
#[derive(Clone)]
pub(crate) struct Changer {
    shared: Arc<Shared>,
}

/// What a changer stands on.
pub(crate) struct Parts {
    pub(crate) raft: Raft,
    /// Changes are made on it; callers may be on any.
    pub(crate) runtime: Handle,
    pub(crate) member_id: u64,
    pub(crate) barrier: Barrier,
    pub(crate) routing: Routing,
    /// Who is there, as applied.
    pub(crate) rolls: watch::Receiver<Arc<Roll>>,
    /// How many members may be without a vote.
    pub(crate) most_learners: usize,
    /// A member that has been silent for so long counts as away. Also how long a new leader may take.
    pub(crate) patience: Duration,
    pub(crate) answer_within: Duration,
}

struct Shared {
    parts: Parts,
    turn: Mutex<()>,
    waiting: Arc<Semaphore>,
}

/// The index of the log entry that has a change; 0 if it needed none.
pub(super) type Made = Result<u64, ProposeError>;

impl Changer {
    pub(crate) fn new(parts: Parts) -> Self {
        let shared = Shared {
            parts,
            turn: Mutex::new(()),
            waiting: Arc::new(Semaphore::new(MOST_WAITING)),
        };
        Self {
            shared: Arc::new(shared),
        }
    }

    /// Makes a change; see [`rules::judge`] for `again`.
    pub(crate) async fn make(&self, change: MemberChange, again: bool) -> Made {
        self.carry_through(move |view| rules::judge(&change, again, view))
            .await
    }

    /// Writes down what a member says of itself.
    pub(crate) async fn describe(&self, id: u64, announced: AnnounceRequest) -> Made {
        self.carry_through(move |view| rules::describe(id, &announced, view))
            .await
    }

    /// Has another voter lead, if one can at once and this member does; its id.
    pub(crate) async fn hand_over(&self) -> Option<u64> {
        let _turn = self.shared.turn.lock().await;
        let Route::Here(term) = *self.shared.parts.routing.borrow() else {
            return None;
        };
        let roll = Arc::clone(&self.shared.parts.rolls.borrow());
        let successor = self.shared.view(&roll).successor()?;
        let led = self.shared.lead(term, successor).await;
        led.is_ok().then_some(successor)
    }

    /// See [`View::candidates`].
    pub(super) fn candidates(&self, all: bool) -> Vec<(u64, bool)> {
        let roll = Arc::clone(&self.shared.parts.rolls.borrow());
        self.shared.view(&roll).candidates(all)
    }

    /// Ends a change of voters that was left half done.
    pub(super) async fn finish(&self) -> Made {
        // Each change begins with that.
        self.carry_through(|_| Ok(Step::Done)).await
    }

    async fn carry_through(
        &self,
        decide: impl Fn(&View<'_>) -> Result<Step, EtcdError> + Send + Sync + 'static,
    ) -> Made {
        let shared = Arc::clone(&self.shared);
        let Ok(place) = Arc::clone(&shared.waiting).try_acquire_owned() else {
            return Err(ProposeError::TooManyRequests);
        };
        let within = shared.parts.answer_within;
        let runtime = shared.parts.runtime.clone();
        let made = runtime.spawn(async move {
            let _place = place;
            shared.carry_out(Instant::now() + within, decide).await
        });
        match tokio::time::timeout(within, made).await {
            // Consensus has ended under it: it may be in the log.
            Ok(made) => made.unwrap_or(Err(ProposeError::LeaderChanged)),
            Err(_) => Err(ProposeError::Timeout),
        }
    }
}

impl Shared {
    /// Decides on the newest state, writes, and decides again if something came in between.
    async fn carry_out(
        &self,
        deadline: Instant,
        decide: impl Fn(&View<'_>) -> Result<Step, EtcdError>,
    ) -> Made {
        let requested = Instant::now();
        let turn = tokio::time::timeout_at(deadline, self.turn.lock()).await;
        let _turn = turn.map_err(|_| ProposeError::Timeout)?;
        while Instant::now() < deadline {
            let Route::Here(term) = *self.parts.routing.borrow() else {
                return Err(ProposeError::NoLeader { leader: None });
            };
            // Everything that was committed is applied then.
            self.parts.barrier.read_index().await?;
            let roll = Arc::clone(&self.parts.rolls.borrow());
            let step = if roll.is_joint() {
                Step::Write(ChangeMembers::AddVoterIds([].into()))
            } else {
                decide(&self.view(&roll)).map_err(ProposeError::Etcd)?
            };
            match step {
                Step::Done => return Ok(roll.index()),
                Step::Lead(id) => return self.lead(term, id).await,
                Step::LeadFirst(id) => {
                    self.lead(term, id).await?;
                    return Err(ProposeError::NoLeader { leader: Some(id) });
                }
                // A member that stopped just before the request still looks healthy, and the quorum could be lost with
                // it. Wait until enough of the future voters respond again, or the rules reject the change.
                Step::Write(ChangeMembers::RemoveVoters(_) | ChangeMembers::AddVoterIds(_))
                    if !roll.is_joint()
                        && decide(&self.view_within(&roll, requested.elapsed())).is_err() => {}
                Step::Write(change) => {
                    if let Some(index) = self.write(term, &roll, change).await? {
                        if !roll.is_joint() {
                            return Ok(index);
                        }
                        continue;
                    }
                }
            }
            tokio::time::sleep(TRY_AGAIN).await;
        }
        Err(ProposeError::Timeout)
    }

    fn view<'a>(&self, roll: &'a Roll) -> View<'a> {
        self.view_within(roll, self.parts.patience)
    }

    /// A view in which a member is healthy only if it has acknowledged a request sent in the last `window`.
    fn view_within<'a>(&self, roll: &'a Roll, window: Duration) -> View<'a> {
        let metrics = self.parts.raft.metrics();
        let metrics = metrics.borrow_watched();
        let last = metrics.last_log_index.unwrap_or(0);
        let health = roll.members().map(|(id, _)| {
            let heard = metrics.heartbeat.as_ref().and_then(|heard| heard.get(&id));
            let heard = heard.copied().flatten();
            let silent_for = heard.map_or(Duration::MAX, |heard| heard.elapsed());
            let matched = metrics.replication.as_ref().and_then(|all| all.get(&id));
            let matched = matched.copied().flatten();
            let health = Health {
                answers: silent_for < window,
                in_sync: matched.is_some_and(|id| id.index + IN_SYNC >= last),
                silent_for,
            };
            (id, health)
        });
        View {
            roll,
            leader: self.parts.member_id,
            health: health.collect::<BTreeMap<_, _>>(),
            most_learners: self.parts.most_learners,
        }
    }

    /// Writes a change that was decided on this roll, in this term; `None` if either is another by now.
    async fn write(
        &self,
        term: u64,
        roll: &Roll,
        change: ChangeMembers<u64, Member>,
    ) -> Result<Option<u64>, ProposeError> {
        let leader = LeaderId {
            term,
            node_id: self.parts.member_id,
        };
        let request = ChangeMembershipRequest::new(change, false).with_preconditions([
            Precondition::CommittedLeaderId {
                committed_leader_id: leader,
            },
            Precondition::LastMembershipLogId {
                last_membership_log_id: *roll.membership.log_id(),
            },
        ]);
        let written = self
            .parts
            .raft
            .change_membership_with_payload(request)
            .await;
        match written {
            Ok(outcome) => Ok(Some(outcome.uniform.log_id.index)),
            // Its first half may be in the log; the next leader ends it.
            Err(
                RaftError::Fatal(_)
                | RaftError::APIError(
                    ClientWriteError::ForwardToLeader(_) | ClientWriteError::LogEntryDiscarded(_),
                ),
            ) => Err(ProposeError::LeaderChanged),
            Err(RaftError::APIError(
                ClientWriteError::PreconditionFailed(_)
                | ClientWriteError::ChangeMembershipError(ChangeMembershipError::InProgress(_)),
            )) => Ok(None),
            Err(RaftError::APIError(ClientWriteError::ChangeMembershipError(error))) => {
                // The rules allow nothing that openraft refuses.
                tracing::error!(%error, "Raft rejected a membership change");
                Err(ProposeError::Etcd(EtcdError::Unhealthy))
            }
        }
    }

    /// Has this voter lead. Until it does, or somebody else, nothing is written.
    async fn lead(&self, term: u64, id: u64) -> Made {
        tracing::info!(to = format_args!("{id:x}"), "transferring leadership");
        let asked = self.parts.raft.trigger().transfer_leader(id).await;
        asked.map_err(|_| ProposeError::Stopped)?;
        let mut routing = self.parts.routing.clone();
        let next = routing.wait_for(|route| match route {
            Route::To(leader) => leader.term > term,
            Route::Here(now) => *now > term,
            Route::Nowhere => false,
        });
        // If it does not come to it, the others elect somebody by and by.
        match tokio::time::timeout(2 * self.parts.patience, next).await {
            Ok(Ok(route)) => match *route {
                Route::To(leader) if leader.id == id => Ok(0),
                _ => Err(ProposeError::LeaderChanged),
            },
            Ok(Err(_)) => Err(ProposeError::Stopped),
            Err(_) => Err(ProposeError::Timeout),
        }
    }
}

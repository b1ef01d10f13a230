//! Linearizable reads: one ReadIndex round for all who wait.
//!
//! A read may be answered from local state once the leader has confirmed, after the read arrived, that it still
//! leads, and everything committed by then is applied here (Ongaro's Raft thesis, 6.4). All who wait share a round
//! ([`rounds`]). The leader asks its voters ([`confirmation`] says why that is enough); other members ask the leader.
//! With lease reads, voters that are bound by a [`promise`] count without being asked.

mod confirmation;
mod rounds;

use std::future::Future;
use std::sync::Arc;
use std::time::Duration;

use futures::StreamExt as _;
use futures::stream::FuturesUnordered;
use parking_lot::Mutex;
use quorate_proto::log::Vote;
use quorate_proto::v1::{ConfirmRequest, ReadIndexRequest};
use tokio::runtime::Handle;
use tokio::sync::watch;
use tokio::time::Instant;

use self::confirmation::Confirmation;
use self::rounds::{Answer, Question, Rounds};
use crate::error::ProposeError;
use crate::fault::FaultCell;
use crate::leadership::Leadership;
use crate::log::LogStore;
use crate::peers::{PeerAnswer, PeerRequest, Peers};
use crate::promise;
use crate::routing::{Leader, Route, Routing};

/// How long a round that found no leader waits before the next attempt, if nothing is heard of one before.
const TRY_AGAIN: Duration = Duration::from_millis(20);
/// How long a leader waits for the voters it has asked before it asks the others, too.
const ASK_ALL_AFTER: Duration = Duration::from_millis(10);

/// Gives linearizable points to read at. A cheap handle.
#[derive(Clone)]
pub(crate) struct Barrier {
    rounds: Rounds<ReadIndex>,
    answer_within: Duration,
}

/// What a barrier stands on.
pub(crate) struct Parts {
    pub(crate) log: LogStore,
    pub(crate) leadership: Arc<Leadership>,
    pub(crate) routing: Routing,
    pub(crate) peers: Arc<dyn Peers>,
    /// The index up to which entries are applied.
    pub(crate) applied: watch::Receiver<Option<u64>>,
    pub(crate) fault: FaultCell,
    pub(crate) lease_reads: bool,
}

impl Barrier {
    /// Rounds run on this runtime; callers may be on any.
    pub(crate) fn new(parts: Parts, runtime: Handle, answer_within: Duration) -> Self {
        let question = ReadIndex {
            parts,
            quick: Mutex::default(),
            promises: Mutex::default(),
        };
        Self {
            rounds: Rounds::new(question, runtime),
            answer_within,
        }
    }

    /// Returns when the local state has everything that was acknowledged before the call.
    pub(crate) async fn pass(&self) -> Result<(), ProposeError> {
        let question = self.rounds.question();
        let parts = &question.parts;
        if parts.fault.is_set() {
            return Err(down(&parts.fault));
        }
        if parts.leadership.reads_are_local() {
            return Ok(());
        }
        if parts.lease_reads
            && let Some(asked) = Confirmation::begin(&parts.leadership)
            && let Some(index) = question.confirmed_unasked(&asked)
            && *parts.applied.borrow() >= Some(index)
        {
            return Ok(());
        }
        self.read_index().await.map(drop)
    }

    /// As [`pass`](Self::pass), by a round. Returns the index whose state may be read; it is applied here.
    pub(crate) async fn read_index(&self) -> Answer {
        let parts = &self.rounds.question().parts;
        match tokio::time::timeout(self.answer_within, self.rounds.wait()).await {
            Ok(Some(answer)) => answer,
            Ok(None) => Err(down(&parts.fault)),
            // Why there was no answer in time.
            Err(_) => Err(match *parts.routing.borrow() {
                Route::Nowhere => ProposeError::NoLeader { leader: None },
                Route::Here(_) | Route::To(_) => ProposeError::Timeout,
            }),
        }
    }

    /// The index another member asks for, if this one leads and the two of them are a majority.
    pub(crate) fn confirmed_by(&self, member: u64, newest: Option<&Vote>) -> Option<u64> {
        let mut asked = Confirmation::begin(&self.rounds.question().parts.leadership)?;
        asked.hear(member, newest);
        self.rounds.question().confirmed_unasked(&asked)
    }
}

/// The question for an index to read at.
struct ReadIndex {
    parts: Parts,
    /// Voters that answered when others did not: to be asked first.
    quick: Mutex<Vec<u64>>,
    promises: Mutex<promise::Received>,
}

impl Question for ReadIndex {
    async fn ask(&self) -> Option<Answer> {
        let mut routing = self.parts.routing.clone();
        let route = *routing.borrow_and_update();
        let index = match route {
            Route::To(leader) => self.ask_leader(leader).await,
            Route::Here(_) | Route::Nowhere => self.ask_voters().await,
        };
        if let Some(index) = index {
            return Some(Ok(index));
        }
        // Either is as good: another attempt may go better then.
        match tokio::time::timeout(TRY_AGAIN, routing.changed()).await {
            Ok(Err(_)) => Some(Err(down(&self.parts.fault))),
            Ok(Ok(())) | Err(_) => None,
        }
    }

    fn settle(&self, index: u64) -> impl Future<Output = Answer> + Send + 'static {
        let (mut applied, fault) = (self.parts.applied.clone(), self.parts.fault.clone());
        async move {
            let reached = applied.wait_for(|applied| *applied >= Some(index)).await;
            reached.map(|_| index).map_err(|_| down(&fault))
        }
    }
}

impl ReadIndex {
    /// The index, if those who have agreed and those who are bound to are a majority.
    fn confirmed_unasked(&self, asked: &Confirmation) -> Option<u64> {
        let bound = self.promises.lock().bound(asked.term(), Instant::now());
        asked.confirmed_with(&bound)
    }

    /// As the leader: asks as few voters as it takes, and all if those are slow.
    async fn ask_voters(&self) -> Option<u64> {
        let mut asked = Confirmation::begin(&self.parts.leadership)?;
        if let Some(index) = self.confirmed_unasked(&asked) {
            return Some(index);
        }
        let began = Instant::now();
        let mut left = asked.others();
        {
            let quick = self.quick.lock();
            left.sort_by_key(|id| !quick.contains(id));
        }
        let mut left = left.into_iter();
        let mut answers = FuturesUnordered::new();
        let ask = |id: u64| {
            let request = PeerRequest::Confirm(ConfirmRequest {
                wants_promise: self.parts.lease_reads,
            });
            let call = self.parts.peers.call(id, request);
            async move { (id, call.await) }
        };
        let mut hopes = Vec::new();
        while !asked.would_suffice(&hopes)
            && let Some(other) = left.next()
        {
            hopes.push(other);
            answers.push(ask(other));
        }
        let slow = tokio::time::sleep(ASK_ALL_AFTER);
        tokio::pin!(slow);
        let mut needs_all = false;
        loop {
            let agrees = tokio::select! {
                Some((id, answer)) = answers.next() => match answer {
                    Ok(PeerAnswer::Confirm(answer)) if asked.hear(id, answer.vote.as_ref()) => {
                        let promised = Duration::from_millis(answer.promised_ms.into());
                        self.promises.lock().note(asked.term(), id, began, promised);
                        true
                    }
                    Ok(_) | Err(_) => false,
                },
                () = &mut slow, if left.len() > 0 => false,
                // All have answered, and too few agree.
                else => return None,
            };
            if let Some(index) = asked.confirmed() {
                if needs_all {
                    *self.quick.lock() = asked.agreed().to_vec();
                }
                return Some(index);
            }
            if !agrees {
                needs_all = true;
                answers.extend(left.by_ref().map(ask));
            }
        }
    }

    /// Asks the leader, until it no longer leads.
    async fn ask_leader(&self, leader: Leader) -> Option<u64> {
        let request = PeerRequest::ReadIndex(ReadIndexRequest {
            vote: self.parts.log.newest_vote(),
        });
        let call = self.parts.peers.call(leader.id, request);
        let mut routing = self.parts.routing.clone();
        tokio::select! {
            answer = call => match answer {
                Ok(PeerAnswer::ReadIndex(answer)) => Some(answer.index),
                // A read that was not answered was not made.
                Ok(_) | Err(_) => None,
            },
            _ = routing.wait_for(|route| *route != Route::To(leader)) => None,
        }
    }
}

/// Why a member that has stopped gives no answers.
pub(crate) fn down(fault: &FaultCell) -> ProposeError {
    let fault = fault.get();
    fault.map_or(ProposeError::Stopped, ProposeError::Fault)
}
